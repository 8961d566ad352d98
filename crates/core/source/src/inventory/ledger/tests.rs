use portolan_table::{ItemFacts, ItemState};

use super::*;
use crate::fixture::{LAYER, item, row, settings};

const HOLD: Duration = Duration::from_secs(5);

#[test]
fn only_what_differs_is_sent() {
    let mut lab = Lab::new();
    assert_eq!(lab.list([item("a", 1), item("b", 2)]), "a=1 b=2");
    assert_eq!(lab.list([item("a", 1), item("b", 2)]), "");
    assert_eq!(lab.list([item("a", 1), item("b", 3)]), "b=3");
}

#[test]
fn new_facts_are_sent_although_the_rows_stay() {
    let mut lab = Lab::new();
    lab.list([item("a", 1)]);
    let mut unhealthy = item("a", 1);
    unhealthy.source = unhealthy.source.with_facts(ItemFacts {
        state: ItemState::Unhealthy,
        ..ItemFacts::default()
    });
    lab.ledger.put(unhealthy, &mut |_| Ok(()), lab.now).unwrap();
    let changes = lab.ledger.take_changes();
    let state = changes[0].source.local().unwrap().facts().state;
    assert_eq!((changes.len(), state), (1, ItemState::Unhealthy));
}

#[test]
fn an_item_that_disappears_is_held_unless_it_returns() {
    let mut lab = Lab::new();
    lab.list([item("a", 1), item("b", 2)]);
    assert_eq!(lab.list([]), "a=1:Removed b=2:Removed");
    assert_eq!(lab.wait(HOLD / 2), "");
    assert_eq!(lab.list([item("a", 1)]), "a=1");
    assert_eq!(lab.wait(HOLD / 2), "b");
    assert_eq!(lab.ledger.next_expiry(), None);

    lab.list([]);
    assert_eq!(lab.wait(HOLD), "a");
    assert_eq!(lab.ledger.bytes(), 0);
}

#[test]
fn an_item_in_doubt_keeps_the_rows_that_are_known_under_its_id() {
    let with_id = |name, last, id: &str| {
        let mut item = item(name, last);
        item.source.id = id.into();
        item
    };
    let nameless = |id| Item {
        rows: Vec::new(),
        is_in_doubt: true,
        ..with_id("nameless", 0, id)
    };
    let mut lab = Lab::new();
    lab.list([with_id("a", 1, "10")]);
    lab.ledger.insert(with_id("b", 2, "11"), Tenure::Stored);

    let list = || [nameless("1"), nameless("10"), nameless("11")];
    assert_eq!(lab.list(list()), "a=1:SourceAway b=2:SourceAway");
    lab.ledger.forget_earlier(&|_| true);
    assert_eq!(lab.list(list()), "");
    assert_eq!(lab.list([with_id("a", 1, "10")]), "a=1 b");
}

#[test]
fn an_item_that_gets_a_reason_is_held_and_then_keeps_only_that() {
    let stopped = || {
        let reason = NoRowsReason::Other {
            name: row("a", 1).owner,
            why: "it is stopped".to_owned(),
            remedy: "Start it.".to_owned(),
        };
        Item::without_rows(item("a", 1).source, LAYER, reason)
    };
    let mut lab = Lab::new();
    lab.list([item("a", 1)]);
    assert_eq!(lab.list([stopped()]), "a=1:Removed");
    lab.wait(HOLD / 2);
    lab.list([stopped()]);
    assert_eq!(lab.wait(HOLD / 2), "a");
    assert_eq!(lab.ledger.reasons().count(), 1);
    assert_eq!(lab.list([]), "");
    assert_eq!(lab.ledger.reasons().count(), 0);
}

#[test]
fn a_group_that_is_out_of_reach_keeps_its_items() {
    for (marks_doubt, expected) in [(true, "a=1:SourceAway"), (false, "")] {
        let mut lab = Lab::new();
        lab.ledger.marks_doubt = marks_doubt;
        lab.list([item("a", 1)]);
        lab.ledger.set_away(&"lab".into(), true);
        assert_eq!(lab.list([]), expected);
        assert_eq!(lab.wait(100 * HOLD), "");
        lab.ledger.set_away(&"lab".into(), false);
        assert_eq!(lab.list([]), "a=1:Removed");
    }
}

#[test]
fn earlier_items_stay_until_they_are_reported_or_forgotten() {
    let mut lab = Lab::new();
    lab.ledger.restore(item("a", 1), &mut |_| Ok(())).unwrap();
    lab.ledger.restore(item("b", 2), &mut |_| Ok(())).unwrap();
    lab.ledger.insert(item("c", 3), Tenure::Inherited);
    assert_eq!(lab.list([]), "a=1:SourceAway b=2:SourceAway c=3");
    assert_eq!(lab.list([item("a", 1)]), "a=1");
    lab.ledger.forget_earlier(&|_| true);
    assert_eq!(lab.wait(Duration::ZERO), "b c");
    assert!(!lab.ledger.has_doubt());
}

#[test]
fn an_earlier_item_can_lose_some_of_its_names() {
    let mut lab = Lab::new();
    let mut earlier = item("a", 1);
    earlier.rows.push(row("gone", 2));
    lab.ledger.insert(earlier, Tenure::Inherited);
    lab.list([item("gone", 3)]);
    let gone = row("gone", 0).owner;
    lab.ledger.forget_earlier_names(&|name| *name == gone);
    assert_eq!(lab.wait(Duration::ZERO), "a=1");
}

#[test]
fn earlier_items_follow_the_address_of_the_host() {
    let address = |last| IpAddr::from([192, 0, 2, last]);
    let mut lab = Lab::new();
    lab.ledger.set_host(&[address(1)]);
    lab.list([item("a", 1), item("b", 2)]);

    // Neither a successor without an address nor one with another family loses the name.
    let ipv6 = "2001:db8::1".parse().unwrap();
    for (host, expected) in [
        (vec![], "a=0 b=2"),
        (vec![ipv6], "a b=2"),
        (vec![ipv6, address(8), address(9)], "a=8=9 b=2"),
    ] {
        let mut successor = Lab::new();
        for (item, _) in lab.ledger.lasting_items() {
            successor.ledger.insert(item, Tenure::Inherited);
        }
        lab = successor;
        lab.ledger.set_host(&host);
        let changes = lab.ledger.take_changes();
        assert!(changes.iter().all(|change| !change.rows.is_empty()));
        assert_eq!(crate::fixture::summary(&changes), expected);
    }
}

#[test]
fn known_names_stay_when_new_ones_do_not_fit() {
    let file = |names: &[&str]| Item {
        rows: names.iter().map(|name| row(name, 1)).collect(),
        ..item("file", 1)
    };
    let mut lab = Lab::new();
    lab.list([item("a", 1), file(&["x"])]);
    lab.room = lab.ledger.name_bytes;
    let list = [item("a", 2), file(&["v", "w", "x"]), item("b", 3)];
    assert_eq!(lab.list(list), "a=2 file=1=1");
    assert_eq!(lab.refused, ["file", "b"]);
}

#[test]
fn an_item_whose_names_all_fit_is_not_refused() {
    let mut lab = Lab::new();
    lab.room = lab.ledger.name_bytes;
    assert_eq!(lab.list([item("a", 1)]), "a=1");
    assert!(lab.refused.is_empty());
}

#[test]
fn an_item_is_not_held_without_room_for_that() {
    let mut lab = Lab::new();
    lab.list([item("a", 1)]);
    lab.room = 0;
    assert_eq!(lab.list([]), "a");
}

/// A ledger with its clock and its memory.
struct Lab {
    ledger: ItemLedger,
    now: Instant,
    room: usize,
    refused: Vec<String>,
}

impl Lab {
    fn new() -> Self {
        Self {
            ledger: ItemLedger::new(&settings()),
            now: portolan_runtime::clock::now(),
            room: usize::MAX,
            refused: Vec::new(),
        }
    }

    /// Reports a complete list, and returns the changes.
    fn list(&mut self, items: impl IntoIterator<Item = Item>) -> String {
        let spend = &mut |bytes| {
            self.room = self.room.checked_sub(bytes).ok_or(NotEnoughMemory {
                limit_mib: 64,
                free_mib: 0,
            })?;
            Ok(())
        };
        self.ledger.begin_list();
        for item in items {
            if let Err(refusal) = self.ledger.put(item, spend, self.now) {
                self.refused.push(refusal.source.name.to_string());
            }
        }
        self.ledger.end_list(spend, self.now);
        self.wait(Duration::ZERO)
    }

    /// Lets time pass, and returns the changes.
    fn wait(&mut self, time: Duration) -> String {
        self.now += time;
        self.ledger.expire(self.now);
        crate::fixture::summary(&self.ledger.take_changes())
    }
}
