//! Tests of what `explain`, `records` and `status` report about Kubernetes objects.

use anyhow::ensure;
use portolan_testkit::http::get;
use portolan_testkit::kubernetes::ApiFault;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, dns_endpoint, gateway, ingress, object, route, service,
};
use serde_json::Value;

use super::fixture::{A1, A2, ALL, KubernetesFixture, api, directive, start};
use crate::console::schema::OpenApiDocument;

#[test]
fn explanation_names_the_object() -> anyhow::Result<()> {
    for zone in ["example.org", "."] {
        let api = api(&[ingress("a", "a.example.org", A1)])?;
        let server = KubernetesFixture::ready(&api, &directive("").replace("example.org", zone))?;
        server.await_output(
            "explain a.example.org",
            &[
                "is 192.0.2.1",
                "The answer comes from Ingress prod/a (test)",
            ],
        )?;
        server.await_output("records", &["a.example.org", "Ingress prod/a"])?;
        let json = |path: &str| -> anyhow::Result<Value> {
            Ok(serde_json::from_str(
                &get(server.site.ports.health, &format!("/api/v1{path}"))?.1,
            )?)
        };
        for path in ["/records", "/sources", "/status"] {
            OpenApiDocument(json("/openapi.json")?).check("get", path, &json(path)?)?;
        }
        let source = &json("/sources")?["items"][0];
        ensure!(
            source["kind"] == "kubernetes" && source["names"] == 1,
            "{source}"
        );
        api.delete(&object("Ingress", "a"));
        server.await_output(
            "explain a.example.org",
            &["Ingress prod/a (test) had this name until"],
        )?;
        api.fail("*", ApiFault::Status(500));
        server.await_output(
            "explain new.example.org",
            &[
                "Kubernetes (test) is unreachable",
                "status 500",
                "kubectl get",
            ],
        )?;
    }
    Ok(())
}

#[test]
fn skipped_object_is_explained_with_the_reason() -> anyhow::Result<()> {
    let objects = [
        gateway("g", "x.example.org", A1),
        route("a", "a.example.org", "g"),
        route("b", "b.example.org", "gone"),
        route("c", "c.example.org", "g").with("status.parents.0.conditions.0.status", "False"),
        ingress("d", "*.d.example.org", A1),
        service("e", A1).annotated("hostname", "e"),
        dns_endpoint("e", "A", &[A2]),
        dns_endpoint("e", "TXT", &["text"]),
        dns_endpoint("f", "A", &["192.0.2.300\u{1b}"]),
    ];
    let (_api, server) = start(&format!("{ALL}; ingressClasses internal"), &objects)?;
    for (name, why) in [
        ("a", "no listener of Gateway prod/g accepts it"),
        ("b", "Gateway prod/gone is not known"),
        ("c", "Gateway prod/g has not accepted it"),
        ("x.d", "\"ingressClasses\" excludes it"),
        ("nobody", "lists only \"resources Ingress Service"),
        ("e", "another object with this name takes precedence"),
        ("f", "is neither an address nor a name"),
    ] {
        server.await_output(&format!("explain {name}.example.org"), &[why])?;
    }
    server.await_output(
        "explain e.example.org TXT",
        &["the zone example.org", "text"],
    )?;
    server.await_output(
        "status",
        &["Part of DNSEndpoint prod/f-a is ignored", "300\\u{1b}"],
    )?;
    ensure!(server.site.count("object left out") == 1);
    Ok(())
}

#[test]
fn held_addresses_are_explained_with_the_remaining_time() -> anyhow::Result<()> {
    let (api, server) = start("", &[ingress("a", "a.example.org", A1)])?;
    api.put(&ingress("a", "a.example.org", ""));
    server.await_output(
        "explain a.example.org",
        &[
            "is 192.0.2.1",
            "Ingress prod/a (test) has lost its addresses",
            "keeps the last ones for another",
        ],
    )?;
    api.put(&ingress("a", "a.example.org", A1));
    server.await_output(
        "explain a.example.org",
        &["The answer comes from Ingress prod/a (test)"],
    )?;
    Ok(())
}

#[test]
fn cluster_ip_service_is_explained() -> anyhow::Result<()> {
    let (_api, server) = start("", &[service("cip", "").with("spec.type", "ClusterIP")])?;
    server.await_output(
        "explain cip.prod.example.org",
        &[
            "Service prod/cip (test) has this name",
            "not a LoadBalancer",
        ],
    )?;
    Ok(())
}
