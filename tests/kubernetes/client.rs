//! Lists and watches, and what the API server is asked.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::kubernetes::Fault;
use portolan_testkit::kubernetes::objects::{
    Edit as _, gateway, headless, ingress, object, route, service,
};
use portolan_testkit::process::{clock, pause};
use serde_json::json;

use super::site::{A1, A2, ALL, Server, UPSTREAM, api, directive, start, until};
use crate::publish::site::soak_time;

#[test]
fn c40_timing_kinds_that_are_installed_later_are_found() -> anyhow::Result<()> {
    let api = api(&[
        service("web", A1),
        gateway("g", "any", A2),
        route("a", "a.example.org", "g"),
    ])?;
    let install = |version| ["Gateway", "HTTPRoute"].map(|kind| api.install(kind, version));
    install(None);
    let server = Server::ready(&api, &directive(""))?;
    server.is("web.prod", A1)?;
    server.is("a", "NXDOMAIN")?;
    server.site.await_count("kind is not installed", 2)?;
    server.tells("status", &["All is well"])?;
    install(Some("v1"));
    server.becomes("a", A2)?;
    server.site.await_count("kind appeared", 2)
}

#[test]
fn c41_a_forbidden_kind_holds_up_no_other() -> anyhow::Result<()> {
    for (property, level, status) in [
        (ALL, "WARN", "forbids listing Gateway"),
        ("", "INFO", "All is well"),
    ] {
        let api = api(&[service("web", A1)])?;
        api.fail("Gateway", Fault::Status(403));
        let server = Server::ready(&api, &directive(property))?;
        server.is("web.prod", A1)?;
        server.tells("status", &[status])?;
        let line = server.site.process.wait_for_line("may not list a kind")?;
        ensure!(
            line.contains(level) && line.contains("resources: [gateways]"),
            "{line}"
        );
        ensure!(server.site.count("may not list") == 1);
    }
    Ok(())
}

#[test]
fn no_name_is_denied_while_every_kind_is_forbidden() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    api.fail("*", Fault::Status(403));
    let server = Server::start(&api.kubeconfig(), &directive(""))?;
    server.tells("status", &["forbids listing Service"])?;
    server.is("web.prod", "SERVFAIL")?;
    ensure!(!server.is_ready());
    api.recover();
    server.becomes("web.prod", A1)
}

#[test]
fn lists_come_in_pages_or_whole_if_those_expire() -> anyhow::Result<()> {
    let objects = Vec::from_iter((0..501).map(|n| service(&format!("s{n}"), A1)));
    let (api, server) = start("resources Service", &objects)?;
    server.counts("names", "", 501)?;
    ensure!(api.requests("limit=500").len() == 2);
    api.fail("*", Fault::ExpiredPages);
    Server::ready(&api, &directive("resources Service"))?.counts("names", "", 501)?;
    ensure!(api.requests("limit=500").len() == 2 + 4);
    Ok(())
}

#[test]
fn timing_a_watch_goes_on_from_its_bookmark_and_lists_only_after_410() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (api, server) = start("resources Service", &objects)?;
    server.counts("connected", "", 1)?;
    // A watch that ends within a second has failed.
    pause(Duration::from_millis(1_100));
    api.put(&object("Node", "/other"));
    api.hang_up();
    until("a second watch", || {
        api.requests("resourceVersion=3&").len() == 1
    })?;
    ensure!(api.requests("limit").len() == 1);
    api.compact();
    api.put(&service("web", A2));
    server.becomes("web.prod", A2)?;
    server.counts("lists_total", "expired", 1)?;
    ensure!(server.site.count("WARN") == 0, "{}", server.site.output());
    Ok(())
}

#[test]
fn timing_kinds_that_fail_are_asked_ten_times_a_minute_at_most() -> anyhow::Result<()> {
    let api = api(&[])?;
    api.install("TLSRoute", None);
    api.fail("Ingress", Fault::Status(403));
    api.fail("Service", Fault::BrokenWatch);
    api.fail("Node", Fault::Status(429));
    let began = clock();
    let server = Server::start(&api.kubeconfig(), &directive(ALL))?;
    server.counts("errors_total", "429", 2)?;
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
fn only_what_the_cluster_role_allows_is_asked() -> anyhow::Result<()> {
    let objects = [
        headless("db").annotated("hostname", "db"),
        route("a", "", "set").with("spec.parentRefs.0.kind", "ListenerSet"),
    ];
    let (api, server) = start(ALL, &objects)?;
    server.counts("connected", "", 12)?;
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
    let server = Server::ready(&api, "")?;
    ensure!(api.requests("").is_empty() && !server.site.metrics()?.contains("kubernetes"));
    server.reload(&directive("labels !internal"))?;
    server.counts("connected", "", 6)?;
    server.becomes("web.prod", A1)?;
    api.fail("*", Fault::HalfOpen);
    server.reload(&directive("ttl 7"))?;
    ensure!(server.ask("web.prod")?.answers[0].ttl == 7 && api.requests("").len() == 12);
    server.counts("names", "", 1)?;
    server.reload("")?;
    server.is("web.prod", UPSTREAM)?;
    server.counts("names", "", 0)?;
    server.counts("connected", "", 0)
}

#[ignore = "reads 100 MB: just soak-kubernetes"]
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
    server.counts("connected", "", 10)?;
    api.put(&service("web", A2).annotated("a.b/c", &"x".repeat(5 << 20)));
    api.fail("Ingress", Fault::Body("[".repeat(100_000)));
    api.fail("Node", Fault::Body(" ".repeat(33 << 20)));
    until("smaller pages", || {
        api.requests("nodes")
            .iter()
            .any(|it| it.ends_with("limit=50"))
    })?;
    until("a second list", || {
        api.requests("ingresses?limit").len() > 1
    })?;
    server.becomes("web.prod", A2)?;
    server.is("a", A1)
}
