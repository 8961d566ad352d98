# `spec` is an indented copy of deploy/prometheus/portolan.rules.yml. Change that file
# first; a test checks that the two match.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: portolan
  namespace: portolan
spec:
  # Alerts with `severity: page` affect clients now or soon. Alerts with `severity:
  # ticket` can wait for working hours. docs/operate/runbook.md explains how to fix each
  # one.
  groups:
    - name: portolan
      rules:
        - alert: PortolanDown
          expr: up{job="portolan"} == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "Prometheus cannot scrape {{ $labels.instance }}"

        # These two cover everything that `portolan status` reports. The alerts after them overlap
        # with them in part, and have thresholds that can be tuned.
        - alert: PortolanCriticalProblem
          expr: portolan_problems{job="portolan", severity="critical"} > 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} reports the problem {{ $labels.code }}: run portolan status to see how to fix it"

        - alert: PortolanProblem
          expr: portolan_problems{job="portolan", severity=~"warning|notice"} > 0
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} reports the problem {{ $labels.code }}: run portolan status to see how to fix it"

        - alert: PortolanRestarts
          expr: changes(process_start_time_seconds{job="portolan"}[15m]) > 2
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} restarted {{ $value }} times within 15 minutes"

        - alert: PortolanPanic
          expr: increase(coredns_panics_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} recovered from a panic: see the stack trace in its log"

        - alert: PortolanFailures
          expr: |
            sum by (instance) (rate(coredns_dns_responses_total{job="portolan", rcode="SERVFAIL"}[5m]))
              / sum by (instance) (rate(coredns_dns_responses_total{job="portolan"}[5m])) > 0.05
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the responses from {{ $labels.instance }} are SERVFAIL"

        - alert: PortolanSlow
          expr: |
            histogram_quantile(0.99, sum by (instance, le)
              (rate(coredns_dns_request_duration_seconds_bucket{job="portolan"}[5m]))) > 1
          for: 10m
          labels: {severity: ticket}
          annotations:
            summary: "the p99 latency of {{ $labels.instance }} is above 1 second"

        - alert: PortolanOverloaded
          expr: increase(portolan_pending_rejected_total{job="portolan"}[5m]) > 0
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} is rejecting queries because too many are waiting for upstreams"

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
            summary: "{{ $labels.instance }} failed to reload and is still using its previous configuration"

        - alert: PortolanCertificateExpired
          expr: portolan_tls_certificate_expiry_seconds{job="portolan"} == 0
          labels: {severity: ticket}
          annotations:
            summary: "the TLS certificate for {{ $labels.name }} on {{ $labels.instance }} has expired"

        # Signatures that are renewed in time have more than 7 days left.
        - alert: PortolanSignaturesExpiring
          expr: portolan_signature_expiry_timestamp_seconds{job="portolan"} - time() < 7 * 86400
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "DNSSEC signatures that {{ $labels.instance }} sent to secondaries expire within 7 days in zone {{ $labels.zone }}"

        - alert: PortolanLogLinesDropped
          expr: increase(portolan_log_lines_dropped_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} is dropping log lines because its log output is read too slowly"

    - name: portolan-sources
      rules:
        - alert: PortolanDockerAway
          expr: portolan_docker_connected{job="portolan"} == 0
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot connect to Docker at {{ $labels.endpoint }}: new containers get no DNS names"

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
            summary: "a container on {{ $labels.instance }} has invalid DNS labels: see the log for details"

        - alert: PortolanBadHostsLines
          expr: portolan_hosts_bad_lines{job="portolan"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value }} invalid lines in {{ $labels.hostsfile }} on {{ $labels.instance }} are ignored"

        - alert: PortolanBadTraefikFile
          expr: |
            increase(coredns_traefik_externals_parse_errors_total{job="portolan"}[15m]) > 0
              or portolan_traefik_externals_bad_routers{job="portolan"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} cannot parse some Traefik files or routers"

    - name: portolan-kubernetes
      rules:
        # This alert fires when no watch is connected. The next one covers individual
        # kinds.
        - alert: PortolanKubernetesAway
          expr: max by (instance, cluster) (portolan_kubernetes_connected{job="portolan"}) == 0
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot watch the Kubernetes API ({{ $labels.cluster }}): new objects get no DNS names"

        - alert: PortolanKubernetesKindFails
          expr: |
            increase(portolan_kubernetes_errors_total{job="portolan", code!~"404|410"}[5m]) > 0
              and on (instance, cluster) portolan_kubernetes_connected{job="portolan"} == 1
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} cannot read Kubernetes objects of kind {{ $labels.kind }}: error {{ $labels.code }}"

        - alert: PortolanKubernetesBadObjects
          expr: portolan_kubernetes_left_out{job="portolan", reason=~"bad_name|bad_target"} > 0
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} ignores invalid Kubernetes objects of kind {{ $labels.kind }}: {{ $labels.reason }}"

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
            summary: "upstream {{ $labels.to }} is failing the health checks of {{ $labels.instance }}"

        - alert: PortolanLoop
          expr: increase(portolan_forward_loops_total{job="portolan"}[15m]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "forwarding loop: upstream {{ $labels.to }} sends queries back to {{ $labels.instance }}"

    - name: portolan-publishers
      rules:
        - alert: PortolanPublishFails
          expr: portolan_publish_failures{job="portolan"} > 0
          for: 10m
          labels: {severity: ticket}
          annotations:
            summary: "publisher {{ $labels.publisher }} on {{ $labels.instance }} cannot update a zone"

        - alert: PortolanPublishStale
          expr: |
            portolan_publish_active{job="portolan"} == 1
              unless time() - portolan_publish_last_success_timestamp_seconds{job="portolan"} < 300
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "publisher {{ $labels.publisher }} has not synced its zones for more than 5 minutes"

        - alert: PortolanPublishHeld
          expr: portolan_publish_records{job="portolan", state="held"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "publisher {{ $labels.publisher }} on {{ $labels.instance }} is waiting for deletions to be confirmed"

        - alert: PortolanPublishContested
          expr: portolan_publish_records{job="portolan", state="contested"} > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "publisher {{ $labels.publisher }} on {{ $labels.instance }} uses the same owner ID as another publisher"

    - name: portolan-cluster
      rules:
        - alert: PortolanMemberFailed
          expr: |
            sum by (instance) (portolan_cluster_members{job="portolan", state=~"failed|silent"}) > 0
              unless on (instance) portolan_problems{job="portolan", code="member_off"} > 0
              or sum by (instance) (portolan_problems{job="portolan", code="member_failed"}) > 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has lost contact with cluster members ({{ $value }}): their names may not resolve"

        - alert: PortolanHostMissing
          expr: portolan_problems{job="portolan", code="member_missing"} > 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} misses a host of its cluster: run portolan status to see what is lost"

        - alert: PortolanAlone
          expr: |
            portolan_cluster_members{job="portolan", state="self"} > 0
              unless on (instance) portolan_cluster_members{job="portolan", state="alive"} > 0
              unless on (instance) portolan_problems{job="portolan", code="member_off"} > 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} is not connected to any other cluster member"

        - alert: PortolanDisagreement
          expr: |
            max by (member) (portolan_cluster_version{job="portolan"})
              - min by (member) (portolan_cluster_version{job="portolan"}) > 0
          for: 2m
          labels: {severity: ticket}
          annotations:
            summary: "some cluster members do not have the latest records of {{ $labels.member }}"

        - alert: PortolanRecordsRefused
          expr: |
            increase(portolan_cluster_refused_records_total{job="portolan"}[15m]) > 0
              or portolan_cluster_unshared_records{job="portolan"} > 0
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} rejects records from other members or cannot share its own: see the log for the cause"

        - alert: PortolanNameClash
          expr: increase(portolan_cluster_name_clashes_total{job="portolan"}[1h]) > 0
          labels: {severity: ticket}
          annotations:
            summary: "two cluster members have the same name: set a unique node_name on each host"
