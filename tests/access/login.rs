//! Once a password is set, the console and the API need a login or a token.

use std::fs;
use std::io::BufRead as _;
use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::http::{self, HttpRequest};
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::fixture::{BINARY, run_to_completion, run_with_input};
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    ready 127.0.0.1:@health
    prometheus 127.0.0.1:@health
    hosts {
        192.0.2.31 bedroom-camera.home.arpa
        fallthrough
    }
    blocklist {
        deny ads.example.net
    }
    querylog
    forward . UPSTREAM
    cache
}
";

const PASSWORD: &str = "correct-horse";

const PAGES: [&str; 11] = [
    "/",
    "/records",
    "/record?name=bedroom-camera.home.arpa&type=A",
    "/containers",
    "/services",
    "/cluster",
    "/block",
    "/queries",
    "/clients",
    "/api",
    "/backup",
];

struct Home {
    server: TestServer,
    _upstream: ScriptedUpstream,
}

impl Home {
    fn start(state: &str) -> anyhow::Result<Self> {
        let upstream = ScriptedUpstream::answering(300)?;
        let corefile = COREFILE.replace("UPSTREAM", &upstream.addr().to_string());
        let server = TestServer::start_with(&corefile, |launch, ports| {
            launch.env("STATE_DIRECTORY", state).env(
                "COREDNS_VERSION_PORT",
                &format!("127.0.0.1:{}", ports.ready),
            )
        })?;
        Ok(Self {
            server,
            _upstream: upstream,
        })
    }

    fn with_password() -> anyhow::Result<Self> {
        let home = Self::start("state")?;
        home.command("password", PASSWORD)?;
        Ok(home)
    }

    /// Runs a command as the owner, and returns its output.
    fn command(&self, line: &str, input: &str) -> anyhow::Result<String> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        let ended = run_with_input(&line.split(' ').collect::<Vec<_>>(), &[], input)?;
        ended.ensure_code(0)?;
        Ok(ended.stdout)
    }

    fn get(&self, path: &str, fields: &[&str]) -> anyhow::Result<(u16, String)> {
        let response = http::request(self.server.ports.health, "GET", path, fields)?;
        Ok((response.status, String::from_utf8(response.body)?))
    }

    fn json(&self, path: &str) -> anyhow::Result<Value> {
        let (status, body) = self.get(path, &[])?;
        ensure!(status == 200, "{path}: {status} {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// Logs in, and returns the header field with the cookie.
    fn log_in(&self) -> anyhow::Result<String> {
        let form = format!("token={PASSWORD}");
        let origin = ["Origin: http://localhost"];
        let response = http::post_form(self.server.ports.health, "/login", &origin, &form)?;
        let cookie = response.field("set-cookie").context("no cookie")?;
        Ok(format!(
            "Cookie: {}",
            cookie.split(';').next().unwrap_or("")
        ))
    }
}

#[test]
fn every_route_of_the_api_needs_a_login_except_status_and_explain() -> anyhow::Result<()> {
    let home = Home::start("state")?;
    let description = home.json("/api/v1/openapi.json")?;
    home.command("password", PASSWORD)?;

    let mut open = Vec::new();
    for (path, methods) in description["paths"].as_object().context("no paths")? {
        let url = format!("/api/v1{}", path.replace(['{', '}'], ""));
        for method in methods.as_object().context("no methods")?.keys() {
            let request = HttpRequest::new(&method.to_uppercase(), &url);
            let (response, _) =
                request.open((Ipv4Addr::LOCALHOST, home.server.ports.health).into())?;
            if response.status != 401 {
                open.push(path.as_str());
            }
        }
    }
    open.sort_unstable();
    ensure!(open == ["/explain", "/status"], "{open:?}");
    ensure!(home.get("/members", &[])?.0 == 401);
    Ok(())
}

#[test]
fn pages_show_the_login_form_in_place_of_names() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    for path in PAGES {
        let (status, page) = home.get(path, &[])?;
        ensure!(status == 401, "{path}: {status}");
        ensure!(page.contains(r#"action="login""#), "{path}: {page}");
        ensure!(!page.contains("192.0.2.31"), "{path}: {page}");
    }
    Ok(())
}

#[test]
fn a_login_and_a_token_read_everything() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    let token = home.command("token add script", "")?;
    for field in [
        home.log_in()?,
        format!("Authorization: Bearer {}", token.trim()),
    ] {
        for path in [
            "/records",
            "/api/v1/records",
            "/api/v1/explain?name=192.0.2.31",
        ] {
            let (_, body) = home.get(path, &[&field])?;
            ensure!(body.contains("bedroom-camera"), "{path}: {body}");
        }
        ensure!(home.get("/members", &[&field])?.0 == 200);
    }
    Ok(())
}

#[test]
fn a_command_for_another_host_sends_the_token_of_its_environment() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    let token = home.command("token add script", "")?;
    let at = format!("127.0.0.1:{}", home.server.ports.health);
    let run = |token: &str, words: &[&str]| {
        let mut command = Command::new("env");
        command
            .args([&format!("PORTOLAN_TOKEN={token}"), BINARY])
            .args(words)
            .args(["--at", &at]);
        run_to_completion(command, "")
    };
    for words in [
        &["records"][..],
        &["flush", "a"],
        &["explain", "a.example.org"],
    ] {
        let refused = run("", words)?;
        refused.ensure_code(1)?;
        ensure!(refused.stderr.contains("PORTOLAN_TOKEN"), "{refused:?}");
        run(&token, words)?.ensure_code(0)?;
    }
    Ok(())
}

#[test]
fn checks_and_dashboards_need_no_login() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    home.server.udp().query("www.example.net", RecordType::A)?;
    for path in [
        "/health",
        "/healthz",
        "/ready",
        "/serving",
        "/metrics",
        "/login",
        "/style.css",
    ] {
        ensure!(home.get(path, &[])?.0 == 200, "{path}");
    }
    let status = home.json("/api/v1/status")?;
    ensure!(
        status["state"] == "healthy" && status["names"].as_u64() > Some(0),
        "{status}"
    );
    Ok(())
}

#[test]
fn a_visitor_is_told_that_all_is_well_despite_an_info() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    let forward = "forward . 127.0.0.1:9 {\n allow_from 10.0.0.0/8\n}";
    home.server
        .reload(&COREFILE.replace("forward . UPSTREAM", forward))?;
    // The refusal of a private name is reported like that of a forwarded one.
    home.server
        .udp()
        .query("bedroom-camera.home.arpa", RecordType::A)?;
    eventually(|| {
        ensure!(
            home.command("status", "")?
                .contains("A client was refused.")
        );
        Ok(())
    })?;

    let status = home.json("/api/v1/status")?;

    ensure!(status["title"] == "All is well.", "{status}");
    ensure!(!status.to_string().contains("127.0.0.1"), "{status}");
    Ok(())
}

#[test]
fn the_version_endpoint_needs_no_login() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    let docker = "docker-cluster {\n docker_socket unix:///nobody\n host_ip 192.0.2.10\n}";
    home.server
        .reload(&COREFILE.replace("forward . UPSTREAM", docker))?;
    home.server.await_count("version endpoint listening", 1)?;
    ensure!(http::get(home.server.ports.ready, "/version")?.0 == 200);
    Ok(())
}

#[test]
fn a_device_learns_without_a_login_why_a_site_is_blocked_for_it() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    home.command("block deny games.example.net --client 127.0.0.1", "")?;
    for name in ["ads.example.net", "games.example.net"] {
        let explanation = home.json(&format!("/api/v1/explain?name={name}"))?;
        ensure!(explanation["cause"] == "blocked", "{explanation}");
        let (status, page) = home.get(&format!("/explain?name={name}"), &[])?;
        ensure!(status == 200 && page.contains("is blocked"), "{page}");
    }
    Ok(())
}

#[test]
fn without_a_login_explain_tells_nothing_of_names_or_other_devices() -> anyhow::Result<()> {
    let home = Home::with_password()?;
    for name in ["192.0.2.31", "bedrom-camera.home.arpa"] {
        for route in ["/explain", "/api/v1/explain"] {
            let (status, body) = home.get(&format!("{route}?name={name}"), &[])?;
            ensure!(status == 200 && body.contains("No list or rule"), "{body}");
            ensure!(
                !body.contains("bedroom") && !body.contains("Corefile"),
                "{body}"
            );
        }
    }
    let other_device = "/api/v1/explain?name=ads.example.net&client=192.0.2.9";
    ensure!(home.get(other_device, &[])?.0 == 400);
    Ok(())
}

#[test]
fn the_first_visit_needs_no_login() -> anyhow::Result<()> {
    let home = Home::start("state")?;
    for path in ["/", "/password", "/members", "/block"] {
        ensure!(home.get(path, &[])?.0 == 200, "{path}");
    }
    ensure!(home.get("/records", &[])?.1.contains("bedroom-camera"));
    Ok(())
}

#[test]
fn the_members_are_not_listed_where_the_console_is_not() -> anyhow::Result<()> {
    for console in ["console off", "console 127.0.0.1:@metrics"] {
        let server = TestServer::start(&COREFILE.replace("forward . UPSTREAM", console))?;
        ensure!(
            http::get(server.ports.health, "/members")?.0 == 401,
            "{console}"
        );
    }
    Ok(())
}

#[test]
fn a_visitor_is_never_told_what_is_in_the_cache() -> anyhow::Result<()> {
    let home = Home::start("state")?;
    let path = "/api/v1/explain?name=clinic.example.net";
    // The first answer changes what is said about the upstream.
    home.server.udp().query("www.example.net", RecordType::A)?;
    let summary = |explanation: Value| {
        let steps = explanation["steps"].as_array().cloned().unwrap_or_default();
        let cache = steps.into_iter().find(|step| step["step"] == "cache");
        (
            explanation["text"].clone(),
            explanation["records"].clone(),
            cache,
        )
    };
    let before = summary(home.json(path)?);

    home.server
        .udp()
        .query("clinic.example.net", RecordType::A)?;

    let after = summary(home.json(path)?);
    ensure!(before == after, "{before:?} {after:?}");
    let for_owner = home.command("explain clinic.example.net", "")?;
    ensure!(for_owner.contains("cached for another"), "{for_owner}");
    Ok(())
}

#[test]
fn the_first_password_ends_the_event_streams_of_visitors() -> anyhow::Result<()> {
    let home = Home::start("state")?;
    let address = (Ipv4Addr::LOCALHOST, home.server.ports.health).into();
    let (response, events) = HttpRequest::get("/api/v1/events").open(address)?;
    ensure!(response.status == 200);

    home.command("password", PASSWORD)?;

    // A status event has three lines, and comes every second.
    ensure!(events.lines().take(200).count() < 200);
    Ok(())
}

#[test]
fn settings_that_cannot_be_read_keep_the_console_closed() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let state = state.path().to_str().context("a path")?;
    let holder = Home::start(state)?;
    holder.command("password", PASSWORD)?;
    ensure!(fs::exists(format!("{state}/settings.redb"))?);

    // The first server has locked the file.
    let corefile = COREFILE.replace("UPSTREAM", "127.0.0.1:9");
    let second = TestServer::launch(portolan().env("STATE_DIRECTORY", state), &corefile)?;

    let (status, page) = http::get(second.ports.health, "/records")?;
    ensure!(status == 401 && page.contains("portolan status"), "{page}");
    Ok(())
}
