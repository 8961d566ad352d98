//! The resource kinds of the fake API server, and the discovery documents that kubectl needs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

/// A Kubernetes resource kind that the fake API server supports.
pub(super) struct FakeResourceKind {
    pub(super) name: &'static str,
    /// The API group, which is empty for the core group.
    group: &'static str,
    /// The API version that is installed by default.
    pub(super) version: &'static str,
}

const GATEWAY_API_GROUP: &str = "gateway.networking.k8s.io";

pub(super) const KINDS: &[FakeResourceKind] = &[
    FakeResourceKind::new("Service", "", "v1"),
    FakeResourceKind::new("Node", "", "v1"),
    FakeResourceKind::new("Namespace", "", "v1"),
    FakeResourceKind::new("Ingress", "networking.k8s.io", "v1"),
    FakeResourceKind::new("EndpointSlice", "discovery.k8s.io", "v1"),
    FakeResourceKind::new("DNSEndpoint", "externaldns.k8s.io", "v1alpha1"),
    FakeResourceKind::new("Gateway", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("ListenerSet", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("HTTPRoute", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("GRPCRoute", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("TLSRoute", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("TCPRoute", GATEWAY_API_GROUP, "v1"),
    FakeResourceKind::new("UDPRoute", GATEWAY_API_GROUP, "v1"),
];

impl FakeResourceKind {
    const fn new(name: &'static str, group: &'static str, version: &'static str) -> Self {
        Self {
            name,
            group,
            version,
        }
    }

    /// Returns the kind's `apiVersion` for a version.
    pub(super) fn api(&self, version: &str) -> String {
        format!("{}/{version}", self.group)
            .trim_start_matches('/')
            .to_owned()
    }

    /// If `path` lists this kind, returns its namespace, which is empty for all namespaces.
    pub(super) fn namespace<'p>(&self, version: &str, path: &'p str) -> Option<&'p str> {
        match path
            .strip_prefix(&self.root(version))?
            .strip_suffix(&format!("/{}", self.resource()))?
        {
            "" => Some(""),
            rest if self.is_namespaced() => rest.strip_prefix("/namespaces/"),
            _ => None,
        }
    }

    fn is_namespaced(&self) -> bool {
        !matches!(self.name, "Node" | "Namespace")
    }

    /// Returns the URL path of the kind's API group and version.
    fn root(&self, version: &str) -> String {
        format!(
            "/api{}/{}",
            if self.group.is_empty() { "" } else { "s" },
            self.api(version)
        )
    }

    /// Returns the plural resource name used in URL paths.
    fn resource(&self) -> String {
        self.name.to_lowercase() + if self.name.ends_with('s') { "es" } else { "s" }
    }
}

/// Returns the discovery document at `path`, given the installed version of each kind.
pub(super) fn document(path: &str, versions: &BTreeMap<&str, &str>) -> Option<Value> {
    let kinds = || {
        KINDS
            .iter()
            .filter_map(|kind| Some((kind, *versions.get(kind.name)?)))
    };
    Some(match path {
        "/version" => json!({"major": "1", "minor": "33", "gitVersion": "v1.33.0"}),
        "/api" => json!({"kind": "APIVersions", "versions": ["v1"]}),
        "/apis" => {
            let group_versions: BTreeSet<_> = kinds()
                .map(|(kind, version)| (kind.group, version))
                .collect();
            let groups: Value = group_versions
                .iter()
                .filter(|(group, _)| !group.is_empty())
                .map(|(group, version)| {
                    let version =
                        json!({"groupVersion": format!("{group}/{version}"), "version": version});
                    json!({"name": group, "versions": [version], "preferredVersion": version})
                })
                .collect();
            json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
        }
        _ => {
            let own = || kinds().filter(|(kind, version)| kind.root(version) == path);
            let api = own().next().map(|(kind, version)| kind.api(version))?;
            let resources: Value = own()
                .map(|(kind, _)| {
                    let short = match kind.name {
                        "Service" => vec!["svc"],
                        _ => Vec::new(),
                    };
                    json!({
                        "name": kind.resource(),
                        "kind": kind.name,
                        "shortNames": short,
                        "namespaced": kind.is_namespaced(),
                        "verbs": ["get", "list", "watch"],
                    })
                })
                .collect();
            json!({"kind": "APIResourceList", "groupVersion": api, "resources": resources})
        }
    })
}
