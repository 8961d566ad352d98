//! Tests with a simulated secondary that alternates between two members, which real secondaries
//! cannot be made to do.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::require;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use super::fixture::{LONG_HOLD, on_loopback, with_dead_hold};
use crate::publish::fixture::soak_time;
use crate::support::dig;

/// A minimal secondary for `cluster.test` that is updated by IXFR (RFC 1995).
#[derive(Debug, Default)]
struct IxfrSecondary {
    serial: u32,
    /// The records other than the SOA, each split into fields.
    records: BTreeSet<Vec<String>>,
    /// The number of incremental transfers so far.
    incremental: usize,
}

#[test]
#[ignore = "needs dig"]
fn secondary_that_alternates_between_members_misses_no_change() -> anyhow::Result<()> {
    require(&["dig"])?;
    let mut cluster = with_dead_hold(on_loopback(2)?, LONG_HOLD);
    for node in cluster.nodes_mut() {
        node.settings
            .directives
            .push("zone cluster.test\ntransfer {\nto *\n}".to_owned());
    }
    cluster.start()?;
    let mut members = [0, 1]
        .map(|number| cluster.node(number).host().dns)
        .into_iter()
        .cycle();
    let mut secondary = IxfrSecondary::default();
    let begin = clock();
    let mut rounds = 0_u64;
    // Whether a member can send an increment depends on when the two agree on a serial.
    while rounds < 6 || secondary.incremental == 0 || begin.elapsed() < soak_time(0) {
        ensure!(
            rounds < 20 || secondary.incremental > 0,
            "no transfer was incremental"
        );
        // Both members change at once, and each sees its own change first.
        let names = [0, 1].map(|number| format!("round{rounds}-{number}.cluster.test."));
        for (node, name) in cluster.nodes_mut().iter_mut().zip(&names) {
            node.run(&format!("c{rounds}"), &[name]);
            if let Some(before) = rounds.checked_sub(1) {
                node.destroy(&format!("c{before}"));
            }
        }
        let changed = clock();
        while !secondary
            .names()
            .filter(|name| name.starts_with("round"))
            .eq(&names)
        {
            ensure!(
                changed.elapsed() < TEST_TIMEOUT,
                "round {rounds}: {secondary:?}"
            );
            pause(Duration::from_millis(300));
            secondary.refresh(members.next().context("no member")?)?;
        }
        // Changes come both within the second after a version, and later.
        pause(Duration::from_millis(rounds * 550 % 1_500));
        rounds += 1;
    }
    println!(
        "{rounds} rounds, {} incremental transfers",
        secondary.incremental
    );
    Ok(())
}

impl IxfrSecondary {
    /// Transfers the zone's changes from `member`. Fails if a change does not apply to the current
    /// records.
    fn refresh(&mut self, member: SocketAddr) -> anyhow::Result<()> {
        let question = if self.records.is_empty() {
            "axfr".to_owned()
        } else {
            format!("ixfr={}", self.serial)
        };
        let text = dig(member, &["cluster.test", &question, "+noall", "+answer"])?;
        let records: Vec<Vec<String>> = text
            .lines()
            .filter(|line| !line.starts_with(';'))
            .map(|line| line.split_whitespace().map(str::to_owned).collect())
            .collect();
        let [soa, body @ .., _] = records.as_slice() else {
            return Ok(());
        };
        if body.first().is_some_and(|record| record[3] == "SOA") {
            self.incremental += 1;
        } else {
            self.records.clear();
        }
        let mut adds = true;
        for record in body {
            if record[3] == "SOA" {
                adds = !adds;
            } else if adds {
                ensure!(
                    self.records.insert(record.clone()),
                    "has {record:?}:\n{text}"
                );
            } else {
                ensure!(self.records.remove(record), "lacks {record:?}:\n{text}");
            }
        }
        self.serial = soa[6].parse()?;
        Ok(())
    }

    /// Returns the owner names of the records, sorted.
    fn names(&self) -> impl Iterator<Item = &String> {
        self.records.iter().map(|record| &record[0])
    }
}
