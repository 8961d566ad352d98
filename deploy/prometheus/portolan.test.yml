# promtool test rules deploy/prometheus/portolan.test.yml
rule_files: [portolan.rules.yml]
evaluation_interval: 1m
tests:
  # A healthy host triggers no alert.
  - interval: 1m
    input_series:
      - {series: 'up{job="portolan", instance="a"}', values: "1x30"}
      - {series: 'process_start_time_seconds{job="portolan", instance="a"}', values: "1000x30"}
      - {series: 'portolan_docker_connected{job="portolan", instance="a", endpoint="unix:///s"}', values: "1x30"}
      - {series: 'portolan_docker_last_sync_timestamp_seconds{job="portolan", instance="a"}', values: "0+60x30"}
      - {series: 'coredns_dns_responses_total{job="portolan", instance="a", rcode="NOERROR"}', values: "0+1000x30"}
      - {series: 'coredns_dns_responses_total{job="portolan", instance="a", rcode="SERVFAIL"}', values: "0+10x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="self"}', values: "1x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="alive"}', values: "2x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="failed"}', values: "0x30"}
      - {series: 'portolan_cluster_version{job="portolan", instance="a", member="x"}', values: "7+1x30"}
      - {series: 'portolan_cluster_version{job="portolan", instance="b", member="x"}', values: "7+1x30"}
      - {series: 'coredns_reload_failed_total{job="portolan", instance="a"}', values: "3x30"}
    alert_rule_test:
      - {eval_time: 30m, alertname: PortolanDown}
      - {eval_time: 30m, alertname: PortolanRestarts}
      - {eval_time: 30m, alertname: PortolanDockerAway}
      - {eval_time: 30m, alertname: PortolanDockerStale}
      - {eval_time: 30m, alertname: PortolanFailures}
      - {eval_time: 30m, alertname: PortolanMemberFailed}
      - {eval_time: 30m, alertname: PortolanAlone}
      - {eval_time: 30m, alertname: PortolanDisagreement}
      - {eval_time: 30m, alertname: PortolanReloadFailed}

  # A missing host triggers an alert, and one that is often off does not.
  - interval: 1m
    input_series:
      - {series: 'portolan_problems{job="portolan", instance="a", code="member_missing", severity="warning"}', values: "1x30"}
      - {series: 'portolan_problems{job="portolan", instance="b", code="member_off", severity="info"}', values: "1x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="b", state="self"}', values: "1x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="b", state="failed"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PortolanHostMissing}
      - eval_time: 6m
        alertname: PortolanHostMissing
        exp_alerts:
          - exp_labels: {severity: page, job: portolan, instance: a, code: member_missing}
            exp_annotations: {summary: "a misses a host of its cluster: run portolan status to see what is lost"}
      - {eval_time: 30m, alertname: PortolanAlone}
      - {eval_time: 30m, alertname: PortolanMemberFailed}

  # A lasting problem triggers the alert for its severity.
  - interval: 1m
    input_series:
      - {series: 'portolan_problems{job="portolan", instance="a", code="no_upstream", severity="critical"}', values: "1x30"}
      - {series: 'portolan_problems{job="portolan", instance="a", code="bad_labels", severity="notice"}', values: "2x30"}
      - {series: 'portolan_problems{job="portolan", instance="a", code="reload_pending", severity="info"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PortolanCriticalProblem}
      - {eval_time: 14m, alertname: PortolanProblem}
      - eval_time: 30m
        alertname: PortolanCriticalProblem
        exp_alerts:
          - exp_labels: {job: portolan, instance: a, code: no_upstream, severity: page}
            exp_annotations: {summary: "a reports the problem no_upstream: run portolan status to see how to fix it"}
      - eval_time: 30m
        alertname: PortolanProblem
        exp_alerts:
          - exp_labels: {job: portolan, instance: a, code: bad_labels, severity: ticket}
            exp_annotations: {summary: "a reports the problem bad_labels: run portolan status to see how to fix it"}

  # A member that another cannot query triggers an alert, although its own metrics show nothing.
  - interval: 1m
    input_series:
      - {series: 'portolan_problems{job="portolan", instance="a", code="member_dns_unreachable", severity="warning"}', values: "1x30"}
    alert_rule_test:
      - eval_time: 30m
        alertname: PortolanProblem
        exp_alerts:
          - exp_labels: {job: portolan, instance: a, code: member_dns_unreachable, severity: ticket}
            exp_annotations: {summary: "a reports the problem member_dns_unreachable: run portolan status to see how to fix it"}

  # An unhealthy host triggers several alerts.
  - interval: 1m
    input_series:
      - {series: 'portolan_docker_connected{job="portolan", instance="a", endpoint="unix:///s"}', values: "1x5 0x25"}
      - {series: 'portolan_docker_last_sync_timestamp_seconds{job="portolan", instance="a"}', values: "1+60x5 300x25"}
      - {series: 'coredns_dns_responses_total{job="portolan", instance="a", rcode="NOERROR"}', values: "0+90x30"}
      - {series: 'coredns_dns_responses_total{job="portolan", instance="a", rcode="SERVFAIL"}', values: "0+10x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="self"}', values: "1x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="alive"}', values: "0x30"}
      - {series: 'portolan_cluster_members{job="portolan", instance="a", state="failed"}', values: "1x30"}
      - {series: 'portolan_cluster_version{job="portolan", instance="a", member="x"}', values: "7x30"}
      - {series: 'portolan_cluster_version{job="portolan", instance="b", member="x"}', values: "9x30"}
      - {series: 'coredns_reload_failed_total{job="portolan", instance="a"}', values: "0x25 1x5"}
      - {series: 'coredns_forward_healthcheck_broken_total{job="portolan", instance="a"}', values: "0x25 9x5"}
    alert_rule_test:
      - eval_time: 6m
        alertname: PortolanDockerAway
      - eval_time: 10m
        alertname: PortolanDockerAway
        exp_alerts:
          - exp_labels: {severity: page, job: portolan, instance: a, endpoint: "unix:///s"}
            exp_annotations:
              summary: "a cannot connect to Docker at unix:///s: new containers get no DNS names"
      - eval_time: 20m
        alertname: PortolanDockerStale
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: a}
            exp_annotations: {summary: "a has not listed its containers for five minutes"}
      - eval_time: 20m
        alertname: PortolanFailures
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations: {summary: "10% of the responses from a are SERVFAIL"}
      - eval_time: 20m
        alertname: PortolanMemberFailed
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations: {summary: "a has lost contact with cluster members (1): their names may not resolve"}
      - eval_time: 20m
        alertname: PortolanAlone
        exp_alerts:
          - exp_labels: {severity: page, job: portolan, instance: a, state: self}
            exp_annotations: {summary: "a is not connected to any other cluster member"}
      - eval_time: 20m
        alertname: PortolanDisagreement
        exp_alerts:
          - exp_labels: {severity: ticket, member: x}
            exp_annotations: {summary: "some cluster members do not have the latest records of x"}
      - eval_time: 28m
        alertname: PortolanReloadFailed
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: a}
            exp_annotations: {summary: "a failed to reload and is still using its previous configuration"}
      - eval_time: 28m
        alertname: PortolanNoUpstream
        exp_alerts:
          - exp_labels: {severity: page, job: portolan, instance: a}
            exp_annotations: {summary: "all upstreams of a were down: forwarded queries fail"}

  # Member a has never published successfully, b is on standby, and c is healthy.
  - interval: 1m
    input_series:
      - series: 'portolan_publish_active{job="portolan", instance="a", publisher="p"}'
        values: 1+0x15
      - series: 'portolan_publish_active{job="portolan", instance="b", publisher="p"}'
        values: 0+0x15
      - series: 'portolan_publish_active{job="portolan", instance="c", publisher="p"}'
        values: 1+0x15
      - series: 'portolan_publish_last_success_timestamp_seconds{job="portolan", instance="a", publisher="p"}'
        values: 0+0x15
      - series: 'portolan_publish_last_success_timestamp_seconds{job="portolan", instance="c", publisher="p"}'
        values: 0+60x15
      - series: 'portolan_publish_failures{job="portolan", instance="a", publisher="p"}'
        values: 0+1x15
      - series: 'portolan_publish_records{job="portolan", instance="a", publisher="p", state="held"}'
        values: 6+0x15
      - series: 'portolan_publish_records{job="portolan", instance="c", publisher="p", state="published"}'
        values: 6+0x15
    alert_rule_test:
      - eval_time: 9m
        alertname: PortolanPublishStale
      - eval_time: 11m
        alertname: PortolanPublishStale
        exp_alerts:
          - exp_labels: {severity: page, job: portolan, instance: a, publisher: p}
            exp_annotations: {summary: "publisher p has not synced its zones for more than 5 minutes"}
      - eval_time: 12m
        alertname: PortolanPublishFails
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: a, publisher: p}
            exp_annotations: {summary: "publisher p on a cannot update a zone"}
      - eval_time: 11m
        alertname: PortolanPublishHeld
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: a, publisher: p, state: held}
            exp_annotations: {summary: "publisher p on a is waiting for deletions to be confirmed"}

  - name: signatures with less than a week left are overdue
    interval: 1m
    input_series:
      - series: portolan_signature_expiry_timestamp_seconds{job="portolan", instance="a", zone="example.org."}
        values: 608400x90
    alert_rule_test:
      - eval_time: 70m
        alertname: PortolanSignaturesExpiring
      - eval_time: 80m
        alertname: PortolanSignaturesExpiring
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: a, zone: example.org.}
            exp_annotations:
              summary: DNSSEC signatures that a sent to secondaries expire within 7 days in zone example.org.

  - name: a has lost the Kubernetes API, b lacks a right, c only lacks the Gateway API
    interval: 1m
    input_series:
      - series: portolan_kubernetes_connected{job="portolan", instance="a", cluster="k", kind="Service"}
        values: 1x2 0x28
      - series: portolan_kubernetes_errors_total{job="portolan", instance="a", cluster="k", kind="Service", code="connect"}
        values: 0x2 1+2x28
      - series: portolan_kubernetes_connected{job="portolan", instance="b", cluster="k", kind="Service"}
        values: 1x30
      - series: portolan_kubernetes_errors_total{job="portolan", instance="b", cluster="k", kind="Gateway", code="403"}
        values: 0+1x30
      - series: portolan_kubernetes_left_out{job="portolan", instance="b", cluster="k", kind="Service", reason="bad_name"}
        values: 1x30
      - series: portolan_kubernetes_connected{job="portolan", instance="c", cluster="k", kind="Service"}
        values: 1x30
      - series: portolan_kubernetes_connected{job="portolan", instance="c", cluster="k", kind="Gateway"}
        values: 0x30
      - series: portolan_kubernetes_errors_total{job="portolan", instance="c", cluster="k", kind="Gateway", code="404"}
        values: 0+8x30
      - series: portolan_kubernetes_left_out{job="portolan", instance="c", cluster="k", kind="Service", reason="hidden"}
        values: 1x30
    alert_rule_test:
      - eval_time: 4m
        alertname: PortolanKubernetesAway
      - eval_time: 25m
        alertname: PortolanKubernetesAway
        exp_alerts:
          - exp_labels: {severity: page, instance: a, cluster: k}
            exp_annotations: {summary: "a cannot watch the Kubernetes API (k): new objects get no DNS names"}
      - eval_time: 25m
        alertname: PortolanKubernetesKindFails
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: b, cluster: k, kind: Gateway, code: "403"}
            exp_annotations: {summary: "b cannot read Kubernetes objects of kind Gateway: error 403"}
      - eval_time: 25m
        alertname: PortolanKubernetesBadObjects
        exp_alerts:
          - exp_labels: {severity: ticket, job: portolan, instance: b, cluster: k, kind: Service, reason: bad_name}
            exp_annotations: {summary: "b ignores invalid Kubernetes objects of kind Service: bad_name"}
