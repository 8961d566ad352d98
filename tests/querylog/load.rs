//! Tests of the query log while many queries arrive.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use portolan_testkit::wait::{clock, eventually, time_limit};

use super::fixture::{QueryLogFixture, TABLET, TELEVISION, api, distinct, flood, is_stored};
use crate::server::TestServer;

/// Runs `work` while a client sends queries for up to 2,000 names, which must all be answered.
fn under_load(
    server: &TestServer,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let load = scope.spawn(|| {
            (0..2_000)
                .step_by(50)
                .cycle()
                .take_while(|_| !is_done.load(Ordering::Relaxed))
                .try_for_each(|start| flood(server, TELEVISION, start..start + 50, distinct))
        });
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        load.join().map_err(|_| anyhow!("the load panicked"))??;
        result
    })
}

#[test]
fn one_name_asked_29_000_times_makes_an_entry_a_minute_with_exact_counts() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    let start = clock();
    fixture.ask(TELEVISION, "tv.flood.test")?;
    fixture.await_entries("", 1)?;
    flood(&fixture.server, TELEVISION, 1..29_000, |_| "tv".to_owned())?;
    let list = api(&fixture.server, "GET", "queries")?;
    ensure!(list["queries"] == 29_000 && list["dropped"] == 0, "{list}");
    ensure!(
        list["total"].as_u64() <= Some(start.elapsed().as_secs() / 60 + 1),
        "{list}"
    );
    Ok(())
}

#[test]
fn timing_a_flood_of_names_spares_other_clients_and_a_full_history_is_searched_promptly()
-> anyhow::Result<()> {
    let mut fixture = QueryLogFixture::start("querylog {\n max_size 256KiB\n}")?;
    let server = &fixture.server;
    flood(server, TABLET, 0..50, distinct)?;
    fixture.await_entries("client=kids-tablet", 50)?;
    // On a busy machine records may be dropped, so the flood lasts until its start is evicted.
    let mut sent = 0;
    eventually(|| {
        flood(server, TELEVISION, sent..sent + 5_000, distinct)?;
        sent += 5_000;
        let list = api(server, "GET", "queries?limit=1")?;
        let last_id = list["items"][0]["id"].as_u64();
        let total = list["total"].as_u64();
        ensure!(last_id > total.map(|total| total + 3_000), "{list}");
        Ok(())
    })?;
    fixture.await_entries("client=kids-tablet", 50)?;
    ensure!(server.metric("portolan_querylog_bytes")? < 262_144.0);

    // All of these queries fit in the buffers, so none may be lost during the searches.
    thread::scope(|scope| {
        let load = scope.spawn(|| flood(server, TABLET, 50..300, distinct));
        for _ in 0..5 {
            let start = clock();
            ensure!(api(server, "GET", "queries?q=test.flood")?["total"] == 0);
            ensure!(start.elapsed() < time_limit(Duration::from_secs(1)));
        }
        load.join().map_err(|_| anyhow!("the load panicked"))?
    })?;
    fixture.await_entries("client=kids-tablet", 300)?;

    fixture.server.end()?;
    let size = fixture
        .files()?
        .into_iter()
        .filter(|path| !path.ends_with("statistics"))
        .map(|path| Ok(path.metadata()?.len()))
        .sum::<anyhow::Result<u64>>()?;
    ensure!((64 << 10..256 << 10).contains(&size), "{size}");
    Ok(())
}

#[test]
fn paging_ends_without_repeating_or_skipping_while_queries_arrive() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    flood(&fixture.server, TELEVISION, 0..500, distinct)?;
    fixture.await_entries("", 500)?;
    under_load(&fixture.server, || {
        let mut ids = Vec::new();
        let mut after = String::new();
        loop {
            let list = api(&fixture.server, "GET", &format!("queries?limit=170{after}"))?;
            let items = list["items"].as_array().context("no items")?;
            ids.extend(items.iter().filter_map(|item| item["id"].as_u64()));
            match list["next"].as_str() {
                Some(next) => after = format!("&after={next}"),
                None => break,
            }
        }
        let newest = *ids.first().context("no entries")?;
        ensure!(
            newest >= 500 && ids == Vec::from_iter((1..=newest).rev()),
            "{ids:?}"
        );
        Ok(())
    })?;
    let output = fixture.command(&["--limit", "450"])?;
    let lines: BTreeSet<_> = output.stdout.lines().collect();
    ensure!(
        lines.len() == 451 && output.stderr.contains("450 of"),
        "{}",
        output.stderr
    );
    Ok(())
}

#[test]
fn clear_during_searches_and_under_load_removes_the_entries_and_the_files() -> anyhow::Result<()> {
    let mut fixture = QueryLogFixture::start("querylog")?;
    flood(&fixture.server, TABLET, 0..1_000, distinct)?;
    fixture.await_entries("", 1_000)?;
    fixture.server.end()?;
    fixture.restart()?;
    let server = &fixture.server;
    let stored = fixture.files()?;
    ensure!(!stored.is_empty());
    under_load(server, || {
        thread::scope(|scope| {
            let searches = scope
                .spawn(|| (0..10).try_for_each(|_| api(server, "GET", "queries/top").map(drop)));
            for _ in 0..3 {
                fixture.command(&["clear"])?.ensure_code(0)?;
            }
            searches
                .join()
                .map_err(|_| anyhow!("the searches panicked"))?
        })
    })?;
    fixture.await_entries("client=kids-tablet", 0)?;
    // The queries of the load are counted in a new file with the same name.
    ensure!(
        stored
            .iter()
            .all(|path| !path.exists() || path.ends_with("statistics"))
    );
    ensure!(!is_stored(
        &fixture.state.path().join("querylog"),
        "kids-tablet"
    )?);
    fixture.command(&["clear"])?.ensure_code(0)?;
    fixture.server.end()?;
    ensure!(fixture.files()?.is_empty(), "{:?}", fixture.files());
    Ok(())
}
