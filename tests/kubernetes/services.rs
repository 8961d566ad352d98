//! Tests of Services, their pods, and Nodes.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, headless, node, object, service, slice,
};
use serde_json::json;

use super::fixture::{A1, A2, BOTH, UPSTREAM, start};

#[test]
fn load_balancer_is_named_after_its_service_and_namespace() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("web.prod", A1)?;
    let response = server.query("web.prod")?;
    ensure!(response.metadata.authoritative && response.answers[0].ttl == 60);
    for question in ["web.prod AAAA", "web.prod MX"] {
        server.ensure_answer(question, "NODATA")?;
        ensure!(server.query(question)?.authorities[0].record_type() == RecordType::SOA);
    }
    Ok(())
}

#[test]
fn hostname_annotation_replaces_the_default_name() -> anyhow::Result<()> {
    let names = "a.example.org, b.example.org.,C";
    let objects = [service("web", A1).annotated("hostname", names)];
    let (_api, server) = start("", &objects)?;
    for name in ["a", "b", "c"] {
        server.ensure_answer(name, A1)?;
    }
    server.ensure_answer("web.prod", "NXDOMAIN")
}

#[test]
fn both_annotation_prefixes_are_read_and_the_newer_wins() -> anyhow::Result<()> {
    let old = "external-dns.alpha.kubernetes.io/hostname";
    let objects = [
        service("both", A1)
            .annotated(old, "a")
            .annotated("hostname", "b"),
        service("old", A2).annotated(old, "c"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("a", "NXDOMAIN")?;
    server.ensure_answer("b", A1)?;
    server.ensure_answer("c", A2)
}

#[test]
fn both_address_families_are_answered() -> anyhow::Result<()> {
    let objects = [service("web", "192.0.2.1 2001:db8::1")];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("web.prod", A1)?;
    server.ensure_answer("web.prod AAAA", "2001:db8::1")
}

#[test]
fn external_ips_replace_the_status_and_services_are_merged() -> anyhow::Result<()> {
    let objects = [
        service("a", A1)
            .annotated("hostname", "web")
            .with("spec.externalIPs", [A2]),
        service("b", "192.0.2.3").annotated("hostname", "web"),
    ];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("web", "192.0.2.2 192.0.2.3")
}

#[test]
fn cluster_internal_service_has_no_name() -> anyhow::Result<()> {
    let objects = [service("web", A1), headless("db"), slice("db", &[true])];
    let (api, server) = start("target 192.0.2.9", &objects)?;
    server.ensure_answer("web.prod", A1)?;
    api.put(
        &service("web", "")
            .with("spec.type", "ClusterIP")
            .with("spec.clusterIPs", [A2]),
    );
    server.await_answer("web.prod", "NXDOMAIN")?;
    server.ensure_answer("db.prod", "NXDOMAIN")?;
    ensure!(api.requests("endpointslices").is_empty());
    Ok(())
}

#[test]
fn external_name_is_an_alias_that_is_followed() -> anyhow::Result<()> {
    let spec = json!({"type": "ExternalName", "externalName": "db.example.net"});
    let objects = [object("Service", "db")
        .with("spec", spec)
        .annotated("hostname", "db.example.org")];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("db", &format!("{UPSTREAM} db.example.net."))
}

#[test]
fn pods_are_served_while_they_are_ready() -> anyhow::Result<()> {
    let db = headless("db").annotated("k8s-gateway.dns/resolve-endpoints", "true");
    let objects = [db.clone(), slice("db", &[true, true, false])];
    let (api, server) = start("", &objects)?;
    server.ensure_answer("db.prod", BOTH)?;
    server.ensure_answer("p2.db.prod", A2)?;
    server.ensure_answer("p3.db.prod", "NXDOMAIN")?;
    api.put(&slice("db", &[true; 3]));
    server.await_answer("db.prod", "192.0.2.1 192.0.2.2 192.0.2.3")?;
    api.put(&slice("db", &[false]));
    server.await_answer("db.prod", "NXDOMAIN")?;
    api.put(&db.clone().with("spec.publishNotReadyAddresses", true));
    server.await_answer("db.prod", A1)?;
    server.await_metric("connected", "EndpointSlice", 1)?;
    api.delete(&db);
    server.await_metric("connected", "EndpointSlice", 0)
}

#[test]
fn a_node_has_the_addresses_of_the_chosen_type() -> anyhow::Result<()> {
    for (kind, address) in [("InternalIP", A1), ("ExternalIP", A2)] {
        let properties = format!("resources Node; namespaces prod; nodeAddressType {kind}");
        let objects = [node("n1", A1, A2)];
        let (_api, server) = start(&properties, &objects)?;
        server.ensure_answer("n1", address)?;
    }
    Ok(())
}

#[test]
fn selectors_and_namespaces_choose_the_objects() -> anyhow::Result<()> {
    let web = |name, labels| {
        service(name, A1)
            .with("metadata.labels", labels)
            .annotated("a.b/c", "d")
    };
    let properties = "namespaces prod dev; labels !off; annotations a.b/c=d; \
                      serviceLabelSelectors \"tier in (web, api)\" lan";
    let objects = [
        web("a", json!({"tier": "api"})),
        web("dev/a", json!({"lan": ""})),
        web("other/a", json!({"lan": ""})),
        web("b", json!({"tier": "db"})),
        web("c", json!({"lan": "", "off": ""})),
        web("d", json!({"lan": ""})).annotated("a.b/c", "e"),
        web("e", json!({"lan": "", "k8s-gateway.dns/ignore": "true"})),
    ];
    let (api, server) = start(properties, &objects)?;
    server.ensure_answer("a.prod", A1)?;
    server.ensure_answer("a.dev", A1)?;
    server.await_metric("names", "", 2)?;
    ensure!(
        api.requests("")
            .iter()
            .all(|it| it.contains("/namespaces/"))
    );
    Ok(())
}
