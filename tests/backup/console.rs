//! Tests of the page and the API for backups.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::{self, HttpResponse};

use super::fixture::{ADS, Household, SAMPLE, TOKEN, ensure_sample, is_blocked, output};
use crate::cli::fixture::run_with_input;
use crate::console::schema::OpenApiDocument;
use crate::server::TestServer;

const OWN_ORIGIN: &str = "Origin: http://localhost";

/// Sets a password and logs in with it. Returns the `Cookie` header.
fn log_in(server: &TestServer) -> anyhow::Result<String> {
    output(server, "password", "correct-horse")?;
    let response = http::post_form(
        server.ports.health,
        "/login",
        &[OWN_ORIGIN],
        "token=correct-horse",
    )?;
    let cookie = response
        .field("set-cookie")
        .and_then(|it| it.split(';').next());
    Ok(format!("Cookie: {}", cookie.context("no cookie")?))
}

fn upload(port: u16, fields: &[&str], file: &str) -> anyhow::Result<HttpResponse> {
    let fields = [fields, &["Content-Type: multipart/form-data; boundary=cut"]].concat();
    let part = "Content-Disposition: form-data; name=\"file\"; filename=\"a\"";
    http::send(
        port,
        "POST",
        "/backup",
        &fields,
        &format!("--cut\r\n{part}\r\n\r\n{file}\r\n--cut--\r\n"),
    )
}

/// Returns the fields of the form that confirms a preview.
fn confirmation(page: &str) -> anyhow::Result<String> {
    let (_, rest) = page
        .split_once(r#"name="file" value=""#)
        .with_context(|| page.to_owned())?;
    Ok(format!(
        "next=backup&file={}",
        rest.split('"').next().unwrap_or_default()
    ))
}

#[test]
fn the_page_previews_a_file_and_restores_it_only_for_a_login_of_its_own_origin()
-> anyhow::Result<()> {
    let server = &Household::start()?.server;
    let port = server.ports.health;
    let cookie = log_in(server)?;
    let own = [&cookie, OWN_ORIGIN];
    let replaced = confirmation(&upload(port, &own, SAMPLE)?.success()?)?;
    let preview = upload(port, &own, &SAMPLE.replace("list/ads", "list/<marquee>"))?.success()?;
    ensure!(
        preview.contains("Rules: 2 added")
            && preview.contains("marquee")
            && !preview.contains("<marquee")
    );
    let form = confirmation(&preview)?;
    for (fields, status) in [
        (&[OWN_ORIGIN][..], 401),
        (&[&cookie], 403),
        (&[&cookie, "Origin: http://other.example"], 403),
    ] {
        ensure!(upload(port, fields, SAMPLE)?.status == status);
        ensure!(http::post_form(port, "/restore", fields, &form)?.status == status);
        ensure!(http::send(port, "POST", "/api/v1/restore", fields, SAMPLE)?.status == status);
    }
    for path in ["/backup", "/backup?download=1", "/api/v1/backup"] {
        ensure!(http::get(port, path)?.0 == 401, "{path}");
    }
    ensure!(http::post_form(port, "/restore", &own, &replaced)?.status == 409);
    ensure!(!is_blocked(server, ADS)?);

    ensure!(
        http::post_form(port, "/restore", &own, &form)?
            .success()?
            .contains("is restored")
    );
    ensure_sample(server)?;
    ensure!(http::post_form(port, "/restore", &own, &form)?.status == 409);
    let download = http::request(port, "GET", "/backup?download=1", &own)?;
    ensure!(
        download
            .field("content-disposition")
            .is_some_and(|it| it.starts_with("attachment; filename=\"portolan-"))
    );
    ensure!(
        upload(port, &own, &download.success()?)?
            .success()?
            .contains("already matches")
    );
    for (size, status, cause) in [
        (0, 400, "empty"),
        ((32 << 20) + 1, 413, "32 MiB"),
        (40 << 20, 413, "32 MiB"),
    ] {
        let refused = upload(port, &own, &" ".repeat(size))?;
        let page = String::from_utf8(refused.body)?;
        ensure!(
            refused.status == status && page.contains(cause) && page.contains("type=\"file\""),
            "{page}"
        );
    }
    Ok(())
}

#[test]
fn the_api_matches_its_description() -> anyhow::Result<()> {
    let server = &Household::start()?.server;
    let port = server.ports.health;
    let bearer = format!("Authorization: Bearer {TOKEN}");
    let api = OpenApiDocument(serde_json::from_str(
        &http::get(port, "/api/v1/openapi.json")?.1,
    )?);
    let post = |query| {
        http::send(
            port,
            "POST",
            &format!("/api/v1/restore{query}"),
            &[&bearer],
            SAMPLE,
        )
    };
    for (query, status) in [
        ("?dry_run=true", 200),
        ("?dry_run", 400),
        ("?dryrun=true", 400),
    ] {
        ensure!(
            post(query)?.status == status && !is_blocked(server, ADS)?,
            "{query}"
        );
    }
    let huge = http::request(
        port,
        "POST",
        "/api/v1/restore",
        &[&bearer, "Content-Length: 9000000000"],
    )?;
    ensure!(huge.status == 413, "{huge:?}");
    let remote = run_with_input(
        &["restore", "-", "--at", &format!("127.0.0.1:{port}")],
        &[],
        &" ".repeat(20 << 20),
    )?;
    ensure!(remote.stderr.contains("needs a token"), "{remote:?}");

    api.check(
        "post",
        "/restore",
        &serde_json::from_str(&post("")?.success()?)?,
    )?;
    ensure_sample(server)?;
    ensure!(
        server
            .process
            .wait_for_line("backup restored")?
            .contains(r#""author":"token""#)
    );
    let file = http::request(port, "GET", "/api/v1/backup", &[&bearer])?.success()?;
    api.check("get", "/backup", &serde_json::from_str(&file)?)
}

#[test]
fn files_of_other_servers_are_converted_and_their_notes_are_shown() -> anyhow::Result<()> {
    let server = &Household::start()?.server;
    let port = server.ports.health;
    let cookie = log_in(server)?;
    let own = [&cookie, OWN_ORIGIN];
    let yaml = format!(
        "dns:\n  upstream_dns: [192.0.2.53]\nuser_rules: ['||{ADS}^']\nschema_version: 29\n"
    );
    let preview = upload(port, &own, &yaml)?.success()?;
    ensure!(
        preview.contains("portolan import adguard-home"),
        "{preview}"
    );
    http::post_form(port, "/restore", &own, &confirmation(&preview)?)?.success()?;
    ensure!(upload(port, &own, "PK\x03\x04")?.status == 400);
    ensure!(is_blocked(server, ADS)?);

    // The archive has one rule and one local record.
    let archive = tempfile::NamedTempFile::new()?;
    std::fs::write(&archive, include_bytes!("teleporter.zip"))?;
    let report = output(server, &format!("restore {}", archive.path().display()), "")?;
    ensure!(report.contains("portolan import pi-hole"), "{report}");
    ensure!(is_blocked(server, "pi.example.net")? && !is_blocked(server, ADS)?);
    server.ports.await_address("pi.home.arpa", [192, 0, 2, 8])
}
