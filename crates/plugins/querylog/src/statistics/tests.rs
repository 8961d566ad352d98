//! Tests of the statistics, through the history that feeds them.

use std::time::Duration;

use portolan_clients::ClientDirectory;

use super::report::{StatisticsReport, sum, total};
use super::*;
use crate::entry::{QueryDetails, RecordedClient};
use crate::history::QueryHistory;
use crate::limits::HistoryLimits;
use crate::store::SegmentReadError;
use crate::testing::{START_MS, details, history, record, record_with};

const FIRST_SAMPLE: &[u8] = include_bytes!("../../samples/statistics-v1");
const SAMPLE: &[u8] = include_bytes!("../../samples/statistics-v2");

/// Returns a history with two cache hits, and a blocked query of another client an hour later.
fn sample() -> QueryHistory {
    let mut history = history(1 << 20);
    record(&mut history, 0, 1, "a.example");
    record(&mut history, 1, 1, "a.example");
    let client = RecordedClient {
        address: [192, 0, 2, 2].into(),
        mac: None,
        name: Some("tv"),
    };
    let blocked = QueryDetails {
        outcome: RecordedOutcome::Blocked,
        ..details()
    };
    record_with(&mut history, HOUR_MS, &client, "ads.example", &blocked);
    history
}

fn report(history: &QueryHistory, hours: usize, hours_after_start: u64) -> StatisticsReport {
    let now_ms = START_MS + hours_after_start * HOUR_MS;
    history.statistics(now_ms).report(hours, now_ms)
}

fn totals(report: &StatisticsReport) -> Vec<u64> {
    report.hours.iter().map(total).collect()
}

#[test]
fn counts_stay_right_when_the_log_has_wrapped() {
    let mut history = history(256 << 10);
    for number in 0..30_000 {
        let name = if number % 3 == 0 {
            "often.example".to_owned()
        } else {
            format!("n{number}.example")
        };
        record(&mut history, number * 100, 1, &name);
    }
    assert!(history.entry_count() < 15_000);
    let report = report(&history, 24, 1);
    assert_eq!(total(&sum(&report.hours)), 30_000);
    assert_eq!(
        (&*report.names[0].value, report.names[0].count),
        ("often.example.", 10_000)
    );
    assert_eq!(
        report.activity(&ClientDirectory::default())[0].queries,
        30_000
    );
}

#[test]
fn names_and_clients_end_with_max_age_and_counts_last_90_days() {
    let history = sample();
    assert_eq!(
        report(&history, MAX_HOURS, 6 * 24)
            .activity(&ClientDirectory::default())
            .len(),
        2
    );
    let late = report(&history, MAX_HOURS, 89 * 24);
    assert!(
        late.names.is_empty()
            && late.blocked_names.is_empty()
            && late.activity(&ClientDirectory::default()).is_empty()
    );
    assert_eq!(total(&sum(&late.hours)), 3);
    assert_eq!(total(&sum(&report(&history, usize::MAX, 91 * 24).hours)), 0);
}

#[test]
fn the_size_stops_growing() {
    let mut history = QueryHistory::new(HistoryLimits::new(1 << 20, Duration::MAX));
    for hour in 0..2_400 {
        for number in 0..4 {
            record(
                &mut history,
                hour * HOUR_MS,
                1,
                &format!("n{number}.h{hour}.example"),
            );
        }
    }
    let statistics = history.statistics(START_MS + 2_400 * HOUR_MS);
    assert_eq!(
        (statistics.hours.len(), statistics.rankings.len()),
        (MAX_HOURS, MAX_RANKINGS)
    );
    assert!(
        statistics
            .rankings
            .values()
            .all(|day| day.names.len() <= ranking::KEPT_NAMES)
    );
}

#[test]
fn each_query_counts_once_after_a_restart_with_or_without_the_file() {
    let stored = sample();
    for file in [Some(Statistics::decode(SAMPLE).unwrap()), None] {
        let mut restarted = history(1 << 20);
        record(&mut restarted, 2 * HOUR_MS, 1, "early.example");
        restarted.restore(stored.snapshot(), 2, file, START_MS + 2 * HOUR_MS);
        assert_eq!(totals(&report(&restarted, 3, 2)), [2, 1, 1]);
    }
}

#[test]
fn entries_from_a_clock_that_was_ahead_erase_no_ranking_at_a_restart() {
    let mut stored = sample();
    let now_ms = START_MS + HOUR_MS;
    for repeat in 0..2 {
        record(&mut stored, 9_000 * HOUR_MS + repeat, 1, "future.example");
    }
    for file in [Some(stored.statistics(now_ms)), None] {
        let mut restarted = history(1 << 20);
        restarted.restore(stored.snapshot(), 2, file, now_ms);
        let report = report(&restarted, 2, 1);
        assert_eq!((report.names.len(), report.blocked_names.len()), (1, 1));
    }
}

#[test]
fn without_entries_early_queries_count_once_and_an_unknown_client_clears_nothing() {
    let mut history = QueryHistory::new(HistoryLimits {
        keeps_entries: false,
        ..HistoryLimits::new(1 << 20, Duration::MAX)
    });
    record(&mut history, 2 * HOUR_MS, 1, "early.example");
    let now_ms = START_MS + 2 * HOUR_MS;
    history.measure(now_ms, 1_000, true);
    history.restore(Vec::new(), 0, Statistics::decode(SAMPLE).ok(), now_ms);
    let saved = history.statistics(now_ms);
    history.restore(Vec::new(), 0, Some(saved), now_ms);
    history.remove_clients(|_| false);
    let report = report(&history, 3, 2);
    assert_eq!(totals(&report), [2, 1, 1]);
    assert_eq!(
        (report.measurements.safe_search, report.names.len()),
        (2, 2)
    );
}

#[test]
fn clearing_a_client_removes_its_names_and_counts() {
    let mut history = sample();
    history.remove_clients(|client| RecordedClient::device(client) == b"tv");
    let rest = report(&history, 2, 1);
    assert_eq!(
        (
            totals(&rest),
            rest.names[0].count,
            rest.activity(&ClientDirectory::default()).len()
        ),
        (vec![2, 0], 2, 1)
    );
    assert!(rest.blocked_names.is_empty());
    history.clear();
    assert_eq!(history.statistics(START_MS).encode(), None);
}

#[test]
fn the_first_format_is_read_whole() {
    let read = Statistics::decode(FIRST_SAMPLE).unwrap();
    let expected = sample().statistics(START_MS + HOUR_MS);
    assert_eq!(read.encode(), expected.encode());
}

#[test]
fn the_current_format_is_read_and_written_and_damage_is_noticed() {
    let mut history = sample();
    history.measure(START_MS, 1_000, false);
    history.measure(START_MS + HOUR_MS, 4_000, true);
    let measurements = report(&history, 2, 1).measurements;
    assert_eq!(
        (measurements.mean_duration_ms(), measurements.safe_search),
        (Some(2.5), 1)
    );
    assert_eq!(
        history.statistics(START_MS + HOUR_MS).encode().unwrap(),
        SAMPLE
    );
    assert_eq!(
        Statistics::decode(SAMPLE).unwrap().encode().unwrap(),
        SAMPLE
    );
    for position in 0..SAMPLE.len() {
        let mut damaged = SAMPLE.to_vec();
        damaged[position] ^= 2;
        let error = Statistics::decode(&damaged).unwrap_err();
        assert_eq!(
            matches!(error, SegmentReadError::UnknownVersion(0)),
            position == 7
        );
        assert!(Statistics::decode(&SAMPLE[..position]).is_err());
    }
}
