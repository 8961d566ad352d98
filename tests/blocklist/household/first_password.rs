//! Tests of the code with which the console sets the first password.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::{self, HttpResponse};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use serde_json::json;
use tempfile::TempDir;

use super::password::{ORIGIN, is_logged_in, submit};
use crate::blocklist::fixture::FilteringServer;
use crate::console::browser::BrowserSession;
use crate::console::fixture::member;
use crate::support::portolan;

const CODE_LINE: &str = "no password is set";

fn logged_code(site: &FilteringServer) -> anyhow::Result<String> {
    let line = eventually(|| site.server.line(CODE_LINE)).with_context(|| site.server.output())?;
    let (_, rest) = line.split_once("code=").context("no code")?;
    Ok(rest.trim_start_matches('"').chars().take(14).collect())
}

fn set_first(site: &FilteringServer, code: &str, fields: &[&str]) -> anyhow::Result<HttpResponse> {
    let form = format!("code={code}&password=first-horse&repeated=first-horse");
    http::post_form(site.server.ports.health, "/password", fields, &form)
}

fn cookie_of(response: &HttpResponse) -> anyhow::Result<String> {
    let cookie = response
        .field("set-cookie")
        .and_then(|it| it.split(';').next());
    Ok(format!(
        "Cookie: {}",
        cookie.with_context(|| format!("{response:?}"))?
    ))
}

#[test]
#[ignore = "needs chromium, playwright"]
fn on_a_phone_the_log_and_the_browser_are_enough_to_set_and_change_the_password()
-> anyhow::Result<()> {
    let state = TempDir::new()?;
    let site = FilteringServer::with_state(&state, "blocklist;custom-records")?;
    let url = format!("http://127.0.0.1:{}/", site.server.ports.health);
    let arguments = ["set_and_change", &url, &logged_code(&site)?];
    let seen = BrowserSession::start_script("first_password.py", &arguments)?.finish()?;
    let expected = json!({
        "messages": [
            "The code is wrong.",
            "The two new passwords differ.",
            "The password is set.",
            "The current password is wrong.",
            "The password is set, and all other logins have ended.",
        ],
        "page": "records",
        "from_dashboard": "Change the password",
        "icon": "PNG",
        "faults": [],
    });
    ensure!(seen == expected, "{seen:#}");
    ensure!(submit(&site, "correct+horse")?.status == 401);
    ensure!(submit(&site, "battery+staple")?.status == 303);
    Ok(())
}

#[test]
fn a_code_works_once_from_the_own_pages_and_ends_with_the_process() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    let old = logged_code(&site)?;
    for _ in 0..10 {
        ensure!(set_first(&site, "", &[ORIGIN])?.status == 401);
    }
    ensure!(set_first(&site, &old, &[ORIGIN])?.status == 429);
    site.server.end()?;

    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    let code = logged_code(&site)?;
    let port = site.server.ports.health;
    site.reload("blocklist;custom-records")?;
    for path in ["/login", "/password", "/clients", "/", "/api/v1/status"] {
        ensure!(!http::get(port, path)?.1.contains(&code), "{path}");
    }
    ensure!(set_first(&site, &old, &[ORIGIN])?.status == 401);
    ensure!(set_first(&site, &code, &["Origin: http://other.example"])?.status == 403);
    ensure!(is_logged_in(
        &site,
        &cookie_of(&set_first(&site, &code, &[ORIGIN])?)?
    )?);
    ensure!(set_first(&site, &code, &[ORIGIN])?.status == 409);
    site.server.end()?;

    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    ensure!(http::get(site.server.ports.health, "/password")?.0 == 401);
    ensure!(submit(&site, "first-horse")?.status == 303);
    site.server.end()?;
    ensure!(site.server.count(CODE_LINE) == 0);
    Ok(())
}

#[test]
fn the_code_of_a_new_member_does_not_replace_the_password_of_the_cluster() -> anyhow::Result<()> {
    let first = free_port();
    let second = free_port();
    let start = |name, port, seed| {
        let directives = format!(
            "docker-cluster {{; docker_socket off; host_ip 192.0.2.5; fallthrough; {}; \
             discovery_port {}; }}; blocklist",
            member(name, port, seed),
            free_port(),
        );
        let command = portolan().env("CLUSTER_SECRET", "0123456789abcdef");
        FilteringServer::launch(command, &directives)
    };
    let old = start("a", first, second)?;
    old.command("password", "correct-horse\n")?.ensure_code(0)?;
    let new = start("b", second, first)?;
    // Whether there is a code depends on how soon the settings arrive.
    let has_arrived =
        || http::get(new.server.ports.health, "/password").is_ok_and(|it| it.0 == 401);
    let code = eventually(|| match new.server.line(CODE_LINE) {
        Some(_) => logged_code(&new).ok(),
        None => has_arrived().then(|| "none".to_owned()),
    });
    let refused = set_first(&new, &code.context("no code")?, &[ORIGIN])?;
    ensure!(matches!(refused.status, 409 | 503), "{refused:?}");
    eventually(|| has_arrived().then_some(())).context("no password arrives")?;
    for site in [&old, &new] {
        ensure!(submit(site, "correct-horse")?.status == 303);
    }
    Ok(())
}

#[test]
fn with_lost_settings_the_code_leads_to_a_login_and_a_restore_keeps_the_password()
-> anyhow::Result<()> {
    let backup = FilteringServer::start("blocklist", &[])?.command("backup -", "")?;
    let state = TempDir::new()?;
    let path = state.path().join("settings.redb");
    fs::write(&path, "damaged")?;
    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    let cookie = cookie_of(&set_first(&site, &logged_code(&site)?, &[ORIGIN])?)?;
    ensure!(is_logged_in(&site, &cookie)? && fs::read(&path)? == b"damaged");
    site.command("restore -", &backup.stdout)?.ensure_code(0)?;
    site.server.end()?;
    let site = FilteringServer::with_state(&state, "blocklist")?;
    ensure!(submit(&site, "first-horse")?.status == 303);
    Ok(())
}

#[test]
fn there_is_no_code_without_settings_or_console_or_while_the_file_is_unread() -> anyhow::Result<()>
{
    let own = TempDir::new()?;
    let used = TempDir::new()?;
    let holder = FilteringServer::with_state(&used, "blocklist")?;
    holder
        .command("password", "correct-horse\n")?
        .ensure_code(0)?;
    for (state, directives) in [
        (&own, ""),
        (&own, "blocklist;console off"),
        (&used, "blocklist"),
    ] {
        let mut site = FilteringServer::with_state(state, directives)?;
        let (_, page) = http::get(site.server.ports.health, "/password")?;
        site.server.end()?;
        ensure!(
            !page.contains("Code from") && site.server.count(CODE_LINE) == 0,
            "{directives}"
        );
    }
    Ok(())
}

#[test]
fn a_server_with_only_a_query_log_logs_a_code_when_the_form_is_opened() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let site = FilteringServer::with_state(&state, "querylog")?;
    ensure!(
        http::get(site.server.ports.health, "/queries")?
            .1
            .contains("Code from the log")
    );
    cookie_of(&set_first(&site, &logged_code(&site)?, &[ORIGIN])?).map(drop)
}
