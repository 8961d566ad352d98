//! Tests of Swarm services on a fake engine: their labels, and temporary manager failures.

use std::net::TcpListener;

use anyhow::ensure;
use portolan_testkit::docker::{FakeContainer, FakeService};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::fake::FakeEngine;
use super::server::start_server;
use crate::observe::explain::{await_explanation, fetch_explanation};
use crate::observe::http::get;
use crate::publish::mock::MockProviders;
use crate::server::TestServer;

const LABEL: &str = "coredns.host.name";

/// The name that most test services use.
const APP: &str = "app.example.org";

/// The HTTP error that a worker node returns for service requests.
const WORKER: (u16, &str) = (
    503,
    "This node is not a swarm manager. Worker nodes can't be used",
);

/// The HTTP error that a manager without a quorum returns.
const NO_LEADER: (u16, &str) = (500, "The swarm does not have a leader.");

#[test]
fn names_point_to_where_a_service_is_reached() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let target = "portolan.target";
    let host = &["192.168.16.61"][..];
    let in_stack = service("lan").with("com.docker.stack.namespace", "web");
    let rule = FakeService::new(
        "rule",
        "traefik.http.routers.r.rule",
        "Host(`rule.example.org`)",
    );
    let cases = [
        ("mesh", service("mesh"), host),
        (
            "port",
            service("port").with_host_port().on(&[2, 3, 2]),
            &["192.0.2.2", "192.0.2.3"],
        ),
        (
            "here",
            service("here").with_host_port().with(target, "host"),
            host,
        ),
        (
            "vip",
            service("vip").with_host_port().with(target, "192.0.2.99"),
            &["192.0.2.99"],
        ),
        (
            "own",
            service("own").on(&[1, 2]).with(target, "container"),
            &["10.0.1.1", "10.0.1.2"],
        ),
        ("lan", in_stack.with(target, "container:lan"), &["10.0.1.1"]),
        ("rule", rule, host),
        (
            "site",
            FakeService::new("site", "caddy", "site.example.org"),
            host,
        ),
        ("idle", service("idle").on(&[]), &[]),
    ];
    for (_, service, _) in &cases {
        engine.control().put_service(service.clone());
    }
    for directives in ["", "zone"] {
        let server = start(&engine, "names_of traefik caddy", directives)?;
        for (name, _, addresses) in &cases {
            server.await_addresses(&format!("{name}.example.org"), addresses)?;
        }
    }
    Ok(())
}

#[test]
fn names_follow_tasks_and_labels() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let server = start(&engine, "", "")?;
    let app = || service("app").with_host_port().with("portolan.ttl", "soon");
    control.deploy(app());
    server.await_addresses(APP, &["192.0.2.1"])?;
    control.put_service(app().on(&[2]));
    server.await_addresses(APP, &["192.0.2.2"])?;
    control.deploy(app().with(LABEL, "new.example.org"));
    server.await_addresses("new.example.org", &["192.0.2.1"])?;
    ensure!(server.addresses(APP)?.is_empty());
    control.remove_service("app");
    server.await_addresses("new.example.org", &[])?;
    server
        .process
        .wait_for_line("service app stopped, removed hostnames: [new.example.org]")?;
    ensure!(server.count("service app has labels that cannot be used") == 1);
    Ok(())
}

#[test]
fn a_service_without_tasks_lingers_and_yields_to_one_that_runs() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let server = start(&engine, "linger 1h", "")?;
    control.deploy(service("app").with_host_port());
    server.await_addresses(APP, &["192.0.2.1"])?;
    control.deploy(service("app").with_host_port().on(&[]));
    await_cause(&server, "lingers")?;
    server.await_addresses(APP, &["192.0.2.1"])?;
    control.deploy(FakeService::new("next", LABEL, APP));
    server.await_host(APP)?;

    control.deploy(service("idle").on(&[]));
    start(&engine, "linger until-removed", "")?.await_host("idle.example.org")
}

#[test]
fn explain_and_records_name_the_service() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put_service(service("app"));
    control.put_service(service("idle").on(&[]));
    control.put_service(FakeService::new("slip", "coredns.name", "slip.example.org"));
    let server = start(&engine, "", "")?;
    for (name, cause, sentences) in [
        (
            "app",
            "known",
            "app.example.org is 192.168.16.61. The answer comes from service app in the swarm of \
             this host.",
        ),
        (
            "idle",
            "stopped",
            "idle.example.org is not a local name. Service idle has this name, but none of its \
             tasks is running. Clients get NXDOMAIN. -> Run docker service ps idle to see why.",
        ),
        (
            "slip",
            "wrong_label",
            "slip.example.org is not a local name. Service slip has this name in coredns.name, a \
             label that is not read. Clients get NXDOMAIN. -> Add the label \
             coredns.host.name=slip.example.org.",
        ),
    ] {
        await_explanation(
            server.ports.health,
            &format!("name={name}.example.org"),
            cause,
            sentences,
        )?;
    }
    let (_, records) = get(server.ports.health, "/api/v1/records")?;
    ensure!(records.contains(r#""kind":"service""#), "{records}");
    Ok(())
}

#[test]
fn a_worker_names_its_tasks_and_services_while_it_is_promoted() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let task = FakeContainer::new("task", "com.docker.swarm.service.name", "web_api");
    control.put(task.with("com.docker.stack.namespace", "web"));
    control.put_service(service("app"));
    control.refuse_swarm(Some(WORKER));
    let server = start(&engine, "names {service}.{project}.example.org", "")?;
    server.await_host("api.web.example.org")?;
    server.process.wait_for_line("no swarm manager")?;
    ensure!(server.addresses(APP)?.is_empty());
    control.refuse_swarm(None);
    server.await_host(APP)?;
    ensure!(server.count("no swarm manager") == 1);
    control.refuse_swarm(Some(WORKER));
    server.await_addresses(APP, &[])
}

#[test]
fn names_stay_while_a_manager_cannot_list_services() -> anyhow::Result<()> {
    let mut engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let server = start(&engine, "", "")?;
    control.deploy(service("app"));
    server.await_host(APP)?;
    let starting = "This node is not a swarm manager. Manager is being prepared";
    for refusal in [NO_LEADER, (503, starting), (403, "Forbidden")] {
        control.refuse_swarm(Some(refusal));
        await_lists(&engine, lists(&engine) + 2)?;
        server.await_host(APP)?;
    }
    server
        .process
        .wait_for_line("let the proxy pass /services")?;
    ensure!(server.count("cannot list the services") == 2);
    engine.end();
    control.remove_service("app");
    control.refuse_swarm(None);
    engine.restart()?;
    server.await_addresses(APP, &[])
}

#[test]
#[ignore = "needs python"]
fn published_names_outlive_a_start_without_a_leader() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let publish = mock.directive("webhook", "");
    control.put_service(FakeService::new("app", "external-dns.io/hostname", APP).with_host_port());
    let first = start(&engine, "", &publish)?;
    mock.await_values("webhook", "app", "A 192.0.2.1")?;
    drop(first);

    control.refuse_swarm(Some(NO_LEADER));
    control.put(FakeContainer::new("plain", LABEL, "plain.example.org"));
    let second = start(&engine, "", &publish)?;
    second.await_host("plain.example.org")?;
    await_lists(&engine, lists(&engine) + 4)?;
    ensure!(mock.values("webhook", "app")? == "A 192.0.2.1");
    control.remove_service("app");
    control.refuse_swarm(None);
    mock.await_values("webhook", "app", "")
}

#[test]
fn a_changed_check_replaces_the_one_before() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let server = start(&engine, "", "")?;
    let checked = |port: u16| {
        service("app")
            .with("portolan.target", "127.0.0.1")
            .with("portolan.check", &format!("tcp:{port} interval=1s fall=1"))
    };
    control.deploy(FakeService::new("spare", LABEL, APP));
    control.deploy(checked(free_port()));
    server.process.wait_for_line("target is down")?;
    server.await_host(APP)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    control.deploy(checked(listener.local_addr()?.port()));
    server.await_addresses(APP, &["127.0.0.1", "192.168.16.61"])
}

/// Starts a server with `swarm` enabled and additional `properties` and `directives`.
fn start(engine: &FakeEngine, properties: &str, directives: &str) -> anyhow::Result<TestServer> {
    let socket = engine.property();
    start_server(&format!(
        "example.org:@dns {{
            bind 127.0.0.1
            health 127.0.0.1:@health
            docker-cluster {{
                {socket}
                swarm
                host_ip 192.168.16.61
                linger 100ms
                unknown_action nxdomain
                {properties}
            }}
            {directives}
        }}"
    ))
}

/// Returns a service labeled `NAME.example.org`.
fn service(name: &str) -> FakeService {
    FakeService::new(name, LABEL, &format!("{name}.example.org"))
}

/// Counts the `/services` requests that the engine has received.
fn lists(engine: &FakeEngine) -> usize {
    engine
        .request_log()
        .iter()
        .filter(|it| *it == "/services")
        .count()
}

/// Waits until the engine has received `count` requests for `/services`.
fn await_lists(engine: &FakeEngine, count: usize) -> anyhow::Result<()> {
    eventually(|| {
        ensure!(lists(engine) >= count, "{:#?}", engine.request_log());
        Ok(())
    })
}

/// Waits until `explain` reports `cause` for `APP`.
fn await_cause(server: &TestServer, cause: &str) -> anyhow::Result<()> {
    eventually(|| {
        let (found, sentences) = fetch_explanation(server.ports.health, &format!("name={APP}"))?;
        ensure!(found == cause, "{found}: {sentences}");
        Ok(())
    })
}
