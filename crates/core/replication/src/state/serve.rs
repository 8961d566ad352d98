//! Derives the table changes for other members' records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use portolan_proto::Name;
use portolan_table::{HoldReason, RecordRow, SourceOrigin};

use super::member::{MemberPresence, RemoteMember};
use super::{RecordWithdrawalReason, RemoteRecordChange, ReplicationActions, ReplicationNotice};
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::wire::SourceRecords;
use crate::{RecordRejection, validate};

/// The number of rejected records per reason.
pub type RecordRejectionCounts = BTreeMap<RecordRejection, usize>;

/// Returns the valid rows, and counts the others in `refused`.
pub(super) fn retain_valid(
    rows: Vec<RecordRow>,
    zones: &[Name],
    refused: &mut RecordRejectionCounts,
) -> Vec<RecordRow> {
    let mut fits = |row: &RecordRow| match validate::check(row, zones) {
        Ok(()) => true,
        Err(why) => {
            *refused.entry(why).or_default() += 1;
            false
        }
    };
    rows.into_iter().filter(|row| fits(row)).collect()
}

/// Returns the valid rows of a source.
pub(super) fn valid_rows(source: &SourceRecords, zones: &[Name]) -> Vec<RecordRow> {
    source
        .rows
        .iter()
        .filter(|row| validate::check(row, zones).is_ok())
        .cloned()
        .collect()
}

/// Returns a member's rows in the form in which they are in the table.
pub(super) fn as_served(member: &RemoteMember, rows: Vec<RecordRow>) -> Vec<RecordRow> {
    if member.is_held {
        rows.into_iter()
            .map(|row| row.held(HoldReason::MemberDown))
            .collect()
    } else {
        rows
    }
}

/// Returns whether a member has records and all of them are invalid.
pub(super) fn is_ignored(member: &RemoteMember, rules: &ReplicationRules) -> bool {
    member.set.records() > 0
        && member
            .set
            .sources()
            .values()
            .flat_map(|source| &source.rows)
            .all(|row| validate::check(row, &rules.allowed_zones).is_err())
}

/// Adds a notice for each reason why records of a member were rejected.
pub(super) fn report_refused(
    member: &MemberId,
    refused: RecordRejectionCounts,
    actions: &mut ReplicationActions,
) {
    for (why, records) in refused {
        let member = member.clone();
        actions.notices.push(ReplicationNotice::Refused {
            member,
            records,
            why,
        });
    }
}

/// Emits table changes for a member's changed sources.
pub(super) fn emit_changed(
    id: &MemberId,
    member: &RemoteMember,
    changed: BTreeSet<u64>,
    rules: &ReplicationRules,
    actions: &mut ReplicationActions,
) {
    let mut refused = RecordRejectionCounts::new();
    for key in changed {
        let source = member.set.sources().get(&key);
        let rows = source.map(|source| source.rows.clone()).unwrap_or_default();
        let rows = retain_valid(rows, &rules.allowed_zones, &mut refused);
        if member.served {
            let origin = source
                .map(|source| source.origin.clone())
                .unwrap_or_default();
            emit(id, key, origin, as_served(member, rows), actions);
        }
    }
    report_refused(id, refused, actions);
}

/// Serves, holds or withdraws a member's records if a change in its membership state requires that.
pub(super) fn reconcile(
    id: &MemberId,
    member: &mut RemoteMember,
    rules: &ReplicationRules,
    now: Instant,
    actions: &mut ReplicationActions,
) {
    let should_serve = member.should_serve(now);
    let should_hold = member.should_hold(now);
    if (member.served, member.is_held) == (should_serve, should_hold) {
        return;
    }
    if should_serve {
        member.served = true;
        member.is_held = should_hold;
        for (key, source) in member.set.sources() {
            let rows = as_served(member, valid_rows(source, &rules.allowed_zones));
            if !rows.is_empty() {
                emit(id, *key, source.origin.clone(), rows, actions);
            }
        }
    } else {
        let why = withdrawal_reason(member, now);
        withdraw(id, member, why, actions);
    }
}

/// Returns the reason for a withdrawal that follows from a member's state.
pub(super) fn withdrawal_reason(member: &RemoteMember, now: Instant) -> RecordWithdrawalReason {
    match member.presence {
        MemberPresence::Online(_) if member.is_silent(now) => RecordWithdrawalReason::Silent,
        MemberPresence::Online(_) => RecordWithdrawalReason::Outdated,
        MemberPresence::Failed { .. } => RecordWithdrawalReason::Failed,
        MemberPresence::Leaving(_) => RecordWithdrawalReason::Left,
    }
}

/// Withdraws all records of a member, if they are served.
pub(super) fn withdraw(
    id: &MemberId,
    member: &mut RemoteMember,
    why: RecordWithdrawalReason,
    actions: &mut ReplicationActions,
) {
    member.hold = None;
    member.is_held = false;
    if !std::mem::take(&mut member.served) {
        return;
    }
    for (key, source) in member.set.sources() {
        emit(id, *key, source.origin.clone(), Vec::new(), actions);
    }
    actions.notices.push(ReplicationNotice::Withdrawn {
        member: id.clone(),
        records: member.set.records(),
        why,
    });
}

/// Revalidates a member's records after the rules have changed, and emits the differences.
pub(super) fn revalidate(
    id: &MemberId,
    member: &RemoteMember,
    before: &ReplicationRules,
    after: &ReplicationRules,
    actions: &mut ReplicationActions,
) {
    let mut refused = RecordRejectionCounts::new();
    for (key, source) in member.set.sources() {
        let had = valid_rows(source, &before.allowed_zones);
        let rows = retain_valid(source.rows.clone(), &after.allowed_zones, &mut refused);
        if member.served && had != rows {
            let rows = as_served(member, rows);
            emit(id, *key, source.origin.clone(), rows, actions);
        }
    }
    report_refused(id, refused, actions);
}

fn emit(
    id: &MemberId,
    key: u64,
    origin: SourceOrigin,
    rows: Vec<RecordRow>,
    actions: &mut ReplicationActions,
) {
    actions.changes.push(RemoteRecordChange {
        member: id.clone(),
        key,
        origin,
        rows,
    });
}
