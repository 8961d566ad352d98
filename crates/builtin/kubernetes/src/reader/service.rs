//! Derives the names of a Service.

use portolan_proto::Name;

use super::ObjectRecordBuilder;
use crate::kind::ResourceKind;
use crate::object::{EndpointSliceEntry, KubeObject, ObjectSpec, ServiceSpec};
use crate::outcome::{SkippedNameReason, SkippedNamesReport};

impl<'a> ObjectRecordBuilder<'a> {
    /// Adds the names of a Service.
    pub(super) fn service(&mut self, service: &ServiceSpec) {
        let object = self.object;
        let publishes = self.config.publish_only;
        let annotations = &object.annotations;
        let class = &*object.class;
        let is_resolved = annotations.get("k8s-gateway.dns/resolve-endpoints") == Some("true");
        let is_headless = service.cluster_ips.iter().any(|it| **it == *"None");
        let is_exposed =
            class == "LoadBalancer" || class != "ExternalName" && !service.external.is_empty();
        let own = annotations
            .get("coredns.io/hostname")
            .filter(|it| !publishes && !it.trim().is_empty());
        let mut names = match own.or_else(|| annotations.external(self.config, "hostname")) {
            Some(list) => self.listed(list),
            None if !publishes && (is_exposed || is_resolved) => {
                self.below(&relative_name(object), &self.config.zones)
            }
            None => Vec::new(),
        };
        if publishes {
            let internal = self.annotated("internal-hostname");
            if is_headless || class == "ExternalName" {
                names.extend(internal);
            } else {
                self.add_with_targets(&internal, &[object], &service.cluster_ips);
            }
        }
        names.retain(|name| self.config.covers(name));
        if names.is_empty() || self.target_annotation(object).is_some() {
            self.add_with_targets(&names, &[object], &[]);
        } else if is_resolved || is_headless && !is_exposed {
            self.pods(service, &names);
        } else if class != "NodePort" || is_exposed {
            self.add_with_targets(&names, &[], addresses(object, service));
        } else if publishes {
            let nodes = self.nodes(service);
            self.add_with_targets(&names, &[], &nodes);
        } else {
            self.omit(
                &names,
                SkippedNamesReport::new(
                    SkippedNameReason::NotSelected,
                    "a NodePort service is used only with publish_only",
                    "Give it externalIPs, or make it a LoadBalancer.",
                ),
            );
        }
    }

    /// Adds the Service's name as a name server that the zones' NS records point to, regardless of
    /// annotations and filters.
    pub(super) fn name_server(&mut self) {
        if let ObjectSpec::Service(service) = &self.object.spec
            && !self.config.publish_only
            && self.config.is_server(&relative_name(self.object))
        {
            let names = self.below(&relative_name(self.object), &self.config.zones);
            self.add_with_targets(&names, &[], addresses(self.object, service));
        }
    }

    /// Points `names` to the addresses of the Service's pods, and adds a subdomain for each pod
    /// that has a host name.
    fn pods(&mut self, service: &ServiceSpec, names: &[Name]) {
        if let Some(text) = self
            .object
            .annotations
            .external(self.config, "endpoints-type")
        {
            self.reject_value(
                SkippedNameReason::BadTarget,
                text,
                "is not supported as endpoints-type: the pods' addresses are used",
            );
        }
        let endpoints = self.endpoints(service);
        let all: Vec<_> = endpoints
            .iter()
            .flat_map(|it| &it.addresses)
            .cloned()
            .collect();
        self.add_with_targets(names, &[], &all);
        let mut parents = names.to_vec();
        parents.retain(|name| !name.is_wildcard());
        for endpoint in endpoints.iter().filter(|it| !it.hostname.is_empty()) {
            if self.outcome.names.len() >= super::MAX_NAMES {
                return self.too_many();
            }
            let names = self.below(&endpoint.hostname, &parents);
            self.add_with_targets(&names, &[], &endpoint.addresses);
        }
    }

    /// Returns the addresses of the Nodes on which the Service's node port is reachable.
    fn nodes(&mut self, service: &ServiceSpec) -> Vec<Box<str>> {
        self.outcome.needs |= ResourceKind::Node.bit();
        let local = service.is_local.then(|| self.endpoints(service));
        let mut private = Vec::new();
        let mut public = Vec::new();
        for node in self.objects.in_namespace(ResourceKind::Node, "") {
            if let ObjectSpec::Node(internal, external) = &node.spec
                && local
                    .as_ref()
                    .is_none_or(|pods| pods.iter().any(|it| it.node == node.key.name))
            {
                private.extend_from_slice(internal);
                public.extend_from_slice(external);
            }
        }
        match self.object.annotations.external(self.config, "access") {
            Some("public") => public,
            Some("private") => private,
            _ if public.is_empty() => private,
            _ => public,
        }
    }

    /// Returns the Service's ready endpoints, or all of them with `publishNotReadyAddresses`.
    fn endpoints(&mut self, service: &ServiceSpec) -> Vec<&'a EndpointSliceEntry> {
        self.outcome.needs |= ResourceKind::EndpointSlice.bit();
        let key = &self.object.key;
        let mut found = Vec::new();
        for slice in self
            .objects
            .in_namespace(ResourceKind::EndpointSlice, &key.namespace)
        {
            if let ObjectSpec::Slice(endpoints) = &slice.spec
                && slice.labels.get("kubernetes.io/service-name") == Some(&key.name)
            {
                found.extend(
                    endpoints
                        .iter()
                        .filter(|it| it.is_ready || service.includes_unready),
                );
            }
        }
        found
    }
}

/// Returns the object's relative name, `NAME.NAMESPACE`.
fn relative_name(object: &KubeObject) -> String {
    format!("{}.{}", object.key.name, object.key.namespace)
}

/// Returns the addresses at which a Service is reachable from outside the cluster.
fn addresses<'o>(object: &'o KubeObject, service: &'o ServiceSpec) -> &'o [Box<str>] {
    if service.external.is_empty() && *object.class == *"LoadBalancer" {
        &object.status
    } else {
        &service.external
    }
}
