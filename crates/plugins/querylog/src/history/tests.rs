use std::sync::Arc;

use proptest::prelude::*;

use super::chunk::SealedChunk;
use super::*;
use crate::entry::{QueryDetails, RecordedClient};
use crate::outcome::RecordedOutcome;
use crate::search::filter::HistoryFilter;
use crate::testing::{
    START_MS, WEEK, details, find, history, names, of_client, record, record_with,
};

const SMALL: u64 = 256 << 10;
const DEFAULT: u64 = 8 << 20;

#[test]
fn repeats_make_one_entry_a_minute_with_exact_counts() {
    let mut history = history(DEFAULT);
    for number in 0..29_000 {
        record(&mut history, number * 100, 9, "tv.example");
        record(
            &mut history,
            number * 100,
            1,
            &format!("n{}.example", number / 7),
        );
        history.seal(START_MS + number * 100);
        history.expire(START_MS + number * 100);
    }
    let found = find(&history.snapshot(), of_client("192.0.2.9"));
    assert_eq!((found.entries, found.queries), (49, 29_000));
    let oldest = found.items.last().unwrap();
    assert_eq!(oldest.count, 600);
    assert_eq!(oldest.time, "2027-01-15T08:00:00.000Z");
    assert_eq!(oldest.last_time, "2027-01-15T08:00:59.900Z");
}

#[test]
fn recent_entries_are_encoded_again_only_after_a_change() {
    let mut history = history(DEFAULT);
    let chunk = |history: &QueryHistory| Arc::clone(&history.snapshot()[0].chunks[0]);
    let counts = |history: &QueryHistory| {
        let found = find(&history.snapshot(), HistoryFilter::default());
        (found.entries, found.queries)
    };
    record(&mut history, 0, 1, "a.example");
    assert!(Arc::ptr_eq(&chunk(&history), &chunk(&history)));
    record(&mut history, 1, 1, "a.example");
    assert_eq!(counts(&history), (1, 2));
    record(&mut history, 2, 1, "b.example");
    assert_eq!(counts(&history), (2, 3));

    let before = chunk(&history);
    history.set_source(history.last_id(), "a list");
    assert_ne!(chunk(&history).as_bytes(), before.as_bytes());
}

#[test]
fn another_client_name_type_or_outcome_is_not_a_repeat() {
    let mut history = history(SMALL);
    let client = RecordedClient {
        address: [192, 0, 2, 1].into(),
        mac: None,
        name: None,
    };
    let blocked = QueryDetails {
        outcome: RecordedOutcome::Blocked,
        ..details()
    };
    let ipv6 = QueryDetails {
        qtype: portolan_proto::Rtype::AAAA,
        ..details()
    };
    for _ in 0..2 {
        record(&mut history, 0, 1, "a.example");
        record(&mut history, 0, 2, "a.example");
        record(&mut history, 0, 1, "b.example");
        record_with(&mut history, 0, &client, "a.example", &blocked);
        record_with(&mut history, 0, &client, "a.example", &ipv6);
    }
    let found = find(&history.snapshot(), HistoryFilter::default());
    assert_eq!((found.entries, found.queries), (5, 10));
}

#[test]
fn random_names_of_one_client_stay_within_the_limit_and_spare_other_clients() {
    let mut history = history(SMALL);
    // This is twenty times what fits. A million names are five times what fits by default.
    for number in 0..100_000_u64 {
        if number % 200 == 0 {
            record(&mut history, number, 1, &format!("n{number}.example"));
            assert!(history.size() < 3 * (256 << 10) / 4, "{}", history.size());
        }
        let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        record(&mut history, number, 66, &format!("{random:x}.example"));
    }
    let snapshot = history.snapshot();
    assert!(snapshot.len() < 64, "{}", snapshot.len());
    assert_eq!(find(&snapshot, of_client("192.0.2.1")).entries, 500);
    let flood = find(&snapshot, of_client("192.0.2.66"));
    assert!(flood.entries > 3_000, "{}", flood.entries);
    assert_eq!(flood.items[0].id, history.last_id());
}

#[test]
fn without_a_dominant_client_the_oldest_entries_go() {
    let mut history = history(SMALL);
    for (number, host) in (0..20_000).zip((1..=4).cycle()) {
        record(&mut history, number, host, &format!("n{number}.example"));
    }
    let mut ids = Vec::new();
    for segment in history.snapshot() {
        ids.extend(
            segment
                .chunks
                .iter()
                .flat_map(|it| it.rows())
                .map(|row| row.id),
        );
    }
    assert!((3_000..10_000).contains(&ids.len()), "{}", ids.len());
    assert_eq!(ids, Vec::from_iter(ids[0]..=20_000));
}

#[test]
#[ignore = "needs cpu-time"]
fn an_entry_needs_at_most_30_bytes_with_10_000_distinct_names() {
    // All queries within a few seconds, and spread over four days.
    for queries_per_second in [50_000, 0] {
        let mut history = history(DEFAULT);
        for (number, host) in (0..130_000_u64).zip((1..=13).cycle()) {
            let offset_ms = (number * 1_000).checked_div(queries_per_second);
            let name = format!("host{}.site{}.example.org", number % 10_000, number % 100);
            record(
                &mut history,
                offset_ms.unwrap_or(number * 2_600),
                host,
                &name,
            );
        }
        assert_eq!(history.entry_count(), 130_000);
        assert!(history.size() <= 30 * 130_000, "{}", history.size());
    }
}

#[test]
fn entries_older_than_max_age_are_removed() {
    let mut history = history(SMALL);
    let day_ms = 86_400_000;
    for day in 0..4 {
        record(&mut history, day * day_ms, 1, &format!("day{day}.example"));
    }
    history.seal(START_MS + 7 * day_ms);
    history.expire(START_MS + 7 * day_ms);
    assert_eq!(history.entry_count(), 4);
    history.seal(START_MS + 8 * day_ms + 1);
    history.expire(START_MS + 8 * day_ms + 1);
    assert_eq!(
        names(&history.snapshot()),
        ["day3.example.", "day2.example."]
    );
    history.seal(START_MS + 11 * day_ms);
    history.expire(START_MS + 11 * day_ms);
    assert_eq!((history.entry_count(), history.size()), (0, 0));
}

#[test]
fn lowering_the_limit_keeps_the_newest_entries_that_fit() {
    let mut history = history(DEFAULT);
    for number in 0..20_000 {
        record(&mut history, number, 1, &format!("n{number}.example"));
    }
    history.seal(START_MS + 600_000);
    history.expire(START_MS + 600_000);
    history.set_limits(HistoryLimits::new(SMALL, WEEK));
    assert!((64 << 10..=128 << 10).contains(&history.size()));
    assert_eq!(names(&history.snapshot())[0], "n19999.example.");
}

#[test]
fn restored_entries_come_before_the_current_ones_and_are_not_duplicated() {
    let mut stored = history(SMALL);
    let mut current = history(SMALL);
    record(&mut stored, 0, 1, "old.example");
    record(&mut current, 0, 1, "old.example");
    record(&mut current, 5, 1, "new.example");
    current.restore(stored.snapshot(), 1, None, START_MS);
    record(&mut current, 9, 1, "newest.example");
    let items = find(&current.snapshot(), HistoryFilter::default()).items;
    assert!(items.is_sorted_by(|a, b| a.id > b.id));
    let expected = ["newest.example.", "new.example.", "old.example."];
    assert_eq!(names(&current.snapshot()), expected);
}

proptest! {
    #[test]
    fn a_chunk_with_a_valid_checksum_and_wrong_contents_causes_no_panic(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut history = history(SMALL);
        record(&mut history, 0, 1, "xn--bcher-kva.example");
        record(&mut history, 7, 2, ".");
        let mut bytes = history.snapshot()[0].chunks[0].as_bytes().to_vec();
        for (index, byte) in changes {
            *index.get_mut(&mut bytes) = byte;
        }
        if let Some(chunk) = SealedChunk::from_bytes(&bytes, crc32fast::hash(&bytes)) {
            let chunks = vec![Arc::new(chunk)];
            let segments = vec![HistorySegment { number: 0, chunks }];
            history.restore(segments, 1, None, START_MS);
            find(&history.snapshot(), HistoryFilter::default());
            history.seal(u64::MAX / 2);
            history.expire(u64::MAX / 2);
            history.remove_clients(|_| true);
            record(&mut history, 9, 1, "new.example");
            prop_assert_eq!(&names(&history.snapshot())[0], "new.example.");
        }
    }
}
