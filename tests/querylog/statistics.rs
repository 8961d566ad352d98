//! Tests of the statistics, of ranges of time and of the export.

use anyhow::ensure;
use portolan_proto::Rtype;
use portolan_testkit::http;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};

use super::fixture::{
    BEARER, QueryLogFixture, TABLET, TELEVISION, api, distinct, flood, is_stored, page,
};
use crate::console::schema::OpenApiDocument;

fn await_total(fixture: &QueryLogFixture, queries: u64) -> anyhow::Result<Value> {
    eventually(|| {
        let statistics = api(&fixture.server, "GET", "queries/statistics?period=7d")?;
        ensure!(statistics["queries"] == queries, "{statistics}");
        Ok(statistics)
    })
}

#[test]
fn the_overview_counts_all_members_and_names_one_that_is_silent() -> anyhow::Result<()> {
    let [nas, attic] = QueryLogFixture::start_pair("blocklist ads.txt")?;
    for member in [&nas, &attic] {
        member.await_page("/block", &["2 rules in 1 list"])?;
        member.ask(TABLET, "ads.example.net")?;
    }
    attic.ask(40, "www.example.com")?;
    let statistics = await_total(&nas, 3)?;
    OpenApiDocument(api(&nas.server, "GET", "openapi.json")?).check(
        "get",
        "/queries/statistics",
        &statistics,
    )?;
    ensure!(statistics["blocked_names"] == json!([{"value": "ads.example.net.", "count": 2}]));
    ensure!(statistics["clients"][0] == json!({"value": "kids-tablet", "count": 2}));
    for period in ["/", "/?period=7d", "/?period=90d"] {
        nas.await_page(period, &["<b>67 %</b>", "client?client=127.0.0.40"])?;
    }
    nas.await_page("/block", &[r#"<option value="127.0.0.40">"#])?;
    nas.await_page("/client?client=127.0.0.40", &["www.example.com"])?;
    nas.await_page(
        "/cluster",
        &[concat!(
            r#"in sync</td><td data-label="Version">"#,
            env!("CARGO_PKG_VERSION")
        )],
    )?;

    let (_, public) = http::get(nas.server.ports.health, "/?period=7d")?;
    ensure!(
        public.contains("Queries per second")
            && !public.contains("kids-tablet")
            && !public.contains("ads.example"),
        "{public}"
    );
    attic.server.process.signal(Signal::SIGSTOP)?;
    nas.await_page("/", &["The queries of attic are missing"])?;
    nas.await_page("/cluster", &["1 member out of sync"])
        .map(drop)
}

#[test]
fn statistics_outlast_a_restart_and_the_log_but_not_clearing() -> anyhow::Result<()> {
    let mut fixture =
        QueryLogFixture::start("querylog {\nexcept bank.example\nexcept_clients television\n}")?;
    for (client, name) in [
        (TABLET, "bank.example"),
        (TELEVISION, "a.example"),
        (TABLET, "diary.example"),
    ] {
        fixture.ask(client, name)?;
    }
    fixture.await_entries("", 1)?;
    fixture.stop()?;
    for segment in fixture
        .files()?
        .iter()
        .filter(|path| !path.ends_with("statistics"))
    {
        std::fs::remove_file(segment)?;
    }
    fixture.restart()?;
    ensure!(await_total(&fixture, 1)?["names"][0]["value"] == "diary.example.");
    fixture
        .command(&["clear", "--client", "kids-tablet"])?
        .ensure_code(0)?;
    for text in ["diary", "kids-tablet"] {
        ensure!(!is_stored(&fixture.state.path().join("querylog"), text)?);
    }
    fixture.command(&["clear"])?.ensure_code(0)?;
    await_total(&fixture, 0).map(drop)
}

#[test]
fn a_range_of_time_selects_the_entries_of_all_members_for_export() -> anyhow::Result<()> {
    let [nas, attic] = QueryLogFixture::start_pair("")?;
    attic.ask_wire(TABLET, b"\x04=1+1\x03com\0", Rtype::A)?;
    nas.await_entries("from=2020-01-01T00:00&to=2999-01-01T00:00", 1)?;
    eventually(|| {
        let list = api(&nas.server, "GET", "queries?to=2020-01-01T00:00")?;
        ensure!(
            list["total"] == 0 && list["missing_members"] == json!([]),
            "{list}"
        );
        Ok(())
    })?;
    eventually(|| {
        let csv = page(&nas.server, "/api/v1/queries/export?from=2020-01-01")?;
        ensure!(
            csv.lines().count() == 2 && csv.contains(r#""kids-tablet","'=1+1.com","A""#),
            "{csv}"
        );
        Ok(())
    })
}

#[test]
fn an_export_beyond_its_limit_is_marked_as_incomplete() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("")?;
    // Each batch fits into the buffers, however busy the machine is.
    for end in (1_000..=21_000).step_by(1_000) {
        flood(&fixture.server, TABLET, end - 1_000..end, distinct)?;
        fixture.await_entries("limit=1", end.into())?;
    }
    let response = http::request(
        fixture.server.ports.health,
        "GET",
        "/api/v1/queries/export",
        &[BEARER],
    )?;
    ensure!(
        response
            .field("content-disposition")
            .is_some_and(|field| field.contains("queries-incomplete.csv"))
    );
    ensure!(response.success()?.lines().count() == 1 + 20_000);
    Ok(())
}
