//! Tests of guards in ordinary life: a restart, a holiday and a router that ignores the root.

use std::fs::{self, File};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::ensure;
use portolan_testkit::upstream::{ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::pause;
use tempfile::TempDir;

use crate::blocklist::nginx::ListServer;
use crate::cli::fixture::run;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::http;
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs root, nginx"]
fn a_refused_version_of_a_list_stays_refused_after_a_restart() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    let state = TempDir::new()?;
    let upstream = ScriptedUpstream::answering(600)?;
    let directives = format!("cache\nblocklist {}", lists.url("ads.txt"));
    lists.put("ads.txt", "ads.example.net\n")?;
    let server = start(&state, &upstream, &directives)?;
    server.await_output("status", &["1 rule in 1 list"])?;
    let names = sites(50);
    for name in names.lines() {
        server.ports.address(name)?;
    }
    lists.put("ads.txt", &names)?;
    let socket = format!("portolan/{}", server.ports.dns);
    run(&["block", "refresh", "--at", &socket], &[])?;
    await_raised(&server, "list_stale", "would block 50")?;
    drop(server);

    lists.put("ads.txt", format!("# Generated again\n{names}"))?;
    let server = start(&state, &upstream, &directives)?;
    await_raised(&server, "list_stale", "would block 50")?;
    lists.put("ads.txt", sites(2))?;
    await_cleared(&server, "list_stale")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_holiday_does_not_use_up_the_time_for_which_a_shrunken_list_is_refused() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    let state = TempDir::new()?;
    let upstream = ScriptedUpstream::answering(600)?;
    let directive = format!("blocklist {}", lists.url("ads.txt"));
    lists.put("ads.txt", sites(500))?;
    start(&state, &upstream, &directive)?.await_output("status", &["500 rules"])?;
    for copy in fs::read_dir(state.path().join("lists"))? {
        File::open(copy?.path())?.set_modified(UNIX_EPOCH)?;
    }
    lists.put("ads.txt", sites(1))?;
    // The second start happens during the refusal.
    for _ in 0..2 {
        let server = start(&state, &upstream, &directive)?;
        await_raised(&server, "list_stale", "shrunk")?;
    }
    Ok(())
}

#[test]
fn a_standby_does_not_condemn_an_upstream_that_ignores_the_root() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        if query.qname.to_name().is_root() {
            UpstreamAction::Drop
        } else {
            ReplyBuilder::to(query).send()
        }
    })?;
    let state = TempDir::new()?;
    let server = start(&state, &upstream, "")?;
    ensure!(http::get(server.ports.health, "/serving")?.0 == 200);
    // This is long enough for several probes to fail.
    pause(Duration::from_secs(6));
    server.await_output("upstreams --json", &["good"]).map(drop)
}

fn sites(count: usize) -> String {
    (0..count)
        .map(|number| format!("www.site{number}.com\n"))
        .collect()
}

fn start(
    state: &TempDir,
    upstream: &ScriptedUpstream,
    directives: &str,
) -> anyhow::Result<TestServer> {
    let corefile = format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n{directives}\nforward . {}\n}}\n",
        upstream.addr()
    );
    TestServer::launch(
        portolan().env("STATE_DIRECTORY", &state.path().display().to_string()),
        &corefile,
    )
}
