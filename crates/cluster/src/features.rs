//! What members understand beyond the first release of the protocol.
//!
//! Members of different age share their records: what one of them does not
//! know is left out of what it is sent. It says what it knows in its metadata,
//! an octet for each feature, in any order; others pass over octets that they
//! do not know, and a member of the first release has none.

use std::borrow::Cow;
use std::collections::BTreeMap;

use portolan_table::RecordRow;

use crate::wire::SourceRecords;

/// What a member understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProtocolFeatures {
    /// Records on standby. Others refuse them, and would answer wrongly if they
    /// took them for ordinary ones.
    pub(crate) standby: bool,
    /// Records of names that sources derived. Others would let them take names from
    /// what somebody wrote out.
    pub(crate) derived: bool,
    /// Messages about versions of zones.
    pub(crate) zones: bool,
    /// Messages about what is to be published.
    pub(crate) desired_sets: bool,
    /// Votes, and records that are down. Others get such records as ordinary ones.
    pub(crate) checks: bool,
    /// Statements with provider-specific properties. Others get them without those.
    pub(crate) properties: bool,
}

/// Stands for [`Features::standby`].
const STANDBY: u8 = 1;

/// Stands for [`Features::derived`] in metadata.
const DERIVED_NAMES: u8 = 2;

/// Stands for [`Features::zones`] in metadata.
const ZONES: u8 = 3;

/// Stands for [`Features::wishes`] in metadata.
const DESIRED_SETS: u8 = 4;

/// Stands for [`Features::checks`] in metadata.
const CHECKS: u8 = 5;

/// Stands for [`Features::properties`] in metadata.
const PROPERTIES: u8 = 6;

/// Marks a source of derived names in its number: members count their sources from one.
pub(crate) const DERIVED_KEY_BIT: u64 = 1 << 40;

// === impl Features ===

impl ProtocolFeatures {
    /// What this member understands.
    pub(crate) const OURS: Self = Self {
        standby: true,
        derived: true,
        zones: true,
        desired_sets: true,
        checks: true,
        properties: true,
    };

    /// What a member says in its metadata.
    pub(crate) fn read(metadata: &[u8]) -> Self {
        Self {
            standby: metadata.contains(&STANDBY),
            derived: metadata.contains(&DERIVED_NAMES),
            zones: metadata.contains(&ZONES),
            desired_sets: metadata.contains(&DESIRED_SETS),
            checks: metadata.contains(&CHECKS),
            properties: metadata.contains(&PROPERTIES),
        }
    }

    /// The metadata that say so.
    pub(crate) fn write(self) -> Vec<u8> {
        let all = [
            (self.standby, STANDBY),
            (self.derived, DERIVED_NAMES),
            (self.zones, ZONES),
            (self.desired_sets, DESIRED_SETS),
            (self.checks, CHECKS),
            (self.properties, PROPERTIES),
        ];
        let understood = all.into_iter().filter(|(understands, _)| *understands);
        understood.map(|(_, octet)| octet).collect()
    }

    /// Whether a member understands all that another one does.
    pub(crate) fn contains(self, other: Self) -> bool {
        (self.standby || !other.standby)
            && (self.derived || !other.derived)
            && (self.zones || !other.zones)
            && (self.desired_sets || !other.desired_sets)
            && (self.checks || !other.checks)
            && (self.properties || !other.properties)
    }

    /// What both members understand.
    pub(crate) fn intersection(self, other: Self) -> Self {
        Self {
            standby: self.standby && other.standby,
            derived: self.derived && other.derived,
            zones: self.zones && other.zones,
            desired_sets: self.desired_sets && other.desired_sets,
            checks: self.checks && other.checks,
            properties: self.properties && other.properties,
        }
    }

    /// What it takes to understand a source as well.
    pub(crate) fn with_needs_of(self, key: u64, source: &SourceRecords) -> Self {
        Self {
            standby: self.standby || source.rows.iter().any(is_standby),
            derived: self.derived || is_derived(key),
            checks: self.checks || source.rows.iter().any(RecordRow::is_down),
            ..self
        }
    }

    /// Whether a member can be told of a source as it is.
    fn supports(self, key: u64, source: &SourceRecords) -> bool {
        self.contains(Self::default().with_needs_of(key, source))
    }

    /// A set as a member can be told of it: without the records that it does
    /// not understand, and without the sources that have no others.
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
            for row in source
                .rows
                .iter_mut()
                .filter(|row| !self.checks && row.is_down())
            {
                *row = row.clone().unmarked();
            }
            source.rows.retain(|row| self.standby || !is_standby(row));
            !source.rows.is_empty() && (self.derived || !is_derived(*key))
        });
        Cow::Owned(chosen)
    }
}

/// Whether a record is on standby: its TTL has a bit more than others (RFC 2181 §8).
pub(crate) fn is_standby(row: &RecordRow) -> bool {
    row.ttl > i32::MAX.cast_unsigned()
}

/// Whether a source has derived names, by its number.
pub(crate) fn is_derived(key: u64) -> bool {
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
        assert_eq!(ProtocolFeatures::read(&[99, STANDBY, 7]), standby);
        assert_eq!(ProtocolFeatures::read(&standby.write()), standby);
        assert_eq!(ProtocolFeatures::read(&[99]), ProtocolFeatures::default());
    }
}
