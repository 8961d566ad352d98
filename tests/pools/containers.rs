//! Tests of the `portolan.check` label.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::free_port;
use portolan_testkit::program::{require, require_root};

use super::fixture::{addresses, await_addresses, corefile};
use super::service::FakeHttpService;
use crate::docker::engine::{DockerEngine, IMAGE, SOCKET};
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

#[test]
fn an_address_that_fails_is_left_out_unless_all_do() -> anyhow::Result<()> {
    let port = free_port();
    let service = FakeHttpService::start("127.0.0.2", port)?;
    let (site, engine) = start(&["127.0.0.2", "127.0.0.3"], port, "linger 0s")?;

    await_addresses(&site, "app", "127.0.0.2")?;
    site.await_output(
        "explain app.example.org",
        &["The check fails for container", "refused"],
    )?;
    service.respond("503 Unavailable", "");
    await_addresses(&site, "app", "127.0.0.2 127.0.0.3")?;
    let response = site
        .ports
        .client()
        .query("app.example.org", hickory_proto::rr::RecordType::A)?;
    ensure!(response.answers[0].ttl == 60);
    service.respond("200 OK", "");
    await_addresses(&site, "app", "127.0.0.2")?;
    engine.control().destroy("127.0.0.2");
    await_addresses(&site, "app", "127.0.0.3")
}

#[test]
fn failing_check_of_the_only_container_is_reported_with_its_cause() -> anyhow::Result<()> {
    let port = free_port();
    let service = FakeHttpService::start("127.0.0.2", port)?;
    service.respond("503 Unavailable", "");
    let (site, _engine) = start(&["127.0.0.2"], port, "")?;

    for command in ["explain app.example.org", "pools", "status"] {
        site.await_output(command, &["container", "status 503"])?;
    }
    super::fixture::ensure_described(&site, "/pools")?;
    service.respond("200 OK", "");
    site.await_output("pools", &["No pools"]).map(drop)
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_real_container_keeps_the_address_whose_published_port_has_a_listener() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let port = free_port();
    let label = format!("portolan.test.{port}.checked");
    let check = format!("--label=portolan.check=tcp:{port} interval=1s fall=1");
    // Docker's userland proxy accepts connections at both addresses.
    let rest = format!(
        "-d --rm -l {label}=app.example.org -p 127.0.0.2:{port}:80 -p 127.0.0.3:{port}:81 \
         {IMAGE} /bin/busybox httpd -f"
    );
    let id = engine.docker(
        &["run", &check]
            .into_iter()
            .chain(rest.split(' '))
            .collect::<Vec<_>>(),
    )?;
    let text = format!(
        "docker-cluster {{; docker_socket {SOCKET}; label {label}; host_ip 127.0.0.2 127.0.0.3; }}"
    );

    let outcome = TestServer::start(&corefile(&text))
        .and_then(|site| await_addresses(&site, "app", "127.0.0.2"));

    engine.docker(&["kill", &id])?;
    outcome
}

#[test]
#[ignore = "needs namespaces, ip"]
fn another_host_is_probed_only_if_the_configuration_allows_it() -> anyhow::Result<()> {
    require(&["ip"])?;
    require_root()?;
    // The address belongs to no interface, but a local route keeps it in this namespace.
    let namespace = NetworkNamespace::new()?;
    namespace.run(
        &["ip", "-batch", "-"],
        "link set lo up\nroute add local 192.0.2.7 dev lo\n",
    )?;
    namespace.enter(|| {
        let service = FakeHttpService::start("192.0.2.7", 8080)?;
        let (site, _engine) = start(&["192.0.2.7", "127.0.0.3"], 8080, "")?;
        site.await_count("target is down", 1)?;
        ensure!(service.connections() == 0 && site.count("address is not checked") == 1);
        ensure!(addresses(&site, "app")?.contains("192.0.2.7"));

        service.respond("500 Broken", "");
        let (site, _engine) = start(&["192.0.2.7"], 8080, "label_checks any")?;
        site.await_count("status 500", 1)
    })
}

/// Starts a server and one container with an HTTP check for each of `targets`.
fn start(targets: &[&str], port: u16, property: &str) -> anyhow::Result<(TestServer, FakeEngine)> {
    let engine = FakeEngine::in_temp_dir()?;
    for target in targets {
        let container = FakeContainer::new(target, "joyride.host.name", "app.example.org")
            .with("portolan.target", target);
        engine.control().put(container.with(
            "portolan.check",
            &format!("http:{port}/healthz interval=1s rise=1 fall=1"),
        ));
    }
    let site = TestServer::start(&corefile(&format!(
        "docker-cluster {{; {}; host_ip 127.0.0.1; {property}; }}",
        engine.property()
    )))?;
    Ok((site, engine))
}
