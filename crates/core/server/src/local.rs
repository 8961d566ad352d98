//! Lookup of local names in the record table.

pub(crate) mod forwarded;
pub(crate) mod networks;
pub(crate) mod rotation;
pub(crate) mod rules;
pub(crate) mod ttl_limit;

use std::net::IpAddr;

use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::{Name, Qname, Rcode, Rrset, RrsetRef, Rtype};
use portolan_table::{LayerLookupResult, MAX_CHAIN, NameEntries, TableLayerId, TableSnapshot};

use self::forwarded::ForwardedZones;
use self::networks::is_only_in_vpn;
use self::rules::{NameMatch, PassReason, denying_layer, describes_addresses};
use crate::ClientNetworks;
use crate::local::networks::is_address_type;
use crate::pipeline::answerer::Answerer;

/// One layer of the record table, with the settings by which a server block answers from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRecordLayer {
    /// The ID of the layer in the record table.
    pub layer: TableLayerId,
    /// The directive that fills this layer, and the names for which it is responsible.
    pub source: SourceDescription,
    /// Whether the types that a name lacks fall through even if it is not public.
    pub fallthrough_unsupported: bool,
    /// The response to an unknown name that does not fall through.
    pub unknown: UnknownNameAction,
    /// The origin of its names, which decides whether its held records yield to generated names.
    pub origin: LayerOrigin,
    /// Whether its names also yield to the dynamic records of a zone.
    pub yields_to_dynamic: bool,
    /// The zones of the block's `forward` directives.
    pub forwarded: ForwardedZones,
    /// The negative-caching TTL, in seconds.
    pub negative_ttl: u32,
    /// The networks by which answers are filtered: each client gets only the addresses in the
    /// network that it belongs to. `None` disables filtering.
    pub networks: Option<ClientNetworks>,
}

/// The origin of the names of a layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LayerOrigin {
    /// Someone has written them, for example in a label.
    Written,
    /// They belong to sites or other items that the members share. The container behind a site often has the
    /// same name from a pattern, and runs all along, so it does not take over while the site is held.
    Shared,
    /// They are such names of other members. The layer has the settings of an earlier one.
    Received,
    /// They are generated from patterns. Such a layer comes after the others, but takes precedence over held
    /// records that were written, because their container has probably moved.
    Derived,
}

/// The result of looking up a question in a server block's record table layers.
#[derive(Debug)]
pub(crate) enum LocalLookupResult<'a> {
    /// The name was found, possibly at the start of a CNAME chain.
    Known {
        /// The record table layer that contains the queried name.
        layer: &'a LocalRecordLayer,
        /// The CNAME records that were followed, in order.
        chain: Vec<RrsetRef<'a>>,
        /// The result for the last name of the chain.
        end: CnameChainEnd<'a>,
    },
    /// The name was not found, and a record table layer without fallthrough determines the
    /// response.
    Unknown {
        /// The record table layer that determines the response.
        layer: &'a LocalRecordLayer,
        /// Whether the name exists nevertheless, because there are names below it (RFC 8020).
        exists: bool,
    },
    /// The name was not found, and the query falls through to the next stage.
    Next,
}

/// The result for the last name of a local CNAME chain, or for the queried name if there is no
/// CNAME.
#[derive(Debug)]
pub(crate) enum CnameChainEnd<'a> {
    /// The requested records, and the layer that has them.
    Answer(RrsetRef<'a>, &'a LocalRecordLayer),
    /// The name has no records of that type.
    NoData,
    /// QTYPE is ANY.
    Any,
    /// The last CNAME points to a name that is not local.
    External,
    /// The chain loops or is too long.
    Loop,
}

impl<'a> LocalLookupResult<'a> {
    /// Creates the result for a name that `layer` has, and that is not an alias.
    #[inline]
    fn without_aliases(layer: &'a LocalRecordLayer, end: CnameChainEnd<'a>) -> Self {
        Self::Known {
            layer,
            chain: Vec::new(),
            end,
        }
    }

    /// Returns the name of the directive whose records contain the queried name, or `None` if it
    /// was not found.
    pub(crate) fn plugin(&self) -> Option<&'static str> {
        match self {
            Self::Known { layer, .. } => Some(layer.source.name),
            Self::Unknown { .. } | Self::Next => None,
        }
    }
}

impl LayerOrigin {
    /// Returns whether the names are shared, by this member or by others.
    pub fn is_shared(self) -> bool {
        matches!(self, Self::Shared | Self::Received)
    }
}

impl LocalRecordLayer {
    /// Returns the directive to which answers from this layer are attributed.
    #[inline]
    pub(crate) fn answerer(&self) -> Answerer {
        Answerer::Directive(self.source.name)
    }

    /// Returns whether the name's records in this one of a block's `layers` are only held, while a running
    /// container has the name in the layer of generated names.
    #[inline]
    pub fn is_superseded(&self, layers: &[Self], entries: NameEntries<'_>) -> bool {
        self.origin == LayerOrigin::Written
            && layers.iter().any(|other| {
                other.origin == LayerOrigin::Derived
                    && entries.is_superseded(self.layer, other.layer)
            })
    }

    /// Returns whether every client gets all records of the RRset `set`, so that no selection by
    /// network is needed.
    #[inline]
    pub(crate) fn serves_whole_set(&self, set: RrsetRef<'_>) -> bool {
        self.networks.is_none() || set.len() == 1 && !is_only_in_vpn(set)
    }

    /// Returns the addresses of `set` that are in the client's network, or `None` if the client
    /// gets the whole set.
    pub(crate) fn addresses_for_client(&self, client: IpAddr, set: RrsetRef<'_>) -> Option<Rrset> {
        let networks = self.networks.as_ref()?;
        is_address_type(set.rtype()).then(|| networks.select_for_client(client, set))?
    }

    /// Returns the response code for an unknown name if the response carries an SOA record, and
    /// otherwise `None`. `exists` is as in [`LocalLookupResult::Unknown`].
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

    /// Returns whether a known name without records of type `qtype` falls through to the next
    /// stage.
    pub fn missing_type_falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        if describes_addresses(qtype) || !self.source.has_fallthrough_for(qname) {
            return false;
        }
        self.fallthrough_unsupported || self.forwarded.is_public(qname)
    }
}

/// Looks up a question in a server block's record table layers, by the [`rules`]. If no layer has the
/// name, the first one without fallthrough determines the response. `entries` are those of `qname`.
#[inline]
pub(crate) fn look_up<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &'a TableSnapshot,
    entries: NameEntries<'a>,
    qname: &Qname,
    qtype: Rtype,
) -> LocalLookupResult<'a> {
    let Some(name) = NameMatch::find(layers, snapshot, entries, qname, qtype) else {
        return look_up_unknown(layers, snapshot, entries, qname, qtype);
    };
    if name.pass_reason(layers, qname, qtype).is_some() {
        return LocalLookupResult::Next;
    }
    let layer = name.layer;
    let end = match name.found {
        LayerLookupResult::Answer(set) => CnameChainEnd::Answer(set, layer),
        LayerLookupResult::Cname(set) => {
            let (chain, end) = follow_aliases(layers, snapshot, set, qtype);
            return LocalLookupResult::Known { layer, chain, end };
        }
        LayerLookupResult::Any => CnameChainEnd::Any,
        _ => CnameChainEnd::NoData,
    };
    LocalLookupResult::without_aliases(layer, end)
}

/// Returns the result for a name that no layer has.
#[inline]
fn look_up_unknown<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &'a TableSnapshot,
    entries: NameEntries<'a>,
    qname: &Qname,
    qtype: Rtype,
) -> LocalLookupResult<'a> {
    if matches!(qtype, Rtype::HTTPS | Rtype::SVCB)
        && let Some(layer) = service_host_layer(layers, snapshot, qname, qtype)
    {
        return LocalLookupResult::without_aliases(layer, CnameChainEnd::NoData);
    }
    let Some(layer) = denying_layer(layers, qname, qtype) else {
        return LocalLookupResult::Next;
    };
    let exists = layers
        .iter()
        .any(|layer| entries.exists_in(layer.layer) && layer.source.serves(qname, qtype));
    LocalLookupResult::Unknown { layer, exists }
}

/// Returns the layer that has the name of a question, and the reason why it is left to the upstreams.
pub(crate) fn passing_layer<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<(&'a LocalRecordLayer, PassReason)> {
    let entries = snapshot.find(qname.as_wire());
    let name = NameMatch::find(layers, snapshot, entries, qname, qtype)?;
    Some((name.layer, name.pass_reason(layers, qname, qtype)?))
}

/// Returns whether `qname` is a local name, even if the upstreams answer for the type `qtype`.
#[inline]
pub(crate) fn has_name(
    layers: &[LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> bool {
    let entries = snapshot.find(qname.as_wire());
    NameMatch::find(layers, snapshot, entries, qname, qtype).is_some_and(|name| {
        let reason = name.pass_reason(layers, qname, qtype);
        matches!(reason, None | Some(PassReason::OtherType))
    })
}

/// Returns the local name that answers for `qname`, unless the question is left to the upstreams.
fn answering_name<'l, 's>(
    layers: &'l [LocalRecordLayer],
    snapshot: &'s TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<NameMatch<'l, 's>> {
    let entries = snapshot.find(qname.as_wire());
    NameMatch::find(layers, snapshot, entries, qname, qtype)
        .filter(|name| name.pass_reason(layers, qname, qtype).is_none())
}

/// Finds the layer that responds to a PTR query which fell through ([`LocalLookupResult::Next`]) but
/// which no later stage handles, and whether the name exists as in [`LocalLookupResult::Unknown`].
///
/// That is the `hosts` layer, if it fell through implicitly. Returns `None` if the operator
/// configured the fallthrough or the layer's action is SERVFAIL: the chain of stages then has a gap
/// that should be reported.
pub(crate) fn unhandled_fallthrough<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<(&'a LocalRecordLayer, bool)> {
    let consulted = || {
        layers
            .iter()
            .filter(|layer| layer.source.serves(qname, qtype))
    };
    let layer = consulted().find(|layer| {
        let is_implicit =
            layer.source.falls_through(qname, qtype) && !layer.source.has_fallthrough_for(qname);
        is_implicit && layer.unknown != UnknownNameAction::ServFail
    })?;
    let exists = consulted().any(|layer| {
        let found = snapshot.lookup(layer.layer, qname.as_wire(), qtype);
        !matches!(found, LayerLookupResult::Unknown)
    });
    Some((layer, exists))
}

/// Returns the layer that contains the host of a port-prefixed service name such as
/// `_8123._https.nas.example`, which browsers query (RFC 9460 §2.3, §9.1). The host's address is
/// served locally, so no other source may answer for its services.
fn service_host_layer<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<&'a LocalRecordLayer> {
    // Strip the leading labels that start with an underscore, as in `_8123._https`.
    let mut host = qname.as_wire();
    while let [length, b'_', ..] = host {
        host = host.get(1 + usize::from(*length)..)?;
    }
    let has_service_prefix = host.len() != qname.as_wire().len();
    if !has_service_prefix {
        return None;
    }
    let host = Qname::from(&Name::from_wire(host).ok()?);
    Some(answering_name(layers, snapshot, &host, qtype)?.layer)
}

/// Returns whether a lookup found no records at all for the name.
fn is_unknown(found: &LayerLookupResult<'_>) -> bool {
    matches!(
        found,
        LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal
    )
}

/// Follows a CNAME chain through the layers of one record table snapshot.
fn follow_aliases<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &'a TableSnapshot,
    first: RrsetRef<'a>,
    qtype: Rtype,
) -> (Vec<RrsetRef<'a>>, CnameChainEnd<'a>) {
    let mut chain = vec![first];
    let mut last = first;
    while chain.len() <= MAX_CHAIN {
        let Some(target) = last.target() else {
            return (chain, CnameChainEnd::NoData);
        };
        let Some(name) = answering_name(layers, snapshot, &target, qtype) else {
            return (chain, CnameChainEnd::External);
        };
        match name.found {
            LayerLookupResult::Answer(set) => {
                return (chain, CnameChainEnd::Answer(set, name.layer));
            }
            LayerLookupResult::Cname(set) => {
                chain.push(set);
                last = set;
            }
            _ => return (chain, CnameChainEnd::NoData),
        }
    }
    (chain, CnameChainEnd::Loop)
}

#[cfg(test)]
mod tests;
