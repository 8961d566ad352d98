//! What publishers get, beside what is answered.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::kubernetes::objects::{
    Edit as _, dns_endpoint, gateway, ingress, node, object, route, service, slice,
};
use portolan_testkit::kubernetes::{FakeKubernetes, Fault};
use portolan_testkit::process::clock;
use serde_json::{Value, json};

use super::site::{A1, A2, BOTH, Server, UPSTREAM, api, directive, until};
use crate::cli::site::run;
use crate::docker::fake::FakeEngine;
use crate::publish::mock::{Mock, TOKEN};
use crate::publish::site::container;

#[test]
fn c04_the_annotation_of_coredns_is_for_answers_alone() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [service("web", A1)
        .annotated("coredns.io/hostname", "a.example.org")
        .annotated("hostname", "b.example.org")];
    let (_api, server) = both(&mock, "", &objects)?;
    server.is("a", A1)?;
    server.is("b", "NXDOMAIN")?;
    has(&mock, "b", "A 192.0.2.1")?;
    has(&mock, "a", "")
}

#[test]
fn c07_a_bad_target_is_counted_and_the_others_are_published() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [ingress("a", "a.example.org", A1).annotated("target", "192.0.2.300, 192.0.2.9")];
    let (_api, server) = both(&mock, "", &objects)?;
    has(&mock, "a", "A 192.0.2.9")?;
    server.counts("left_out", "bad_target", 1)
}

#[test]
fn c09_an_internal_name_has_all_cluster_addresses() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [service("web", A1)
        .annotated("internal-hostname", "i.example.org")
        .with("spec.clusterIPs", [A2, "2001:db8::2"])];
    let (_api, server) = both(&mock, "", &objects)?;
    has(&mock, "i", "A 192.0.2.2 AAAA 2001:db8::2")?;
    has(&mock, "web.prod", "")?;
    server.is("i", "NXDOMAIN")
}

#[test]
fn c13_an_address_is_published_without_the_host_name_beside_it() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [ingress("a", "a.example.org", "lb.example.net 192.0.2.1")];
    let (_api, _server) = both(&mock, "", &objects)?;
    has(&mock, "a", "A 192.0.2.1")
}

#[test]
fn c15_a_status_that_is_emptied_deletes_nothing() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [ingress("a", "a.example.org", A1)];
    let (api, server) = both(&mock, "", &objects)?;
    has(&mock, "a", "A 192.0.2.1")?;
    api.put(&ingress("a", "a.example.org", ""));
    api.put(&ingress("b", "b.example.org", A2));
    has(&mock, "b", "A 192.0.2.2")?;
    has(&mock, "a", "A 192.0.2.1")?;
    server.becomes("b", A2)?;
    server.is("a", A1)
}

#[test]
fn c23_the_first_kind_answers_and_all_are_published() -> anyhow::Result<()> {
    let route = route("a", "a.example.org", "g");
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        ingress("a", "a.example.org", A1),
        gateway("g", "any", A2),
        route.clone(),
    ];
    let (api, server) = both(&mock, "resources HTTPRoute Ingress; linger 1s", &objects)?;
    server.is("a", A2)?;
    has(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    let deleted = clock();
    api.delete(&route);
    server.becomes("a", A1)?;
    ensure!(deleted.elapsed().as_secs() >= 1);
    has(&mock, "a", "A 192.0.2.1")
}

#[test]
fn c24_objects_add_up_with_the_lowest_ttl() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        ingress("a", "a.example.org", A1).annotated("ttl", "60"),
        ingress("b", "a.example.org b.example.org", A2).annotated("ttl", "10m"),
    ];
    let (_api, server) = both(&mock, "ttl 900", &objects)?;
    server.is("a", BOTH)?;
    ensure!(server.ask("a")?.answers[0].ttl == 900);
    has(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    has(&mock, "b", "A 192.0.2.2")?;
    let zone = mock.control(ACCOUNT, "zone")?.replace('\n', " ") + " ";
    ensure!(zone.contains("a.example.org A 192.0.2.2 60 "), "{zone}");
    ensure!(zone.contains("b.example.org A 192.0.2.2 600 "), "{zone}");
    Ok(())
}

#[test]
fn c31_an_annotation_names_a_route_and_the_wildcard_stays_out() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        gateway("g", "*.example.org", A1),
        route("a", "", "g").annotated("hostname", "n.example.org"),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    has(&mock, "n", "A 192.0.2.1")?;
    let zone = mock.control(ACCOUNT, "zone")?;
    ensure!(
        !zone.contains('*') && zone.matches(A1).count() == 1,
        "{zone}"
    );
    server.counts("names", "", 1)
}

#[test]
fn c35_the_target_of_a_gateway_is_for_publishers_alone() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        gateway("g", "any", A1).annotated("target", "ext.example.org"),
        route("a", "a.example.org", "g"),
        route("new", "new.example.org", "g").with("status", json!({})),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    server.is("a", A1)?;
    has(&mock, "a", "CNAME ext.example.org")?;
    // Without a verdict a route is answered, and not yet published.
    server.is("new", A1)?;
    has(&mock, "new", "")
}

#[test]
fn c36_the_target_of_a_route_wins() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        gateway("g", "any", A1).annotated("target", "ext.example.org"),
        route("a", "a.example.org", "g").annotated("target", A2),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    server.is("a", A1)?;
    has(&mock, "a", "A 192.0.2.2")
}

#[test]
fn c37_a_private_address_becomes_that_of_the_router() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    // With one body for all requests, the fake tells the public address.
    let teller = api(&[])?;
    let api = api(&[
        gateway("g", "any", "10.0.0.1 2001:db8::1"),
        route("a", "a.example.org", "g"),
        ingress("w", "w.example.org", ""),
    ])?;
    teller.fail("*", Fault::Body(A1.into()));
    let wan = format!(
        "wan-address {{; http http://{}/; interval 1s; allow_private; }}",
        teller.addr()
    );
    let all = directive("target wan")
        + &directive("publish_only")
        + &mock.directive(ACCOUNT, "target wan4")
        + &wan;
    let server = Server::ready(&api, &all)?;
    for (address, changes) in [(A1, 1), (A2, 2)] {
        teller.fail("*", Fault::Body(address.into()));
        has(&mock, "a", &format!("A {address} AAAA 2001:db8::1"))?;
        server.becomes("w", address)?;
        let requests = mock.control(ACCOUNT, "requests")?;
        ensure!(
            requests.lines().filter(|it| !it.contains("GET")).count() == changes,
            "{requests}"
        );
    }
    server.is("w AAAA", "NODATA")
}

#[test]
fn c38_annotations_keep_a_name_from_publishers() -> anyhow::Result<()> {
    let of =
        |name, key, value| ingress(name, &format!("{name}.example.org"), A1).annotated(key, value);
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        of("a", "controller", "none"),
        of("b", "portolan.publish", "false"),
        of("c", "portolan.publish", "other"),
        of("d", "ingress-hostname-source", "annotation-only")
            .annotated("hostname", "e")
            .annotated("cloudflare-proxied", "true"),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    has(&mock, "e", "A 192.0.2.1")?;
    for name in ["a", "b", "c", "d"] {
        server.is(name, A1)?;
        has(&mock, name, "")?;
    }
    ensure!(mock.control(ACCOUNT, "zone")?.contains("proxied"));
    Ok(())
}

#[test]
fn c44_an_alias_answers_by_precedence_and_gives_way_for_publishers() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        dns_endpoint("ext", "CNAME", &["t.example.net"]),
        service("ext", A1).annotated("hostname", "ext"),
    ];
    let (_api, server) = both(&mock, "resources DNSEndpoint Service", &objects)?;
    server.is("ext CNAME", "t.example.net.")?;
    has(&mock, "ext", "A 192.0.2.1")?;
    server.counts("left_out", "DNSEndpoint\",reason=\"hidden", 1)
}

#[test]
fn a_node_port_is_published_with_the_addresses_of_nodes() -> anyhow::Result<()> {
    let of = |name| {
        service(name, "")
            .with("spec.type", "NodePort")
            .annotated("hostname", name)
    };
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let objects = [
        node("n1", "192.0.2.11", A1),
        node("n2", "192.0.2.12", A2),
        of("a"),
        of("b")
            .annotated("access", "private")
            .with("spec.externalTrafficPolicy", "Local"),
        slice("b", &[false, true]),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    has(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    has(&mock, "b", "A 192.0.2.12")?;
    server.is("a", "NXDOMAIN")
}

#[test]
fn publish_only_changes_no_answer_and_deletes_nothing_before_all_lists() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let api = api(&[
        ingress("a", "a.example.org", A1),
        ingress("b", "b.example.org", A1),
    ])?;
    let all = directive("publish_only") + &mock.directive(ACCOUNT, "");
    let (corefile, kubeconfig) = (
        format!(". {{; {all} }}").replace(';', "\n"),
        api.kubeconfig(),
    );
    let once = || {
        run(
            &["publish", "--once"],
            &[
                ("Corefile", &corefile),
                ("kubeconfig", &kubeconfig),
                ("token", TOKEN),
            ],
        )
    };
    once()?.ensure_code(0)?;
    api.delete(&object("Ingress", "b"));
    api.fail("Ingress", Fault::Status(403));
    once()?.ensure_code(1)?;
    api.fail("Ingress", Fault::Body("{}".into()));
    let server = Server::start(&kubeconfig, &all)?;
    until("three lists", || {
        server
            .metric("errors_total", "protocol")
            .is_ok_and(|it| it >= 3.0)
    })?;
    server.is("a", UPSTREAM)?;
    ensure!(server.ask("other")?.answers[0].ttl == 60);
    has(&mock, "a", "A 192.0.2.1")?;
    has(&mock, "b", "A 192.0.2.1")?;
    api.recover();
    has(&mock, "b", "")?;
    has(&mock, "a", "A 192.0.2.1")?;
    server.is("a", UPSTREAM)?;
    server.tells("explain a.example.org", &["to publishers only"])
}

#[test]
fn containers_and_objects_share_a_publisher_and_names_all_adds_the_answers() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let api = api(&[ingress("a", "a.example.org", A1), service("web", A2)])?;
    let engine = FakeEngine::apart()?;
    engine.control().run(container("c", "c.example.org", A2));
    engine.control().run(FakeContainer::new(
        "d",
        "joyride.host.name",
        "d.example.org",
    ));
    let sources = directive("")
        + &directive("publish_only")
        + &format!(
            "docker-cluster {{; {}; host_ip {A1}; }};",
            engine.property()
        );
    let server = Server::ready(&api, &(sources.clone() + &mock.directive(ACCOUNT, "")))?;
    has(&mock, "a", "A 192.0.2.1")?;
    has(&mock, "c", "A 192.0.2.2")?;
    server.becomes("d", A1)?;
    has(&mock, "d", "")?;
    has(&mock, "web.prod", "")?;
    server.reload(&(sources + &mock.directive(ACCOUNT, "names all")))?;
    has(&mock, "d", "A 192.0.2.1")?;
    has(&mock, "web.prod", "A 192.0.2.2")
}

/// The account at the mock.
const ACCOUNT: &str = "cloudflare";

/// An API server with these objects, and a server with both readings.
fn both(
    mock: &Mock,
    properties: &str,
    objects: &[Value],
) -> anyhow::Result<(FakeKubernetes, Server)> {
    let api = api(objects)?;
    let all = directive(properties)
        + &directive(&format!("publish_only; {properties}"))
        + &mock.directive(ACCOUNT, "");
    let server = Server::ready(&api, &all)?;
    Ok((api, server))
}

/// Waits until the provider has these types and values for a name.
fn has(mock: &Mock, labels: &str, values: &str) -> anyhow::Result<()> {
    mock.await_values(ACCOUNT, labels, values)
}
