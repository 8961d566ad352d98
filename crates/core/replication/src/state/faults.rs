//! Queries for the persistent faults in the replication state, for problem reports.

use portolan_namespace::SensitiveNameKind;
use portolan_proto::Name;

use super::serve::RecordRejectionCounts;
use super::{ActiveRecord, ReplicationState};
use crate::member::MemberId;
use crate::validate;

impl ReplicationState {
    /// Returns the pairs of online members that have the same name.
    pub fn clashes(&self) -> impl Iterator<Item = &(MemberId, MemberId)> {
        let is_online = move |id: &MemberId| *id == self.me || self.online_member(id).is_some();
        self.clashes
            .iter()
            .filter(move |(one, other)| is_online(one) && is_online(other))
    }

    /// Returns whether the last record set that an online member sent exceeded the limits.
    pub fn is_oversized(&self, id: &MemberId) -> bool {
        self.online_member(id)
            .is_some_and(|member| member.sync.is_refused())
    }

    /// Returns the epoch and version of another member's record set, or `None` if that member is
    /// not online.
    pub fn version_of(&self, id: &MemberId) -> Option<(u64, u64)> {
        let stamp = self.online_member(id)?.set.stamp();
        Some((stamp.epoch, stamp.version))
    }

    /// Counts the records of an online member, or of this one, that fail validation.
    pub fn count_invalid_records(&self, id: &MemberId) -> RecordRejectionCounts {
        if *id == self.me {
            return self.unshared.count_invalid();
        }

        let mut counts = RecordRejectionCounts::new();
        let Some(member) = self.online_member(id) else {
            return counts;
        };
        let sources = member.set.sources();
        for row in sources.values().flat_map(|source| &source.rows) {
            if let Err(reason) = validate::check(row, &self.rules.allowed_zones) {
                *counts.entry(reason).or_default() += 1;
            }
        }
        counts
    }

    /// Returns the online members that may claim any name, because no allowed zones are set.
    pub fn unrestricted_members(&self) -> impl Iterator<Item = &MemberId> {
        self.members
            .keys()
            .filter(|id| self.rules.allowed_zones.is_empty() && self.online_member(id).is_some())
    }

    /// Returns the first sensitive name, such as a public suffix, that an online member claims with
    /// a valid record.
    pub fn sensitive_name(&self, id: &MemberId) -> Option<Name> {
        let sources = self.online_member(id)?.set.sources();
        sources
            .values()
            .flat_map(|source| &source.rows)
            .find(|row| {
                SensitiveNameKind::classify(&row.owner).is_some()
                    && validate::check(row, &[]).is_ok()
            })
            .map(|row| row.owner.clone())
    }

    /// Returns the active records of this member and of all online members.
    pub fn active_records(&self) -> impl Iterator<Item = ActiveRecord<'_>> + Clone {
        let sets = self
            .members
            .iter()
            .filter(|(_, member)| member.is_online() && member.served)
            .map(|(id, member)| (id, member.set.sources()))
            .chain([(&self.me, self.own.sources())]);
        sets.flat_map(|(member, sources)| {
            sources.iter().flat_map(move |(key, source)| {
                source.rows.iter().map(move |row| ActiveRecord {
                    member,
                    key: *key,
                    origin: &source.origin,
                    row,
                })
            })
        })
        .filter(|record| record.row.is_active())
        .filter(|record| {
            *record.member == self.me
                || validate::check(record.row, &self.rules.allowed_zones).is_ok()
        })
    }
}
