//! What is kept of an object. A text that is missing is empty.

mod read;

use std::fmt;
use std::sync::Arc;

use portolan_text::LabelSelector;

use crate::config::KubernetesConfig;
use crate::kind::ResourceKind;

/// What is kept of an object.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct KubeObject {
    /// Which one it is.
    pub(crate) key: ObjectKey,
    /// The labels that are looked at.
    pub(crate) labels: KeyValuePairs,
    /// The annotations that are looked at.
    pub(crate) annotations: KeyValuePairs,
    /// The host names of an Ingress, a route or a Node.
    pub(crate) hosts: StringList,
    /// The addresses and names that a controller gave an Ingress, a Service or a Gateway.
    pub(crate) status: StringList,
    /// The class of an Ingress or a Gateway; the type of a Service.
    pub(crate) class: Box<str>,
    /// What only its kind has.
    pub(crate) spec: ObjectSpec,
}

/// Tells objects apart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectKey {
    /// Its kind.
    pub(crate) kind: ResourceKind,
    /// Its namespace.
    pub(crate) namespace: Box<str>,
    /// Its name.
    pub(crate) name: Box<str>,
}

/// Objects in the order of their keys.
#[derive(Clone, Default)]
pub(crate) struct ObjectSet(pub(crate) Vec<Arc<KubeObject>>);

/// Labels or annotations.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct KeyValuePairs(Box<[(Box<str>, Box<str>)]>);

/// A list of texts.
pub(crate) type StringList = Box<[Box<str>]>;

/// What only objects of one kind have.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum ObjectSpec {
    /// An Ingress has nothing more.
    Ingress,
    /// Neither has a Namespace.
    Namespace,
    /// A Service.
    Service(ServiceSpec),
    /// The parents of a route.
    Route(Box<[RouteParent]>),
    /// The listeners of a Gateway, or those of a ListenerSet and its Gateway.
    Listeners(Box<[GatewayListener]>, Option<ObjectKey>),
    /// The records of a DNSEndpoint.
    Records(Box<[DnsEndpointRecord]>),
    /// The internal and the external addresses of a Node.
    Node(StringList, StringList),
    /// The endpoints of an EndpointSlice.
    Slice(Box<[SliceEndpoint]>),
}

/// What a Service has.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ServiceSpec {
    /// `externalIPs`, or `externalName`.
    pub(crate) external: StringList,
    /// `clusterIPs`.
    pub(crate) cluster_ips: StringList,
    /// Whether `externalTrafficPolicy` is `Local`.
    pub(crate) is_local: bool,
    /// `publishNotReadyAddresses`.
    pub(crate) includes_unready: bool,
}

/// A Gateway or a ListenerSet that a route refers to.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RouteParent {
    /// Which one.
    pub(crate) key: ObjectKey,
    /// The listeners that the route refers to.
    pub(crate) section: ListenerSelector,
    /// The `Accepted` conditions in the route's status that are about this parent.
    pub(crate) verdicts: Box<[(ListenerSelector, bool)]>,
}

/// The `sectionName` and `port` of a parent reference, which select listeners.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ListenerSelector {
    /// The name of the listener; empty for any.
    pub(crate) name: Box<str>,
    /// The port of the listener; `None` for any.
    pub(crate) port: Option<u64>,
}

/// The namespaces whose routes may attach to a listener.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum AllowedNamespaces {
    /// The namespace of the listener.
    Same,
    /// Every namespace.
    All,
    /// Those whose labels match.
    Selected(LabelSelector),
}

/// A listener.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct GatewayListener {
    /// Its name.
    pub(crate) name: Box<str>,
    /// Its host name.
    pub(crate) hostname: Box<str>,
    /// Its protocol.
    pub(crate) protocol: Box<str>,
    /// Its port.
    pub(crate) port: Option<u64>,
    /// The namespaces whose routes may attach.
    pub(crate) namespaces: AllowedNamespaces,
    /// The kinds of routes that may attach; empty for all that fit the protocol.
    pub(crate) kinds: StringList,
}

/// An RRset of a DNSEndpoint.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct DnsEndpointRecord {
    /// Its owner.
    pub(crate) name: Box<str>,
    /// Its type.
    pub(crate) rtype: Box<str>,
    /// Its values.
    pub(crate) targets: StringList,
    /// Its TTL.
    pub(crate) ttl: Option<u64>,
    /// `providerSpecific`.
    pub(crate) properties: KeyValuePairs,
}

/// A pod behind a Service.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SliceEndpoint {
    /// Its addresses.
    pub(crate) addresses: StringList,
    /// Its label below the names of the Service.
    pub(crate) hostname: Box<str>,
    /// Its Node.
    pub(crate) node: Box<str>,
    /// Whether it is ready.
    pub(crate) is_ready: bool,
}

/// Most objects of one list.
pub(crate) const MAX_OBJECTS: usize = 65_536;

/// Whether a label or an annotation is kept: it is one of `keys`, begins with one that ends in
/// `/`, or has a meaning in every configuration.
pub(crate) fn is_kept_key(key: &str, keys: &[String]) -> bool {
    let selects = |it: &String| key == it || it.ends_with('/') && key.starts_with(it);
    keys.iter().any(selects)
        || matches!(
            key,
            "coredns.io/hostname"
                | "k8s-gateway.dns/ignore"
                | "k8s-gateway.dns/resolve-endpoints"
                | "kubernetes.io/ingress.class"
                | "kubernetes.io/service-name"
                | "portolan.publish"
        )
}

// === impl Key ===

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            kind,
            namespace,
            name,
        } = self;
        let slash = if namespace.is_empty() { "" } else { "/" };
        write!(
            f,
            "{} {}{slash}{}",
            kind.name(),
            namespace.escape_debug(),
            name.escape_debug()
        )
    }
}

// === impl Parent ===

impl RouteParent {
    /// Returns whether a listener has accepted the route, if the status says so.
    ///
    /// The most specific verdict counts. Among equally specific ones, such as those of several
    /// controllers, one that accepts is enough.
    pub(crate) fn is_accepted_by(&self, listener: &GatewayListener) -> Option<bool> {
        let verdicts = self.verdicts.iter().filter(|it| it.0.selects(listener));
        let ranked = verdicts.map(|(section, accepted)| {
            (!section.name.is_empty(), section.port.is_some(), *accepted)
        });
        ranked.max().map(|(.., accepted)| accepted)
    }
}

// === impl Section ===

impl ListenerSelector {
    /// Returns whether the reference includes a listener.
    pub(crate) fn selects(&self, listener: &GatewayListener) -> bool {
        (self.name.is_empty() || self.name == listener.name)
            && (self.port.is_none() || self.port == listener.port)
    }
}

// === impl Objects ===

impl ObjectSet {
    /// The object of a key.
    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&Arc<KubeObject>> {
        self.0.get(self.search(key).ok()?)
    }

    /// The objects of a kind in a namespace.
    pub(crate) fn in_namespace(&self, kind: ResourceKind, namespace: &str) -> &[Arc<KubeObject>] {
        let order =
            |it: &Arc<KubeObject>| (it.key.kind, &*it.key.namespace).cmp(&(kind, namespace));
        let first = self.0.partition_point(|it| order(it).is_lt());
        &self.0[first..self.0.partition_point(|it| order(it).is_le())]
    }

    /// Adds or replaces an object, and says whether that changes anything. None if there is no
    /// room.
    pub(crate) fn put(&mut self, object: Arc<KubeObject>) -> Option<bool> {
        match self.search(&object.key) {
            Ok(index) if self.0[index] == object => return Some(false),
            Ok(index) => self.0[index] = object,
            Err(_) if self.0.len() >= MAX_OBJECTS => return None,
            Err(index) => self.0.insert(index, object),
        }
        Some(true)
    }

    /// Removes an object, and says whether it was there.
    pub(crate) fn remove(&mut self, key: &ObjectKey) -> bool {
        self.search(key).map(|index| self.0.remove(index)).is_ok()
    }

    /// Where the object of a key is, or belongs.
    fn search(&self, key: &ObjectKey) -> Result<usize, usize> {
        self.0.binary_search_by(|it| it.key.cmp(key))
    }
}

// === impl Pairs ===

impl KeyValuePairs {
    /// The value of a key.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|it| *it.0 == *key).map(|it| &*it.1)
    }

    /// Returns all keys with their values.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }

    /// The value of an annotation of external-dns, unless it is empty.
    pub(crate) fn external(&self, config: &KubernetesConfig, key: &str) -> Option<&str> {
        let find = |prefix: &str| {
            self.0
                .iter()
                .find(|it| it.0.strip_prefix(prefix) == Some(key))
        };
        Some(config.prefixes().find_map(find)?.1.trim()).filter(|it| !it.is_empty())
    }
}
