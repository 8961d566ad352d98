//! Reports the flags that have no translation, by name only.

use super::draft::CorefileDraft;
use super::flags::{ExternalDnsFlags, is_flag_name};

/// Unsupported flags whose loss would publish different records, each with its remedy.
const FILTERS: [(&str, &str); 4] = [
    (
        "ignore-hostname-annotation",
        "Remove the hostname annotations that must not be published.",
    ),
    (
        "ignore-ingress-rules-spec",
        "Annotate each Ingress with 'ingress-hostname-source: annotation-only'.",
    ),
    (
        "force-default-targets",
        "Give the objects, or their Gateway, the annotation 'target'.",
    ),
    ("server", "Add 'kubeconfig FILE' to k8s_gateway."),
];

/// Unsupported flags whose loss publishes no additional names, each with its consequence or remedy.
const UNSUPPORTED: [(&str, &str); 14] = [
    (
        "fqdn-template",
        "Give the objects the annotation 'hostname'.",
    ),
    (
        "combine-fqdn-annotation",
        "Give the objects the annotation 'hostname'.",
    ),
    (
        "compatibility",
        "Give the objects the annotation 'hostname'.",
    ),
    (
        "publish-internal-services",
        "Give the Services the annotation 'internal-hostname'.",
    ),
    (
        "publish-host-ip",
        "Headless Services resolve to the addresses of their pods.",
    ),
    (
        "always-publish-not-ready-addresses",
        "Set publishNotReadyAddresses in the Services.",
    ),
    (
        "resolve-service-load-balancer-hostname",
        "A Service whose load balancer has a host name gets a CNAME record.",
    ),
    (
        "nat64-networks",
        "No A records are derived from AAAA records.",
    ),
    (
        "cloudflare-custom-hostnames",
        "Custom hostnames are no longer updated.",
    ),
    (
        "cloudflare-regional-services",
        "Regional hostnames are no longer updated.",
    ),
    (
        "cloudflare-region-key",
        "Regional hostnames are no longer updated.",
    ),
    (
        "tls-client-cert",
        "The DNS server that receives the updates has to accept a TSIG key instead.",
    ),
    (
        "metrics-address",
        "Metrics are at port 9153, under other names.",
    ),
    ("once", "Run 'portolan publish --once'."),
];

/// Flags for secrets, for the inner workings of external-dns, or for what Portolan does anyway.
const NOT_NEEDED: &[&str] = &[
    "batch-change-interval",
    "batch-change-size",
    "events",
    "events-emit",
    "exclude-unschedulable",
    "expose-internal-ipv6",
    "gateway-listener-sets",
    "ignore-ingress-tls-spec",
    "ignore-non-host-network-pods",
    "listen-endpoint-events",
    "log-format",
    "provider-cache-time",
    "request-timeout",
    "tls-ca",
    "tls-client-cert-key",
    "txt-cache-interval",
    "txt-encrypt-aes-key",
    "txt-new-format-only",
    // The supported providers ignore these, except that Cloudflare uses the first.
    "zone-id-filter",
    "zone-name-filter",
];

/// The prefixes of further unneeded flags: the remaining flags of supported providers, and those of
/// other providers and sources.
const NOT_NEEDED_PREFIXES: &[&str] = &[
    "aws-",
    "azure-",
    "cloudflare-",
    "google-",
    "kube-api-",
    "pdns-",
    "pihole-",
    "rfc2136-",
    "traefik-",
];

/// Adds notes to the Corefile draft about the external-dns flags that were not translated.
pub(super) fn report(mut flags: ExternalDnsFlags, draft: &mut CorefileDraft) {
    for (name, remedy) in FILTERS {
        if flags.discard(name) {
            draft.hold(format!("--{name} is not supported. {remedy}"));
        }
    }
    for (name, remedy) in UNSUPPORTED {
        if flags.discard(name) {
            draft.note(format!("--{name} is not supported. {remedy}"));
        }
    }
    let mut not_needed = Vec::new();
    for name in flags.into_names() {
        if !is_flag_name(&name) {
            draft.hold("An EXTERNAL_DNS_ variable has an invalid name.");
        } else if NOT_NEEDED.contains(&name.as_str())
            || NOT_NEEDED_PREFIXES.iter().any(|it| name.starts_with(it))
        {
            not_needed.push(format!("--{name}"));
        } else {
            draft.hold(format!("--{name} is not known, and may be a name filter."));
        }
    }
    if !not_needed.is_empty() {
        draft.note(format!(
            "Not needed in the Corefile: {}.",
            not_needed.join(", ")
        ));
    }
}
