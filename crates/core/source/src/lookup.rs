//! The layers of a source, and the settings with which queries search them.

use ipnet::IpNet;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::Name;
use portolan_server::{ForwardedZones, LayerOrigin, LocalRecordLayer};
use portolan_table::{Sharing, TableLayerId, WildcardDepth};

/// The settings with which queries search a source.
#[derive(Clone, Debug)]
pub struct LookupSettings<'a> {
    /// The zones whose names are looked up in the source, or `None` for those of its server block.
    pub zones: Option<Vec<Name>>,
    /// The unknown names that go on to the next stage.
    pub fallthrough: Option<Fallthrough>,
    /// Whether it has the property `fallthrough_unsupported`.
    pub fallthrough_unsupported: bool,
    /// The response to an unknown name that does not fall through.
    pub unknown: UnknownNameAction,
    /// The TTL of negative answers, in seconds.
    pub negative_ttl: u32,
    /// The networks of `localise_queries`, if it has that property. An empty list stands for those of this host.
    pub localise_queries: Option<&'a [IpNet]>,
}

/// One layer that a source fills in the record table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceLayer {
    /// The number of labels that its wildcards match.
    pub wildcard_depth: WildcardDepth,
    /// Its place among the layers of the block, and its part in a cluster.
    pub role: LayerRole,
}

/// The place of a layer among those of its server block, and its part in a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LayerRole {
    /// It is searched at the place of its directive, and its rows stay on this host.
    #[default]
    Local,
    /// It is searched after the layers that are local or merged. If its server block has a cluster, the other
    /// members serve its names too, and give them the same rank.
    Shared(Sharing),
    /// It is searched at the place of its directive, and has the rows of that layer of all members. Only
    /// the directive that configures the cluster has one, with a [`Derived`](Self::Derived) layer.
    Merged,
    /// It has names that were generated from patterns, and is searched after all but those shared as
    /// [`Sharing::Machine`] or [`Sharing::Last`]. It is merged with that of other members if the source has a [`Merged`](Self::Merged) layer.
    Derived,
    /// It has the rows of other members' [`Shared`](Self::Shared) layers, and is searched next to those of this
    /// member. A source with a [`Merged`](Self::Merged) layer has one for each way of sharing and each depth.
    Received(Sharing),
    /// It has an ID, but the table does not have it and ignores its rows.
    Absent,
}

impl LayerRole {
    /// Returns whether the other members serve its names in their [`Received`](Self::Received) layers.
    pub fn is_shared(self) -> bool {
        matches!(self, Self::Shared(_))
    }
}

impl Default for LookupSettings<'_> {
    /// Returns the settings of a source that is asked for all names, and denies those that it lacks.
    fn default() -> Self {
        Self {
            zones: Some(vec![Name::root()]),
            fallthrough: None,
            fallthrough_unsupported: false,
            unknown: UnknownNameAction::NxDomain,
            negative_ttl: 30,
            localise_queries: None,
        }
    }
}

impl LookupSettings<'_> {
    /// Returns the layer `id` with these settings. Its server block adds what depends on other directives.
    pub fn layer(&self, id: TableLayerId, source: SourceDescription) -> LocalRecordLayer {
        LocalRecordLayer {
            layer: id,
            source,
            fallthrough_unsupported: self.fallthrough_unsupported,
            unknown: self.unknown,
            origin: LayerOrigin::Written,
            yields_to_dynamic: false,
            forwarded: ForwardedZones::default(),
            negative_ttl: self.negative_ttl,
            networks: None,
        }
    }
}
