//! What the local names say to a question.

use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_table::LayerId;
use portolan_table::LayerLookup;
use portolan_table::TableSnapshot;

use crate::LocalLayer;
use crate::local;
use crate::local::ChainEnd;
use crate::local::LocalLookup;

/// What the local names say to a question.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalTrace {
    /// The layers, in the order in which they are asked.
    pub layers: Vec<LayerTrace>,
    /// The layer that knows the name, or decides what it means that none does.
    pub decider: Option<LayerId>,
    /// What is known of the name, if anything is.
    pub end: Option<LocalTraceResult>,
    /// The names that aliases lead to, one after another.
    pub aliases: Vec<Name>,
}

/// What one layer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerTrace {
    /// The layer.
    pub layer: LayerId,
    /// Its directive.
    pub plugin: &'static str,
    /// Whether it is asked about such names.
    pub serves: bool,
    /// Whether it has the name.
    pub has_name: bool,
}

/// What is known of a name, at the end of its aliases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalTraceResult {
    /// Records of the type.
    Answer,
    /// None of the type.
    NoData,
    /// Where it leads is for others to say.
    External,
    /// The aliases do not end.
    Loop,
}

// === impl LocalWord ===

impl LocalTrace {
    /// What layers say about a name and a type.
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
