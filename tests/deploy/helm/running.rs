//! Tests that run the chart's Corefiles against a fake API server.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, gateway, headless, ingress, route, service,
};
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};

use super::chart::{GATEWAY, PUBLISHER, corefile, local_corefile, named, of_kind, render};
use crate::deploy::python::items;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::http;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_gateway_serves_its_zones_and_resolves_aliases() -> anyhow::Result<()> {
    let upstream =
        ScriptedUpstream::start(|query| ReplyBuilder::to(query).a([198, 51, 100, 1], 60).send())?;
    let objects = render(&json!({"gateway": {"upstreams": [upstream.addr().to_string()]}}))?;
    let api = FakeKubernetes::start()?;
    api.put(&ingress("web", "web.example.org", "192.0.2.1"));
    api.put(&ingress("alias", "alias.example.org", "lb.example.net"));
    api.put(&service(&format!("dns/{GATEWAY}"), "192.0.2.53"));
    let server = start(&objects, GATEWAY, &api)?;
    for (name, address) in [
        ("web.example.org", [192, 0, 2, 1]),
        ("alias.example.org", [198, 51, 100, 1]),
        ("portolan-gateway.dns.example.org", [192, 0, 2, 53]),
    ] {
        server.ports.await_address(name, address)?;
    }
    let response = server.tcp().query("example.org", RecordType::NS)?;
    let name_server = response.answers.first().context("no NS record")?;
    ensure!(name_server.data.to_string() == "portolan-gateway.dns.example.org.");
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn a_gateway_without_upstreams_does_not_resolve_other_names() -> anyhow::Result<()> {
    let objects = render(&json!({"gateway": {"upstreams": []}}))?;
    ensure!(!corefile(&objects, GATEWAY)?.contains("forward"));
    let api = FakeKubernetes::start()?;
    api.put(&ingress("web", "web.example.org", "192.0.2.1"));
    let server = start(&objects, GATEWAY, &api)?;
    server
        .ports
        .await_address("web.example.org", [192, 0, 2, 1])?;
    ensure!(server.ports.address("example.net")?.is_none());
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_publisher_publishes_with_the_token_of_its_secret() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = render(&publishing_to(&mock))?;
    let api = FakeKubernetes::start()?;
    api.put(&ingress("web", "web.example.org", "192.0.2.1"));
    let server = start(&objects, PUBLISHER, &api)?;
    server.await_output("status", &["1 name published."])?;
    mock.await_values("cloudflare", "web", "A 192.0.2.1")
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_cluster_role_grants_exactly_what_the_gateway_requests() -> anyhow::Result<()> {
    for kinds in [
        "Ingress DNSEndpoint Gateway",
        "Service",
        "Node HTTPRoute TLSRoute GRPCRoute TCPRoute UDPRoute",
    ] {
        let resources: Vec<_> = kinds.split(' ').collect();
        let objects = render(&json!({
            "watchedResources": resources,
            "gateway": {"upstreams": []},
        }))?;
        ensure_exact_permissions(&objects, GATEWAY)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_roles_of_namespaces_grant_exactly_what_the_publisher_requests() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let values = publishing_to(&mock)
        .with("watchedResources", ["Service", "HTTPRoute"])
        .with("watchedNamespaces", ["prod", "staging"]);
    ensure_exact_permissions(&render(&values)?, PUBLISHER)
}

/// Returns values for a publisher that writes to the mock of Cloudflare.
fn publishing_to(mock: &MockProviders) -> Value {
    json!({"publisher": {"providers": {"public": {
        "type": "cloudflare",
        "addresses": [format!("http://127.0.0.1:{}/cloudflare", mock.port)],
        "existingSecret": {"name": "cloudflare", "key": "token"},
        "properties": {"owner": "home", "networks": ["any"], "timeout": "60s"},
    }}}})
}

/// Starts a component on loopback, and waits until the probes of its pod succeed.
fn start(objects: &Value, name: &str, api: &FakeKubernetes) -> anyhow::Result<TestServer> {
    let deployment = named(objects, "Deployment", name)?;
    let container = &deployment["spec"]["template"]["spec"]["containers"][0];
    let [health, ready] = ["livenessProbe", "readinessProbe"].map(|it| &container[it]["httpGet"]);
    let corefile = local_corefile(objects, name)?
        .replace("bind 127.0.0.1\n", "\n")
        .replace(".:1053 {", ".:@dns {\nbind 127.0.0.1")
        .replace(&format!(" :{}", health["port"]), " 127.0.0.1:@health")
        .replace(" :7979", " 127.0.0.1:@health")
        .replace(&format!(" :{}", ready["port"]), " 127.0.0.1:@ready")
        .replace(" :9153", " 127.0.0.1:@metrics");
    let command = portolan()
        .file("kubeconfig", &api.kubeconfig())
        .file("secret", TOKEN);
    let server = TestServer::launch(command, &corefile)?;
    let mut probes = vec![(server.ports.ready, ready)];
    match container["livenessProbe"]["exec"]["command"][1].as_str() {
        Some(command) => drop(server.await_output(command, &[])?),
        None => probes.push((server.ports.health, health)),
    }
    for (port, probe) in probes {
        let path = probe["path"].as_str().context("no path")?;
        eventually(|| {
            let (status, body) = http::get(port, path)?;
            ensure!(status == 200, "{path}: {status} {body}");
            Ok(())
        })?;
    }
    Ok(server)
}

/// Fails unless a component requests every collection that its roles grant, and no other.
fn ensure_exact_permissions(objects: &Value, name: &str) -> anyhow::Result<()> {
    // These objects make the server read the kinds that it reads only on demand.
    let selector = json!({"from": "Selector", "selector": {"matchLabels": {"a": "b"}}});
    let api = FakeKubernetes::start()?;
    for object in [
        headless("db").annotated("hostname", "db"),
        service("port", "")
            .with("spec.type", "NodePort")
            .annotated("hostname", "port"),
        gateway("g", "any *.example.org", "192.0.2.1")
            .with("spec.listeners.0.allowedRoutes.namespaces", selector),
        route("a", "a.example.org", "g"),
        route("b", "b.example.org", "set").with("spec.parentRefs.0.kind", "ListenerSet"),
    ] {
        api.put(&object);
    }
    let granted = granted(objects, name)?;
    let _server = start(objects, name, &api)?;
    eventually(|| {
        let requested: BTreeSet<_> = api.requests("").iter().map(|it| collection(it)).collect();
        ensure!(requested == granted, "{requested:#?} is not {granted:#?}");
        Ok(())
    })
}

/// Returns the collections that a component may list and watch, in the form of [`collection`].
fn granted(objects: &Value, name: &str) -> anyhow::Result<BTreeSet<String>> {
    let pod = &named(objects, "Deployment", name)?["spec"]["template"]["spec"];
    let account =
        json!([{"kind": "ServiceAccount", "name": pod["serviceAccountName"], "namespace": "dns"}]);
    let mut granted = BTreeSet::new();
    for binding in of_kind(objects, "ClusterRoleBinding").chain(of_kind(objects, "RoleBinding")) {
        ensure!(binding["subjects"] == account, "{binding}");
        let reference = &binding["roleRef"];
        let namespace = &binding["metadata"]["namespace"];
        let role = items(objects).find(|role| {
            role["kind"] == reference["kind"]
                && role["metadata"]["name"] == reference["name"]
                && role["metadata"]["namespace"] == *namespace
        });
        let scope = namespace
            .as_str()
            .map(|name| format!("namespaces/{name}/"))
            .unwrap_or_default();
        for rule in items(&role.context("no role")?["rules"]) {
            ensure!(rule["verbs"] == json!(["list", "watch"]), "{rule}");
            for group in items(&rule["apiGroups"]).filter_map(Value::as_str) {
                let resources = items(&rule["resources"]).filter_map(Value::as_str);
                granted.extend(resources.map(|resource| format!("{group} {scope}{resource}")));
            }
        }
    }
    Ok(granted)
}

/// Returns the API group of a request and its path after the version, separated by a space.
fn collection(request: &str) -> String {
    let path = request
        .split('?')
        .next()
        .unwrap_or_default()
        .replace("GET /api/", "/")
        .replace("GET /apis/", "");
    let parts: Vec<_> = path.splitn(3, '/').collect();
    match parts[..] {
        [group, _version, rest] => format!("{group} {rest}"),
        _ => request.to_owned(),
    }
}
