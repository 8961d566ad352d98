//! Tests of statistics without a history.

use anyhow::ensure;
use portolan_testkit::wait::eventually;

use super::fixture::{QueryLogFixture, TABLET, api};

const OFF: &str = "querylog {\n history off\n }";

fn await_counted(site: &QueryLogFixture, queries: u64) -> anyhow::Result<()> {
    eventually(|| {
        let statistics = api(&site.server, "GET", "queries/statistics")?;
        let leaders = [&statistics["names"][0], &statistics["clients"][0]];
        ensure!(statistics["queries"] == queries, "{statistics}");
        ensure!(
            leaders.iter().all(|leader| leader["count"] == queries),
            "{statistics}"
        );
        ensure!(statistics["mean_duration_ms"].is_number(), "{statistics}");
        Ok(())
    })
}

fn restart(site: &mut QueryLogFixture) -> anyhow::Result<()> {
    site.stop()?;
    site.restart()
}

#[test]
fn only_counts_and_rankings_are_kept_and_earlier_entries_are_deleted() -> anyhow::Result<()> {
    let mut site = QueryLogFixture::start("querylog .")?;
    site.ask(TABLET, "www.example.com")?;
    await_counted(&site, 1)?;
    let with_history = site.corefile.clone();
    site.corefile = with_history.replace("querylog .", OFF);
    restart(&mut site)?;

    for queries in 2..=3 {
        site.ask(TABLET, "www.example.com")?;
        await_counted(&site, queries)?;
        restart(&mut site)?;
        await_counted(&site, queries)?;
    }
    let files = site.files()?;
    ensure!(
        files.len() == 1 && files[0].ends_with("statistics"),
        "{files:?}"
    );
    let output = site.command(&[])?;
    ensure!(
        output.stderr.contains("remove 'history off'"),
        "{}",
        output.stderr
    );
    site.await_page("/queries", &["history off", "Clear the query log"])?;
    site.await_page("/", &["explain?name=www.example.com"])?;

    site.corefile = with_history;
    restart(&mut site)?;
    site.await_entries("", 0)?;
    await_counted(&site, 3)
}

#[test]
fn a_search_names_the_member_that_keeps_no_history_and_the_counts_include_it() -> anyhow::Result<()>
{
    let [site, other] = QueryLogFixture::start_pair("")?;
    other.ask(TABLET, "www.example.com")?;
    site.await_entries("", 1)?;
    other
        .server
        .reload(&other.corefile.replacen("querylog", OFF, 1))?;
    site.await_page("/api/v1/queries", &[r#""total":0"#, "it keeps no history"])?;
    other.ask(TABLET, "www.example.com")?;
    await_counted(&site, 2)
}
