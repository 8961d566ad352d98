//! Tests of the query log's files, and of restarts and reloads.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::process::Signal;

use super::fixture::{
    BEARER, QueryLogFixture, TABLET, TELEVISION, api, column, files, is_stored, page,
};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;

#[test]
fn reloads_and_clean_restarts_lose_no_entry() -> anyhow::Result<()> {
    let mut fixture = QueryLogFixture::start("querylog")?;
    let mut count = 0;
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGQUIT] {
        fixture.ask(TABLET, &format!("before-{signal}.flood.test"))?;
        fixture.server.reload(&fixture.corefile)?;
        // The server stops before anything has searched for these queries.
        fixture.ask(TELEVISION, &format!("after-{signal}.flood.test"))?;
        fixture.server.process.signal(signal)?;
        fixture.server.process.wait()?;
        fixture.restart()?;
        count += 2;
        ensure!(
            api(&fixture.server, "GET", "queries")?["total"] == count,
            "{signal}"
        );
    }
    for path in fixture.files()? {
        ensure!(path.metadata()?.permissions().mode() & 0o777 == 0o600);
    }
    fixture
        .server
        .reload(&fixture.corefile.replace("querylog", ""))?;
    let output = fixture.command(&[])?;
    ensure!(
        output.stderr.contains("add the querylog directive"),
        "{output:?}"
    );
    ensure!(page(&fixture.server, "/queries")?.contains("Queries are not recorded"));
    fixture.server.reload(&fixture.corefile)?;
    fixture.await_entries("", count).map(drop)
}

#[test]
fn after_a_kill_and_a_torn_write_the_server_starts_with_the_earlier_entries() -> anyhow::Result<()>
{
    let mut fixture = QueryLogFixture::start("querylog")?;
    for name in ["saved.flood.test", "torn.flood.test"] {
        fixture.ask(TABLET, name)?;
        fixture.server.end()?;
        fixture.restart()?;
    }
    fixture.await_entries("", 2)?;
    fixture.server.process.signal(Signal::SIGKILL)?;
    fixture.server.process.wait()?;
    // This is what a kill in the middle of a write leaves behind.
    let mut segments = fixture.files()?;
    segments.retain(|path| path.extension().is_some_and(|it| it == "segment"));
    let last = segments.last().context("no file")?;
    let bytes = fs::read(last)?;
    fs::write(last, &bytes[..bytes.len() - 5])?;
    fs::write(last.with_file_name("segment.tmp"), &bytes[..20])?;
    fixture.restart()?;
    ensure!(column(&fixture.await_entries("", 1)?, "name") == ["saved.flood.test."]);
    fixture
        .server
        .await_count("skipped entries of a stored file", 1)?;
    ensure!(page(&fixture.server, "/queries")?.contains("1 stored file could not be read"));
    fixture.command(&["clear"])?.ensure_code(0)?;
    ensure!(fixture.files()?.is_empty(), "{:?}", fixture.files());
    Ok(())
}

#[test]
fn with_store_off_no_file_is_written() -> anyhow::Result<()> {
    let mut fixture = QueryLogFixture::start("querylog {\n store off\n}")?;
    fixture.ask(TABLET, "nas.example.org")?;
    fixture.await_entries("", 1)?;
    let before = files(fixture.server.process.directory())?;
    fixture.server.end()?;
    ensure!(files(fixture.state.path())?.is_empty());
    ensure!(files(fixture.server.process.directory())? == before);
    Ok(())
}

#[test]
fn clearing_one_client_removes_it_from_the_files_and_keeps_the_others() -> anyhow::Result<()> {
    let mut fixture = QueryLogFixture::start("querylog")?;
    fixture.ask(TABLET, "private.flood.test")?;
    fixture.ask(TELEVISION, "public.flood.test")?;
    fixture.server.end()?;
    fixture.restart()?;
    let output = fixture.command(&["--client", "kids-tablet", "clear"])?;
    ensure!(output.stdout == "Removed 1 entry.\n", "{output:?}");
    fixture.server.await_count("query log cleared", 1)?;
    let directory = fixture.state.path().join("querylog");
    for (text, expected) in [("public", true), ("private", false), ("kids-tablet", false)] {
        ensure!(is_stored(&directory, text)? == expected, "{text}");
    }
    ensure!(column(&fixture.await_entries("", 1)?, "client_name") == ["television"]);
    Ok(())
}

#[test]
fn a_client_in_the_request_body_restricts_clearing() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask(TABLET, "private.flood.test")?;
    fixture.ask(TELEVISION, "public.flood.test")?;
    fixture.await_entries("", 2)?;
    let port = fixture.server.ports.health;
    for (body, status) in [("kids-tablet", 400), ("client=kids-tablet", 200)] {
        let response = http::post_form(port, "/api/v1/queries/clear", &[BEARER], body)?;
        ensure!(response.status == status, "{body}: {response:?}");
    }
    ensure!(column(&fixture.await_entries("", 1)?, "client_name") == ["television"]);
    Ok(())
}

#[test]
fn an_unwritable_directory_is_a_problem_and_recording_continues() -> anyhow::Result<()> {
    // A file is in the way of the directory, which stops root too.
    let fixture = QueryLogFixture::start("querylog {\n store ads.txt/log\n}")?;
    await_raised(&fixture.server, "querylog_not_stored", "ads.txt/log")?;
    fixture.ask(TABLET, "nas.example.org")?;
    fixture.await_entries("", 1)?;
    let obstacle = fixture.server.process.directory().join("ads.txt");
    fs::remove_file(&obstacle)?;
    fixture.server.reload(&fixture.corefile)?;
    await_cleared(&fixture.server, "querylog_not_stored")?;
    ensure!(is_stored(&obstacle.join("log"), "kids-tablet")?);
    Ok(())
}

#[test]
fn without_a_state_directory_a_problem_says_so_until_store_is_off() -> anyhow::Result<()> {
    let corefile = ".:@dns {\n bind 127.0.0.1\n health 127.0.0.1:@health\n whoami\n querylog\n}";
    let server = TestServer::start(corefile)?;
    await_raised(&server, "no_state_directory", "the query log")?;
    server.reload(&corefile.replace("querylog", "querylog {\n store off\n}"))?;
    await_cleared(&server, "no_state_directory")
}
