//! Notices whether the queries of a [trial](crate::UpstreamTrial) come back to this server.
//!
//! The servers on trial are no upstreams yet, so such a query does not go round. It only shows that it would.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_proto::{Name, Qname};
use portolan_runtime::clock::now;

/// The names of running trials, on this member or on another, and whether each has arrived here.
#[derive(Debug, Default)]
pub struct LoopWatch {
    /// Whether `names` has entries. It is usually empty, and then its lock is not taken.
    is_watching: AtomicBool,
    names: Mutex<HashMap<Name, WatchedName>>,
}

#[derive(Debug)]
struct WatchedName {
    until: Instant,
    has_arrived: bool,
}

/// The time after which a name is forgotten if nobody has asked for the result. It outlasts a trial.
const WATCH_TIME: Duration = Duration::from_secs(30);

const MAX_NAMES: usize = 256;

impl LoopWatch {
    /// Starts to watch for queries with these names.
    pub fn watch(&self, names: &[Name]) {
        self.with_names(|watched| {
            let until = now() + WATCH_TIME;
            for name in names.iter().take(MAX_NAMES.saturating_sub(watched.len())) {
                let has_arrived = false;
                watched.insert(name.clone(), WatchedName { until, has_arrived });
            }
        });
    }

    /// Stops watching for `names`, and returns whether any of them has arrived.
    pub fn finish(&self, names: &[Name]) -> bool {
        self.with_names(|watched| {
            let mut has_arrived = false;
            for name in names {
                has_arrived |= watched.remove(name).is_some_and(|name| name.has_arrived);
            }
            has_arrived
        })
    }

    /// Records a query that has missed the cache.
    #[inline]
    pub(crate) fn note(&self, qname: &Qname) {
        if self.is_watching.load(Ordering::Acquire) {
            self.note_while_watching(qname);
        }
    }

    #[cold]
    fn note_while_watching(&self, qname: &Qname) {
        self.with_names(|watched| {
            if let Some(name) = watched.get_mut(&qname.to_name()) {
                name.has_arrived = true;
            }
        });
    }

    fn with_names<R>(&self, change: impl FnOnce(&mut HashMap<Name, WatchedName>) -> R) -> R {
        let mut watched = self.names.lock();
        let now = now();
        watched.retain(|_, name| now < name.until);
        let result = change(&mut watched);
        self.is_watching
            .store(!watched.is_empty(), Ordering::Release);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_watched_name_counts_and_only_for_a_while() {
        let names: [Name; 2] = ["a.lan", "b.lan"].map(|name| name.parse().unwrap());
        let watch = LoopWatch::default();
        watch.note(&Qname::from(&names[0]));
        watch.watch(&names);
        watch.note(&Qname::from(&names[1]));
        assert!(!watch.finish(&names[..1]));
        assert!(watch.finish(&names[1..]));

        watch.watch(&names);
        tokio::time::advance(WATCH_TIME).await;
        watch.note(&Qname::from(&names[0]));
        assert!(!watch.is_watching.load(Ordering::Acquire));
        assert!(!watch.finish(&names));
    }
}
