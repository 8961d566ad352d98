//! Tests of `portolan explain`, `records` and `status`, which inspect a running server.

use std::process::Command;

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::{BINARY, CommandOutput, run, run_to_completion};
use crate::pools::service::FakeHttpService;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::TestServer;

/// A server with a few names.
const COREFILE: &str = "example.org:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts {
        192.0.2.10 nas.example.org
        192.0.2.11 nas.example.org
        192.0.2.12 tv.example.org
        unknown_action nxdomain
    }
}
";

/// Runs a CLI command against the server at `at`.
fn run_against(at: &str, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
    let mut command = Command::new(BINARY);
    command.args(arguments).args(["--at", at]);
    run_to_completion(command, "")
}

#[test]
fn json_output_of_commands_matches_the_api() -> anyhow::Result<()> {
    let server = TestServer::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    for (arguments, path, code) in [
        (
            &["explain", "nas.example.org"][..],
            "explain?name=nas.example.org",
            0,
        ),
        (
            &["explain", "nobody.example.org"],
            "explain?name=nobody.example.org",
            5,
        ),
        (
            &[
                "explain",
                "nas.example.org",
                "aaaa",
                "--client",
                "192.0.2.7",
            ],
            "explain?name=nas.example.org&type=AAAA&client=192.0.2.7",
            5,
        ),
        (&["records", "tv"], "records?q=tv&limit=1000", 0),
        (
            &["records", "--type", "cname"],
            "records?type=CNAME&limit=1000",
            5,
        ),
    ] {
        let ended = run_against(&at, &[arguments, &["--json"]].concat())?;
        let (status, body) = http::get(server.ports.health, &format!("/api/v1/{path}"))?;
        ensure!(status == 200, "{path}: {status} {body}");
        ensure!(
            ended.stdout == format!("{body}\n"),
            "{arguments:?}: {ended:?}\n{body}"
        );
        ensure!(ended.code == Some(code), "{arguments:?}: {ended:?}");
    }
    Ok(())
}

#[test]
fn status_matches_the_api_except_for_volatile_values() -> anyhow::Result<()> {
    let server = TestServer::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    let steady = |text: &str| -> anyhow::Result<Value> {
        let mut status: Value = serde_json::from_str(text)?;
        for field in ["uptime_s", "memory_bytes", "queries_per_s"] {
            ensure!(status.get(field).is_some(), "no {field} in {text}");
            status[field] = Value::Null;
        }
        Ok(status)
    };
    let ended = run_against(&at, &["status", "--wait", "5s", "--json"])?;
    ended.ensure_code(0)?;
    let (_, body) = http::get(server.ports.health, "/api/v1/status")?;
    ensure!(
        steady(&ended.stdout)? == steady(&body)?,
        "{ended:?}\n{body}"
    );
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn pools_wan_and_publish_match_the_api() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let address_service = FakeHttpService::start("127.0.0.1", 0)?;
    address_service.respond("200 OK", "192.0.2.1");
    let corefile = format!(
        "example.org:@dns {{
            bind 127.0.0.1
            health 127.0.0.1:@health
            pool www.example.org {{
                target 192.0.2.7
            }}
            wan-address {{
                http {}
                allow_private
            }}
            {}
        }}",
        address_service.url()?,
        mock.directive("cloudflare", "names all")
    );
    let server = TestServer::start_with(&corefile, |launch, _| launch.file("token", TOKEN))?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    for (command, expected) in [
        ("pools", "192.0.2.7"),
        ("wan", "192.0.2.1"),
        ("publish", "www.example.org"),
    ] {
        // The state may change between the two requests, so retry.
        eventually(|| {
            let (_, body) = http::get(server.ports.health, &format!("/api/v1/{command}"))?;
            ensure!(body.contains(expected), "{command}: {body}");
            let ended = run_against(&at, &[command, "--json"])?;
            ensure!(ended.stdout == format!("{body}\n"), "{ended:?}\n{body}");
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn text_output_has_sentences_and_tables() -> anyhow::Result<()> {
    let server = TestServer::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    let explained = run_against(&at, &["explain", "https://tv.example.org/x"])?;
    let expected = "tv.example.org is 192.0.2.12. The answer comes from line 7 of Corefile.\n\n\
        *  hosts              A 192.0.2.12, TTL 3600 s  Corefile:4\n\
        \u{20}                     line 7 of Corefile\n";
    ensure!(
        explained.stdout == expected,
        "{}\n{expected}",
        explained.stdout
    );
    let records = run_against(&at, &["records", "nas.example.org", "--type", "A"])?;
    let expected = "NAME             TYPE  VALUE       TTL   OWNER              STATE\n\
        nas.example.org  A     192.0.2.10  3600  the configuration  served\n\
        nas.example.org  A     192.0.2.11  3600  the configuration  served\n";
    ensure!(records.stdout == expected, "{}\n{expected}", records.stdout);
    let status = run_against(&at, &["status"])?;
    ensure!(status.code == Some(0), "{status:?}");
    ensure!(
        status
            .stdout
            .starts_with("All is well. 2 names from the configuration."),
        "{status:?}"
    );
    Ok(())
}

#[test]
fn the_exit_code_of_status_reflects_the_health() -> anyhow::Result<()> {
    let mut server = TestServer::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    server.rewrite("nonsense {\n")?;
    server
        .process
        .signal(portolan_testkit::process::Signal::SIGHUP)?;
    server.await_count("the old configuration stays", 1)?;
    let degraded = run_against(&at, &["status", "--json"])?;
    let status: Value = serde_json::from_str(&degraded.stdout)?;
    ensure!(degraded.code == Some(4), "{degraded:?}");
    ensure!(status["state"] == "degraded", "{status}");
    ensure!(status["problems"][0]["code"] == "reload_failed", "{status}");
    server.rewrite(COREFILE)?;
    server
        .process
        .signal(portolan_testkit::process::Signal::SIGHUP)?;
    let healthy = run_against(&at, &["status", "--wait", "10s"])?;
    ensure!(healthy.code == Some(0), "{healthy:?}");
    server.end()?;
    let unreachable = run_against(&at, &["status"])?;
    ensure!(unreachable.code == Some(3), "{unreachable:?}");
    Ok(())
}

#[test]
fn a_server_is_found_without_its_address() -> anyhow::Result<()> {
    let server = TestServer::start(COREFILE)?;
    let socket = format!("portolan/{}", server.ports.dns);
    let found = run_against(&socket, &["explain", "tv.example.org"])?;
    ensure!(found.code == Some(0), "{found:?}");
    // Other servers may be running, and the configuration identifies the right one.
    let mut command = Command::new(BINARY);
    command
        .args(["explain", "tv.example.org", "-conf", "Corefile"])
        .current_dir(server.process.directory());
    let found = run_to_completion(command, "")?;
    ensure!(found.code == Some(0), "{found:?}");
    Ok(())
}

#[test]
fn members_and_flush_fall_back_to_the_socket() -> anyhow::Result<()> {
    let server = TestServer::start(&COREFILE.replace("health 127.0.0.1:@health", ""))?;
    let corefile = server.ports.fill(COREFILE);
    let files = [("Corefile", &*corefile)];
    run(&["members", "--json"], &files)?.ensure_code(0)?;
    run(&["flush", "example.org"], &files)?.ensure_code(0)
}

#[test]
#[ignore = "needs namespaces"]
fn health_asks_the_running_server_unless_a_corefile_names_another() -> anyhow::Result<()> {
    NetworkNamespace::new()?.enter(|| {
        let mut server = TestServer::start(".:@dns {\n bind 127.0.0.1\n whoami\n}\n")?;
        let directories: [&[_]; 3] = [&[], &[("Corefile", ".:55")], &[("Corefile", "{")]];
        for files in directories {
            run(&["health"], files)?.ensure_code(0)?;
        }
        // The server runs with another file than the Corefile in its directory, as in the image.
        let stopped = ".:@dns {\n bind 127.0.0.2\n whoami\n health :5454\n}\n";
        server.rewrite(stopped)?;
        let mut command = Command::new(BINARY);
        command
            .arg("health")
            .current_dir(server.process.directory());
        run_to_completion(command, "")?.ensure_code(0)?;

        let stopped = server.ports.fill(stopped);
        run(&["health"], &[("Corefile", &stopped)])?.ensure_code(1)?;
        let files = [("same-port", &*stopped), ("no-port", ". {\n whoami\n}\n")];
        run(&["health", "-conf", "same-port"], &files)?.ensure_code(1)?;
        run(&["health", "-conf", "no-port", "-p", "55"], &files)?.ensure_code(1)?;
        server.end()?;
        for files in directories {
            run(&["health"], files)?.ensure_code(1)?;
        }
        Ok(())
    })
}

#[test]
fn an_invalid_argument_is_reported_in_one_line() -> anyhow::Result<()> {
    let server = TestServer::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    for (arguments, expected) in [
        (&["explain", "a..b"][..], "name: "),
        (
            &["explain", "a", "NOPE"],
            "type: \"NOPE\" is not a record type, such as A or TYPE65",
        ),
        (
            &["explain", "a", "--to", ":1"],
            "to: \":1\" is not one of 127.0.0.1:",
        ),
    ] {
        let ended = run_against(&at, arguments)?;
        ensure!(ended.code == Some(1), "{arguments:?}: {ended:?}");
        ensure!(ended.stderr.contains(expected), "{arguments:?}: {ended:?}");
        ensure!(
            ended.stderr.lines().count() == 1,
            "{arguments:?}: {ended:?}"
        );
    }
    let (status, body) = http::get(server.ports.health, "/api/v1/explain?name=a&type=NOPE")?;
    let expected = r#"{"detail":"type: \"NOPE\" is not a record type, such as A or TYPE65","parameter":"type","status":400,"title":"Bad Request","type":"about:blank"}"#;
    ensure!((status, &*body) == (400, expected), "{status} {body}");
    let status_response = http::request(server.ports.health, "GET", "/api/v1/status", &[])?;
    ensure!(status_response.status == 200, "{status_response:?}");
    Ok(())
}
