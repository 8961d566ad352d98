//! The kinds of objects, and where the API has them.

/// A kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceKind {
    /// `Ingress`.
    Ingress,
    /// `Service`.
    Service,
    /// `HTTPRoute`.
    HttpRoute,
    /// `TLSRoute`.
    TlsRoute,
    /// `GRPCRoute`.
    GrpcRoute,
    /// `TCPRoute`.
    TcpRoute,
    /// `UDPRoute`.
    UdpRoute,
    /// `Gateway`.
    Gateway,
    /// `ListenerSet`, which only routes refer to.
    ListenerSet,
    /// `DNSEndpoint`.
    DnsEndpoint,
    /// `Node`.
    Node,
    /// `EndpointSlice`, which only Services refer to.
    EndpointSlice,
    /// `Namespace`, whose labels the listeners of Gateways select routes by.
    Namespace,
}

/// The group of the Gateway API.
pub(crate) const GATEWAY_API: &str = "gateway.networking.k8s.io";

/// Each kind with its name, group and resource, in the order of the variants.
const KINDS: [(ResourceKind, &str, &str, &str); ResourceKind::COUNT] = [
    (
        ResourceKind::Ingress,
        "Ingress",
        "networking.k8s.io",
        "ingresses",
    ),
    (ResourceKind::Service, "Service", "", "services"),
    (
        ResourceKind::HttpRoute,
        "HTTPRoute",
        GATEWAY_API,
        "httproutes",
    ),
    (ResourceKind::TlsRoute, "TLSRoute", GATEWAY_API, "tlsroutes"),
    (
        ResourceKind::GrpcRoute,
        "GRPCRoute",
        GATEWAY_API,
        "grpcroutes",
    ),
    (ResourceKind::TcpRoute, "TCPRoute", GATEWAY_API, "tcproutes"),
    (ResourceKind::UdpRoute, "UDPRoute", GATEWAY_API, "udproutes"),
    (ResourceKind::Gateway, "Gateway", GATEWAY_API, "gateways"),
    (
        ResourceKind::ListenerSet,
        "ListenerSet",
        GATEWAY_API,
        "listenersets",
    ),
    (
        ResourceKind::DnsEndpoint,
        "DNSEndpoint",
        "externaldns.k8s.io",
        "dnsendpoints",
    ),
    (ResourceKind::Node, "Node", "", "nodes"),
    (
        ResourceKind::EndpointSlice,
        "EndpointSlice",
        "discovery.k8s.io",
        "endpointslices",
    ),
    (ResourceKind::Namespace, "Namespace", "", "namespaces"),
];

// === impl Kind ===

impl ResourceKind {
    /// How many there are.
    pub(crate) const COUNT: usize = 13;

    /// All of them, in order.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|it| it.0)
    }

    /// The kind of a name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::all().find(|kind| kind.name() == name)
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        KINDS[self as usize].1
    }

    /// The rule of a role that allows to follow it.
    pub fn rule(self) -> String {
        let (.., group, resource) = KINDS[self as usize];
        format!("{{apiGroups: ['{group}'], resources: [{resource}], verbs: [list, watch]}}")
    }

    /// Its bit in a set of kinds.
    pub(crate) fn bit(self) -> u16 {
        1 << self as u16
    }

    /// Whether every cluster has it.
    pub(crate) fn is_built_in(self) -> bool {
        matches!(
            self,
            Self::Ingress | Self::Service | Self::Node | Self::EndpointSlice | Self::Namespace
        )
    }

    /// The versions that it may be served as, the best first.
    pub(crate) fn versions(self) -> &'static [&'static str] {
        match self {
            Self::DnsEndpoint => &["v1alpha1"],
            _ if self.is_built_in() => &["v1"],
            _ => &["v1", "v1beta1", "v1alpha3", "v1alpha2"],
        }
    }

    /// The protocols of the listeners that it attaches to; none unless it is a route.
    pub(crate) fn protocols(self) -> &'static [&'static str] {
        match self {
            Self::HttpRoute | Self::GrpcRoute => &["HTTP", "HTTPS"],
            Self::TlsRoute => &["TLS"],
            Self::TcpRoute => &["TCP", "TLS"],
            Self::UdpRoute => &["UDP"],
            _ => &[],
        }
    }

    /// The path of its list in a namespace; in all if that is empty.
    pub(crate) fn path(self, version: &str, namespace: &str) -> String {
        let (.., group, resource) = KINDS[self as usize];
        let root = if group.is_empty() { "/api" } else { "/apis/" };
        let within = if namespace.is_empty() {
            ""
        } else {
            "/namespaces/"
        };
        format!("{root}{group}/{version}{within}{namespace}/{resource}")
    }
}
