//! Notices whether the queries of a [trial](crate::UpstreamTrial) come back to this server.
//!
//! The servers on trial are no upstreams yet, so such a query does not go round. It only shows that it would.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use portolan_proto::{Name, Qname};
use portolan_runtime::clock::now;

/// The markers of running trials, on this member or on another, and whether each has arrived here.
#[derive(Debug, Default)]
pub struct LoopWatch {
    /// Whether `names` has entries. It is usually empty, and then queries do not load it.
    is_watching: AtomicBool,
    names: ArcSwap<Vec<Arc<WatchedName>>>,
    /// Held while the two fields above are changed.
    writer: Mutex<()>,
}

#[derive(Debug)]
struct WatchedName {
    name: Name,
    until: Instant,
    has_arrived: AtomicBool,
}

/// How long a name is watched if its result is never collected. It is longer than a trial.
const WATCH_TIME: Duration = Duration::from_secs(30);

const MAX_NAMES: usize = 256;

impl LoopWatch {
    /// Starts to watch for queries with these names.
    pub fn watch(&self, names: &[Name]) {
        let _writer = self.writer.lock();
        let mut watched = self.unexpired();
        let until = now() + WATCH_TIME;
        watched.extend(names.iter().map(|name| {
            Arc::new(WatchedName {
                name: name.clone(),
                until,
                has_arrived: AtomicBool::new(false),
            })
        }));
        watched.truncate(MAX_NAMES);
        self.store(watched);
    }

    /// Stops watching for `names`, and returns whether any of them has arrived.
    pub fn finish(&self, names: &[Name]) -> bool {
        let _writer = self.writer.lock();
        let (finished, others): (Vec<_>, _) = self
            .unexpired()
            .into_iter()
            .partition(|watched| names.contains(&watched.name));
        self.store(others);
        finished
            .iter()
            .any(|watched| watched.has_arrived.load(Ordering::Relaxed))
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
        let names = self.names.load();
        for watched in names.iter() {
            if watched.name.as_wire() == qname.as_wire() {
                watched.has_arrived.store(true, Ordering::Relaxed);
            }
        }

        // A refused change leaves its names here, because their results are never collected.
        let is_abandoned = names.last().is_some_and(|latest| now() >= latest.until);
        if is_abandoned && let Some(_writer) = self.writer.try_lock() {
            self.store(self.unexpired());
        }
    }

    fn unexpired(&self) -> Vec<Arc<WatchedName>> {
        let now = now();
        let mut names = Vec::clone(&self.names.load());
        names.retain(|watched| now < watched.until);
        names
    }

    fn store(&self, names: Vec<Arc<WatchedName>>) {
        let is_watching = !names.is_empty();
        self.names.store(Arc::new(names));
        self.is_watching.store(is_watching, Ordering::Release);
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
