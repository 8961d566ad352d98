use std::collections::BTreeSet;

use portolan_proto::Rtype;

use super::cursor::SearchCursor;
use super::filter::HistoryFilter;
use super::merge::{MemberPage, merge};
use super::request::HistorySearch;
use super::scan::{ScanBounds, scan};
use super::top::{TopCounter, as_text};
use crate::entry::{QueryDetails, RecordedClient};
use crate::history::QueryHistory;
use crate::outcome::RecordedOutcome;
use crate::testing::{START_MS, details, find, history, record, record_with};

fn sample() -> QueryHistory {
    let mut history = history(1 << 20);
    for name in [
        "www.example.org",
        "example.org",
        "bücher.example",
        ".",
        "a\"b.test",
    ] {
        record(&mut history, 0, 1, name);
    }
    history
}

fn matching(filter: HistoryFilter) -> String {
    find(&sample().snapshot(), filter)
        .items
        .into_iter()
        .rev()
        .map(|item| item.name)
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn a_text_matches_any_part_of_a_name_in_either_form() {
    for (text, expected) in [
        ("EXAMPLE.org", "www.example.org. example.org."),
        ("w.ex", "www.example.org."),
        (".example.org.", "www.example.org."),
        ("bücher", "xn--bcher-kva.example."),
        ("ÜCH", "xn--bcher-kva.example."),
        ("bu\u{308}cher.exam", "xn--bcher-kva.example."),
        ("xn--bcher", "xn--bcher-kva.example."),
        ("a\"b", "a\\\"b.test."),
        ("a\\\"b", "a\\\"b.test."),
        ("w.w", ""),
        (".*", ""),
    ] {
        let filter = HistoryFilter {
            text: Some(text.to_owned()),
            ..HistoryFilter::default()
        };
        assert_eq!(matching(filter), expected, "{text}");
    }
}

#[test]
fn a_name_matches_only_itself() {
    for (name, expected) in [
        ("Example.org", "example.org."),
        ("bücher.example.", "xn--bcher-kva.example."),
        ("a\\\"b.test", "a\\\"b.test."),
        (".", "."),
        ("org", ""),
    ] {
        let filter = HistoryFilter {
            name: Some(name.to_owned()),
            ..HistoryFilter::default()
        };
        assert_eq!(matching(filter), expected, "{name}");
    }
}

#[test]
fn offline_time_can_be_left_out() {
    let mut history = history(1 << 20);
    let client = RecordedClient {
        address: [192, 0, 2, 1].into(),
        mac: None,
        name: None,
    };
    for source in ["ads", "offline"] {
        let details = QueryDetails {
            outcome: RecordedOutcome::Blocked,
            source,
            ..details()
        };
        record_with(&mut history, 0, &client, source, &details);
    }
    let filter = HistoryFilter {
        skips_offline: true,
        ..HistoryFilter::default()
    };
    let items = find(&history.snapshot(), filter).items;
    assert_eq!(Vec::from_iter(items.iter().map(|it| &it.name)), ["ads."]);
}

#[test]
fn outcome_type_and_time_must_all_match() {
    for (outcome, rtype, since_ms, expected) in [
        (RecordedOutcome::Cached, Rtype::A, START_MS, 5),
        (RecordedOutcome::Cached, Rtype::A, START_MS + 1, 0),
        (RecordedOutcome::Cached, Rtype::AAAA, START_MS, 0),
        (RecordedOutcome::Blocked, Rtype::A, START_MS, 0),
    ] {
        let mut search = HistorySearch::default();
        search.filter.outcome = Some(outcome);
        search.filter.rtype = Some(rtype.0);
        let ids = 0..u64::MAX;
        let found = scan(
            &sample().snapshot(),
            &search,
            &ScanBounds {
                ids,
                since_ms,
                ..ScanBounds::default()
            },
        );
        assert_eq!(found.entries, expected);
    }
}

#[test]
fn pages_are_exact_while_entries_are_added_counted_and_sealed_on_members_with_other_clocks() {
    let mut members = [
        ("", history(1 << 20), 0),
        ("attic", history(1 << 20), 3_600_000),
    ];
    for number in 0..3_000 {
        for (_, history, clock) in &mut members {
            record(
                history,
                *clock + number * 30,
                1,
                &format!("n{number}.example"),
            );
        }
    }
    let mut search = HistorySearch {
        limit: 170,
        ..HistorySearch::default()
    };
    let mut seen = BTreeSet::new();
    for round in 0.. {
        let pages = members
            .iter_mut()
            .map(|(key, history, clock)| {
                let ids = 0..search.after.position(key).unwrap_or(u64::MAX);
                let result = scan(
                    &history.snapshot(),
                    &search,
                    &ScanBounds {
                        ids,
                        ..ScanBounds::default()
                    },
                );
                for number in (0..3_000).step_by(10) {
                    record(
                        history,
                        *clock + 90_000 + round * 5_000,
                        1,
                        &format!("n{number}.example"),
                    );
                }
                MemberPage {
                    key: (*key).to_owned(),
                    name: Some((*key).to_owned()),
                    result,
                }
            })
            .collect();
        let page = merge(&search, pages);
        for item in page.items {
            assert!(item.id <= 3_000 && seen.insert((item.member, item.id)));
        }
        let Some(next) = page.next else { break };
        search.after = next.to_string().parse().unwrap();
    }
    assert_eq!(seen.len(), 6_000);
    assert!("0-1.x".parse::<SearchCursor>().is_err());
}

#[test]
fn the_most_frequent_values_survive_any_number_of_rare_ones() {
    let mut counter = TopCounter::default();
    counter.add(b"early", 2);
    for number in 0..50_000_u32 {
        counter.add(&number.to_be_bytes(), 1);
    }
    counter.add(b"early", 1);
    counter.add(b"late", 4);
    let top: Vec<_> = counter
        .finish(2, as_text)
        .into_iter()
        .map(|item| format!("{} {}", item.value, item.count))
        .collect();
    assert_eq!(top, ["late 4", "early 3"]);
}

#[test]
fn the_entries_of_a_copied_state_directory_are_shown_once() {
    let mut history = history(1 << 20);
    for number in 0..3 {
        record(&mut history, number, 1, &format!("n{number}.example"));
    }
    let search = HistorySearch {
        limit: 10,
        ..HistorySearch::default()
    };
    let bounds = ScanBounds {
        ids: 0..u64::MAX,
        ..ScanBounds::default()
    };
    let pages = ["", "attic"].map(|key| MemberPage {
        key: key.to_owned(),
        name: None,
        result: scan(&history.snapshot(), &search, &bounds),
    });
    assert_eq!(merge(&search, pages.into()).items.len(), 3);
}
