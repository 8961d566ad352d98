//! Reports the TSIG keys whose updates keep being rejected.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;

/// Anyone can send a badly signed update, so this does not make the server unhealthy.
const UPDATES_REJECTED: ProblemKind = ProblemKind::info("updates_rejected");

/// The number of rejections in a row at which a key is reported.
const MIN_REJECTIONS: u32 = 5;

/// The maximum number of keys that are counted. A further one replaces the least recent.
const MAX_KEYS: usize = 16;

/// The time after its last rejection at which the next update makes the server forget a key.
const RETENTION: Duration = Duration::from_hours(24);

/// The rejections of each key since its last valid signature.
#[derive(Debug, Default)]
pub(crate) struct RejectedKeys {
    /// The number of rejections and the time of the last one.
    counts: Mutex<BTreeMap<Name, (u32, Instant)>>,
    reporter: ProblemReporter,
}

impl RejectedKeys {
    pub(crate) fn on_rejected(&self, key: &Name, reason: &str, now: Instant) {
        let mut counts = self.counts.lock();
        let (count, last) = counts.entry(key.clone()).or_insert((0, now));
        (*count, *last) = (count.saturating_add(1), now);
        if *count == MIN_REJECTIONS {
            self.reporter.raise(problem(key, reason));
        }
        if counts.len() > MAX_KEYS
            && let Some(oldest) = counts
                .iter()
                .min_by_key(|(_, (_, last))| *last)
                .map(|(key, _)| key.clone())
        {
            counts.remove(&oldest);
            self.reporter.clear(UPDATES_REJECTED, &oldest.to_string());
        }
    }

    pub(crate) fn on_accepted(&self, key: &Name, now: Instant) {
        let mut counts = self.counts.lock();
        for (key, _) in counts.extract_if(.., |other, (_, last)| {
            other == key || now >= *last + RETENTION
        }) {
            self.reporter.clear(UPDATES_REJECTED, &key.to_string());
        }
    }
}

fn problem(key: &Name, reason: &str) -> Problem {
    let title = format!("Updates with the key {key} are rejected.");
    Problem::new(UPDATES_REJECTED, key.to_string(), title)
        .with_plugin("dynupdate")
        .with_detail(format!("{reason}. The log names the client."))
        .with_remedy(
            "Give the client the name, the algorithm and the secret of the key in tsig, and check \
             the clocks of both hosts.",
        )
}
