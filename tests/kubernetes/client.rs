//! Tests of the list and watch requests sent to the API server.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::kubernetes::ApiFault;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, gateway, headless, ingress, object, route, service,
};
use portolan_testkit::wait::{clock, pause};
use serde_json::json;

use super::fixture::{A1, A2, ALL, KubernetesFixture, UPSTREAM, api, directive, start, until};
use crate::publish::fixture::soak_time;

#[test]
fn timing_kinds_that_are_installed_later_are_found() -> anyhow::Result<()> {
    let api = api(&[
        service("web", A1),
        gateway("g", "any", A2),
        route("a", "a.example.org", "g"),
    ])?;
    let install = |version| ["Gateway", "HTTPRoute"].map(|kind| api.install(kind, version));
    install(None);
    let server = KubernetesFixture::ready(&api, &directive(""))?;
    server.ensure_answer("web.prod", A1)?;
    server.ensure_answer("a", "NXDOMAIN")?;
    server.site.await_count("kind is not installed", 2)?;
    server.await_output("status", &["All is well"])?;
    install(Some("v1"));
    server.await_answer("a", A2)?;
    server.site.await_count("kind appeared", 2)
}

#[test]
fn forbidden_kind_does_not_block_other_kinds() -> anyhow::Result<()> {
    for (kind, resource, property, level, status) in [
        (
            "Gateway",
            "gateways",
            ALL,
            "WARN",
            "forbids listing Gateway",
        ),
        ("Gateway", "gateways", "", "INFO", "All is well"),
        (
            "Ingress",
            "ingresses",
            "",
            "WARN",
            "forbids listing Ingress",
        ),
    ] {
        let api = api(&[service("web", A1)])?;
        api.fail(kind, ApiFault::Status(403));
        let server = KubernetesFixture::ready(&api, &directive(property))?;
        server.ensure_answer("web.prod", A1)?;
        server.await_output("status", &[status])?;
        server.ensure_answer("www", "NXDOMAIN")?;
        let line = server.site.process.wait_for_line("may not list a kind")?;
        ensure!(
            line.contains(level) && line.contains(&format!("resources: [{resource}]")),
            "{line}"
        );
        ensure!(server.site.count("may not list") == 1);
    }
    Ok(())
}

#[test]
fn a_kind_that_is_not_installed_does_not_make_up_for_a_forbidden_one() -> anyhow::Result<()> {
    let api = api(&[ingress("app", "app.example.org", A1)])?;
    api.fail("Ingress", ApiFault::Status(403));
    api.install("DNSEndpoint", None);
    let directive = directive("resources Ingress DNSEndpoint");
    let server = KubernetesFixture::start(&api.kubeconfig(), &directive)?;
    server.await_output("status", &["forbids listing Ingress", "DNSEndpoint"])?;
    server.ensure_answer("app", "SERVFAIL")?;
    ensure!(!server.is_ready());
    Ok(())
}

#[test]
fn no_name_is_denied_while_every_kind_is_forbidden() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    api.fail("*", ApiFault::Status(403));
    let server = KubernetesFixture::start(&api.kubeconfig(), &directive(""))?;
    server.await_output("status", &["forbids listing Service"])?;
    server.ensure_answer("web.prod", "SERVFAIL")?;
    ensure!(!server.is_ready());
    api.recover();
    server.await_answer("web.prod", A1)
}

#[test]
fn lists_come_in_pages_or_whole_if_those_expire() -> anyhow::Result<()> {
    let objects: Vec<_> = (0..501).map(|n| service(&format!("s{n}"), A1)).collect();
    let (api, server) = start("resources Service", &objects)?;
    server.await_metric("names", "", 501)?;
    ensure!(api.requests("limit=500").len() == 2);
    api.fail("*", ApiFault::ExpiredPages);
    KubernetesFixture::ready(&api, &directive("resources Service"))?
        .await_metric("names", "", 501)?;
    ensure!(api.requests("limit=500").len() == 2 + 4);
    Ok(())
}

#[test]
fn timing_watch_resumes_from_its_bookmark_and_relists_only_after_410() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (api, server) = start("resources Service", &objects)?;
    server.await_metric("connected", "", 1)?;
    // A watch that ends within a second is treated as failed.
    pause(Duration::from_millis(1_100));
    api.put(&object("Node", "/other"));
    api.hang_up();
    until("a second watch", || {
        api.requests("resourceVersion=3&").len() == 1
    })?;
    ensure!(api.requests("limit").len() == 1);
    api.compact();
    api.put(&service("web", A2));
    server.await_answer("web.prod", A2)?;
    server.await_metric("lists_total", "expired", 1)?;
    server.ensure_no_warning()
}

#[test]
fn timing_failing_kinds_are_requested_at_most_ten_times_a_minute() -> anyhow::Result<()> {
    let api = api(&[])?;
    api.install("TLSRoute", None);
    api.fail("Ingress", ApiFault::Status(403));
    api.fail("Service", ApiFault::BrokenWatch);
    api.fail("Node", ApiFault::Status(429));
    let began = clock();
    let server = KubernetesFixture::start(&api.kubeconfig(), &directive(ALL))?;
    server.await_metric("errors_total", "429", 2)?;
    ensure!(began.elapsed().as_secs() >= 3, "Retry-After does not count");
    pause(
        soak_time(0)
            .min(Duration::from_mins(1))
            .saturating_sub(began.elapsed()),
    );
    for resource in ["tlsroutes", "ingresses", "services", "nodes"] {
        let count = api.requests(resource).len();
        println!("{resource}: {count} requests in {:.0?}", began.elapsed());
        ensure!((1..=10).contains(&count));
    }
    Ok(())
}

#[test]
fn all_requests_are_allowed_by_the_cluster_role() -> anyhow::Result<()> {
    let objects = [
        headless("db").annotated("hostname", "db"),
        route("a", "", "set").with("spec.parentRefs.0.kind", "ListenerSet"),
    ];
    let (api, server) = start(ALL, &objects)?;
    server.await_metric("connected", "", 12)?;
    let mut allowed = Vec::new();
    for rule in super::real::rules() {
        for group in rule.groups {
            let root = match group {
                "" => "api/v1".to_owned(),
                "externaldns.k8s.io" => format!("apis/{group}/v1alpha1"),
                _ => format!("apis/{group}/v1"),
            };
            for resource in &rule.resources {
                allowed.push((format!("GET /{root}/{resource}?"), rule.verbs.clone()));
            }
        }
    }
    for request in api.requests("") {
        let verb = if request.contains("watch=") {
            "watch"
        } else {
            "list"
        };
        ensure!(
            allowed
                .iter()
                .any(|(path, verbs)| request.starts_with(path) && verbs.contains(&verb)),
            "{request}"
        );
    }
    Ok(())
}

#[test]
fn a_reload_keeps_the_objects_and_without_the_directive_nothing_runs() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    let server = KubernetesFixture::ready(&api, "")?;
    ensure!(api.requests("").is_empty() && !server.site.metrics()?.contains("kubernetes"));
    server.reload(&directive("labels !internal"))?;
    server.await_metric("connected", "", 6)?;
    server.await_answer("web.prod", A1)?;
    api.fail("*", ApiFault::HalfOpen);
    server.reload(&directive("ttl 7"))?;
    ensure!(server.query("web.prod")?.answers[0].ttl == 7 && api.requests("limit").len() == 6);
    server.await_metric("names", "", 1)?;
    server.reload("")?;
    server.ensure_answer("web.prod", UPSTREAM)?;
    server.await_metric("names", "", 0)?;
    server.await_metric("connected", "", 0)
}

#[ignore = "reads 100 MB: just test-long"]
#[test]
fn responses_that_are_too_long_or_no_objects_cost_no_name() -> anyhow::Result<()> {
    let odd = json!({"rules": [1, null, {"host": 1.5}, {"host": "a.example.org"}]});
    let objects = [
        ingress("a", "", A1)
            .with("spec", odd)
            .with("metadata.labels", -1),
        service("web", A1),
    ];
    let (api, server) = start(ALL, &objects)?;
    server.await_metric("connected", "", 10)?;
    api.put(&service("web", A2).annotated("a.b/c", &"x".repeat(5 << 20)));
    api.fail("Ingress", ApiFault::Body("[".repeat(100_000)));
    api.fail("Node", ApiFault::Body(" ".repeat(33 << 20)));
    until("smaller pages", || {
        api.requests("nodes")
            .iter()
            .any(|it| it.ends_with("limit=50"))
    })?;
    until("a second list", || {
        api.requests("ingresses?limit").len() > 1
    })?;
    server.await_answer("web.prod", A2)?;
    server.ensure_answer("a", A1)
}
