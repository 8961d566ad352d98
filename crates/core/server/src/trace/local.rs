//! The result of the local layers for a traced query.

use portolan_proto::{Name, Qname, RrsetRef, Rtype};
use portolan_table::{LayerId, LayerLookup, TableSnapshot};

use crate::local::{ChainEnd, LocalLookup};
use crate::{LocalLayer, local};

/// The result of looking up a traced query in all record table layers of its server block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalTrace {
    /// The result for each record table layer, in lookup order.
    pub layers: Vec<LayerTrace>,
    /// The record table layer that contains the name, or that determines the response for an
    /// unknown name.
    pub decider: Option<LayerId>,
    /// The result at the end of any CNAME chain; `None` if no record table layer contains the name.
    pub end: Option<LocalTraceResult>,
    /// The targets of the CNAME chain, in order.
    pub aliases: Vec<Name>,
}

/// The result of looking up a traced query in one layer of the record table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerTrace {
    /// The ID of the record table layer.
    pub layer: LayerId,
    /// The directive whose records the table layer holds.
    pub plugin: &'static str,
    /// Whether the record table layer is consulted for the queried name and type.
    pub serves: bool,
    /// Whether the record table layer contains the queried name.
    pub has_name: bool,
}

/// The result of a traced local lookup, after following CNAMEs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalTraceResult {
    /// There are records of the requested type.
    Answer,
    /// The name has no records of the requested type.
    NoData,
    /// The CNAME chain leads to a name that is not local.
    External,
    /// The CNAME chain loops or is too long.
    Loop,
}

impl LocalTrace {
    /// Looks up a name and type in each of `layers`.
    pub(super) fn look_up(
        name: &Name,
        qtype: Rtype,
        layers: &[LocalLayer],
        snapshot: &TableSnapshot,
    ) -> Self {
        let qname = Qname::from(name);
        let find = || snapshot.find(name.as_wire());
        let trace_layer = |layer: &LocalLayer| {
            let found = snapshot.lookup(layer.layer, name.as_wire(), qtype);
            LayerTrace {
                layer: layer.layer,
                plugin: layer.plugin,
                serves: layer.serves(&qname, qtype),
                has_name: !matches!(found, LayerLookup::Unknown | LayerLookup::EmptyNonTerminal),
            }
        };
        let target = |alias: &RrsetRef<'_>| alias.target().map(Qname::to_name);
        let (decider, end, aliases) = match local::look_up(layers, snapshot, find, &qname, qtype) {
            LocalLookup::Known { layer, chain, end } => {
                let end = match end {
                    ChainEnd::Answer(_) | ChainEnd::Any => LocalTraceResult::Answer,
                    ChainEnd::NoData => LocalTraceResult::NoData,
                    ChainEnd::External(_) => LocalTraceResult::External,
                    ChainEnd::Loop => LocalTraceResult::Loop,
                };
                let aliases = chain.iter().filter_map(target).collect();
                (Some(layer.layer), Some(end), aliases)
            }
            LocalLookup::Unknown { layer, .. } => (Some(layer.layer), None, Vec::new()),
            LocalLookup::Next => (None, None, Vec::new()),
        };
        Self {
            layers: layers.iter().map(trace_layer).collect(),
            decider,
            end,
            aliases,
        }
    }
}
