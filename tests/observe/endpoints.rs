//! Tests of the `/health`, `/ready` and `/metrics` endpoints.

mod routes;

use std::io::Write as _;
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::http;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::{eventually, pause};

use crate::cli::fixture::{BINARY, run_to_completion};
use crate::server::TestServer;

/// A Corefile with all endpoints.
const ALL: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    ready 127.0.0.1:@ready
    prometheus 127.0.0.1:@metrics
    whoami
}
";

#[test]
fn each_endpoint_has_its_page_and_no_other() -> anyhow::Result<()> {
    let site = TestServer::start(ALL)?;
    let ports = site.ports;
    for (port, page) in [
        (ports.health, "/health"),
        (ports.ready, "/ready"),
        (ports.metrics, "/metrics"),
    ] {
        for (path, expected) in [
            (page, 200),
            // The health address also serves the console, and the conventional `/healthz`.
            ("/", if page == "/health" { 200 } else { 404 }),
            ("/healthz", if page == "/health" { 200 } else { 404 }),
            ("/metrics/x", 404),
            (
                if page == "/health" {
                    "/ready"
                } else {
                    "/health"
                },
                404,
            ),
        ] {
            let answer = http::request(port, "GET", path, &[])?;
            ensure!(answer.status == expected, "{port}{path}: {answer:?}");
        }
        let head = http::request(port, "HEAD", page, &[])?;
        ensure!(head.status == 200 && head.body.is_empty(), "{head:?}");
        let post = http::request(port, "POST", page, &["Content-Length: 0"])?;
        ensure!(post.status == 405, "{post:?}");
    }
    ensure!(
        site.health()? == (200, "OK".to_owned()),
        "{:?}",
        site.health()
    );
    ensure!(
        site.ready()? == (200, "OK".to_owned()),
        "{:?}",
        site.ready()
    );
    Ok(())
}

#[test]
fn endpoints_may_share_a_port() -> anyhow::Result<()> {
    let shared = ALL
        .replace("@ready", "@health")
        .replace("@metrics", "@health");
    let site = TestServer::start(&shared)?;
    for page in ["/health", "/ready", "/metrics"] {
        let (status, _) = http::get(site.ports.health, page)?;
        ensure!(status == 200, "{page}: {status}");
    }
    Ok(())
}

#[test]
fn clients_that_misbehave_do_not_hinder_others() -> anyhow::Result<()> {
    let site = TestServer::start(ALL)?;
    let mut held = Vec::new();
    for _ in 0..200 {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, site.ports.health))?;
        // Send half a request and never finish it.
        drop(stream.write_all(b"GET /health HT"));
        held.push(stream);
    }
    for octets in [
        &b"\0\x01\x02\xff\r\n\r\n"[..],
        b"GET\r\n\r\n",
        &[b'a'; 100_000],
    ] {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, site.ports.health))?;
        drop(stream.write_all(octets));
    }
    ensure!(
        site.health()? == (200, "OK".to_owned()),
        "{:?}",
        site.health()
    );
    ensure!(
        site.metric("coredns_panics_total")? == 0.0,
        "{}",
        site.output()
    );
    Ok(())
}

#[test]
fn health_command_queries_the_server() -> anyhow::Result<()> {
    let mut site = TestServer::start(ALL)?;
    let ask = |site: &TestServer, arguments: &[&str]| {
        let mut command = Command::new(BINARY);
        command
            .arg("health")
            .args(arguments)
            .current_dir(site.process.directory());
        run_to_completion(command, "")
    };
    // From the Corefile, and by address.
    ask(&site, &[])?.ensure_code(0)?;
    ask(&site, &[&format!(":{}", site.ports.health)])?.ensure_code(0)?;
    ask(&site, &[&format!("localhost:{}", site.ports.health)])?.ensure_code(0)?;
    let wrong = ask(&site, &[&format!(":{}", site.ports.metrics)])?;
    wrong.ensure_code(1)?;
    ensure!(wrong.stderr.contains("404"), "{wrong:?}");
    site.end()?;
    ask(&site, &[])?.ensure_code(1)
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_waits_for_the_first_list_of_containers() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
    docker
        .control()
        .put(FakeContainer::new("c1", "joyride.host.name", "app.example"));
    // The engine answers the first list when `hold` is dropped.
    let (hold, held) = mpsc::channel::<()>();
    docker
        .control()
        .after_list(move |_| held.iter().for_each(drop));
    let site = TestServer::start(&with_docker(docker.path()))?;

    let (status, waits_for) = site.ready()?;

    ensure!(
        status == 503 && waits_for == "docker-cluster",
        "{status} {waits_for}"
    );
    ensure!(site.health()?.0 == 200, "{:?}", site.health());
    drop(hold);
    eventually(|| (site.ready().ok()?.0 == 200).then_some(())).context("never ready")?;
    // Once the server reports ready, the name must resolve.
    let address = site.ports.address("app.example")?;
    ensure!(address == Some([192, 0, 2, 5].into()), "{address:?}");
    Ok(())
}

#[test]
fn readiness_comes_after_a_failure_was_reported() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let site = TestServer::start(&with_docker(&directory.path().join("nowhere.sock")))?;
    eventually(|| (site.ready().ok()?.0 == 200).then_some(())).context("never ready")?;
    // The log is written by a thread of its own.
    let logged = eventually(|| site.line("docker-cluster: "));
    ensure!(
        logged.is_some_and(|line| line.contains("nowhere.sock")),
        "{}",
        site.output()
    );
    pause(Duration::from_millis(1500));
    let lines: Vec<_> = site.process.lines();
    let count = lines
        .iter()
        .filter(|line| line.contains("nowhere.sock"))
        .count();
    ensure!(
        count <= 2,
        "one outage is told {count} times:\n{}",
        site.output()
    );
    Ok(())
}

#[test]
fn metrics_are_compressed_on_request() -> anyhow::Result<()> {
    let site = TestServer::start(ALL)?;
    let plain = http::request(site.ports.metrics, "GET", "/metrics", &[])?;
    ensure!(
        plain.field("content-encoding").is_none(),
        "{:?}",
        plain.fields
    );
    let content_type = plain.field("content-type");
    let expected = "text/plain; version=0.0.4; charset=utf-8";
    ensure!(content_type == Some(expected), "{content_type:?}");

    let gzip = &["Accept-Encoding: gzip"];
    let packed = http::request(site.ports.metrics, "GET", "/metrics", gzip)?;

    ensure!(
        packed.field("content-encoding") == Some("gzip"),
        "{:?}",
        packed.fields
    );
    ensure!(
        packed.field("content-type") == Some(expected),
        "{:?}",
        packed.fields
    );
    ensure!(
        packed.body.len() * 2 < plain.body.len(),
        "{} octets",
        packed.body.len()
    );
    require(&["gzip"])?;
    let text = unpack(&packed.body)?;
    ensure!(text.contains("# TYPE coredns_build_info gauge\n"), "{text}");
    Ok(())
}

/// Returns a Corefile that watches the Docker Engine at `socket`.
fn with_docker(socket: &std::path::Path) -> String {
    let docker = format!(
        "docker-cluster {{\n docker_socket unix://{}\n host_ip 192.0.2.5\n fallthrough\n }}\n whoami",
        socket.display()
    );
    ALL.replace("whoami", &docker)
}

/// Decompresses a gzip body.
fn unpack(body: &[u8]) -> anyhow::Result<String> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("body.gz");
    std::fs::write(&path, body)?;
    let output = program::command("gzip")
        .arg("-dc")
        .arg(&path)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "gzip: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
