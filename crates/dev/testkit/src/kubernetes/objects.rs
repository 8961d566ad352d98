//! Builders for Kubernetes objects as JSON. A name is `NAMESPACE/NAME`, or just `NAME` for the
//! namespace `prod`. Lists are separated by spaces.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::discovery::KINDS;

/// Builder-style modifications of a Kubernetes object in JSON.
pub trait ObjectEditExt: Sized {
    /// Sets the value at a dotted path such as `spec.ports.0.port`.
    #[must_use]
    fn with(self, path: &str, value: impl Into<Value>) -> Self;

    /// Sets an annotation. A key without a dot gets the external-dns prefix.
    #[must_use]
    fn annotated(self, key: &str, value: &str) -> Self;
}

impl ObjectEditExt for Value {
    fn with(mut self, path: &str, value: impl Into<Self>) -> Self {
        *path
            .split('.')
            .fold(&mut self, |at, step| match step.parse::<usize>() {
                Ok(index) => &mut at[index],
                Err(_) => &mut at[step],
            }) = value.into();
        self
    }

    fn annotated(mut self, key: &str, value: &str) -> Self {
        let prefix = if key.contains('.') {
            ""
        } else {
            "external-dns.kubernetes.io/"
        };
        self["metadata"]["annotations"][format!("{prefix}{key}")] = value.into();
        self
    }
}

/// Builds an object that has only a kind and a name.
pub fn object(kind: &str, name: &str) -> Value {
    let (namespace, name) = name.split_once('/').unwrap_or(("prod", name));
    let api = KINDS
        .iter()
        .find(|it| it.name == kind)
        .map(|it| it.api(it.version));
    json!({"apiVersion": api, "kind": kind, "metadata": {"namespace": namespace, "name": name}})
}

/// Builds a Service of type `LoadBalancer` with the addresses or host names in `status`.
pub fn service(name: &str, status: &str) -> Value {
    with_load_balancer("Service", name, status).with(
        "spec",
        json!({"type": "LoadBalancer", "ports": [{"port": 80}]}),
    )
}

/// Builds a headless Service.
pub fn headless(name: &str) -> Value {
    service(name, "")
        .with("spec.type", "ClusterIP")
        .with("spec.clusterIPs", ["None"])
        .with("spec.clusterIP", "None")
}

/// Builds the EndpointSlice of a Service. Pod `pN` has the address 192.0.2.N and runs on Node `nN`;
/// `pods` gives the readiness of each.
pub fn slice(service: &str, pods: &[bool]) -> Value {
    let endpoints: Value = pods
        .iter()
        .zip(1..)
        .map(|(is_ready, n)| {
            json!({
                "addresses": [format!("192.0.2.{n}")],
                "conditions": {"ready": is_ready},
                "hostname": format!("p{n}"),
                "nodeName": format!("n{n}"),
            })
        })
        .collect();
    object("EndpointSlice", &format!("{service}-x"))
        .with(
            "metadata.labels",
            json!({"kubernetes.io/service-name": service}),
        )
        .with("addressType", "IPv4")
        .with("endpoints", endpoints)
}

/// Builds a Node with an internal and an external address.
pub fn node(name: &str, internal: &str, external: &str) -> Value {
    let addresses = [
        ("Hostname", name),
        ("InternalIP", internal),
        ("ExternalIP", external),
    ];
    object("Node", &format!("/{name}")).with(
        "status.addresses",
        addresses.map(|(kind, it)| json!({"type": kind, "address": it})),
    )
}

/// Builds an Ingress for `hosts` with the load balancer addresses in `status`.
pub fn ingress(name: &str, hosts: &str, status: &str) -> Value {
    with_load_balancer("Ingress", name, status)
        .with("spec.rules", each(hosts, |host| json!({"host": host})))
}

/// Builds a Gateway with HTTP listeners for all namespaces. The listener `any` has no host name.
pub fn gateway(name: &str, listeners: &str, status: &str) -> Value {
    let listener = |host: &str| {
        json!({
            "name": host, "hostname": (host != "any").then_some(host), "protocol": "HTTP",
            "port": 80, "allowedRoutes": {"namespaces": {"from": "All"}},
        })
    };
    object("Gateway", name)
        .with("spec.gatewayClassName", "envoy")
        .with("spec.listeners", each(listeners, listener))
        .with(
            "status.addresses",
            each(status, |it| json!({"type": "IPAddress", "value": it})),
        )
}

/// Builds an `HTTPRoute` that its parents have accepted.
pub fn route(name: &str, hosts: &str, parents: &str) -> Value {
    let parent = |text: &str| match text.split_once('/') {
        Some((namespace, name)) => json!({"namespace": namespace, "name": name}),
        None => json!({"name": text}),
    };
    let accepted = json!([{"type": "Accepted", "status": "True"}]);
    let verdict = |text: &str| json!({"parentRef": parent(text), "conditions": accepted});
    object("HTTPRoute", name)
        .with("spec.hostnames", each(hosts, |it| it.into()))
        .with("spec.parentRefs", each(parents, parent))
        .with("status.parents", each(parents, verdict))
}

/// Builds a DNSEndpoint with one RRset, for a name under `example.org`.
pub fn dns_endpoint(labels: &str, rtype: &str, targets: &[&str]) -> Value {
    let name = format!("{labels}.example.org");
    object("DNSEndpoint", &format!("{labels}-{rtype}").to_lowercase()).with(
        "spec.endpoints",
        json!([{"dnsName": name, "recordType": rtype, "targets": targets}]),
    )
}

/// Builds an object with a load balancer status.
fn with_load_balancer(kind: &str, name: &str, status: &str) -> Value {
    let entry = |text: &str| match text.parse::<IpAddr>() {
        Ok(_) => json!({"ip": text}),
        Err(_) => json!({"hostname": text}),
    };
    object(kind, name).with("status.loadBalancer.ingress", each(status, entry))
}

/// Builds a JSON array with one value for each space-separated word.
fn each(words: &str, value: impl Fn(&str) -> Value) -> Value {
    words.split_whitespace().map(value).collect()
}
