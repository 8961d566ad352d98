//! Tests of Ingresses and of names that several objects provide.

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, ingress, service};
use serde_json::{Value, json};

use super::fixture::{A1, A2, UPSTREAM, directive, start};

#[test]
fn host_name_in_the_status_is_an_alias_that_is_followed() -> anyhow::Result<()> {
    let objects = [ingress("app", "app.example.org", "lb.example.net")];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("app", &format!("{UPSTREAM} lb.example.net."))
}

#[test]
fn address_wins_over_a_host_name() -> anyhow::Result<()> {
    let objects = [ingress(
        "app",
        "app.example.org",
        "lb.example.net 192.0.2.1",
    )];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("app", A1)?;
    server.ensure_answer("app CNAME", "NODATA")
}

#[test]
fn name_without_an_address_is_unknown_unless_there_is_a_target() -> anyhow::Result<()> {
    let objects = [ingress("app", "app.example.org", "")];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("app", "NXDOMAIN")?;
    server.await_metric("left_out", "no_address", 1)?;
    server.await_output(
        "explain app.example.org",
        &["Ingress prod/app", "publishedService"],
    )?;
    for (property, question, answer) in [
        ("fallthrough", "app", UPSTREAM),
        ("target 192.0.2.2", "app", A2),
        ("target lb.example.net", "app CNAME", "lb.example.net."),
        ("target wan", "app", "NODATA"),
    ] {
        server.reload(&directive(property))?;
        server.await_answer(question, answer)?;
    }
    server.await_metric("left_out", "", 0)
}

#[test]
fn new_address_ends_the_hold() -> anyhow::Result<()> {
    let objects = [ingress("app", "app.example.org", A1)];
    let (api, server) = start("", &objects)?;
    api.put(&ingress("app", "app.example.org", ""));
    server.site.await_count("lost its addresses", 1)?;
    api.put(&ingress("app", "app.example.org", A2));
    server.await_answer("app", A2)
}

#[test]
fn tls_hosts_do_not_become_names() -> anyhow::Result<()> {
    let tls = json!([{"hosts": ["*.example.org"]}]);
    let objects = [ingress("app", "app.example.org", A1).with("spec.tls", tls)];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("app", A1)?;
    server.ensure_answer("zzz", "NXDOMAIN")
}

#[test]
fn rule_without_a_host_and_ingress_without_the_class_give_no_names() -> anyhow::Result<()> {
    let ours = |it: Value| it.with("spec.ingressClassName", "internal");
    let bare = |name| ingress(name, "", A1).with("spec.rules", json!([{"http": {}}]));
    let objects = [
        bare("a"),
        ours(bare("b")),
        ingress("c", "c.example.org", A1),
        ours(ingress("d", "d.example.org", A1)),
    ];
    let (_api, server) = start("ingressClasses internal", &objects)?;
    server.ensure_answer("d", A1)?;
    server.ensure_answer("c", "NXDOMAIN")?;
    server.await_metric("names", "", 1)
}

#[test]
fn ingress_class_may_be_an_annotation() -> anyhow::Result<()> {
    let objects =
        [ingress("app", "app.example.org", A1)
            .annotated("kubernetes.io/ingress.class", "internal")];
    let (_api, server) = start("ingressClasses internal", &objects)?;
    server.ensure_answer("app", A1)
}

#[test]
fn wildcard_covers_every_depth() -> anyhow::Result<()> {
    let objects = [ingress("app", "*.apps.example.org", A1)];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("x.apps", A1)?;
    server.ensure_answer("x.y.apps", A1)?;
    server.ensure_answer("apps", "NODATA")
}

#[test]
fn exact_name_wins_over_a_wildcard_of_any_kind() -> anyhow::Result<()> {
    for order in ["resources Ingress Service", "resources Service Ingress"] {
        let objects = [
            ingress("all", "*.example.org", A1),
            service("nas", A2).annotated("hostname", "nas"),
        ];
        let (_api, server) = start(order, &objects)?;
        server.ensure_answer("nas", A2)?;
        server.ensure_answer("other", A1)?;
    }
    Ok(())
}

#[test]
fn names_are_bounded_in_length_and_number() -> anyhow::Result<()> {
    let long = format!(
        "{0}.{0}.{0}.{1}.example.org",
        "a".repeat(63),
        "a".repeat(50)
    );
    ensure!(long.len() == 254);
    let many = (0..5_000)
        .map(|n| format!("h{n}.example.org"))
        .collect::<Vec<_>>()
        .join(" ");
    let objects = [ingress("long", &long, A1), ingress("many", &many, A1)];
    let (_api, server) = start("", &objects)?;
    server.ensure_answer("h999", A1)?;
    server.ensure_answer("h1000", "NXDOMAIN")?;
    server.await_metric("names", "", 1_000)?;
    server.await_metric("left_out", "bad_name", 2)
}
