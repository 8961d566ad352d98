//! Tests that no acknowledged update is lost when the server is killed or reloaded under load.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use anyhow::{Context as _, anyhow, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::client::DnsClient;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::client::Update;
use super::fixture::{ALLOW_ADMIN, UpdateServer, ZONE, corefile, key_file, values};
use crate::dns::transfers::peer::transfer;
use crate::server::TestServer;
use crate::support::portolan;

/// The number of kills, unless `UPDATE_KILLS` sets another.
const DEFAULT_KILLS: usize = 5;

/// The number of clients that send updates at the same time.
const WRITERS: usize = 4;

/// The properties of `dynupdate` that [`ensure_kills_lose_nothing`] needs.
pub(crate) const KILL_PROPERTIES: &str =
    "allow admin * *\nmax_records 1000000\nmax_bytes 100000000";

/// The outcome of the updates of one round.
#[derive(Debug, Default)]
struct RoundOutcome {
    /// The names whose update was acknowledged.
    acknowledged: Vec<String>,
    /// The errors with which writers have stopped.
    errors: Vec<anyhow::Error>,
}

#[test]
#[ignore = "needs dig"]
fn no_acknowledged_update_is_lost_in_kills() -> anyhow::Result<()> {
    require(&["dig"])?;
    let mut server = UpdateServer::launch(portolan(), &corefile(KILL_PROPERTIES, ""))?;
    ensure_kills_lose_nothing(&mut server)
}

#[test]
fn no_update_fails_or_is_lost_during_reloads() -> anyhow::Result<()> {
    let mut server = UpdateServer::launch(portolan(), &corefile(KILL_PROPERTIES, ""))?;
    let outcome = write_during(server.addr(), 0, |count| {
        for number in 0..6 {
            await_progress(count, 5)?;
            // Some reloads change the directive, and some keep it.
            let rule = format!("{KILL_PROPERTIES}\nallow acme n{}.{ZONE} TXT", number / 2);
            server.reload(&corefile(&rule, ""))?;
        }
        await_progress(count, 5)
    })?;
    ensure!(outcome.errors.is_empty(), "{:?}", outcome.errors);
    for is_restarted in [false, true] {
        if is_restarted {
            server.kill()?;
            server.start_again()?;
        }
        for name in &outcome.acknowledged {
            server.ensure_values(name, "A", &["192.0.2.9"])?;
        }
    }
    Ok(())
}

#[test]
fn a_reload_keeps_the_records_of_a_server_without_a_database() -> anyhow::Result<()> {
    let command = portolan().file("keys.conf", &key_file());
    let server = TestServer::launch(command, &corefile(ALLOW_ADMIN, ""))?;
    let update = Update::new(ZONE).add("printer", 60, "A", "192.0.2.9");
    eventually(|| update.apply(server.udp()))?;
    server.reload(&corefile(KILL_PROPERTIES, ""))?;
    ensure!(values(server.addr(), "printer", "A")? == ["192.0.2.9"]);
    Ok(())
}

/// Kills and restarts a server again and again while clients send updates. After each restart, the
/// zone must contain every update that was ever acknowledged, and no partial update.
///
/// The server needs [`KILL_PROPERTIES`], and may use any store. The test needs `dig`.
pub(crate) fn ensure_kills_lose_nothing(server: &mut UpdateServer) -> anyhow::Result<()> {
    let kills = match std::env::var("UPDATE_KILLS") {
        Ok(text) => text.parse().context("UPDATE_KILLS")?,
        Err(_) => DEFAULT_KILLS,
    };
    let mut acknowledged = BTreeSet::new();
    for round in 0..kills {
        let outcome = write_during(server.addr(), round, |count| {
            await_progress(count, 1 + round * 7 % 23)?;
            server.kill()
        })?;
        acknowledged.extend(outcome.acknowledged);
        server.start_again()?;
        let records = eventually(|| transfer(server.addr(), &[]))?;
        let owners = |rtype: &str| -> BTreeSet<String> {
            records
                .iter()
                .filter(|record| record.contains(rtype))
                .filter_map(|record| record.split('.').next())
                .filter(|label| label.starts_with("round"))
                .map(str::to_owned)
                .collect()
        };
        let addresses = owners(" IN A ");
        let texts = owners(" IN TXT ");
        let lost: Vec<_> = acknowledged.difference(&addresses).collect();
        ensure!(lost.is_empty(), "kill {round} has lost {lost:?}");
        let halves: Vec<_> = addresses.symmetric_difference(&texts).collect();
        ensure!(halves.is_empty(), "kill {round} has split {halves:?}");
    }
    Ok(())
}

/// Sends updates from several clients while `disturb` runs, which gets the number of acknowledged
/// updates. Each update adds two records at a new name.
fn write_during(
    server: SocketAddr,
    round: usize,
    disturb: impl FnOnce(&AtomicUsize) -> anyhow::Result<()>,
) -> anyhow::Result<RoundOutcome> {
    let count = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    let write = |writer: usize| {
        let mut outcome = RoundOutcome::default();
        while !is_over.load(Ordering::Relaxed) && outcome.errors.is_empty() {
            let name = format!("round{round}-{writer}-{}", outcome.acknowledged.len());
            let update = Update::new(ZONE).add(&name, 60, "A", "192.0.2.9").add(
                &name,
                60,
                "TXT",
                "second half",
            );
            // Over TCP, a client notices at once that the server is dead.
            match update.expect(DnsClient::tcp(server), ResponseCode::NoError) {
                Ok(_) => {
                    outcome.acknowledged.push(name);
                    count.fetch_add(1, Ordering::Relaxed);
                }
                Err(error) => outcome.errors.push(error),
            }
        }
        outcome
    };
    thread::scope(|scope| {
        let write = &write;
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| scope.spawn(move || write(writer)))
            .collect();
        let disturbed = disturb(&count);
        is_over.store(true, Ordering::Relaxed);
        let mut all = RoundOutcome::default();
        for writer in writers {
            let outcome = writer
                .join()
                .map_err(|_| anyhow!("a writer has panicked"))?;
            all.acknowledged.extend(outcome.acknowledged);
            all.errors.extend(outcome.errors);
        }
        disturbed.with_context(|| format!("errors of the writers: {:?}", all.errors))?;
        Ok(all)
    })
}

/// Waits until `more` further updates have been acknowledged.
fn await_progress(count: &AtomicUsize, more: usize) -> anyhow::Result<()> {
    let goal = count.load(Ordering::Relaxed) + more;
    let is_reached = eventually(|| count.load(Ordering::Relaxed) >= goal);
    ensure!(is_reached, "updates are not acknowledged");
    Ok(())
}
