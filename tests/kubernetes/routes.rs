//! Routes, listeners and Gateways.

use anyhow::ensure;
use portolan_testkit::kubernetes::Fault;
use portolan_testkit::kubernetes::objects::{Edit as _, gateway, object, route};
use serde_json::{Value, json};

use super::site::{A1, A2, ALL, BOTH, Server, api, directive, start};
use crate::publish::mock::Mock;

#[test]
fn c25_each_reference_has_the_namespace_of_the_route_by_default() -> anyhow::Result<()> {
    let objects = [
        gateway("infra/ext", "any", A1),
        gateway("int", "any", A2),
        gateway("infra/int", "any", "192.0.2.3"),
        route("a", "a.example.org", "infra/ext int"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("a", BOTH)
}

#[test]
fn c26_gateways_add_up_unless_one_is_chosen() -> anyhow::Result<()> {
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
        start(property, &objects)?.1.is("a", answer)?;
    }
    Ok(())
}

#[test]
fn c27_a_verdict_without_a_reference_does_not_count() -> anyhow::Result<()> {
    let objects = [
        gateway("g1", "any", A1),
        gateway("g2", "any", A2),
        route("a", "a.example.org", "g1").with("spec.parentRefs.0.name", "g2"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("a", A2)
}

#[test]
fn c28_a_listener_takes_only_its_names() -> anyhow::Result<()> {
    let api = api(&[
        gateway("g", "*.example.org", A1),
        route("a", "a.example.org b.example.net example.org", "g"),
    ])?;
    let server = Server::ready(&api, &directive("").replace(".org", ".org example.net"))?;
    server.is("a", A1)?;
    server.is("b.example.net.", "NXDOMAIN")?;
    server.is("example.org.", "NODATA")
}

#[test]
fn c29_the_narrower_name_counts_at_any_depth() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "*.example.org", A1),
        route("a", "x.y.example.org", "g"),
        gateway("h", "shop.example.org", A2),
        route("b", "*.example.org", "h"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("x.y", A1)?;
    server.is("shop", A2)?;
    server.is("other", "NXDOMAIN")
}

#[test]
fn c30_a_route_without_names_takes_those_of_listeners_but_no_wildcard() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "*.example.org shop.example.org", A1),
        route("a", "", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("shop", A1)?;
    server.is("other", "NXDOMAIN")
}

#[test]
fn c32_a_rejected_route_has_no_name_unless_another_verdict_accepts_it() -> anyhow::Result<()> {
    let reject = |it: Value| it.with("status.parents.0.conditions.0.status", "False");
    let objects = [
        gateway("g", "any", A1),
        reject(route("a", "a.example.org", "g")),
        reject(route("b", "b.example.org", "g g")),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("a", "NXDOMAIN")?;
    server.is("b", A1)?;
    server.counts("left_out", "not_accepted", 1)
}

#[test]
fn c33_a_route_of_a_mesh_has_no_name() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "any", A1),
        route("a", "a.example.org", "g").with("spec.parentRefs.0.kind", "Service"),
        route("b", "b.example.org", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("a", "NXDOMAIN")?;
    server.is("b", A1)
}

#[test]
fn c34_an_address_without_a_type_is_an_ip_address() -> anyhow::Result<()> {
    let addresses = json!([{"value": A1}, {"type": "NamedAddress", "value": A2}]);
    let objects = [
        gateway("g", "any", "").with("status.addresses", addresses),
        route("a", "a.example.org", "g"),
    ];
    let (_api, server) = start("", &objects)?;
    server.is("a", A1)
}

#[test]
fn c39_any_version_of_a_kind_will_do() -> anyhow::Result<()> {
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
        let server = Server::ready(&api, &directive(ALL))?;
        server.is("tls", A1)?;
        server.is("tcp", A1)?;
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
        server.is(name, A1)?;
    }
    server.counts("names", "", 3)?;
    server.counts("left_out", "no_listener", 4)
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
    server.becomes("a", A1)?;
    api.put(&gateway("g", "", A2));
    server.becomes("a", A2)
}

#[test]
fn each_listener_has_its_own_verdict() -> anyhow::Result<()> {
    let by_name = |name| json!({"name": "g", "sectionName": format!("*.{name}.example.org")});
    let (whole, by_port) = (
        json!({"name": "g"}),
        |port| json!({"name": "g", "port": port}),
    );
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
        server.is("a.lan", A1)?;
        server.is("a.pub", "NXDOMAIN")?;
    }
    Ok(())
}

#[test]
fn a_verdict_about_the_whole_gateway_counts_for_the_listeners_that_admit_the_route()
-> anyhow::Result<()> {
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
    server.is("a.lan", A1)?;
    server.is("a.pub", "NXDOMAIN")?;
    server.is("a.grpc", "NXDOMAIN")?;
    allowing.put(&namespace(json!({"public": "yes"})));
    server.becomes("a.pub", A1)?;
    server.is("a.lan", "NXDOMAIN")?;

    // A role from before Namespaces were read loses no name.
    let forbidding = api(&objects)?;
    forbidding.fail("Namespace", Fault::Status(403));
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let directives = directive("") + &directive("publish_only") + &mock.directive("webhook", "");
    let server = Server::ready(&forbidding, &directives)?;
    server.is("a.pub", A1)?;
    mock.await_values("webhook", "a.lan", "A 192.0.2.1")?;
    server.tells("status", &["forbids listing Namespace"])
}
