//! The description that each source of local names gives of itself.
//!
//! It decides which names stop at a source. Queries, `portolan check` and `portolan explain` all ask it.

use portolan_proto::{Name, Qname, Rtype};

use crate::fallthrough::Fallthrough;

/// A directive that answers from local data, and the names for which it is responsible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceDescription {
    /// The name of the directive, for messages, logs and metrics.
    pub name: &'static str,
    /// The kind of the directive.
    pub kind: LocalDataKind,
    /// The zones whose names are looked up in the source.
    pub zones: Vec<Name>,
    /// The unknown names that fall through to the next stage, or `None` if none does.
    pub fallthrough: Option<Fallthrough>,
}

/// The kinds of directive that answer from local data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalDataKind {
    /// A source of names in the record table, with what it says about itself.
    Table(&'static SourceTraits),
    /// `file`.
    ZoneFile,
    /// `secondary`.
    Secondary,
    /// `auto`. It answers only for the zones that it has found.
    ZoneDirectory,
    /// `zone`.
    SynthesizedZone,
    /// The directive of a plugin that answers after the zones, such as `etcd`.
    Plugin,
    /// The directive of a plugin whose records are always part of a zone, such as `dynupdate`.
    ZonePlugin,
}

/// The properties of a source of names that do not depend on its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceTraits {
    /// Its place relative to the zones of its server block.
    pub place: SourcePlace,
    /// The way in which its names change.
    pub changes: NameChanges,
    /// Whether unknown names fall through exactly if a later directive is there to take them. Otherwise
    /// its settings decide.
    pub falls_through_if_followed: bool,
    /// Whether it gets PTR queries regardless of its zones, and lets unknown ones fall through regardless
    /// of `fallthrough`, as `hosts` does in CoreDNS.
    pub takes_all_reverse_queries: bool,
    /// Whether its names are those of services, and not of the hosts that they point to.
    pub names_services: bool,
    /// Whether it can leave a name to the upstreams, even if other sources have no `fallthrough`.
    pub keeps_names_public: bool,
    /// Its line in `portolan check`, in place of one that describes its `fallthrough`.
    pub note: Option<&'static str>,
    /// The environment variable with which people turn it on. Setting that without the directive causes a warning.
    pub enabling_variable: Option<&'static str>,
}

/// The place of a source of names relative to the zones of its server block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourcePlace {
    /// Its names take precedence over the data of zones.
    BeforeZones,
    /// The same, and it also provides the zones that it names. `portolan_authority` must know how to build them.
    Authoritative,
    /// The data of zones takes precedence over its names.
    AfterZones,
}

/// The way in which the names of a source change while the server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameChanges {
    /// They are not expected to.
    Rarely,
    /// People add them, and may try a name before that.
    ByEdit,
    /// They come and go by themselves.
    Automatically,
}

impl SourceTraits {
    /// The traits of a source that reads the names of services from files. Other sources start from
    /// these, and replace what differs.
    pub const USUAL: Self = Self {
        place: SourcePlace::AfterZones,
        changes: NameChanges::ByEdit,
        falls_through_if_followed: false,
        takes_all_reverse_queries: false,
        names_services: true,
        keeps_names_public: false,
        note: None,
        enabling_variable: None,
    };
}

impl SourceDescription {
    /// Returns whether a question is looked up in the source.
    #[inline]
    pub fn serves(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.zones.iter().any(|zone| qname.is_within(zone)) || self.takes_as_reverse(qtype)
    }

    /// Returns whether a question for a name that the source does not have goes on to the next stage.
    #[inline]
    pub fn falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.has_fallthrough_for(qname) || self.takes_as_reverse(qtype)
    }

    /// Returns whether `fallthrough` covers a name.
    #[inline]
    pub fn has_fallthrough_for(&self, qname: &Qname) -> bool {
        self.fallthrough
            .as_ref()
            .is_some_and(|fallthrough| fallthrough.covers_qname(qname))
    }

    /// Returns whether the source would keep an unknown name from a later stage.
    pub fn holds_back(&self, qname: &Qname, qtype: Rtype) -> bool {
        match self.kind {
            // It denies a name only as long as there is no later stage.
            LocalDataKind::Table(traits) if traits.falls_through_if_followed => false,
            // Its zones are not known before they are loaded.
            LocalDataKind::ZoneDirectory => false,
            _ => self.serves(qname, qtype) && !self.falls_through(qname, qtype),
        }
    }

    /// Iterates over the zones of the directive, and those of its `fallthrough`.
    pub fn written_zones(&self) -> impl Iterator<Item = &Name> {
        let fallthrough = self.fallthrough.iter().flat_map(|it| &it.zones);
        self.zones.iter().chain(fallthrough)
    }

    #[inline]
    fn takes_as_reverse(&self, qtype: Rtype) -> bool {
        qtype == Rtype::PTR && self.kind.has(|traits| traits.takes_all_reverse_queries)
    }
}

impl LocalDataKind {
    /// Returns whether it is a source of names in the record table.
    pub fn is_table(self) -> bool {
        matches!(self, Self::Table(_))
    }

    /// Returns whether it is a source of names in the record table whose traits meet a condition.
    #[inline]
    pub fn has(self, condition: impl FnOnce(&SourceTraits) -> bool) -> bool {
        matches!(self, Self::Table(traits) if condition(traits))
    }

    /// Returns whether the names that it has in the record table take precedence over the data of zones.
    pub fn precedes_zones(self) -> bool {
        self.has(|traits| traits.place != SourcePlace::AfterZones)
    }

    /// Returns whether it provides zones for the names that it has in the record table.
    pub fn has_zones_for_table(self) -> bool {
        self.has(|traits| traits.place == SourcePlace::Authoritative)
    }

    /// Returns whether its records are served as part of zones.
    pub fn has_zones(self) -> bool {
        match self {
            Self::Table(_) => self.has_zones_for_table(),
            Self::Plugin => false,
            Self::ZoneFile
            | Self::Secondary
            | Self::ZoneDirectory
            | Self::SynthesizedZone
            | Self::ZonePlugin => true,
        }
    }

    /// Returns whether it provides zones, and has the property `fallthrough` for them.
    pub fn has_zones_with_fallthrough(self) -> bool {
        matches!(self, Self::ZoneFile | Self::Secondary) || self.has_zones_for_table()
    }

    /// Returns whether it answers as a zone does. The target of an alias or a delegation then goes on to
    /// later stages even without `fallthrough`.
    pub fn answers_as_zone(self) -> bool {
        self.has_zones() || self == Self::Plugin
    }

    /// Returns whether it does nothing but serve the zones that the configuration lists.
    pub fn only_serves_listed_zones(self) -> bool {
        matches!(
            self,
            Self::ZoneFile | Self::Secondary | Self::SynthesizedZone
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_holds_back_the_names_of_its_zones_that_do_not_fall_through() {
        let source = SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec!["lab.example.org".parse().unwrap()],
            }),
            ..source(LocalDataKind::ZoneFile)
        };
        assert!(source.holds_back(&qname("a.example.org"), Rtype::A));
        assert!(!source.holds_back(&qname("a.lab.example.org"), Rtype::A));
        assert!(!source.holds_back(&qname("a.example.net"), Rtype::A));
    }

    #[test]
    fn hosts_gets_every_reverse_query_and_holds_back_none() {
        let hosts = source(LocalDataKind::Table(&SourceTraits {
            takes_all_reverse_queries: true,
            ..SourceTraits::USUAL
        }));
        assert!(hosts.serves(&qname("1.2.0.192.in-addr.arpa"), Rtype::PTR));
        assert!(!hosts.holds_back(&qname("a.example.org"), Rtype::PTR));
        assert!(hosts.holds_back(&qname("a.example.org"), Rtype::A));
    }

    #[test]
    fn pools_that_deny_a_name_would_not_hold_it_back_from_a_later_stage() {
        let pools = source(LocalDataKind::Table(&SourceTraits {
            falls_through_if_followed: true,
            ..SourceTraits::USUAL
        }));
        assert!(!pools.falls_through(&qname("a.example.org"), Rtype::A));
        assert!(!pools.holds_back(&qname("a.example.org"), Rtype::A));
    }

    fn source(kind: LocalDataKind) -> SourceDescription {
        SourceDescription {
            name: "test",
            kind,
            zones: vec!["example.org".parse().unwrap()],
            fallthrough: None,
        }
    }

    fn qname(text: &str) -> Qname {
        Qname::from(&text.parse::<Name>().unwrap())
    }
}
