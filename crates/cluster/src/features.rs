//! What members understand beyond the first release of the protocol.
//!
//! Members of different age share their records: what one of them does not
//! know is left out of what it is sent. It says what it knows in its metadata,
//! an octet for each feature, in any order; others pass over octets that they
//! do not know, and a member of the first release has none.

use std::borrow::Cow;
use std::collections::BTreeMap;

use portolan_table::Row;

use crate::wire::Assertion;

/// What a member understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Features {
    /// Records on standby. Others refuse them, and would answer wrongly if they
    /// took them for ordinary ones.
    pub(crate) standby: bool,
    /// Records of names that sources derived. Others would let them take names from
    /// what somebody wrote out.
    pub(crate) derived: bool,
    /// Messages about versions of zones.
    pub(crate) zones: bool,
    /// Messages about what is to be published.
    pub(crate) wishes: bool,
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
const WISHES: u8 = 4;

/// Stands for [`Features::checks`] in metadata.
const CHECKS: u8 = 5;

/// Stands for [`Features::properties`] in metadata.
const PROPERTIES: u8 = 6;

/// Marks a source of derived names in its number: members count their sources from one.
pub(crate) const DERIVED: u64 = 1 << 40;

// === impl Features ===

impl Features {
    /// What this member understands.
    pub(crate) const OURS: Self = Self {
        standby: true,
        derived: true,
        zones: true,
        wishes: true,
        checks: true,
        properties: true,
    };

    /// What a member says in its metadata.
    pub(crate) fn read(metadata: &[u8]) -> Self {
        Self {
            standby: metadata.contains(&STANDBY),
            derived: metadata.contains(&DERIVED_NAMES),
            zones: metadata.contains(&ZONES),
            wishes: metadata.contains(&WISHES),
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
            (self.wishes, WISHES),
            (self.checks, CHECKS),
            (self.properties, PROPERTIES),
        ];
        let understood = all.into_iter().filter(|(understands, _)| *understands);
        understood.map(|(_, octet)| octet).collect()
    }

    /// Whether a member understands all that another one does.
    pub(crate) fn include(self, other: Self) -> bool {
        (self.standby || !other.standby)
            && (self.derived || !other.derived)
            && (self.zones || !other.zones)
            && (self.wishes || !other.wishes)
            && (self.checks || !other.checks)
            && (self.properties || !other.properties)
    }

    /// What both members understand.
    pub(crate) fn common(self, other: Self) -> Self {
        Self {
            standby: self.standby && other.standby,
            derived: self.derived && other.derived,
            zones: self.zones && other.zones,
            wishes: self.wishes && other.wishes,
            checks: self.checks && other.checks,
            properties: self.properties && other.properties,
        }
    }

    /// What it takes to understand a source as well.
    pub(crate) fn with(self, key: u64, source: &Assertion) -> Self {
        Self {
            standby: self.standby || source.rows.iter().any(is_standby),
            derived: self.derived || is_derived(key),
            checks: self.checks || source.rows.iter().any(Row::is_down),
            ..self
        }
    }

    /// Whether a member can be told of a source as it is.
    fn fit(self, key: u64, source: &Assertion) -> bool {
        self.include(Self::default().with(key, source))
    }

    /// A set as a member can be told of it: without the records that it does
    /// not understand, and without the sources that have no others.
    pub(crate) fn choose(
        self,
        sources: &BTreeMap<u64, Assertion>,
    ) -> Cow<'_, BTreeMap<u64, Assertion>> {
        if sources.iter().all(|(key, source)| self.fit(*key, source)) {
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
pub(crate) fn is_standby(row: &Row) -> bool {
    row.ttl > i32::MAX.cast_unsigned()
}

/// Whether a source has derived names, by its number.
pub(crate) fn is_derived(key: u64) -> bool {
    key & DERIVED != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_the_first_release_gets_a_record_that_is_down_as_an_ordinary_one() {
        let row = Row {
            owner: "app.lan".parse().unwrap(),
            rdata: std::net::IpAddr::from([192, 0, 2, 1]).into(),
            ttl: 60,
        };
        let rows = vec![
            row.clone().down(),
            Row::placeholder("wan.lan".parse().unwrap()),
        ];
        let sources = BTreeMap::from([(
            1,
            Assertion {
                origin: "app".into(),
                rows,
            },
        )]);

        assert_eq!(Features::default().choose(&sources)[&1].rows, [row]);
        assert_eq!(*Features::OURS.choose(&sources), sources);
    }

    #[test]
    fn metadata_say_what_a_member_understands() {
        assert_eq!(Features::read(&Features::OURS.write()), Features::OURS);
        let released = include_bytes!("../tests/released/metadata");
        assert_eq!(Features::read(released), Features::default());
        let standby = Features {
            standby: true,
            ..Features::default()
        };
        assert_eq!(Features::read(&[99, STANDBY, 7]), standby);
        assert_eq!(Features::read(&standby.write()), standby);
        assert_eq!(Features::read(&[99]), Features::default());
    }
}
