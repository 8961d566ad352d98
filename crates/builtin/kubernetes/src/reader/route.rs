//! Derives the names of a route: those that the listeners of its parents accept.

use portolan_proto::Name;

use super::{ObjectRecordBuilder, select};
use crate::kind::ResourceKind;
use crate::object::{
    AllowedNamespaces, GatewayListener, KubeObject, ObjectKey, ObjectSpec, RouteParent,
};
use crate::outcome::{SkippedNameReason, SkippedNamesReport};

impl<'a> ObjectRecordBuilder<'a> {
    /// Adds the names of a route.
    pub(super) fn route(&mut self, parents: &[RouteParent]) {
        let hosts = self.hosts("gateway-hostname-source");
        let all = hosts.as_deref().unwrap_or_default();
        if parents.is_empty() {
            self.omit(
                all,
                SkippedNamesReport::new(
                    SkippedNameReason::NotSelected,
                    "none of its parents is a Gateway",
                    "Add a Gateway to the route's parentRefs.",
                ),
            );
        }
        for parent in parents {
            self.outcome.needs |= ResourceKind::Gateway.bit() | parent.key.kind.bit();
            if let Err(omission) = self.attach(parent, hosts.as_deref()) {
                self.omit(all, omission);
            }
        }
    }

    /// Adds the DNS names that the route gets through one parent Gateway or ListenerSet.
    fn attach(
        &mut self,
        parent: &RouteParent,
        hosts: Option<&[Name]>,
    ) -> Result<(), SkippedNamesReport> {
        let (holder, listeners, above) = self.parent(&parent.key)?;
        let gateway = match above {
            Some(key) => self.parent(key)?.0,
            None => holder,
        };
        if let Some(why) = select::gateway_exclusion_reason(gateway, self.config) {
            return Err(SkippedNamesReport::new(
                SkippedNameReason::NotSelected,
                why,
                select::REMEDY,
            ));
        }

        let (accepting, rejecting): (Vec<_>, Vec<_>) = listeners
            .iter()
            .filter(|it| listener_matches(it, parent, &self.object.key))
            .partition(|it| {
                parent
                    .is_accepted_by(it)
                    .unwrap_or(!self.config.publish_only)
            });
        if accepting.is_empty() && !rejecting.is_empty() {
            let why = format!("{} has not accepted it", parent.key);
            return Err(SkippedNamesReport::new(
                SkippedNameReason::NotAccepted,
                why,
                "Run kubectl describe on the route to see why.",
            ));
        }

        let mut names = Vec::new();
        let mut refused = hosts.unwrap_or_default().to_vec();
        for listener in self.admitting(accepting) {
            let own = Name::from_host(&listener.hostname).ok();
            let narrow = |host: &Name| match &own {
                Some(own) => narrower(host, own).cloned(),
                None => listener.hostname.is_empty().then(|| host.clone()),
            };
            refused.retain(|host| narrow(host).is_none());
            match hosts {
                Some(hosts) => names.extend(hosts.iter().filter_map(narrow)),
                None => names.extend(own.filter(|it| !it.is_wildcard())),
            }
        }
        self.add_with_targets(&names, &[self.object, holder, gateway], &gateway.status);
        if !refused.is_empty() {
            let why = format!("no listener of {} accepts it", parent.key);
            let remedy = "Compare the route with each listener's hostname, protocol and \
                allowedRoutes.";
            self.omit(
                &refused,
                SkippedNamesReport::new(SkippedNameReason::NoListener, why, remedy),
            );
        }
        Ok(())
    }

    /// Removes the listeners whose selector does not match the namespace of the route.
    ///
    /// An `Accepted` condition that covers several listeners only says that one of them has
    /// accepted the route. If they all admit the same namespaces, that is enough, and Namespaces
    /// need not be listed.
    fn admitting(&mut self, mut listeners: Vec<&'a GatewayListener>) -> Vec<&'a GatewayListener> {
        let first = listeners.first().map(|it| &it.namespaces);
        let is_selective =
            |it: &&GatewayListener| matches!(it.namespaces, AllowedNamespaces::Selected(_));
        if listeners.iter().all(|it| Some(&it.namespaces) == first)
            || !listeners.iter().any(is_selective)
        {
            return listeners;
        }
        self.outcome.needs |= ResourceKind::Namespace.bit();
        let key = ObjectKey {
            kind: ResourceKind::Namespace,
            namespace: Box::default(),
            name: self.object.key.namespace.clone(),
        };
        if let Some(namespace) = self.objects.get(&key) {
            listeners.retain(|listener| match &listener.namespaces {
                AllowedNamespaces::Selected(it) => it.matches(|key| namespace.labels.get(key)),
                AllowedNamespaces::Same | AllowedNamespaces::All => true,
            });
        }
        listeners
    }

    /// Looks up a parent, and returns it with its listeners and, for a ListenerSet, the key of its
    /// Gateway.
    fn parent(
        &self,
        key: &ObjectKey,
    ) -> Result<(&'a KubeObject, &'a [GatewayListener], Option<&'a ObjectKey>), SkippedNamesReport>
    {
        if let Some(object) = self.objects.get(key)
            && let ObjectSpec::Listeners(listeners, above) = &object.spec
        {
            return Ok((object, listeners, above.as_ref()));
        }
        let namespaces = &self.config.gateway_namespaces;
        if key.kind == ResourceKind::Gateway
            && !namespaces.is_empty()
            && !namespaces.iter().any(|it| **it == *key.namespace)
        {
            let why = "\"gateway_namespaces\" excludes the Gateway";
            return Err(SkippedNamesReport::new(
                SkippedNameReason::NotSelected,
                why,
                select::REMEDY,
            ));
        }
        let remedy = "Check its parentRefs, and that this server may list the parent.";
        Err(SkippedNamesReport::new(
            SkippedNameReason::NoListener,
            format!("{key} is not known"),
            remedy,
        ))
    }
}

/// Returns whether a listener matches a route's parent reference, kind, protocol and namespace.
fn listener_matches(listener: &GatewayListener, parent: &RouteParent, route: &ObjectKey) -> bool {
    let admits_kind =
        listener.kinds.is_empty() || listener.kinds.iter().any(|it| **it == *route.kind.name());
    let admits_namespace =
        listener.namespaces != AllowedNamespaces::Same || parent.key.namespace == route.namespace;
    parent.section.selects(listener)
        && admits_kind
        && route.kind.protocols().contains(&&*listener.protocol)
        && admits_namespace
}

/// Returns the more specific of two names if one covers the other. `*.x` covers every depth below
/// `x`.
fn narrower<'n>(one: &'n Name, other: &'n Name) -> Option<&'n Name> {
    let covers = |wide: &Name, name: &Name| {
        wide.is_wildcard()
            && wide
                .parent()
                .is_some_and(|it| name.is_within(&it) && *name != it)
    };
    if one == other || covers(other, one) {
        return Some(one);
    }
    covers(one, other).then_some(other)
}
