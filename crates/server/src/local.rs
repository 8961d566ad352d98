//! Local names: what the record table says, layer after layer.

use std::net::IpAddr;

use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_table::LayerId;
use portolan_table::LayerLookup;
use portolan_table::MAX_CHAIN;
use portolan_table::NameEntries;
use portolan_table::TableSnapshot;

use crate::ClientNetworks;
use crate::networks::is_address_type;

/// One layer of the table as a stage of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLayer {
    /// The layer.
    pub layer: LayerId,
    /// Directive it belongs to, for metrics and logs.
    pub plugin: &'static str,
    /// The layer is asked for names in these zones only.
    pub zones: Vec<Name>,
    /// Which unknown names go on to the next stage.
    pub fallthrough: Fallthrough,
    /// Types other than A, AAAA and PTR of a known name fall through, too, and
    /// other than HTTPS and SVCB but in the `hosts` directive.
    pub fallthrough_unsupported: bool,
    /// What is done about an unknown name that does not go on.
    pub unknown: UnknownNameAction,
    /// The layer is that of the `hosts` directive, which is as CoreDNS has it:
    /// PTR queries come here whatever `zones` says, and unknown ones go on
    /// whatever `fallthrough` says.
    pub is_hosts: bool,
    /// The names of the layer, which is the last one, were derived from what they are
    /// names of. Wildcards of other layers give way to them (RFC 4592 §2.2.1).
    pub is_derived: bool,
    /// Seconds for which a negative answer may be cached.
    pub negative_ttl: u32,
    /// Networks that there are, if clients get the addresses of their own alone.
    pub networks: Option<ClientNetworks>,
}

/// Which names go on to the next stage when they are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fallthrough {
    /// None.
    #[default]
    Never,
    /// Those within one of these zones.
    Within(Vec<Name>),
}

/// What is done about a name that no local layer knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownNameAction {
    /// No response at all.
    Drop,
    /// NXDOMAIN with a SOA.
    NxDomain,
    /// REFUSED.
    Refused,
    /// NOERROR without records, with a SOA.
    NoData,
    /// SERVFAIL.
    ServFail,
}

/// What the local layers say about a question.
#[derive(Debug)]
pub(crate) enum LocalLookup<'a> {
    /// The name is known: a chain of CNAMEs, then what it ends in.
    Known {
        /// The layer that knows the first name.
        layer: &'a LocalLayer,
        /// CNAMEs on the way, first one first.
        chain: Vec<RrsetRef<'a>>,
        /// What the chain ends in.
        end: ChainEnd<'a>,
    },
    /// The name is unknown, and a layer decides what that means.
    Unknown {
        /// The layer that decides.
        layer: &'a LocalLayer,
        /// Whether it exists all the same: names below it are known
        /// (RFC 8020), or other types of it, which a layer passed on.
        exists: bool,
    },
    /// The name is unknown, and the next stage is asked.
    Next,
}

/// End of a chain of CNAMEs.
#[derive(Debug)]
pub(crate) enum ChainEnd<'a> {
    /// The records asked for.
    Answer(RrsetRef<'a>),
    /// The name has no records of that type.
    NoData,
    /// QTYPE is ANY.
    Any,
    /// The last CNAME points to a name that is not local.
    External(Name),
    /// The chain does not end.
    Loop,
}

// === impl Local ===

impl LocalLookup<'_> {
    /// The directive that knows the name.
    pub(crate) fn plugin(&self) -> Option<&'static str> {
        match self {
            Self::Known { layer, .. } => Some(layer.plugin),
            Self::Unknown { .. } | Self::Next => None,
        }
    }
}

// === impl Fallthrough ===

impl Fallthrough {
    /// Whether an unknown `qname` goes on.
    pub(crate) fn covers(&self, qname: &Qname) -> bool {
        match self {
            Self::Never => false,
            Self::Within(zones) => zones.iter().any(|zone| qname.is_within(zone)),
        }
    }
}

// === impl LocalLayer ===

impl LocalLayer {
    /// Whether the layer is asked at all.
    pub(crate) fn serves(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.zones.iter().any(|zone| qname.is_within(zone)) || self.is_hosts && qtype == Rtype::PTR
    }

    /// Whether any client gets all of a set.
    #[inline]
    pub(crate) fn serves_whole_set(&self, set: RrsetRef<'_>) -> bool {
        self.networks.is_none() || set.len() == 1
    }

    /// The addresses that a client gets of a set, if that is not all.
    pub(crate) fn addresses_for_client(&self, client: IpAddr, set: RrsetRef<'_>) -> Option<Rrset> {
        let networks = self.networks.as_ref()?;
        is_address_type(set.rtype()).then(|| networks.select_for_client(client, set))?
    }

    /// The code of the answer about an unknown name, if there is to be one
    /// with a SOA. `exists` is as in [`Local::Unknown`].
    pub(crate) fn negative_rcode(&self, exists: bool) -> Option<Rcode> {
        match self.unknown {
            // RFC 8020 §2: NXDOMAIN would deny the name's other types, and the
            // names below it, as well.
            UnknownNameAction::NxDomain if exists => Some(Rcode::NOERROR),
            UnknownNameAction::NxDomain => Some(Rcode::NXDOMAIN),
            UnknownNameAction::NoData => Some(Rcode::NOERROR),
            UnknownNameAction::Drop | UnknownNameAction::Refused | UnknownNameAction::ServFail => {
                None
            }
        }
    }

    /// Whether an unknown name goes on to the next stage.
    fn falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.fallthrough.covers(qname) || self.is_hosts && qtype == Rtype::PTR
    }

    /// Whether a known name goes on to the next stage, for it has no records of
    /// the type.
    fn missing_type_falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        let stays = match qtype {
            Rtype::A | Rtype::AAAA | Rtype::PTR => true,
            // What others say of the services of a name is about addresses that
            // this layer replaces.
            Rtype::HTTPS | Rtype::SVCB => !self.is_hosts,
            _ => false,
        };
        self.fallthrough_unsupported && !stays && self.fallthrough.covers(qname)
    }
}

/// Asks the layers; `find` tells what `qname` holds, once, if there is one to
/// be asked. The first that knows the name answers for it; an unknown name is
/// decided after all of them, by the first that does not let it pass.
pub(crate) fn look_up<'a>(
    layers: &'a [LocalLayer],
    snapshot: &'a TableSnapshot,
    find: impl Fn() -> NameEntries<'a>,
    qname: &Qname,
    qtype: Rtype,
) -> LocalLookup<'a> {
    let mut entries = None;
    let mut decider: Option<&LocalLayer> = None;
    let mut exists = false;
    for layer in layers.iter().filter(|layer| layer.serves(qname, qtype)) {
        let entries = *entries.get_or_insert_with(&find);
        if yields_to_derived(layers, layer, entries) {
            continue;
        }
        match snapshot.lookup_in(entries, layer.layer, qname.as_wire(), qtype) {
            LayerLookup::Answer(set) => {
                return LocalLookup::Known {
                    layer,
                    chain: Vec::new(),
                    end: ChainEnd::Answer(set),
                };
            }
            LayerLookup::Cname(set) => {
                let (chain, end) = chase(layers, snapshot, set, qtype);
                return LocalLookup::Known { layer, chain, end };
            }
            LayerLookup::Any => {
                return LocalLookup::Known {
                    layer,
                    chain: Vec::new(),
                    end: ChainEnd::Any,
                };
            }
            LayerLookup::NoData => {
                if layer.missing_type_falls_through(qname, qtype) {
                    exists = true;
                    continue;
                }
                return LocalLookup::Known {
                    layer,
                    chain: Vec::new(),
                    end: ChainEnd::NoData,
                };
            }
            LayerLookup::EmptyNonTerminal => exists = true,
            LayerLookup::Unknown => {}
        }
        if decider.is_none() && !layer.falls_through(qname, qtype) {
            decider = Some(layer);
        }
    }
    if matches!(qtype, Rtype::HTTPS | Rtype::SVCB)
        && let Some(layer) = service_host_layer(layers, snapshot, qname, qtype)
    {
        return LocalLookup::Known {
            layer,
            chain: Vec::new(),
            end: ChainEnd::NoData,
        };
    }
    match decider {
        Some(layer) => LocalLookup::Unknown { layer, exists },
        None => LocalLookup::Next,
    }
}

/// Whether a layer has at most a wildcard for a name that the layer of derived names
/// has itself.
#[inline]
fn yields_to_derived(layers: &[LocalLayer], layer: &LocalLayer, entries: NameEntries<'_>) -> bool {
    let derived = layers.last().filter(|last| last.is_derived);
    derived.is_some_and(|last| {
        last.layer != layer.layer && entries.has(last.layer) && !entries.has(layer.layer)
    })
}

/// Who decides about an address without a name ([`Local::Next`]) that no later
/// stage takes, and whether it exists all the same, as in [`Local::Unknown`].
///
/// That is the layer which let it pass because `hosts` does so unasked. Where
/// the operator asked for it, or has no other action than to fail, the chain
/// of stages has a gap that is to be told.
pub(crate) fn unhandled_fallthrough<'a>(
    layers: &'a [LocalLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<(&'a LocalLayer, bool)> {
    let consulted = || layers.iter().filter(|layer| layer.serves(qname, qtype));
    let layer = consulted().find(|layer| {
        let is_implicit = layer.falls_through(qname, qtype) && !layer.fallthrough.covers(qname);
        is_implicit && layer.unknown != UnknownNameAction::ServFail
    })?;
    let exists = consulted().any(|layer| {
        let found = snapshot.lookup(layer.layer, qname.as_wire(), qtype);
        !matches!(found, LayerLookup::Unknown)
    });
    Some((layer, exists))
}

/// The layer that knows the name whose service on some port is asked about, as
/// browsers do: `_8123._https.nas.example` (RFC 9460 §2.3, §9.1). Its address is
/// served here, so that nobody else has anything to say about it, unless the
/// layer lets that type of its names pass.
fn service_host_layer<'a>(
    layers: &'a [LocalLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<&'a LocalLayer> {
    let mut name = qname.as_wire();
    while let [length, b'_', ..] = name {
        name = name.get(1 + usize::from(*length)..)?;
    }
    if name.len() == qname.as_wire().len() {
        return None;
    }
    layers.iter().find(|layer| {
        let knows = || !is_unknown(&snapshot.lookup(layer.layer, name, qtype));
        layer.serves(qname, qtype) && !layer.missing_type_falls_through(qname, qtype) && knows()
    })
}

/// Whether a layer has nothing to say about a name.
fn is_unknown(found: &LayerLookup<'_>) -> bool {
    matches!(found, LayerLookup::Unknown | LayerLookup::EmptyNonTerminal)
}

/// Follows a CNAME through the layers of one snapshot.
pub(crate) fn chase<'a>(
    layers: &[LocalLayer],
    snapshot: &'a TableSnapshot,
    first: RrsetRef<'a>,
    qtype: Rtype,
) -> (Vec<RrsetRef<'a>>, ChainEnd<'a>) {
    let mut chain = vec![first];
    let mut last = first;
    while chain.len() <= MAX_CHAIN {
        let Some(target) = last.target() else {
            return (chain, ChainEnd::NoData);
        };
        let entries = snapshot.find(target.as_wire());
        let found = layers
            .iter()
            .filter(|layer| {
                layer.serves(&target, qtype) && !yields_to_derived(layers, layer, entries)
            })
            .map(|layer| snapshot.lookup_in(entries, layer.layer, target.as_wire(), qtype))
            .find(|found| !is_unknown(found));
        match found {
            Some(LayerLookup::Answer(set)) => return (chain, ChainEnd::Answer(set)),
            Some(LayerLookup::Cname(set)) => {
                chain.push(set);
                last = set;
            }
            Some(_) => return (chain, ChainEnd::NoData),
            None => return (chain, ChainEnd::External(target.to_name())),
        }
    }
    (chain, ChainEnd::Loop)
}

#[cfg(test)]
mod tests;
