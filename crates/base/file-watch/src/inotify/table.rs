//! Maps inotify events to subscribers, and tracks which files are being written.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Instant;

use rustix::fs::inotify::ReadFlags;
use tokio::sync::Notify;

use crate::watch_paths::ANY_NAME;

/// A watch descriptor with the name of a directory entry, or with `None` for the watched path
/// itself.
pub(super) type InotifyWatchKey = (i32, Option<OsString>);

/// The maximum number of files whose unfinished writes are tracked at a time.
const MAX_WRITTEN: usize = 16_384;

/// The subscribers of an inotify instance, and the watched files that have been written to but not
/// yet closed.
#[derive(Debug, Default)]
pub(super) struct InotifySubscriberTable {
    /// The subscribers of each watch and directory entry, by ID. Every subscriber of a watch is
    /// also listed under that watch's key without an entry name.
    subscribers: BTreeMap<InotifyWatchKey, BTreeMap<u64, Arc<Notify>>>,
    /// The time of the first write to each file that has not been closed since.
    written: BTreeMap<InotifyWatchKey, Instant>,
    /// Watches that have lost their last subscriber.
    unused: BTreeSet<i32>,
    /// The number of subscriptions that are adding watches.
    in_progress: usize,
    last_id: u64,
}

impl InotifySubscriberTable {
    /// Returns the ID of a subscriber that is about to add watches.
    pub(super) fn begin_subscription(&mut self) -> u64 {
        self.in_progress += 1;
        self.last_id += 1;
        self.last_id
    }

    /// Registers a subscriber that has added its watches.
    pub(super) fn end_subscription(
        &mut self,
        id: u64,
        keys: &[InotifyWatchKey],
        wake: &Arc<Notify>,
    ) {
        self.in_progress -= 1;
        for key in keys {
            let subscribers = self.subscribers.entry(key.clone()).or_default();
            subscribers.insert(id, Arc::clone(wake));
            self.unused.remove(&key.0);
        }
    }

    /// Removes a subscriber.
    pub(super) fn unsubscribe(&mut self, id: u64, keys: &[InotifyWatchKey]) {
        for key in keys {
            let Some(subscribers) = self.subscribers.get_mut(key) else {
                continue;
            };
            subscribers.remove(&id);
            if subscribers.is_empty() {
                self.subscribers.remove(key);
                self.unused.extend(key.1.is_none().then_some(key.0));
            }
        }
    }

    /// Takes the watch descriptors that have no subscribers left. Returns none while a subscription
    /// is in progress, because the kernel may just have given one of them to the new subscriber.
    pub(super) fn take_unused(&mut self) -> BTreeSet<i32> {
        match self.in_progress {
            0 => std::mem::take(&mut self.unused),
            _ => BTreeSet::new(),
        }
    }

    /// Returns the time of the first write to a file that has not been closed since.
    pub(super) fn written_since(&self, key: &InotifyWatchKey) -> Option<Instant> {
        self.written.get(key).copied()
    }

    /// Wakes the subscribers of an event and updates the unfinished writes.
    pub(super) fn handle(&mut self, key: InotifyWatchKey, event: ReadFlags, now: Instant) {
        if event.contains(ReadFlags::QUEUE_OVERFLOW) {
            self.written.clear();
            for wake in self.subscribers.values().flat_map(BTreeMap::values) {
                wake.notify_one();
            }
            return;
        }
        self.wake(&key);
        if key.1.is_some() {
            self.wake(&(key.0, Some(ANY_NAME.into())));
        }
        let ends = ReadFlags::CLOSE_WRITE
            | ReadFlags::DELETE
            | ReadFlags::MOVED_FROM
            | ReadFlags::MOVED_TO;
        if event.contains(ReadFlags::IGNORED) {
            self.written.retain(|(watch, _), _| *watch != key.0);
        } else if event.intersects(ends) {
            self.written.remove(&key);
        } else if event.contains(ReadFlags::MODIFY) && self.written.len() < MAX_WRITTEN {
            self.written.entry(key).or_insert(now);
        }
    }

    fn wake(&self, key: &InotifyWatchKey) {
        let subscribers = self.subscribers.get(key).into_iter();
        for wake in subscribers.flat_map(BTreeMap::values) {
            wake.notify_one();
        }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "a test needs some instant")]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_watch_is_removed_with_its_last_subscriber_once_no_subscription_is_in_progress() {
        let mut table = InotifySubscriberTable::default();
        let wake = Arc::default();
        let keys = [(7, None)];
        let [first, second] = [(); 2].map(|()| table.begin_subscription());
        table.end_subscription(first, &keys, &wake);
        table.unsubscribe(first, &keys);
        assert!(table.take_unused().is_empty());
        table.end_subscription(second, &keys, &wake);
        assert!(table.take_unused().is_empty());
        table.unsubscribe(second, &keys);
        assert_eq!(table.take_unused(), [7].into());
        assert!(table.subscribers.is_empty());
    }

    #[test]
    fn a_write_is_unfinished_until_the_file_is_closed_or_replaced() {
        let key: InotifyWatchKey = (7, Some("hosts".into()));
        let start = Instant::now();
        for end in [
            ReadFlags::CLOSE_WRITE,
            ReadFlags::MOVED_TO,
            ReadFlags::DELETE,
            ReadFlags::IGNORED,
            ReadFlags::QUEUE_OVERFLOW,
        ] {
            let mut table = InotifySubscriberTable::default();
            table.handle(key.clone(), ReadFlags::MODIFY, start);
            let later = start + Duration::from_secs(1);
            table.handle(key.clone(), ReadFlags::MODIFY, later);
            assert_eq!(table.written_since(&key), Some(start));
            table.handle(key.clone(), end, later);
            assert_eq!(table.written_since(&key), None, "{end:?}");
        }
    }
}
