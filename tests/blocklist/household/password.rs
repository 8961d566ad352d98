//! Tests of the console's password.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::{self, HttpResponse};
use portolan_testkit::process::free_port;
use portolan_testkit::tls::PemIdentity;
use tempfile::TempDir;

use crate::blocklist::fixture::FilteringServer;

pub(super) const ORIGIN: &str = "Origin: http://localhost";

pub(super) fn submit(site: &FilteringServer, password: &str) -> anyhow::Result<HttpResponse> {
    http::post_form(
        site.server.ports.health,
        "/login",
        &[ORIGIN],
        &format!("token={password}"),
    )
}

pub(super) fn is_logged_in(site: &FilteringServer, cookie: &str) -> anyhow::Result<bool> {
    Ok(http::request(
        site.server.ports.health,
        "GET",
        "/api/v1/block/rules",
        &[cookie],
    )?
    .status
        == 200)
}

#[test]
fn a_login_survives_a_restart_and_ends_when_the_password_changes() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    let port = site.server.ports.health;
    ensure!(http::get(port, "/login")?.1.contains("portolan password"));
    let by_visitor = http::post_form(
        port,
        "/api/v1/password",
        &[ORIGIN],
        r#"{"password":"first visitor"}"#,
    )?;
    ensure!(matches!(by_visitor.status, 401 | 403), "{by_visitor:?}");
    site.command("password", "short\n")?.ensure_code(1)?;
    site.command("password", "correct-horse\r\n")?
        .ensure_code(0)?;

    ensure!(submit(&site, "wrong-horse")?.field("set-cookie").is_none());
    let response = submit(&site, "correct-horse")?;
    let cookie = response
        .field("set-cookie")
        .and_then(|it| it.split(';').next());
    let cookie = format!("Cookie: {}", cookie.context("no cookie")?);
    site.server.end()?;
    ensure!(!site.server.output().contains("horse"));

    let site = FilteringServer::with_state(&state, "blocklist")?;
    ensure!(is_logged_in(&site, &cookie)?);
    site.command("password", "battery-staple")?.ensure_code(0)?;
    ensure!(!is_logged_in(&site, &cookie)?);
    let statuses: anyhow::Result<Vec<_>> = (0..12)
        .map(|_| Ok(submit(&site, "correct-horse")?.status))
        .collect();
    ensure!(statuses?.last() == Some(&429));
    Ok(())
}

#[test]
#[ignore = "needs curl"]
fn the_console_is_served_with_the_certificate_of_a_listener() -> anyhow::Result<()> {
    let identity = PemIdentity::self_signed(&["localhost"])?;
    let directory = TempDir::new()?;
    let certificate = directory.path().join("cert.pem");
    let key = directory.path().join("key.pem");
    fs::write(&certificate, &identity.certificate)?;
    fs::write(&key, &identity.key)?;
    let server = crate::server::TestServer::start(&format!(
        ".:@dns tls://.:{} {{\n bind 127.0.0.1\n tls {} {}\n health 127.0.0.1:@health\n console {{\n tls\n }}\n whoami\n}}",
        free_port(),
        certificate.display(),
        key.display()
    ))?;
    let url = format!("https://localhost:{}/login", server.ports.health);
    let page = Command::new("curl")
        .args(["--noproxy", "*", "-fsS", "--cacert"])
        .arg(certificate)
        .arg(url)
        .output()?;
    ensure!(
        String::from_utf8_lossy(&page.stdout).contains("portolan password"),
        "{page:?}"
    );
    ensure!(server.health()?.0 == 200);
    Ok(())
}
