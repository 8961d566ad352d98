//! `portolan explain`, `records` and `status`: what a running server is asked by people.

use std::process::Command;

use anyhow::ensure;
use serde_json::Value;

use super::site::BINARY;
use super::site::Ended;
use super::site::Site;
use super::site::finish;
use super::site::run;
use crate::observe::http;
use crate::pools::service::Service;
use crate::publish::mock::Mock;
use crate::publish::mock::TOKEN;
use crate::publish::site::eventually;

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

/// Runs a command that asks a server.
fn ask(at: &str, arguments: &[&str]) -> anyhow::Result<Ended> {
    let mut command = Command::new(BINARY);
    command.args(arguments).args(["--at", at]);
    finish(command, "")
}

#[test]
fn commands_say_what_the_api_says() -> anyhow::Result<()> {
    let site = Site::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", site.ports.health);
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
        let ended = ask(&at, &[arguments, &["--json"]].concat())?;
        let (status, body) = http::get(site.ports.health, &format!("/api/v1/{path}"))?;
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
fn status_says_what_the_api_says_but_for_figures_that_move() -> anyhow::Result<()> {
    let site = Site::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", site.ports.health);
    let steady = |text: &str| -> anyhow::Result<Value> {
        let mut status: Value = serde_json::from_str(text)?;
        for figure in ["uptime_s", "memory_bytes", "queries_per_s"] {
            ensure!(status.get(figure).is_some(), "no {figure} in {text}");
            status[figure] = Value::Null;
        }
        Ok(status)
    };
    let ended = ask(&at, &["status", "--wait", "5s", "--json"])?;
    ended.ensure_code(0)?;
    let (_, body) = http::get(site.ports.health, "/api/v1/status")?;
    ensure!(
        steady(&ended.stdout)? == steady(&body)?,
        "{ended:?}\n{body}"
    );
    Ok(())
}

#[test]
fn pools_wan_and_publish_say_what_the_api_says() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let teller = Service::start("127.0.0.1", 0)?;
    teller.respond("200 OK", "192.0.2.1");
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
        teller.url()?,
        mock.directive("cloudflare", "names all")
    );
    let site = Site::start_with(&corefile, |launch, _| launch.file("token", TOKEN))?;
    let at = format!("127.0.0.1:{}", site.ports.health);
    for (command, expected) in [
        ("pools", "192.0.2.7"),
        ("wan", "192.0.2.1"),
        ("publish", "www.example.org"),
    ] {
        // A round may end between the two questions.
        eventually(|| {
            let (_, body) = http::get(site.ports.health, &format!("/api/v1/{command}"))?;
            ensure!(body.contains(expected), "{command}: {body}");
            let ended = ask(&at, &[command, "--json"])?;
            ensure!(ended.stdout == format!("{body}\n"), "{ended:?}\n{body}");
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn people_get_sentences_and_tables() -> anyhow::Result<()> {
    let site = Site::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", site.ports.health);
    let explained = ask(&at, &["explain", "https://tv.example.org/x"])?;
    let expected = "tv.example.org is 192.0.2.12. The answer comes from line 7 of Corefile.\n\n\
        *  hosts              A 192.0.2.12, TTL 3600 s  Corefile:4\n\
        \u{20}                     line 7 of Corefile\n";
    ensure!(
        explained.stdout == expected,
        "{}\n{expected}",
        explained.stdout
    );
    let records = ask(&at, &["records", "nas.example.org", "--type", "A"])?;
    let expected = "NAME             TYPE  VALUE       TTL   OWNER              STATE\n\
        nas.example.org  A     192.0.2.10  3600  the configuration  served\n\
        nas.example.org  A     192.0.2.11  3600  the configuration  served\n";
    ensure!(records.stdout == expected, "{}\n{expected}", records.stdout);
    let status = ask(&at, &["status"])?;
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
fn whether_all_is_well_is_in_the_exit_code() -> anyhow::Result<()> {
    let mut site = Site::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", site.ports.health);
    site.rewrite("nonsense {\n")?;
    site.process
        .signal(portolan_testkit::process::Signal::SIGHUP)?;
    site.await_count("the old configuration stays", 1)?;
    let degraded = ask(&at, &["status", "--json"])?;
    let status: Value = serde_json::from_str(&degraded.stdout)?;
    ensure!(degraded.code == Some(4), "{degraded:?}");
    ensure!(status["state"] == "degraded", "{status}");
    ensure!(status["problems"][0]["code"] == "reload_failed", "{status}");
    site.rewrite(COREFILE)?;
    site.process
        .signal(portolan_testkit::process::Signal::SIGHUP)?;
    let healthy = ask(&at, &["status", "--wait", "10s"])?;
    ensure!(healthy.code == Some(0), "{healthy:?}");
    site.end()?;
    let nobody = ask(&at, &["status"])?;
    ensure!(nobody.code == Some(3), "{nobody:?}");
    Ok(())
}

#[test]
fn a_server_is_found_without_its_address() -> anyhow::Result<()> {
    let site = Site::start(COREFILE)?;
    let socket = format!("portolan/{}", site.ports.dns);
    let found = ask(&socket, &["explain", "tv.example.org"])?;
    ensure!(found.code == Some(0), "{found:?}");
    // Others may run beside it: the configuration says which is meant.
    let mut command = Command::new(BINARY);
    command
        .args(["explain", "tv.example.org", "-conf", "Corefile"])
        .current_dir(site.process.directory());
    let found = finish(command, "")?;
    ensure!(found.code == Some(0), "{found:?}");
    Ok(())
}

#[test]
fn members_and_flush_fall_back_to_the_socket_and_health_does_not() -> anyhow::Result<()> {
    let site = Site::start(&COREFILE.replace("health 127.0.0.1:@health", ""))?;
    let corefile = site.ports.fill(COREFILE);
    let files = [("Corefile", &*corefile)];
    run(&["members", "--json"], &files)?.ensure_code(0)?;
    run(&["flush", "example.org"], &files)?.ensure_code(0)?;
    run(&["health"], &files)?.ensure_code(1)
}

#[test]
fn what_is_wrong_with_a_question_is_said_in_a_line() -> anyhow::Result<()> {
    let site = Site::start(COREFILE)?;
    let at = format!("127.0.0.1:{}", site.ports.health);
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
        let ended = ask(&at, arguments)?;
        ensure!(ended.code == Some(1), "{arguments:?}: {ended:?}");
        ensure!(ended.stderr.contains(expected), "{arguments:?}: {ended:?}");
        ensure!(
            ended.stderr.lines().count() == 1,
            "{arguments:?}: {ended:?}"
        );
    }
    let (status, body) = http::get(site.ports.health, "/api/v1/explain?name=a&type=NOPE")?;
    let expected = r#"{"detail":"type: \"NOPE\" is not a record type, such as A or TYPE65","parameter":"type","status":400,"title":"Bad Request","type":"about:blank"}"#;
    ensure!((status, &*body) == (400, expected), "{status} {body}");
    let stranger = http::request(site.ports.health, "GET", "/api/v1/status", &[])?;
    ensure!(stranger.status == 200, "{stranger:?}");
    Ok(())
}
