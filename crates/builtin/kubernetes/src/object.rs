//! The retained fields of Kubernetes objects. A missing string is stored as an empty one.

mod read;

use std::fmt;
use std::sync::Arc;

use portolan_text::LabelSelector;

use crate::directive::K8sGateway;
use crate::kind::ResourceKind;

/// The fields of a Kubernetes object that are needed to derive DNS names.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct KubeObject {
    pub(crate) key: ObjectKey,
    /// The labels that some directive uses.
    pub(crate) labels: KeyValuePairs,
    /// The annotations that some directive uses.
    pub(crate) annotations: KeyValuePairs,
    /// The host names of an Ingress, a route or a Node.
    pub(crate) hosts: StringList,
    /// The addresses and names that a controller gave an Ingress, a Service or a Gateway.
    pub(crate) status: StringList,
    /// The class of an Ingress or a Gateway, or the type of a Service.
    pub(crate) class: Box<str>,
    /// The fields that are specific to the object's kind.
    pub(crate) spec: ObjectSpec,
}

/// The identity of a Kubernetes object: its kind, namespace and name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectKey {
    pub(crate) kind: ResourceKind,
    pub(crate) namespace: Box<str>,
    pub(crate) name: Box<str>,
}

/// A set of Kubernetes objects, sorted by key.
#[derive(Clone, Default)]
pub(crate) struct ObjectSet(pub(crate) Vec<Arc<KubeObject>>);

/// A list of string keys and values, such as labels or annotations.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct KeyValuePairs(Box<[(Box<str>, Box<str>)]>);

pub(crate) type StringList = Box<[Box<str>]>;

/// The kind-specific fields of a Kubernetes object.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum ObjectSpec {
    /// An Ingress, which has no further fields.
    Ingress,
    /// A Namespace, which has no further fields.
    Namespace,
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
    Slice(Box<[EndpointSliceEntry]>),
}

/// The retained fields of a Service's `spec`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ServiceSpec {
    /// The value of `externalIPs`, or of `externalName`.
    pub(crate) external: StringList,
    /// The value of `clusterIPs`.
    pub(crate) cluster_ips: StringList,
    /// Whether `externalTrafficPolicy` is `Local`.
    pub(crate) is_local: bool,
    /// The value of `publishNotReadyAddresses`.
    pub(crate) includes_unready: bool,
}

/// A Gateway or a ListenerSet that a route refers to.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RouteParent {
    pub(crate) key: ObjectKey,
    /// The listeners that the route refers to.
    pub(crate) section: GatewayListenerSelector,
    /// The `Accepted` conditions in the route's status that are about this parent.
    pub(crate) verdicts: Box<[(GatewayListenerSelector, bool)]>,
}

/// The `sectionName` and `port` of a parent reference, which select listeners.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct GatewayListenerSelector {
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
    /// The namespaces whose labels match the selector.
    Selected(LabelSelector),
}

/// A listener of a Gateway or a ListenerSet.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct GatewayListener {
    pub(crate) name: Box<str>,
    pub(crate) hostname: Box<str>,
    pub(crate) protocol: Box<str>,
    pub(crate) port: Option<u64>,
    /// The namespaces whose routes may attach.
    pub(crate) namespaces: AllowedNamespaces,
    /// The kinds of routes that may attach; empty for all that fit the protocol.
    pub(crate) kinds: StringList,
}

/// An RRset of a DNSEndpoint.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct DnsEndpointRecord {
    pub(crate) name: Box<str>,
    pub(crate) rtype: Box<str>,
    pub(crate) targets: StringList,
    pub(crate) ttl: Option<u64>,
    /// The value of `providerSpecific`.
    pub(crate) properties: KeyValuePairs,
}

/// An endpoint of an EndpointSlice, usually a pod of a Service.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct EndpointSliceEntry {
    pub(crate) addresses: StringList,
    /// The DNS label that is prepended to the Service's names to name this endpoint.
    pub(crate) hostname: Box<str>,
    /// The name of the Node that runs the pod.
    pub(crate) node: Box<str>,
    pub(crate) is_ready: bool,
}

/// The maximum number of objects in one list.
pub(crate) const MAX_OBJECTS: usize = 65_536;

/// Returns whether a label or annotation is kept: its key is one of `keys`, begins with one that
/// ends in `/`, or is used in every configuration.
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

impl RouteParent {
    /// Returns whether a listener has accepted the route, or `None` if the status does not say.
    ///
    /// The most specific verdict applies. Among equally specific ones, such as those of several
    /// controllers, one acceptance is enough.
    pub(crate) fn is_accepted_by(&self, listener: &GatewayListener) -> Option<bool> {
        let (.., accepted) = self
            .verdicts
            .iter()
            .filter(|(section, _)| section.selects(listener))
            .map(|(section, accepted)| {
                (!section.name.is_empty(), section.port.is_some(), *accepted)
            })
            .max()?;
        Some(accepted)
    }
}

impl GatewayListenerSelector {
    /// Returns whether the reference includes a listener.
    pub(crate) fn selects(&self, listener: &GatewayListener) -> bool {
        (self.name.is_empty() || self.name == listener.name)
            && (self.port.is_none() || self.port == listener.port)
    }
}

/// The most memory that an object takes with its first name or endpoint, and that each further one takes.
const OBJECT_BYTES: usize = 2_200;
pub(crate) const NAME_BYTES: usize = 800;
const ENDPOINT_BYTES: usize = 400;

impl KubeObject {
    /// Estimates the most memory that the object and its rows take.
    pub(crate) fn memory(&self) -> usize {
        let text = self.labels.iter().chain(self.annotations.iter());
        let of_text: usize = text
            .map(|(key, value)| key.len() + value.len() + NAME_BYTES * value.matches(',').count())
            .sum();
        let (items, item_bytes) = match &self.spec {
            ObjectSpec::Records(records) => (records.len(), NAME_BYTES),
            ObjectSpec::Slice(endpoints) => (endpoints.len(), ENDPOINT_BYTES),
            _ => (self.hosts.len(), NAME_BYTES),
        };
        OBJECT_BYTES + of_text + item_bytes * items.saturating_sub(1)
    }
}

impl ObjectSet {
    /// Estimates the memory of all objects and their rows.
    pub(crate) fn memory(&self) -> usize {
        self.0.iter().map(|object| object.memory()).sum()
    }

    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&Arc<KubeObject>> {
        self.0.get(self.search(key).ok()?)
    }

    /// Returns the objects of a kind in a namespace.
    pub(crate) fn in_namespace(&self, kind: ResourceKind, namespace: &str) -> &[Arc<KubeObject>] {
        let order =
            |it: &Arc<KubeObject>| (it.key.kind, &*it.key.namespace).cmp(&(kind, namespace));
        let first = self.0.partition_point(|it| order(it).is_lt());
        &self.0[first..self.0.partition_point(|it| order(it).is_le())]
    }

    /// Adds or replaces an object, and returns whether that changed anything. Returns `None` if the
    /// set is full.
    pub(crate) fn put(&mut self, object: Arc<KubeObject>) -> Option<bool> {
        match self.search(&object.key) {
            Ok(index) if self.0[index] == object => return Some(false),
            Ok(index) => self.0[index] = object,
            Err(_) if self.0.len() >= MAX_OBJECTS => return None,
            Err(index) => self.0.insert(index, object),
        }
        Some(true)
    }

    /// Removes an object, and returns whether it was present.
    pub(crate) fn remove(&mut self, key: &ObjectKey) -> bool {
        self.search(key).map(|index| self.0.remove(index)).is_ok()
    }

    /// Returns the index of `key`, or the index at which to insert it.
    fn search(&self, key: &ObjectKey) -> Result<usize, usize> {
        self.0.binary_search_by(|it| it.key.cmp(key))
    }
}

impl KeyValuePairs {
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|it| *it.0 == *key).map(|it| &*it.1)
    }

    /// Returns all keys with their values.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }

    /// Returns the trimmed value of the external-dns annotation `key`, or `None` if it is missing
    /// or empty.
    pub(crate) fn external(&self, config: &K8sGateway, key: &str) -> Option<&str> {
        let find = |prefix: &str| {
            self.0
                .iter()
                .find(|it| it.0.strip_prefix(prefix) == Some(key))
        };
        Some(config.prefixes().find_map(find)?.1.trim()).filter(|it| !it.is_empty())
    }
}
