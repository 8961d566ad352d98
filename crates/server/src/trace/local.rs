//! What the local names say to a question.

use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_table::LayerId;
use portolan_table::Lookup;
use portolan_table::Snapshot;

use crate::LocalLayer;
use crate::local;
use crate::local::End;
use crate::local::Local;

/// What the local names say to a question.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalWord {
    /// The layers, in the order in which they are asked.
    pub layers: Vec<LayerWord>,
    /// The layer that knows the name, or decides what it means that none does.
    pub decider: Option<LayerId>,
    /// What is known of the name, if anything is.
    pub end: Option<LocalEnd>,
    /// The names that aliases lead to, one after another.
    pub aliases: Vec<Name>,
}

/// What one layer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerWord {
    /// The layer.
    pub layer: LayerId,
    /// Its directive.
    pub plugin: &'static str,
    /// Whether it is asked about such names.
    pub serves: bool,
    /// Whether it has the name.
    pub has: bool,
}

/// What is known of a name, at the end of its aliases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalEnd {
    /// Records of the type.
    Answer,
    /// None of the type.
    NoData,
    /// Where it leads is for others to say.
    Outside,
    /// The aliases do not end.
    Loop,
}

// === impl LocalWord ===

impl LocalWord {
    /// What layers say about a name and a type.
    pub(super) fn about(
        name: &Name,
        qtype: Rtype,
        layers: &[LocalLayer],
        snapshot: &Snapshot,
    ) -> Self {
        let qname = Qname::from(name);
        let find = || snapshot.find(name.as_wire());
        let word = |layer: &LocalLayer| {
            let found = snapshot.lookup(layer.layer, name.as_wire(), qtype);
            LayerWord {
                layer: layer.layer,
                plugin: layer.plugin,
                serves: layer.serves(&qname, qtype),
                has: !matches!(found, Lookup::Unknown | Lookup::EmptyNonTerminal),
            }
        };
        let target = |alias: &RrsetRef<'_>| alias.target().map(Qname::to_name);
        let (decider, end, aliases) = match local::look_up(layers, snapshot, find, &qname, qtype) {
            Local::Known { layer, chain, end } => {
                let end = match end {
                    End::Answer(_) | End::Any => LocalEnd::Answer,
                    End::NoData => LocalEnd::NoData,
                    End::Outside(_) => LocalEnd::Outside,
                    End::Loop => LocalEnd::Loop,
                };
                let aliases = chain.iter().filter_map(target).collect();
                (Some(layer.layer), Some(end), aliases)
            }
            Local::Unknown { layer, .. } => (Some(layer.layer), None, Vec::new()),
            Local::Next => (None, None, Vec::new()),
        };
        Self {
            layers: layers.iter().map(word).collect(),
            decider,
            end,
            aliases,
        }
    }
}
