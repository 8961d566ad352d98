//! Tests of Gateway API routes, listeners and Gateways.

use anyhow::ensure;
use portolan_testkit::kubernetes::ApiFault;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, gateway, object, route};
use serde_json::{Value, json};

use super::fixture::{A1, A2, ALL, BOTH, KubernetesFixture, api, directive, start};
use crate::publish::mock::MockProviders;

#[test]
fn parent_references_default_to_the_namespace_of_the_route() -> anyhow::Result<()> {
    let objects = [
        gateway("infra/ext", "any", A1),
        gateway("int", "any", A2),
        gateway("infra/int", "any", "192.0.2.3"),
        route("a", "a.example.org", "infra/ext int"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", BOTH)
}

#[test]
fn addresses_of_all_gateways_are_merged_unless_filtered() -> anyhow::Result<()> {
    let objects = [
        gateway("ext", "any", A1).with("spec.gatewayClassName", "cilium"),
        gateway("int", "any", A2),
        route("a", "a.example.org", "ext int"),
    ];
    for (property, answer) in [
        ("", BOTH),
        ("gateways int", A2),
        ("gateways prod/ext dev/int", A1),
        ("gatewayClasses cilium", A1),
    ] {
        start(property, &objects)?.1.ensure_answer("a", answer)?;
    }
    Ok(())
}

#[test]
fn route_status_without_a_parent_reference_is_ignored() -> anyhow::Result<()> {
    let objects = [
        gateway("g1", "any", A1),
        gateway("g2", "any", A2),
        route("a", "a.example.org", "g1").with("spec.parentRefs.0.name", "g2"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", A2)
}

#[test]
fn listener_accepts_only_matching_host_names() -> anyhow::Result<()> {
    let api = api(&[
        gateway("g", "*.example.org", A1),
        route("a", "a.example.org b.example.net example.org", "g"),
    ])?;
    let server =
        KubernetesFixture::ready(&api, &directive("").replace(".org", ".org example.net"))?;
    server.ensure_answer("a", A1)?;
    server.ensure_answer("b.example.net.", "NXDOMAIN")?;
    server.ensure_answer("example.org.", "NODATA")
}

#[test]
fn narrower_host_name_applies_at_any_depth() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "*.example.org", A1),
        route("a", "x.y.example.org", "g"),
        gateway("h", "shop.example.org", A2),
        route("b", "*.example.org", "h"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("x.y", A1)?;
    server.ensure_answer("shop", A2)?;
    server.ensure_answer("other", "NXDOMAIN")
}

#[test]
fn route_without_host_names_inherits_exact_listener_names() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "*.example.org shop.example.org", A1),
        route("a", "", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("shop", A1)?;
    server.ensure_answer("other", "NXDOMAIN")
}

#[test]
fn rejected_route_has_no_name_unless_another_parent_accepts_it() -> anyhow::Result<()> {
    let reject = |it: Value| it.with("status.parents.0.conditions.0.status", "False");
    let objects = [
        gateway("g", "any", A1),
        reject(route("a", "a.example.org", "g")),
        reject(route("b", "b.example.org", "g g")),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", "NXDOMAIN")?;
    server.ensure_answer("b", A1)?;
    server.await_metric("left_out", "not_accepted", 1)
}

#[test]
fn mesh_route_has_no_name() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "any", A1),
        route("a", "a.example.org", "g").with("spec.parentRefs.0.kind", "Service"),
        route("b", "b.example.org", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", "NXDOMAIN")?;
    server.ensure_answer("b", A1)
}

#[test]
fn address_without_a_type_is_an_ip_address() -> anyhow::Result<()> {
    let addresses = json!([{"value": A1}, {"type": "NamedAddress", "value": A2}]);
    let objects = [
        gateway("g", "any", "").with("status.addresses", addresses),
        route("a", "a.example.org", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", A1)
}

#[test]
fn any_api_version_of_a_kind_is_accepted() -> anyhow::Result<()> {
    for version in ["v1", "v1alpha2"] {
        let api = api(&[
            gateway("g", "any", A1).with("spec.listeners.0.protocol", "TLS"),
            route("a", "tls.example.org", "g").with("kind", "TLSRoute"),
            route("a", "", "g")
                .with("kind", "TCPRoute")
                .annotated("hostname", "tcp"),
        ])?;
        api.install("TLSRoute", Some(version));
        api.install("TCPRoute", Some(version));
        let server = KubernetesFixture::ready(&api, &directive(ALL))?;
        server.ensure_answer("tls", A1)?;
        server.ensure_answer("tcp", A1)?;
    }
    Ok(())
}

#[test]
fn section_port_protocol_and_namespace_choose_the_listeners() -> anyhow::Result<()> {
    let of = |name, parent| route(name, &format!("{name}.example.org"), parent);
    let objects = [
        gateway("g", "any", A1).annotated("hostname", "own"),
        gateway("u", "any", A1).with("spec.listeners.0.protocol", "UDP"),
        gateway("infra/same", "any", A1).with("spec.listeners.0.allowedRoutes", json!({})),
        of("grpc", "g")
            .with("kind", "GRPCRoute")
            .with("spec.parentRefs.0.port", 80)
            .with("spec.parentRefs.0.sectionName", "any"),
        of("x", "u")
            .with("kind", "UDPRoute")
            .annotated("hostname", "udp"),
        of("port", "g").with("spec.parentRefs.0.port", 81),
        of("section", "g").with("spec.parentRefs.0.sectionName", "other"),
        of("protocol", "u"),
        of("namespace", "infra/same"),
    ];
    let (_api, server) = start(ALL, &objects)?;
    for name in ["own", "grpc", "udp"] {
        server.ensure_answer(name, A1)?;
    }
    server.await_metric("names", "", 3)?;
    server.await_metric("left_out", "no_listener", 4)
}

#[test]
fn a_listener_set_has_the_addresses_of_its_gateway() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "other.example.org", A1),
        gateway("set", "a.example.org", "")
            .with("kind", "ListenerSet")
            .with("spec.parentRef.name", "g"),
    ];
    let (api, server) = start("", &objects)?;
    ensure!(api.requests("listenersets").is_empty());
    api.put(&route("a", "", "set").with("spec.parentRefs.0.kind", "ListenerSet"));
    server.await_answer("a", A1)?;
    api.put(&gateway("g", "", A2));
    server.await_answer("a", A2)
}

#[test]
fn each_listener_has_its_own_accepted_status() -> anyhow::Result<()> {
    let by_name = |name| json!({"name": "g", "sectionName": format!("*.{name}.example.org")});
    let whole = json!({"name": "g"});
    let by_port = |port| json!({"name": "g", "port": port});
    let gateway =
        gateway("g", "*.lan.example.org *.pub.example.org", A1).with("spec.listeners.1.port", 443);
    for (parents, accepting, rejecting) in [
        (
            json!([by_name("lan"), by_name("pub")]),
            by_name("lan"),
            by_name("pub"),
        ),
        (
            json!([by_port(80), by_port(443)]),
            by_port(80),
            by_port(443),
        ),
        (json!([whole]), by_name("lan"), by_name("pub")),
        (json!([whole, by_name("pub")]), whole, by_name("pub")),
    ] {
        let route = route("a", "a.lan.example.org a.pub.example.org", "g g")
            .with("spec.parentRefs", parents)
            .with("status.parents.0.parentRef", accepting)
            .with("status.parents.1.parentRef", rejecting)
            .with("status.parents.1.conditions.0.status", "False");
        let (_api, server) = start("", &[gateway.clone(), route])?;
        server.ensure_answer("a.lan", A1)?;
        server.ensure_answer("a.pub", "NXDOMAIN")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn gateway_wide_status_applies_to_the_listeners_that_admit_the_route() -> anyhow::Result<()> {
    let selecting = |selector| json!({"from": "Selector", "selector": selector});
    let public =
        json!({"matchExpressions": [{"key": "public", "operator": "In", "values": ["yes"]}]});
    let namespace = |labels| object("Namespace", "/prod").with("metadata.labels", labels);
    let objects = [
        namespace(json!({"lan": "yes"})),
        gateway(
            "g",
            "*.lan.example.org *.pub.example.org *.grpc.example.org",
            A1,
        )
        .with(
            "spec.listeners.0.allowedRoutes.namespaces",
            selecting(json!({"matchLabels": {"lan": "yes"}})),
        )
        .with(
            "spec.listeners.1.allowedRoutes.namespaces",
            selecting(public),
        )
        .with(
            "spec.listeners.2.allowedRoutes.kinds",
            json!([{"kind": "GRPCRoute"}]),
        ),
        route(
            "a",
            "a.lan.example.org a.pub.example.org a.grpc.example.org",
            "g",
        ),
    ];
    let (allowing, server) = start("", &objects)?;
    server.ensure_answer("a.lan", A1)?;
    server.ensure_answer("a.pub", "NXDOMAIN")?;
    server.ensure_answer("a.grpc", "NXDOMAIN")?;
    allowing.put(&namespace(json!({"public": "yes"})));
    server.await_answer("a.pub", A1)?;
    server.ensure_answer("a.lan", "NXDOMAIN")?;

    // No name is lost with a role that may not list Namespaces.
    let forbidding = api(&objects)?;
    forbidding.fail("Namespace", ApiFault::Status(403));
    let mock = MockProviders::start()?;
    let directives = directive("") + &directive("publish_only") + &mock.directive("webhook", "");
    let server = KubernetesFixture::ready(&forbidding, &directives)?;
    server.ensure_answer("a.pub", A1)?;
    mock.await_values("webhook", "a.lan", "A 192.0.2.1")?;
    server.await_output("status", &["forbids listing Namespace"])
}
