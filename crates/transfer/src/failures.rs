//! The secondaries that do not take NOTIFY, for people.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_proto::Name;
use portolan_proto::Rcode;
use tokio::time::Instant;

/// The failures of one [`Notifier`](crate::Notifier), which writes them.
#[derive(Clone, Debug, Default)]
pub struct NotifyFailures(Arc<ArcSwap<Vec<NotifyFailure>>>);

/// A secondary that has not taken the last NOTIFY of a zone.
#[derive(Clone, Debug)]
pub struct NotifyFailure {
    /// The zone.
    pub apex: Name,
    /// The secondary.
    pub server: SocketAddr,
    /// When that became clear.
    pub at: Instant,
    /// Its answer, if there was one.
    pub rcode: Option<Rcode>,
}

// === impl NotifyFailures ===

impl NotifyFailures {
    /// Those that are no older than [`RECENT`].
    pub fn recent(&self, now: Instant) -> Vec<NotifyFailure> {
        let all = self.0.load();
        let recent = all.iter().filter(|it| now <= it.at + RECENT);
        recent.cloned().collect()
    }

    /// Replaces all.
    pub(crate) fn set(&self, failures: Vec<NotifyFailure>) {
        self.0.store(Arc::new(failures));
    }
}

// === impl NotifyFailure ===

impl NotifyFailure {
    /// What the secondary does, as the rest of a sentence.
    pub fn reason(&self) -> String {
        reason(self.rcode)
    }
}

/// What a secondary does that answers so, or not at all.
pub(crate) fn reason(rcode: Option<Rcode>) -> String {
    rcode.map_or_else(
        || "does not answer".to_owned(),
        |rcode| format!("answers {rcode}"),
    )
}

/// How long a failure is shown. Nothing tells that a secondary was mended before the zone
/// changes again, and some zones never change.
const RECENT: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_shown_for_ten_minutes() {
        let (failures, at) = (NotifyFailures::default(), Instant::now());
        failures.set(vec![NotifyFailure {
            apex: "example.org".parse().unwrap(),
            server: "192.0.2.1:53".parse().unwrap(),
            at,
            rcode: None,
        }]);
        let shown = |seconds| failures.recent(at + Duration::from_secs(seconds)).len();
        assert_eq!([0, 600, 601].map(shown), [1, 1, 0]);
    }
}
