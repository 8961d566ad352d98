//! Local names: what the record table says, layer after layer.

use std::net::IpAddr;

use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_table::Holdings;
use portolan_table::LayerId;
use portolan_table::Lookup;
use portolan_table::MAX_CHAIN;
use portolan_table::Snapshot;

use crate::Networks;
use crate::networks::are_addresses;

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
    pub unknown: UnknownAction,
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
    pub networks: Option<Networks>,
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
pub enum UnknownAction {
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
pub(crate) enum Local<'a> {
    /// The name is known: a chain of CNAMEs, then what it ends in.
    Known {
        /// The layer that knows the first name.
        layer: &'a LocalLayer,
        /// CNAMEs on the way, first one first.
        chain: Vec<RrsetRef<'a>>,
        /// What the chain ends in.
        end: End<'a>,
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
pub(crate) enum End<'a> {
    /// The records asked for.
    Answer(RrsetRef<'a>),
    /// The name has no records of that type.
    NoData,
    /// QTYPE is ANY.
    Any,
    /// The last CNAME points to a name that is not local.
    Outside(Name),
    /// The chain does not end.
    Loop,
}

// === impl Local ===

impl Local<'_> {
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
    pub(crate) fn gives_all(&self, set: RrsetRef<'_>) -> bool {
        self.networks.is_none() || set.len() == 1
    }

    /// The addresses that a client gets of a set, if that is not all.
    pub(crate) fn own(&self, client: IpAddr, set: RrsetRef<'_>) -> Option<Rrset> {
        let networks = self.networks.as_ref()?;
        are_addresses(set.rtype()).then(|| networks.own(client, set))?
    }

    /// The code of the answer about an unknown name, if there is to be one
    /// with a SOA. `exists` is as in [`Local::Unknown`].
    pub(crate) fn denial(&self, exists: bool) -> Option<Rcode> {
        match self.unknown {
            // RFC 8020 §2: NXDOMAIN would deny the name's other types, and the
            // names below it, as well.
            UnknownAction::NxDomain if exists => Some(Rcode::NOERROR),
            UnknownAction::NxDomain => Some(Rcode::NXDOMAIN),
            UnknownAction::NoData => Some(Rcode::NOERROR),
            UnknownAction::Drop | UnknownAction::Refused | UnknownAction::ServFail => None,
        }
    }

    /// Whether an unknown name goes on to the next stage.
    fn passes(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.fallthrough.covers(qname) || self.is_hosts && qtype == Rtype::PTR
    }

    /// Whether a known name goes on to the next stage, for it has no records of
    /// the type.
    fn passes_known(&self, qname: &Qname, qtype: Rtype) -> bool {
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
    snapshot: &'a Snapshot,
    find: impl Fn() -> Holdings<'a>,
    qname: &Qname,
    qtype: Rtype,
) -> Local<'a> {
    let mut holdings = None;
    let mut decider: Option<&LocalLayer> = None;
    let mut exists = false;
    for layer in layers.iter().filter(|layer| layer.serves(qname, qtype)) {
        let holdings = *holdings.get_or_insert_with(&find);
        if gives_way(layers, layer, holdings) {
            continue;
        }
        match snapshot.lookup_in(holdings, layer.layer, qname.as_wire(), qtype) {
            Lookup::Answer(set) => {
                return Local::Known {
                    layer,
                    chain: Vec::new(),
                    end: End::Answer(set),
                };
            }
            Lookup::Cname(set) => {
                let (chain, end) = chase(layers, snapshot, set, qtype);
                return Local::Known { layer, chain, end };
            }
            Lookup::Any => {
                return Local::Known {
                    layer,
                    chain: Vec::new(),
                    end: End::Any,
                };
            }
            Lookup::NoData => {
                if layer.passes_known(qname, qtype) {
                    exists = true;
                    continue;
                }
                return Local::Known {
                    layer,
                    chain: Vec::new(),
                    end: End::NoData,
                };
            }
            Lookup::EmptyNonTerminal => exists = true,
            Lookup::Unknown => {}
        }
        if decider.is_none() && !layer.passes(qname, qtype) {
            decider = Some(layer);
        }
    }
    if matches!(qtype, Rtype::HTTPS | Rtype::SVCB)
        && let Some(layer) = layer_of_service(layers, snapshot, qname, qtype)
    {
        return Local::Known {
            layer,
            chain: Vec::new(),
            end: End::NoData,
        };
    }
    match decider {
        Some(layer) => Local::Unknown { layer, exists },
        None => Local::Next,
    }
}

/// Whether a layer has at most a wildcard for a name that the layer of derived names
/// has itself.
#[inline]
fn gives_way(layers: &[LocalLayer], layer: &LocalLayer, holdings: Holdings<'_>) -> bool {
    let derived = layers.last().filter(|last| last.is_derived);
    derived.is_some_and(|last| {
        last.layer != layer.layer && holdings.has(last.layer) && !holdings.has(layer.layer)
    })
}

/// Who decides about an address without a name ([`Local::Next`]) that no later
/// stage takes, and whether it exists all the same, as in [`Local::Unknown`].
///
/// That is the layer which let it pass because `hosts` does so unasked. Where
/// the operator asked for it, or has no other action than to fail, the chain
/// of stages has a gap that is to be told.
pub(crate) fn stranded<'a>(
    layers: &'a [LocalLayer],
    snapshot: &Snapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<(&'a LocalLayer, bool)> {
    let asked = || layers.iter().filter(|layer| layer.serves(qname, qtype));
    let layer = asked().find(|layer| {
        let unasked = layer.passes(qname, qtype) && !layer.fallthrough.covers(qname);
        unasked && layer.unknown != UnknownAction::ServFail
    })?;
    let exists = asked().any(|layer| {
        let found = snapshot.lookup(layer.layer, qname.as_wire(), qtype);
        !matches!(found, Lookup::Unknown)
    });
    Some((layer, exists))
}

/// The layer that knows the name whose service on some port is asked about, as
/// browsers do: `_8123._https.nas.example` (RFC 9460 §2.3, §9.1). Its address is
/// served here, so that nobody else has anything to say about it, unless the
/// layer lets that type of its names pass.
fn layer_of_service<'a>(
    layers: &'a [LocalLayer],
    snapshot: &Snapshot,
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
        layer.serves(qname, qtype) && !layer.passes_known(qname, qtype) && knows()
    })
}

/// Whether a layer has nothing to say about a name.
fn is_unknown(found: &Lookup<'_>) -> bool {
    matches!(found, Lookup::Unknown | Lookup::EmptyNonTerminal)
}

/// Follows a CNAME through the layers of one snapshot.
pub(crate) fn chase<'a>(
    layers: &[LocalLayer],
    snapshot: &'a Snapshot,
    first: RrsetRef<'a>,
    qtype: Rtype,
) -> (Vec<RrsetRef<'a>>, End<'a>) {
    let mut chain = vec![first];
    let mut last = first;
    while chain.len() <= MAX_CHAIN {
        let Some(target) = last.target() else {
            return (chain, End::NoData);
        };
        let holdings = snapshot.find(target.as_wire());
        let found = layers
            .iter()
            .filter(|layer| layer.serves(&target, qtype) && !gives_way(layers, layer, holdings))
            .map(|layer| snapshot.lookup_in(holdings, layer.layer, target.as_wire(), qtype))
            .find(|found| !is_unknown(found));
        match found {
            Some(Lookup::Answer(set)) => return (chain, End::Answer(set)),
            Some(Lookup::Cname(set)) => {
                chain.push(set);
                last = set;
            }
            Some(_) => return (chain, End::NoData),
            None => return (chain, End::Outside(target.to_name())),
        }
    }
    (chain, End::Loop)
}

#[cfg(test)]
mod tests;
