//! Tests of which records are published, compared with those that are served.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, dns_endpoint, gateway, ingress, node, object, route, service, slice,
};
use portolan_testkit::kubernetes::{ApiFault, FakeKubernetes};
use portolan_testkit::wait::clock;
use serde_json::{Value, json};

use super::fixture::{A1, A2, BOTH, KubernetesFixture, UPSTREAM, api, directive, until};
use crate::cli::fixture::run;
use crate::docker::fake::FakeEngine;
use crate::publish::fixture::container;
use crate::publish::mock::{MockProviders, TOKEN};

#[test]
#[ignore = "needs python"]
fn coredns_annotation_is_served_but_not_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [service("web", A1)
        .annotated("coredns.io/hostname", "a.example.org")
        .annotated("hostname", "b.example.org")];
    let (_api, server) = both(&mock, "", &objects)?;
    server.ensure_answer("a", A1)?;
    server.ensure_answer("b", "NXDOMAIN")?;
    await_published(&mock, "b", "A 192.0.2.1")?;
    await_published(&mock, "a", "")
}

#[test]
#[ignore = "needs python"]
fn bad_target_is_counted_and_the_others_are_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [ingress("a", "a.example.org", A1).annotated("target", "192.0.2.300, 192.0.2.9")];
    let (_api, server) = both(&mock, "", &objects)?;
    await_published(&mock, "a", "A 192.0.2.9")?;
    server.await_metric("left_out", "bad_target", 1)
}

#[test]
#[ignore = "needs python"]
fn internal_name_has_all_cluster_addresses() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [service("web", A1)
        .annotated("internal-hostname", "i.example.org")
        .with("spec.clusterIPs", [A2, "2001:db8::2"])];
    let (_api, server) = both(&mock, "", &objects)?;
    await_published(&mock, "i", "A 192.0.2.2 AAAA 2001:db8::2")?;
    await_published(&mock, "web.prod", "")?;
    server.ensure_answer("i", "NXDOMAIN")
}

#[test]
#[ignore = "needs python"]
fn address_is_published_instead_of_a_host_name() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [ingress("a", "a.example.org", "lb.example.net 192.0.2.1")];
    let (_api, _server) = both(&mock, "", &objects)?;
    await_published(&mock, "a", "A 192.0.2.1")
}

#[test]
#[ignore = "needs python"]
fn emptied_status_deletes_nothing() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [ingress("a", "a.example.org", A1)];
    let (api, server) = both(&mock, "", &objects)?;
    await_published(&mock, "a", "A 192.0.2.1")?;
    api.put(&ingress("a", "a.example.org", ""));
    api.put(&ingress("b", "b.example.org", A2));
    await_published(&mock, "b", "A 192.0.2.2")?;
    await_published(&mock, "a", "A 192.0.2.1")?;
    server.await_answer("b", A2)?;
    server.ensure_answer("a", A1)
}

#[test]
#[ignore = "needs python"]
fn first_kind_answers_and_all_kinds_are_published() -> anyhow::Result<()> {
    let route = route("a", "a.example.org", "g");
    let mock = MockProviders::start()?;
    let objects = [
        ingress("a", "a.example.org", A1),
        gateway("g", "any", A2),
        route.clone(),
    ];
    let (api, server) = both(&mock, "resources HTTPRoute Ingress; linger 1s", &objects)?;
    server.ensure_answer("a", A2)?;
    await_published(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    let deleted = clock();
    api.delete(&route);
    server.await_answer("a", A1)?;
    ensure!(deleted.elapsed().as_secs() >= 1);
    await_published(&mock, "a", "A 192.0.2.1")
}

#[test]
#[ignore = "needs python"]
fn records_of_several_objects_are_merged_with_the_lowest_ttl() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [
        ingress("a", "a.example.org", A1).annotated("ttl", "60"),
        ingress("b", "a.example.org b.example.org", A2).annotated("ttl", "10m"),
    ];
    let (_api, server) = both(&mock, "ttl 900", &objects)?;
    server.ensure_answer("a", BOTH)?;
    ensure!(server.query("a")?.answers[0].ttl == 900);
    await_published(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    await_published(&mock, "b", "A 192.0.2.2")?;
    let zone = mock.control(ACCOUNT, "zone")?.replace('\n', " ") + " ";
    ensure!(zone.contains("a.example.org A 192.0.2.2 60 "), "{zone}");
    ensure!(zone.contains("b.example.org A 192.0.2.2 600 "), "{zone}");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn annotation_names_a_route_and_the_wildcard_is_not_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [
        gateway("g", "*.example.org", A1),
        route("a", "", "g").annotated("hostname", "n.example.org"),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    await_published(&mock, "n", "A 192.0.2.1")?;
    let zone = mock.control(ACCOUNT, "zone")?;
    ensure!(
        !zone.contains('*') && zone.matches(A1).count() == 1,
        "{zone}"
    );
    server.await_metric("names", "", 1)
}

#[test]
#[ignore = "needs python"]
fn gateway_target_affects_only_publishers() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [
        gateway("g", "any", A1).annotated("target", "ext.example.org"),
        route("a", "a.example.org", "g"),
        route("new", "new.example.org", "g").with("status", json!({})),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    server.ensure_answer("a", A1)?;
    await_published(&mock, "a", "CNAME ext.example.org")?;
    // A route without an accepted status is served but not yet published.
    server.ensure_answer("new", A1)?;
    await_published(&mock, "new", "")
}

#[test]
#[ignore = "needs python"]
fn route_target_overrides_the_gateway_target() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [
        gateway("g", "any", A1).annotated("target", "ext.example.org"),
        route("a", "a.example.org", "g").annotated("target", A2),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    server.ensure_answer("a", A1)?;
    await_published(&mock, "a", "A 192.0.2.2")
}

#[test]
#[ignore = "needs python"]
fn private_address_is_replaced_by_the_wan_address() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    // With a fixed response body, a second fake API server acts as the public-address service.
    let wan_service = api(&[])?;
    let api = api(&[
        gateway("g", "any", "10.0.0.1 2001:db8::1"),
        route("a", "a.example.org", "g"),
        ingress("w", "w.example.org", ""),
    ])?;
    wan_service.fail("*", ApiFault::Body(A1.into()));
    let wan = format!(
        "wan-address {{; http http://{}/; interval 1s; allow_private; }}",
        wan_service.addr()
    );
    let all = directive("target wan")
        + &directive("publish_only")
        + &mock.directive(ACCOUNT, "target wan4")
        + &wan;
    let server = KubernetesFixture::ready(&api, &all)?;
    for (address, changes) in [(A1, 1), (A2, 2)] {
        wan_service.fail("*", ApiFault::Body(address.into()));
        await_published(&mock, "a", &format!("A {address} AAAA 2001:db8::1"))?;
        server.await_answer("w", address)?;
        let requests = mock.control(ACCOUNT, "requests")?;
        ensure!(
            requests.lines().filter(|it| !it.contains("GET")).count() == changes,
            "{requests}"
        );
    }
    server.ensure_answer("w AAAA", "NODATA")
}

#[test]
#[ignore = "needs python"]
fn annotations_exclude_a_name_from_publishing() -> anyhow::Result<()> {
    let of =
        |name, key, value| ingress(name, &format!("{name}.example.org"), A1).annotated(key, value);
    let mock = MockProviders::start()?;
    let objects = [
        of("a", "controller", "none"),
        of("b", "portolan.publish", "false"),
        of("c", "portolan.publish", "other"),
        of("d", "ingress-hostname-source", "annotation-only")
            .annotated("hostname", "e")
            .annotated("cloudflare-proxied", "true"),
    ];
    let (_api, server) = both(&mock, "", &objects)?;
    await_published(&mock, "e", "A 192.0.2.1")?;
    for name in ["a", "b", "c", "d"] {
        server.ensure_answer(name, A1)?;
        await_published(&mock, name, "")?;
    }
    ensure!(mock.control(ACCOUNT, "zone")?.contains("proxied"));
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn alias_is_served_by_precedence_but_the_address_is_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [
        dns_endpoint("ext", "CNAME", &["t.example.net"]),
        service("ext", A1).annotated("hostname", "ext"),
    ];
    let (_api, server) = both(&mock, "resources DNSEndpoint Service", &objects)?;
    server.ensure_answer("ext CNAME", "t.example.net.")?;
    await_published(&mock, "ext", "A 192.0.2.1")?;
    server.await_metric("left_out", "DNSEndpoint\",reason=\"hidden", 1)
}

#[test]
#[ignore = "needs python"]
fn a_node_port_is_published_with_the_addresses_of_nodes() -> anyhow::Result<()> {
    let of = |name| {
        service(name, "")
            .with("spec.type", "NodePort")
            .annotated("hostname", name)
    };
    let mock = MockProviders::start()?;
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
    await_published(&mock, "a", "A 192.0.2.1 A 192.0.2.2")?;
    await_published(&mock, "b", "A 192.0.2.12")?;
    server.ensure_answer("a", "NXDOMAIN")
}

#[test]
#[ignore = "needs python"]
fn publish_only_changes_no_answer_and_deletes_nothing_before_all_lists() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let api = api(&[
        ingress("a", "a.example.org", A1),
        ingress("b", "b.example.org", A1),
    ])?;
    let all = directive("publish_only") + &mock.directive(ACCOUNT, "");
    let corefile = format!(". {{; {all} }}").replace(';', "\n");
    let kubeconfig = api.kubeconfig();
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
    api.fail("Ingress", ApiFault::Status(403));
    once()?.ensure_code(1)?;
    api.fail("Ingress", ApiFault::Body("{}".into()));
    let server = KubernetesFixture::start(&kubeconfig, &all)?;
    until("three lists", || {
        server
            .metric("errors_total", "protocol")
            .is_ok_and(|it| it >= 3.0)
    })?;
    server.ensure_answer("a", UPSTREAM)?;
    ensure!(server.query("other")?.answers[0].ttl == 60);
    await_published(&mock, "a", "A 192.0.2.1")?;
    await_published(&mock, "b", "A 192.0.2.1")?;
    api.recover();
    await_published(&mock, "b", "")?;
    await_published(&mock, "a", "A 192.0.2.1")?;
    server.ensure_answer("a", UPSTREAM)?;
    server.await_output("explain a.example.org", &["to publishers only"])
}

#[test]
#[ignore = "needs python"]
fn containers_and_objects_share_a_publisher_and_names_all_adds_the_answers() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let api = api(&[ingress("a", "a.example.org", A1), service("web", A2)])?;
    let engine = FakeEngine::in_temp_dir()?;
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
    let server = KubernetesFixture::ready(&api, &(sources.clone() + &mock.directive(ACCOUNT, "")))?;
    await_published(&mock, "a", "A 192.0.2.1")?;
    await_published(&mock, "c", "A 192.0.2.2")?;
    server.await_answer("d", A1)?;
    await_published(&mock, "d", "")?;
    await_published(&mock, "web.prod", "")?;
    server.reload(&(sources + &mock.directive(ACCOUNT, "names all")))?;
    await_published(&mock, "d", "A 192.0.2.1")?;
    await_published(&mock, "web.prod", "A 192.0.2.2")
}

/// The account on the mock provider.
pub(super) const ACCOUNT: &str = "cloudflare";

/// Starts an API server with `objects`, and a server that both serves and publishes them.
fn both(
    mock: &MockProviders,
    properties: &str,
    objects: &[Value],
) -> anyhow::Result<(FakeKubernetes, KubernetesFixture)> {
    let api = api(objects)?;
    let all = directive(properties)
        + &directive(&format!("publish_only; {properties}"))
        + &mock.directive(ACCOUNT, "");
    let server = KubernetesFixture::ready(&api, &all)?;
    Ok((api, server))
}

/// Waits until the provider has the types and values in `values` for a name.
fn await_published(mock: &MockProviders, labels: &str, values: &str) -> anyhow::Result<()> {
    mock.await_values(ACCOUNT, labels, values)
}
