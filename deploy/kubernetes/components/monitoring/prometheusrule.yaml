# `spec` is deploy/prometheus/portolan.rules.yml, indented. Change that file
# first; a test compares the two.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: portolan
  namespace: portolan
spec:
  # Alerts. `severity: page` is for what clients notice or soon will, `ticket` for
  # what somebody should look at by day. docs/operate/runbook.md has the remedies.
  groups:
    - name: portolan
      rules:
        - alert: PortolanDown
          expr: up{job="portolan"} == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} gives no metrics"

        # These two cover everything that `portolan status` reports. The alerts after them overlap
        # with them in part, and have thresholds that can be tuned.
        - alert: PortolanCriticalProblem
          expr: portolan_problems{job="portolan", severity="critical"} > 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has the problem {{ $labels.code }}: portolan status shows the remedy"

        - alert: PortolanProblem
          expr: portolan_problems{job="portolan", severity=~"warning|notice"} > 0
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has the problem {{ $labels.code }}: portolan status shows the remedy"

        - alert: PortolanRestarts
          expr: changes(process_start_time_seconds{job="portolan"}[15m]) > 2
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} was started {{ $value }} times within 15 minutes"

        - alert: PortolanPanic
          expr: increase(coredns_panics_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "a defect was met on {{ $labels.instance }}: the log has the stack"

        - alert: PortolanFailures
          expr: |
            sum by (instance) (rate(coredns_dns_responses_total{job="portolan", rcode="SERVFAIL"}[5m]))
              / sum by (instance) (rate(coredns_dns_responses_total{job="portolan"}[5m])) > 0.05
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the answers of {{ $labels.instance }} are SERVFAIL"

        - alert: PortolanSlow
          expr: |
            histogram_quantile(0.99, sum by (instance, le)
              (rate(coredns_dns_request_duration_seconds_bucket{job="portolan"}[5m]))) > 1
          for: 10m
          labels: {severity: ticket}
          annotations:
            summary: "one answer in a hundred of {{ $labels.instance }} takes more than a second"

        - alert: PortolanOverloaded
          expr: increase(portolan_pending_rejected_total{job="portolan"}[5m]) > 0
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} turns queries away: too many wait for upstreams"

        - alert: PortolanUnresponsive
          expr: increase(coredns_health_request_failures_total{job="portolan"}[5m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} could not reach its own health endpoint"

        - alert: PortolanFileDescriptors
          expr: process_open_fds{job="portolan"} / process_max_fds{job="portolan"} > 0.8
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"

        - alert: PortolanReloadFailed
          expr: increase(coredns_reload_failed_total{job="portolan"}[10m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} keeps its old configuration: the new one has mistakes"

        - alert: PortolanCertificateExpired
          expr: portolan_tls_certificate_expiry_seconds{job="portolan"} == 0
          labels: {severity: ticket}
          annotations:
            summary: "the certificate of {{ $labels.name }} at {{ $labels.instance }} has expired"

        # Signatures that are renewed in time have more than 7 days left.
        - alert: PortolanSignaturesExpiring
          expr: portolan_signature_expiry_timestamp_seconds{job="portolan"} - time() < 7 * 86400
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} does not renew the signatures that secondaries have of {{ $labels.zone }}"

        - alert: PortolanLogLinesDropped
          expr: increase(portolan_log_lines_dropped_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "nobody reads the log of {{ $labels.instance }} in time"

    - name: portolan-sources
      rules:
        - alert: PortolanDockerAway
          expr: portolan_docker_connected{job="portolan"} == 0
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} does not see {{ $labels.endpoint }}: new containers have no names"

        - alert: PortolanDockerStale
          expr: |
            portolan_docker_last_sync_timestamp_seconds{job="portolan"} > 0
              and time() - portolan_docker_last_sync_timestamp_seconds{job="portolan"} > 300
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has not listed its containers for five minutes"

        - alert: PortolanBadLabels
          expr: increase(portolan_docker_invalid_names_total{job="portolan"}[1h]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "labels of a container on {{ $labels.instance }} cannot be used: the log says which"

        - alert: PortolanBadHostsLines
          expr: portolan_hosts_bad_lines{job="portolan"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value }} lines of {{ $labels.hostsfile }} on {{ $labels.instance }} are left out"

        - alert: PortolanBadTraefikFile
          expr: |
            increase(coredns_traefik_externals_parse_errors_total{job="portolan"}[15m]) > 0
              or portolan_traefik_externals_bad_routers{job="portolan"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "Traefik's files on {{ $labels.instance }} are read in part only"

    - name: portolan-kubernetes
      rules:
        # No watch at all. The next alert is for single kinds.
        - alert: PortolanKubernetesAway
          expr: max by (instance, cluster) (portolan_kubernetes_connected{job="portolan"}) == 0
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot watch the Kubernetes API ({{ $labels.cluster }}): new objects have no names"

        - alert: PortolanKubernetesKindFails
          expr: |
            increase(portolan_kubernetes_errors_total{job="portolan", code!~"404|410"}[5m]) > 0
              and on (instance, cluster) portolan_kubernetes_connected{job="portolan"} == 1
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} cannot read the kind {{ $labels.kind }}: {{ $labels.code }}"

        - alert: PortolanKubernetesBadObjects
          expr: portolan_kubernetes_left_out{job="portolan", reason=~"bad_name|bad_target"} > 0
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} leaves out objects of the kind {{ $labels.kind }}: {{ $labels.reason }}"

    - name: portolan-upstreams
      rules:
        - alert: PortolanNoUpstream
          expr: increase(coredns_forward_healthcheck_broken_total{job="portolan"}[5m]) > 0
          labels: {severity: page}
          annotations:
            summary: "all upstreams of {{ $labels.instance }} were down: forwarded queries fail"

        - alert: PortolanUpstreamFails
          expr: rate(coredns_proxy_healthcheck_failures_total{job="portolan"}[5m]) > 0.1
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.to }} does not answer the probes of {{ $labels.instance }}"

        - alert: PortolanLoop
          expr: increase(portolan_forward_loops_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.to }} asks {{ $labels.instance }} what it is asked"

    - name: portolan-publishers
      rules:
        - alert: PortolanPublishFails
          expr: portolan_publish_failures{job="portolan"} > 0
          for: 10m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.publisher }} on {{ $labels.instance }} cannot update a zone"

        - alert: PortolanPublishStale
          expr: |
            portolan_publish_active{job="portolan"} == 1
              unless time() - portolan_publish_last_success_timestamp_seconds{job="portolan"} < 300
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "the zones of {{ $labels.publisher }} are not kept up to date"

        - alert: PortolanPublishHeld
          expr: portolan_publish_records{job="portolan", state="held"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.publisher }} on {{ $labels.instance }} waits for deletions to be confirmed"

        - alert: PortolanPublishContested
          expr: portolan_publish_records{job="portolan", state="contested"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.publisher }} on {{ $labels.instance }} shares its owner with somebody else"

    - name: portolan-cluster
      rules:
        - alert: PortolanMemberFailed
          expr: sum by (instance) (portolan_cluster_members{job="portolan", state=~"failed|silent"}) > 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} misses members ({{ $value }}): names of their hosts are gone"

        - alert: PortolanAlone
          expr: |
            portolan_cluster_members{job="portolan", state="self"} > 0
              unless on (instance) portolan_cluster_members{job="portolan", state="alive"} > 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} is a cluster of one"

        - alert: PortolanDisagreement
          expr: |
            max by (member) (portolan_cluster_version{job="portolan"})
              - min by (member) (portolan_cluster_version{job="portolan"}) > 0
          for: 2m
          labels: {severity: ticket}
          annotations:
            summary: "not all members know the latest records of {{ $labels.member }}"

        - alert: PortolanRecordsRefused
          expr: |
            increase(portolan_cluster_refused_records_total{job="portolan"}[15m]) > 0
              or portolan_cluster_unshared_records{job="portolan"} > 0
          labels: {severity: ticket}
          annotations:
            summary: "records are not shared with {{ $labels.instance }}, or by it: the log says why"

        - alert: PortolanNameClash
          expr: increase(portolan_cluster_name_clashes_total{job="portolan"}[1h]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "two members have one name: set node_name on each host"
