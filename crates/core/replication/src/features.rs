//! The optional protocol features that were added after the first release.
//!
//! Members of different versions can share records, because whatever a member does not support is
//! omitted from what it is sent. Each member lists its features in its metadata, one octet each, in
//! any order. Unknown octets are ignored, and a member of the first release lists none.

use std::borrow::Cow;
use std::collections::BTreeMap;

use portolan_table::RecordRow;

use crate::wire::SourceRecords;

/// The set of optional protocol features that a member supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolFeatures {
    /// Support for standby records, which are served only while no other source has active records
    /// for the name. Members without this feature reject them, and would answer wrongly if they
    /// treated them as ordinary records.
    pub standby: bool,
    /// Support for records whose names are derived from name patterns. Members without this feature
    /// would let them override explicit names.
    pub derived: bool,
    /// Support for messages that announce zone versions (serial and content digest).
    pub zones: bool,
    /// Support for messages about the records that `publish` should write to external DNS servers.
    pub desired_sets: bool,
    /// Support for sharing health check results, and for records that are marked as down. Members
    /// without this feature get such records as ordinary ones.
    pub checks: bool,
    /// Support for DNS-provider-specific properties on the records to publish. Members without this
    /// feature get those records without the properties.
    pub properties: bool,
    /// Support for direct messages, which carry rules, pauses and requests between members.
    pub messages: bool,
    /// Support for messages that are split into datagrams because TCP does not get through.
    pub fragments: bool,
    /// Support for messages that pass on the held records of a member whose server is down.
    pub held_sets: bool,
    /// Support for records that their owner marks as held. Members without this feature would take the
    /// mark for a part of the TTL.
    pub held_rows: bool,
    /// Support for the priorities of the records to publish. Members without this feature take all as active.
    pub priorities: bool,
    /// Support for digests that name members by the hashes of their IDs.
    pub short_digests: bool,
}

/// The metadata octet for [`ProtocolFeatures::standby`].
const STANDBY: u8 = 1;

/// The metadata octet for [`ProtocolFeatures::derived`].
const DERIVED_NAMES: u8 = 2;

/// The metadata octet for [`ProtocolFeatures::zones`].
const ZONES: u8 = 3;

/// The metadata octet for [`ProtocolFeatures::desired_sets`].
const DESIRED_SETS: u8 = 4;

/// The metadata octet for [`ProtocolFeatures::checks`].
const CHECKS: u8 = 5;

/// The metadata octet for [`ProtocolFeatures::properties`].
const PROPERTIES: u8 = 6;

/// The metadata octet for [`ProtocolFeatures::messages`].
const MESSAGES: u8 = 7;

/// The metadata octet for [`ProtocolFeatures::fragments`].
const FRAGMENTS: u8 = 8;

/// The metadata octet for [`ProtocolFeatures::held_sets`].
const HELD_SETS: u8 = 9;

/// The metadata octet for [`ProtocolFeatures::held_rows`].
const HELD_ROWS: u8 = 10;

/// The metadata octet for [`ProtocolFeatures::priorities`].
const PRIORITIES: u8 = 11;

/// The metadata octet for [`ProtocolFeatures::short_digests`].
const SHORT_DIGESTS: u8 = 12;

/// The bit in a source key that marks a source of derived names. Members number their sources from
/// one, so it is otherwise unused.
pub const DERIVED_KEY_BIT: u64 = 1 << 40;

impl ProtocolFeatures {
    /// The features that this version supports.
    pub const OURS: Self = Self {
        standby: true,
        derived: true,
        zones: true,
        desired_sets: true,
        checks: true,
        properties: true,
        messages: true,
        fragments: true,
        held_sets: true,
        held_rows: true,
        priorities: true,
        short_digests: true,
    };

    /// Parses the features from a member's metadata.
    pub fn read(metadata: &[u8]) -> Self {
        Self {
            standby: metadata.contains(&STANDBY),
            derived: metadata.contains(&DERIVED_NAMES),
            zones: metadata.contains(&ZONES),
            desired_sets: metadata.contains(&DESIRED_SETS),
            checks: metadata.contains(&CHECKS),
            properties: metadata.contains(&PROPERTIES),
            messages: metadata.contains(&MESSAGES),
            fragments: metadata.contains(&FRAGMENTS),
            held_sets: metadata.contains(&HELD_SETS),
            held_rows: metadata.contains(&HELD_ROWS),
            priorities: metadata.contains(&PRIORITIES),
            short_digests: metadata.contains(&SHORT_DIGESTS),
        }
    }

    /// Encodes the features as member metadata.
    pub fn write(self) -> Vec<u8> {
        let all = [
            (self.standby, STANDBY),
            (self.derived, DERIVED_NAMES),
            (self.zones, ZONES),
            (self.desired_sets, DESIRED_SETS),
            (self.checks, CHECKS),
            (self.properties, PROPERTIES),
            (self.messages, MESSAGES),
            (self.fragments, FRAGMENTS),
            (self.held_sets, HELD_SETS),
            (self.held_rows, HELD_ROWS),
            (self.priorities, PRIORITIES),
            (self.short_digests, SHORT_DIGESTS),
        ];
        let understood = all.into_iter().filter(|(understands, _)| *understands);
        understood.map(|(_, octet)| octet).collect()
    }

    /// Returns whether `self` contains all features of `other`, apart from those that only concern
    /// how records travel.
    pub(crate) fn contains(self, other: Self) -> bool {
        (self.standby || !other.standby)
            && (self.derived || !other.derived)
            && (self.zones || !other.zones)
            && (self.desired_sets || !other.desired_sets)
            && (self.checks || !other.checks)
            && (self.properties || !other.properties)
            && (self.messages || !other.messages)
            && (self.held_rows || !other.held_rows)
    }

    /// Returns the features that both sets contain.
    pub(crate) fn intersection(self, other: Self) -> Self {
        Self {
            standby: self.standby && other.standby,
            derived: self.derived && other.derived,
            zones: self.zones && other.zones,
            desired_sets: self.desired_sets && other.desired_sets,
            checks: self.checks && other.checks,
            properties: self.properties && other.properties,
            messages: self.messages && other.messages,
            fragments: self.fragments && other.fragments,
            held_sets: self.held_sets && other.held_sets,
            held_rows: self.held_rows && other.held_rows,
            priorities: self.priorities && other.priorities,
            short_digests: self.short_digests && other.short_digests,
        }
    }

    /// Returns these protocol features plus those that a member needs to understand the records of
    /// `source`.
    pub(crate) fn with_needs_of(self, key: u64, source: &SourceRecords) -> Self {
        Self {
            standby: self.standby || source.rows.iter().any(is_standby),
            derived: self.derived || is_derived(key),
            checks: self.checks || source.rows.iter().any(RecordRow::is_down),
            held_rows: self.held_rows || source.rows.iter().any(|row| row.hold_reason().is_some()),
            ..self
        }
    }

    /// Returns whether a member with these features can receive `source` unchanged.
    fn supports(self, key: u64, source: &SourceRecords) -> bool {
        self.contains(Self::default().with_needs_of(key, source))
    }

    /// Adapts a record set for a member with these features: drops unsupported records, and sources
    /// that are left empty.
    pub(crate) fn downgrade(
        self,
        sources: &BTreeMap<u64, SourceRecords>,
    ) -> Cow<'_, BTreeMap<u64, SourceRecords>> {
        if sources
            .iter()
            .all(|(key, source)| self.supports(*key, source))
        {
            return Cow::Borrowed(sources);
        }
        let mut chosen = sources.clone();
        chosen.retain(|key, source| {
            for row in &mut source.rows {
                *row = self.downgrade_row(row.clone());
            }
            source.rows.retain(|row| self.standby || !is_standby(row));
            !source.rows.is_empty() && (self.derived || !is_derived(*key))
        });
        Cow::Owned(chosen)
    }

    /// Replaces the marks of a record that a member with these features does not know.
    fn downgrade_row(self, mut row: RecordRow) -> RecordRow {
        if !self.held_rows && row.hold_reason().is_some() {
            row = row.without_hold();
            // On standby, it still yields to a running container.
            if self.standby && !row.is_standby() {
                row = row.standby();
            }
        }
        match !self.checks && row.is_down() {
            true => row.unmarked(),
            false => row,
        }
    }
}

/// Returns whether a record is on standby, that is, served only while no other source has active
/// records for its name. This is encoded in the top bit of its TTL (RFC 2181 §8).
pub fn is_standby(row: &RecordRow) -> bool {
    row.ttl > i32::MAX.cast_unsigned()
}

/// Returns whether a record source's key marks it as supplying names derived from name patterns.
pub fn is_derived(key: u64) -> bool {
    key & DERIVED_KEY_BIT != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_the_first_release_gets_a_record_that_is_down_as_an_ordinary_one() {
        let row = RecordRow {
            owner: "app.lan".parse().unwrap(),
            rdata: std::net::IpAddr::from([192, 0, 2, 1]).into(),
            ttl: 60,
        };
        let rows = vec![
            row.clone().down(),
            RecordRow::placeholder("wan.lan".parse().unwrap()),
        ];
        let sources = BTreeMap::from([(
            1,
            SourceRecords {
                origin: "app".into(),
                rows,
            },
        )]);

        assert_eq!(
            ProtocolFeatures::default().downgrade(&sources)[&1].rows,
            [row]
        );
        assert_eq!(*ProtocolFeatures::OURS.downgrade(&sources), sources);
    }

    #[test]
    fn older_members_get_a_held_record_with_its_short_ttl_and_the_marks_that_they_know() {
        let row = |ttl| RecordRow {
            owner: "app.lan".parse().unwrap(),
            rdata: std::net::IpAddr::from([192, 0, 2, 1]).into(),
            ttl,
        };
        let held =
            [row(60), row(60).down()].map(|row| row.held(portolan_table::HoldReason::EngineAway));
        let sources = BTreeMap::from([(
            1,
            SourceRecords {
                origin: "app".into(),
                rows: held.to_vec(),
            },
        )]);
        let previous = ProtocolFeatures {
            held_rows: false,
            ..ProtocolFeatures::OURS
        };
        for (features, expected) in [
            (ProtocolFeatures::OURS, held),
            (previous, [row(5).standby(), row(5).down()]),
            (ProtocolFeatures::default(), [row(5), row(5)]),
        ] {
            assert_eq!(features.downgrade(&sources)[&1].rows, expected);
        }
    }

    #[test]
    fn features_round_trip_through_metadata() {
        assert_eq!(
            ProtocolFeatures::read(&ProtocolFeatures::OURS.write()),
            ProtocolFeatures::OURS
        );
        let released = include_bytes!("../tests/released/metadata");
        assert_eq!(
            ProtocolFeatures::read(released),
            ProtocolFeatures::default()
        );
        let standby = ProtocolFeatures {
            standby: true,
            ..ProtocolFeatures::default()
        };
        assert_eq!(ProtocolFeatures::read(&[99, STANDBY, 98]), standby);
        assert_eq!(ProtocolFeatures::read(&standby.write()), standby);
        assert_eq!(ProtocolFeatures::read(&[99]), ProtocolFeatures::default());
    }
}
