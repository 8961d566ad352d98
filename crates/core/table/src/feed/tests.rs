//! Tests of feeds and their listeners.

use std::time::Duration;

use portolan_proto::Rdata;
use tokio::time::timeout;

use super::*;
use crate::{Annotation, SourceOrigin, TableLayerId};

#[test]
fn each_listener_receives_each_change_once() {
    let feed = RecordChangeFeed::default();
    let one = listen(&feed);
    let other = listen(&feed);
    feed.apply(&[change("a", 1), change("b", 2)]);
    assert_eq!(
        take_changes(&one),
        [("a".to_owned(), 1), ("b".to_owned(), 2)]
    );
    assert_eq!(take_changes(&one), []);
    feed.apply(&[change("a", 0)]);
    assert_eq!(take_changes(&one), [("a".to_owned(), 0)]);
    assert_eq!(take_changes(&other), [("b".to_owned(), 2)]);
}

#[test]
fn a_slow_listener_receives_only_the_latest_rows() {
    let feed = RecordChangeFeed::default();
    let slow = listen(&feed);
    feed.apply(&[change("a", 1), change("b", 1)]);
    slow.take();
    for count in [2, 0, 3] {
        feed.apply(&[change("a", count)]);
    }
    feed.apply(&[change("b", 2)]);
    feed.apply(&[change("b", 0)]);
    assert_eq!(
        take_changes(&slow),
        [("a".to_owned(), 3), ("b".to_owned(), 0)]
    );
}

#[test]
fn sources_added_and_removed_between_reads_leave_no_state() {
    let feed = RecordChangeFeed::default();
    let slow = listen(&feed);
    feed.apply(&[change("known", 1)]);
    slow.take();
    feed.apply(&[change("known", 0)]);
    for number in 0..1_000 {
        let name = number.to_string();
        feed.apply(&[change(&name, 1)]);
        feed.apply(&[change(&name, 2)]);
        feed.apply(&[change(&name, 0)]);
    }
    let kept = |feed: &RecordChangeFeed| feed.0.lock().pending[&slow.number].sources.len();
    assert_eq!(kept(&feed), 1);
    assert_eq!(take_changes(&slow), [("known".to_owned(), 0)]);
}

#[test]
fn a_late_listener_receives_the_current_state() {
    let feed = RecordChangeFeed::default();
    feed.apply(&[change("a", 1), change("b", 1)]);
    feed.apply(&[change("b", 0)]);
    let late = listen(&feed);
    feed.apply(&[change("c", 1)]);
    assert_eq!(
        take_changes(&late),
        [("a".to_owned(), 1), ("c".to_owned(), 1)]
    );
    // From now on it receives changes like any other listener.
    feed.apply(&[change("a", 0)]);
    assert_eq!(take_changes(&late), [("a".to_owned(), 0)]);
}

#[test]
fn nothing_is_kept_for_a_dropped_listener() {
    let feed = RecordChangeFeed::default();
    let gone = listen(&feed);
    let other = listen(&feed);
    drop(gone);
    feed.apply(&[change("a", 1)]);
    assert_eq!(feed.0.lock().pending.len(), 1);
    assert_eq!(take_changes(&other), [("a".to_owned(), 1)]);
}

#[tokio::test]
async fn listeners_are_notified_of_local_sources_only() {
    let feed = RecordChangeFeed::default();
    let changed = Arc::new(Notify::new());
    let listener = feed.subscribe(Arc::clone(&changed));
    let remote = RecordSource::Remote {
        member: "b#1".into(),
        key: 1,
        origin: Annotation(SourceOrigin::titled("container a on b")),
    };
    feed.apply(&[SourceRecordsUpdate {
        source: remote,
        ..change("a", 1)
    }]);
    let early = timeout(Duration::ZERO, changed.notified()).await;
    assert!(early.is_err(), "what another member says was handed on");
    assert_eq!(take_changes(&listener), []);
    feed.apply(&[change("a", 1)]);
    changed.notified().await;
    assert_eq!(take_changes(&listener), [("a".to_owned(), 1)]);
}

fn listen(feed: &RecordChangeFeed) -> RecordFeedSubscription {
    feed.subscribe(Arc::default())
}

/// Takes the listener's pending changes and returns each source with its number of rows.
fn take_changes(listener: &RecordFeedSubscription) -> Vec<(String, usize)> {
    listener
        .take()
        .into_iter()
        .map(|(source, rows)| (source.local().unwrap().name.to_string(), rows.len()))
        .collect()
}

/// Builds a change that sets the source `path` to `count` rows.
fn change(path: &str, count: u32) -> SourceRecordsUpdate {
    let row = |ttl| {
        RecordRow::new(
            "a.example".parse().unwrap(),
            Rdata::A([192, 0, 2, 1].into()),
            ttl,
        )
    };
    SourceRecordsUpdate {
        layer: TableLayerId(3),
        source: RecordSource::file(&crate::SourceKind::FILE, path.into()),
        rows: (0..count).map(row).collect(),
    }
}
