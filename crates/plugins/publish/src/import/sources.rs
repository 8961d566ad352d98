//! The flags that select objects, as properties of `k8s_gateway`.

use anyhow::ensure;

use super::draft::CorefileDraft;
use super::flags::ExternalDnsFlags;

/// The `--source` values of external-dns, each with the Kubernetes resource kind that it reads.
const SOURCES: [(&str, &str); 9] = [
    ("ingress", "Ingress"),
    ("service", "Service"),
    ("gateway-httproute", "HTTPRoute"),
    ("gateway-grpcroute", "GRPCRoute"),
    ("gateway-tlsroute", "TLSRoute"),
    ("gateway-tcproute", "TCPRoute"),
    ("gateway-udproute", "UDPRoute"),
    ("crd", "DNSEndpoint"),
    ("node", "Node"),
];

/// The single-valued external-dns flags that map directly to a property of `k8s_gateway`.
const SINGLE_VALUE_FLAGS: [(&str, &str); 5] = [
    ("kubeconfig", "kubeconfig"),
    ("label-filter", "labels"),
    ("annotation-filter", "annotations"),
    ("gateway-name", "gateways"),
    ("gateway-label-filter", "gateway_labels"),
];

const LEGACY_PREFIX: &str = "external-dns.alpha.kubernetes.io/";

/// Writes the properties of `k8s_gateway`.
pub(super) fn translate(
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    let kinds = kinds(flags, draft)?;
    draft.gateway.add_flag("publish_only");
    draft.gateway.add("resources", &kinds);
    let gateway_namespace = flags.take("gateway-namespace")?;
    let namespace = flags.take("namespace")?;
    if namespace.is_some()
        && gateway_namespace.is_none()
        && kinds.iter().any(|kind| kind.ends_with("Route"))
    {
        draft.note(
            "Gateways are only read in the namespace of --namespace. If yours are elsewhere, add \
             'gateway_namespaces NAMES...' to k8s_gateway.",
        );
    }
    draft.gateway.add("namespaces", namespace);
    for (flag, property) in SINGLE_VALUE_FLAGS {
        draft.gateway.add(property, flags.take(flag)?);
    }
    draft.gateway.add("gateway_namespaces", gateway_namespace);
    draft
        .gateway
        .add("ingressClasses", flags.take_all("ingress-class")?);
    draft
        .gateway
        .add("service_types", flags.take_all("service-type-filter")?);

    let mut prefixes: Vec<_> = flags.take("annotation-prefix")?.into_iter().collect();
    if flags.take_switch("enable-legacy-annotation-prefix")?
        && prefixes.first().is_some_and(|it| it != LEGACY_PREFIX)
    {
        prefixes.push(LEGACY_PREFIX.to_owned());
    }
    draft.gateway.add("annotation_prefix", prefixes);

    // In spite of its name, this flag is the TTL of records that have none.
    let ttl = flags.take_duration("min-ttl")?.filter(|ttl| !ttl.is_zero());
    draft
        .gateway
        .add("ttl", ttl.map(|ttl| ttl.as_secs().to_string()));

    let targets = flags.take_all("default-targets")?;
    if !targets.is_empty() {
        draft.hold(
            "--default-targets became 'target', which applies only to objects that have no \
             address. Older versions of external-dns also used this flag to replace the addresses \
             of all other objects; Portolan does not.",
        );
    }
    draft.gateway.add("target", targets);
    Ok(())
}

fn kinds(
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<Vec<&'static str>> {
    let version = flags.take("crd-source-apiversion")?;
    let kind = flags.take("crd-source-kind")?;
    let is_dns_endpoint = version.is_none_or(|it| it == "externaldns.k8s.io/v1alpha1")
        && kind.is_none_or(|it| it == "DNSEndpoint");
    let mut kinds = Vec::new();
    for source in flags.take_all("source")? {
        match SOURCES.iter().find(|(name, _)| *name == source) {
            Some(("crd", _)) if !is_dns_endpoint => draft.note(
                "--source=crd is left out: Portolan reads only the kind DNSEndpoint of \
                 externaldns.k8s.io/v1alpha1.",
            ),
            Some((_, kind)) => kinds.push(*kind),
            None => draft.note(format!(
                "--source={source} is not supported. The records from that source stay, but are \
                 no longer updated: create DNSEndpoints for them."
            )),
        }
    }
    ensure!(
        !kinds.is_empty(),
        "there is no supported --source: give one of {}",
        SOURCES.map(|(name, _)| name).join(", ")
    );
    if kinds.contains(&"Node") {
        draft.hold(
            "--source=node differs in Portolan: it publishes the internal addresses of Nodes \
             unless you add 'nodeAddressType ExternalIP'. It also publishes unschedulable Nodes.",
        );
    }
    Ok(kinds)
}
