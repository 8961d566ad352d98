//! Measures how much a household writes to its disk in a day.

use std::fs;

use anyhow::{Context as _, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;

use super::clock::{DAY, ShiftedClock};
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

const QUERIES_PER_DAY: i64 = 30_000;

/// The number of times that the query log is saved in a day.
const SAVES_PER_DAY: i64 = 288;

/// The days before the measured one, after which the log has its full length.
const EARLIER_DAYS: i64 = 7;

fn written_bytes(server: &TestServer) -> anyhow::Result<u64> {
    let counters = fs::read_to_string(format!("/proc/{}/io", server.process.pid()))?;
    let value = counters
        .lines()
        .find_map(|line| line.strip_prefix("write_bytes: "));
    Ok(value.context("no counter")?.parse()?)
}

#[test]
#[ignore = "takes minutes: just test-long"]
fn the_query_log_of_a_household_writes_less_than_100_mb_a_day() -> anyhow::Result<()> {
    // The default directory for temporary files may be in memory, where writes are not counted.
    let state = TempDir::new_in(env!("CARGO_TARGET_TMPDIR"))?;
    let clock = ShiftedClock::new()?;
    let upstream = ScriptedUpstream::answering(3_600)?;
    let command =
        clock.apply(portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy()))?;
    let corefile = format!(
        ".:@dns {{\nbind 127.0.0.1\nquerylog\ncache\nforward . {}\n}}\n",
        upstream.addr()
    );
    let mut random = StdRng::seed_from_u64(1);
    let mut bytes = 0;
    for day in 0..=EARLIER_DAYS {
        // The server would doubt a clock that is days ahead.
        drop(fs::remove_dir_all(state.path().join("recovery")));
        clock.shift(day * DAY)?;
        let mut server = TestServer::launch(command.clone(), &corefile)?;
        let saves = if day == EARLIER_DAYS {
            SAVES_PER_DAY
        } else {
            24
        };
        for save in 0..saves {
            clock.shift(day * DAY + save * DAY / saves)?;
            for _ in 0..QUERIES_PER_DAY / saves {
                let popularity = random.random_range(1..3_000);
                server.ports.address(&format!(
                    "www.site{}.example.net",
                    random.random_range(0..popularity)
                ))?;
            }
            // A reload saves the log.
            server.reload(&corefile)?;
        }
        bytes = written_bytes(&server)?;
        server.end()?;
    }
    eprintln!("{} MB in a day", bytes / 1_000_000);
    ensure!((1..100_000_000).contains(&bytes), "{bytes} bytes");
    Ok(())
}
