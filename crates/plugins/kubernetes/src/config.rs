//! The configuration of a `k8s_gateway` directive.

use std::time::Duration;

use portolan_proto::Name;
use portolan_target::AddressTarget;
use portolan_text::LabelSelector;

use crate::kind::ResourceKind;

/// The name of the directive, for logs and problems.
pub const PLUGIN: &str = "k8s_gateway";

/// The prefixes of the annotations of external-dns, unless others are configured.
const DEFAULT_PREFIXES: [&str; 2] = [
    "external-dns.kubernetes.io/",
    "external-dns.alpha.kubernetes.io/",
];

/// The configuration of one `k8s_gateway` directive. An empty list of classes, namespaces or
/// selectors matches everything.
#[derive(Clone, Debug, Default)]
pub struct KubernetesConfig {
    /// The zones in which names are created.
    pub zones: Vec<Name>,
    /// The kinds that produce names, in order of precedence. `None` selects the default kinds.
    pub resources: Option<Vec<ResourceKind>>,
    /// The default TTL of records, in seconds.
    pub ttl: u32,
    /// The Services that are name servers, each as `NAME.NAMESPACE`.
    pub servers: Vec<String>,
    /// The namespaces in which objects are listed.
    pub namespaces: Vec<String>,
    /// The Ingress classes to include.
    pub ingress_classes: Vec<String>,
    /// The Gateway classes to include.
    pub gateway_classes: Vec<String>,
    /// The Gateways to include, each as `[NAMESPACE/]NAME`.
    pub gateways: Vec<String>,
    /// The namespaces in which Gateways are listed, instead of `namespaces`.
    pub gateway_namespaces: Vec<String>,
    /// The selectors that the labels of a Gateway must all match.
    pub gateway_labels: Vec<LabelSelector>,
    /// The Service types to include.
    pub service_types: Vec<&'static str>,
    /// The prefixes of the annotations of external-dns, by precedence; empty for the default ones.
    pub annotation_prefixes: Vec<String>,
    /// The selectors of which the labels of a Service must match at least one.
    pub service_selectors: Vec<LabelSelector>,
    /// The selectors that the labels of every object must all match.
    pub labels: Vec<LabelSelector>,
    /// The selectors that the annotations of every object must all match.
    pub annotations: Vec<LabelSelector>,
    /// Whether the external addresses of Nodes are used instead of the internal ones.
    pub external_nodes: bool,
    /// The default targets for objects without an address.
    pub targets: Vec<AddressTarget>,
    /// The default CNAME target for objects without an address, used instead of `targets`.
    pub alias: Option<Name>,
    /// The time for which an object keeps its last addresses after they disappear from its status.
    pub address_hold: Duration,
    /// The time for which the names of a deleted object are still served.
    pub linger: Duration,
    /// Whether objects are interpreted as external-dns does and only published, not served.
    pub publish_only: bool,
}

impl KubernetesConfig {
    /// Returns whether `name` is within one of the zones.
    pub fn covers(&self, name: &Name) -> bool {
        self.zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns the kinds that produce names, in order of precedence.
    pub(crate) fn kinds(&self) -> &[ResourceKind] {
        self.resources.as_deref().unwrap_or(&[
            ResourceKind::Ingress,
            ResourceKind::Service,
            ResourceKind::HttpRoute,
            ResourceKind::TlsRoute,
            ResourceKind::GrpcRoute,
        ])
    }

    /// Returns the namespaces in which a kind is listed. An empty slice means the whole cluster.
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

    /// Returns the keys of the labels and annotations to keep, without duplicates. A key that ends
    /// in `/` is a prefix.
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
