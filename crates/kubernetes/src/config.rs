//! What a source is told.

use std::time::Duration;

use portolan_proto::Name;
use portolan_target::AddressTarget;
use portolan_text::LabelSelector;

use crate::kind::ResourceKind;

/// Name of the directive.
pub const PLUGIN: &str = "k8s_gateway";

/// The prefixes of the annotations of external-dns, unless others are configured.
const DEFAULT_PREFIXES: [&str; 2] = [
    "external-dns.kubernetes.io/",
    "external-dns.alpha.kubernetes.io/",
];

/// What a source is told. An empty list of classes, namespaces or selectors takes all.
#[derive(Clone, Debug, Default)]
pub struct KubernetesConfig {
    /// The zones that names are made in.
    pub zones: Vec<Name>,
    /// The kinds that give names, by precedence; none for the usual ones.
    pub resources: Option<Vec<ResourceKind>>,
    /// TTL in seconds.
    pub ttl: u32,
    /// The Services that are name servers, each as `NAME.NAMESPACE`.
    pub servers: Vec<String>,
    /// The namespaces that are listed.
    pub namespaces: Vec<String>,
    /// The classes of Ingresses that count.
    pub ingress_classes: Vec<String>,
    /// The classes of Gateways that count.
    pub gateway_classes: Vec<String>,
    /// The Gateways that count, each as `[NAMESPACE/]NAME`.
    pub gateways: Vec<String>,
    /// The namespaces in which Gateways are listed, instead of `namespaces`.
    pub gateway_namespaces: Vec<String>,
    /// The labels of a Gateway have to match all of these.
    pub gateway_labels: Vec<LabelSelector>,
    /// The types of Services that count.
    pub service_types: Vec<&'static str>,
    /// The prefixes of the annotations of external-dns, by precedence; empty for the default ones.
    pub annotation_prefixes: Vec<String>,
    /// The labels of a Service have to match one of these.
    pub service_selectors: Vec<LabelSelector>,
    /// The labels of every object have to match all of these.
    pub labels: Vec<LabelSelector>,
    /// The same for annotations.
    pub annotations: Vec<LabelSelector>,
    /// Whether Nodes have their external addresses, and not the internal ones.
    pub external_nodes: bool,
    /// Where objects without an address point.
    pub targets: Vec<AddressTarget>,
    /// The name that they are aliases of instead.
    pub alias: Option<Name>,
    /// How long an object keeps addresses that it has lost.
    pub address_hold: Duration,
    /// How long the names of a deleted object stay.
    pub linger: Duration,
    /// Whether objects are read as external-dns reads them, for publishers alone.
    pub publish_only: bool,
}

// === impl Config ===

impl KubernetesConfig {
    /// Whether a name is within one of the zones.
    pub fn covers(&self, name: &Name) -> bool {
        self.zones.iter().any(|zone| name.is_within(zone))
    }

    /// The kinds that give names, by precedence.
    pub(crate) fn kinds(&self) -> &[ResourceKind] {
        self.resources.as_deref().unwrap_or(&[
            ResourceKind::Ingress,
            ResourceKind::Service,
            ResourceKind::HttpRoute,
            ResourceKind::TlsRoute,
            ResourceKind::GrpcRoute,
        ])
    }

    /// Returns the namespaces in which a kind is listed; none for the whole cluster.
    pub(crate) fn namespaces_of(&self, kind: ResourceKind) -> &[String] {
        match kind {
            ResourceKind::Node | ResourceKind::Namespace => &[],
            ResourceKind::Gateway if !self.gateway_namespaces.is_empty() => {
                &self.gateway_namespaces
            }
            _ => &self.namespaces,
        }
    }

    /// Returns the prefixes of the annotations of external-dns, by precedence.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &str> {
        let is_default = self.annotation_prefixes.is_empty();
        let defaults = DEFAULT_PREFIXES.into_iter().filter(move |_| is_default);
        let configured = self.annotation_prefixes.iter().map(String::as_str);
        configured.chain(defaults.map(|prefix| -> &str { prefix }))
    }

    /// The labels and annotations that are needed, each once. One that ends in `/` is a prefix.
    pub(crate) fn selected_keys(&self) -> Vec<String> {
        // The default prefixes are always kept, so that directives can share their watches.
        let mut keys = DEFAULT_PREFIXES.map(str::to_owned).to_vec();
        keys.extend_from_slice(&self.annotation_prefixes);
        for selector in self
            .labels
            .iter()
            .chain(&self.annotations)
            .chain(&self.service_selectors)
            .chain(&self.gateway_labels)
        {
            keys.extend(selector.keys().map(str::to_owned));
        }
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}
