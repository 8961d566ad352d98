//! Simulates members that change settings, meet in pairs, lose their state and restore backups.

use std::collections::{BTreeMap, BTreeSet};

use portolan_runtime::clock::now;
use proptest::prelude::*;

use super::*;

const MEMBERS: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Set(u8),
    Delete(u8),
    Meet(usize),
    LoseState,
    Backup,
    Restore,
}

/// The settings of a member, and the values that have reached it directly or through others.
#[derive(Clone, Default)]
struct Member {
    map: SettingsSnapshot,
    seen: BTreeSet<String>,
}

/// Exchanges the differences of two members once.
fn meet(members: &mut [Member], one: usize, other: usize) {
    for (from, to) in [(one, other), (other, one)] {
        let now = now();
        let Member { map, seen } = members[from].clone();
        let records = map.differences(members[to].map.checksums(), now);
        let entries = records
            .into_iter()
            .map(|it| SettingEntry::new(it, false, now));
        members[to].map.merge(entries, now);
        members[to].seen.extend(seen);
    }
}

fn change(member: &mut Member, key: u8, value: Option<String>, clock: u64) {
    let record = SettingRecord {
        key: key.to_string(),
        value,
        ..SettingRecord::default()
    };
    let entry = SettingEntry::new(member.map.stamp(record, clock), true, now());
    member.map.merge([entry], now());
}

/// Runs the steps and lets all members meet until they agree. Returns their settings, and for each
/// key the values that were written, each with whether a member had seen it when it changed the
/// key.
fn run(
    steps: &[(usize, Step)],
    clock: impl Fn(usize) -> u64,
) -> (SettingsSnapshot, BTreeMap<u8, Vec<(String, bool)>>) {
    let mut members = vec![Member::default(); MEMBERS];
    let mut backups = members.clone();
    let mut written: BTreeMap<u8, Vec<(String, bool)>> = BTreeMap::new();
    let mut deleted: Vec<(u8, String)> = Vec::new();
    for (time, &(at, step)) in steps.iter().enumerate() {
        let member = &mut members[at];
        match step {
            Step::Delete(key) if member.map.get(&key.to_string(), now()).is_none() => {}
            Step::Set(key) | Step::Delete(key) => {
                let values = written.entry(key).or_default();
                for (value, is_replaced) in &mut *values {
                    *is_replaced |= member.seen.contains(value);
                }
                let value = matches!(step, Step::Set(_)).then(|| time.to_string());
                member.seen.extend(value.clone());
                if value.is_none()
                    && let Some(old) = member.map.get(&key.to_string(), now())
                {
                    deleted.push((key, old.value.to_owned()));
                }
                values.extend(value.clone().map(|value| (value, false)));
                change(member, key, value, clock(time));
            }
            Step::Meet(other) => meet(&mut members, at, other),
            Step::LoseState => *member = Member::default(),
            Step::Backup => backups[at] = member.clone(),
            Step::Restore => *member = backups[at].clone(),
        }
    }
    for at in (0..MEMBERS).cycle().take(4 * MEMBERS) {
        meet(&mut members, at, (at + 1) % MEMBERS);
    }
    let Member { map, seen } = members.swap_remove(0);
    assert!(
        members
            .iter()
            .all(|it| it.map.checksums() == map.checksums())
    );
    // A deletion may be lost with the only member that has it.
    let has_loss = steps
        .iter()
        .any(|(_, step)| matches!(step, Step::LoseState | Step::Restore));
    if !has_loss {
        for (key, old) in &deleted {
            let value = map.get(&key.to_string(), now()).map(|it| it.value);
            assert_ne!(value, Some(&**old), "a deleted value has returned");
        }
    }
    // The other values were lost with the only copy.
    for values in written.values_mut() {
        values.retain(|(value, _)| seen.contains(value));
    }
    (map, written)
}

fn steps() -> impl Strategy<Value = Vec<(usize, Step)>> {
    let step = prop_oneof![
        3 => (0..2_u8).prop_map(Step::Set),
        3 => (0..2_u8).prop_map(Step::Delete),
        4 => (0..MEMBERS).prop_map(Step::Meet),
        1 => Just(Step::LoseState),
        1 => Just(Step::Backup),
        1 => Just(Step::Restore),
    ];
    prop::collection::vec((0..MEMBERS, step), 0..30)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn members_agree_whatever_their_clocks_show(steps in steps(), clocks in any::<[u8; 30]>()) {
        run(&steps, |time| clocks[time].into());
    }

    #[test]
    fn with_right_clocks_the_last_value_stays_unless_it_was_seen_and_deleted(steps in steps()) {
        let (map, written) = run(&steps, |time| 1_000 * (time as u64 + 1));
        for (key, values) in written {
            if let Some((last, false)) = values.last() {
                let value = map.get(&key.to_string(), now()).map(|it| it.value);
                prop_assert_eq!(value, Some(&**last));
            }
        }
    }
}

#[test]
fn an_old_deletion_does_not_remove_a_new_value_even_with_a_wrong_clock() {
    use Step::{Delete, LoseState, Meet, Set};
    let steps = [
        (0, Set(0)),
        (0, Delete(0)),
        (0, Meet(1)),
        (1, LoseState),
        (1, Set(0)),
    ];
    let (map, _) = run(&steps, |time| if time < 3 { 1_000 } else { 0 });
    assert_eq!(map.get("0", now()).unwrap().value, "4");
}

#[test]
fn a_restored_backup_does_not_revive_a_deleted_value() {
    use Step::{Backup, Delete, Meet, Restore, Set};
    let steps = [
        (0, Set(0)),
        (0, Backup),
        (0, Meet(1)),
        (1, Set(0)),
        (1, Meet(2)),
        (2, Delete(0)),
        (0, Restore),
    ];
    assert_eq!(run(&steps, |_| 0).0.get("0", now()), None);
}

#[test]
fn a_value_that_was_raised_above_an_old_deletion_is_removed_by_a_new_one() {
    use Step::{Delete, Meet, Set};
    let start = [(1, Set(0)), (0, Set(0)), (0, Meet(2))];
    let old = [(1, Delete(0)), (1, Meet(2))];
    let new = [(0, Delete(0))];
    for steps in [[&start[..], &old, &new], [&start, &new, &old]] {
        let (map, _) = run(&steps.concat(), |time| 1_000 * (time as u64 + 1));
        assert_eq!(map.get("0", now()), None);
    }
}

#[test]
fn a_deletion_also_removes_a_value_that_had_lost_to_the_deleted_one() {
    use Step::{Delete, Meet, Set};
    let steps = [
        (1, Set(0)),
        (1, Meet(2)),
        (0, Set(0)),
        (1, Meet(0)),
        (0, Delete(0)),
        (0, Meet(2)),
    ];
    let (map, _) = run(&steps, |time| 1_000 * (time as u64 + 1));
    assert_eq!(map.get("0", now()), None);
}

#[test]
fn a_deletion_spares_an_unseen_value_after_any_number_of_changes() {
    use Step::{Delete, Meet, Set};
    let mut steps = vec![(0, Set(0)); 40];
    steps.extend([(0, Meet(1)), (0, Set(0)), (1, Delete(0))]);
    let (map, _) = run(&steps, |time| 1_000 * (time as u64 + 1));
    assert_eq!(map.get("0", now()).unwrap().value, "41");
}
