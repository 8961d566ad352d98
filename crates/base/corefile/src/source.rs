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
    pub kind: NameSourceKind,
    /// The zones whose names are looked up in the source.
    pub zones: Vec<Name>,
    /// The unknown names that fall through to the next stage, or `None` if none does.
    pub fallthrough: Option<Fallthrough>,
}

/// The kinds of directive that answer from local data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameSourceKind {
    /// `hosts`. As in CoreDNS, it gets PTR queries regardless of its zones, and unknown PTR names
    /// fall through regardless of `fallthrough`.
    Hosts,
    /// `custom-records`.
    CustomRecords,
    /// All `pool` directives of a block.
    Pools,
    /// `k8s_gateway`.
    Kubernetes,
    /// `file`.
    ZoneFile,
    /// `secondary`.
    Secondary,
    /// `auto`. It answers only for the zones that it has found.
    ZoneDirectory,
    /// `zone`.
    SynthesizedZone,
    /// `docker-cluster`.
    Containers,
    /// `traefik-externals`.
    Traefik,
    /// The directive of a plugin that answers after the zones, such as `etcd`.
    Plugin,
    /// The directive of a plugin whose records are always part of a zone, such as `dynupdate`.
    ZonePlugin,
}

impl SourceDescription {
    /// Returns whether a question is looked up in the source.
    #[inline]
    pub fn serves(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.zones.iter().any(|zone| qname.is_within(zone)) || self.is_reverse_in_hosts(qtype)
    }

    /// Returns whether a question for a name that the source does not have goes on to the next stage.
    #[inline]
    pub fn falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.has_fallthrough_for(qname) || self.is_reverse_in_hosts(qtype)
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
            // Pools deny a name only as long as there is no later stage.
            NameSourceKind::Pools => false,
            // Its zones are not known before they are loaded.
            NameSourceKind::ZoneDirectory => false,
            _ => self.serves(qname, qtype) && !self.falls_through(qname, qtype),
        }
    }

    /// Iterates over the zones that the directive names, in its arguments or in `fallthrough`.
    pub fn written_zones(&self) -> impl Iterator<Item = &Name> {
        let fallthrough = self.fallthrough.as_ref().map_or(&[][..], |it| &it.zones);
        let (zones, fallthrough): (&[Name], &[Name]) = match self.kind {
            NameSourceKind::CustomRecords | NameSourceKind::Pools => (&[], &[]),
            NameSourceKind::Containers | NameSourceKind::Traefik => (&[], fallthrough),
            _ => (&self.zones, fallthrough),
        };
        zones.iter().chain(fallthrough)
    }

    #[inline]
    fn is_reverse_in_hosts(&self, qtype: Rtype) -> bool {
        self.kind == NameSourceKind::Hosts && qtype == Rtype::PTR
    }
}

impl NameSourceKind {
    /// Returns whether the names that it has in the record table take precedence over the data of zones.
    pub fn precedes_zones(self) -> bool {
        matches!(
            self,
            Self::Hosts | Self::CustomRecords | Self::Pools | Self::Kubernetes
        )
    }

    /// Returns whether its records are served as part of zones.
    pub fn has_zones(self) -> bool {
        match self {
            Self::Kubernetes
            | Self::ZoneFile
            | Self::Secondary
            | Self::ZoneDirectory
            | Self::SynthesizedZone
            | Self::ZonePlugin => true,
            Self::Hosts
            | Self::CustomRecords
            | Self::Pools
            | Self::Containers
            | Self::Traefik
            | Self::Plugin => false,
        }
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
            ..source(NameSourceKind::ZoneFile)
        };
        assert!(source.holds_back(&qname("a.example.org"), Rtype::A));
        assert!(!source.holds_back(&qname("a.lab.example.org"), Rtype::A));
        assert!(!source.holds_back(&qname("a.example.net"), Rtype::A));
    }

    #[test]
    fn hosts_gets_every_reverse_query_and_holds_back_none() {
        let hosts = source(NameSourceKind::Hosts);
        assert!(hosts.serves(&qname("1.2.0.192.in-addr.arpa"), Rtype::PTR));
        assert!(!hosts.holds_back(&qname("a.example.org"), Rtype::PTR));
        assert!(hosts.holds_back(&qname("a.example.org"), Rtype::A));
    }

    #[test]
    fn pools_that_deny_a_name_would_not_hold_it_back_from_a_later_stage() {
        let pools = source(NameSourceKind::Pools);
        assert!(!pools.falls_through(&qname("a.example.org"), Rtype::A));
        assert!(!pools.holds_back(&qname("a.example.org"), Rtype::A));
    }

    fn source(kind: NameSourceKind) -> SourceDescription {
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
