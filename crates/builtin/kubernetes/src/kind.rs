//! The supported kinds of Kubernetes objects, and their API paths.

/// A kind of Kubernetes object that can be watched.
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
    /// `Namespace`, which is watched because Gateway listeners can select routes by the labels of
    /// their namespace.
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

impl ResourceKind {
    /// The number of kinds.
    pub(crate) const COUNT: usize = 13;

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|it| it.0)
    }

    /// Returns the kind's name in the Kubernetes API.
    pub fn name(self) -> &'static str {
        KINDS[self as usize].1
    }

    /// Returns the RBAC rule that allows listing and watching this kind.
    pub fn rule(self) -> String {
        let (.., group, resource) = KINDS[self as usize];
        format!("{{apiGroups: ['{group}'], resources: [{resource}], verbs: [list, watch]}}")
    }

    /// Returns the kind's bit in a bit set of kinds.
    pub(crate) fn bit(self) -> u16 {
        1 << self as u16
    }

    /// Returns whether the kind is part of Kubernetes itself rather than a custom resource.
    pub(crate) fn is_built_in(self) -> bool {
        matches!(
            self,
            Self::Ingress | Self::Service | Self::Node | Self::EndpointSlice | Self::Namespace
        )
    }

    /// Returns the API versions to try, in order of preference.
    pub(crate) fn versions(self) -> &'static [&'static str] {
        match self {
            Self::DnsEndpoint => &["v1alpha1"],
            _ if self.is_built_in() => &["v1"],
            _ => &["v1", "v1beta1", "v1alpha3", "v1alpha2"],
        }
    }

    /// Returns the listener protocols that a route of this kind can attach to. Empty for other
    /// kinds.
    pub(crate) fn protocols(self) -> &'static [&'static str] {
        match self {
            Self::HttpRoute | Self::GrpcRoute => &["HTTP", "HTTPS"],
            Self::TlsRoute => &["TLS"],
            Self::TcpRoute => &["TCP", "TLS"],
            Self::UdpRoute => &["UDP"],
            _ => &[],
        }
    }

    /// Returns the API path that lists this kind in `namespace`, or in all namespaces if that is
    /// empty.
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
