//! Lookup of local names in the record table, layer by layer.

pub(crate) mod custom;
pub(crate) mod networks;
pub(crate) mod rotation;
pub(crate) mod ttl_limit;

use std::net::IpAddr;

use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::{Name, Qname, Rcode, Rrset, RrsetRef, Rtype};
use portolan_table::{LayerLookupResult, MAX_CHAIN, NameEntries, TableLayerId, TableSnapshot};

use crate::local::networks::is_address_type;
use crate::pipeline::answerer::Answerer;
use crate::{ClientNetworks, CustomRecordScope};

/// One layer of the record table, with the settings by which a server block answers from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRecordLayer {
    /// The ID of the layer in the record table.
    pub layer: TableLayerId,
    /// The directive that fills this layer, and the names for which it is responsible.
    pub source: SourceDescription,
    /// Whether queries for a known name also fall through if their type is not A, AAAA, PTR, HTTPS
    /// or SVCB.
    pub fallthrough_unsupported: bool,
    /// The response to an unknown name that does not fall through.
    pub unknown: UnknownNameAction,
    /// Whether the names in this record table layer are generated automatically from the objects
    /// that they name. Such a layer is looked up last, and its names take precedence over wildcards
    /// of other layers (RFC 4592 §2.2.1).
    pub is_derived: bool,
    /// The scope, if this is the layer of custom records. Its wildcards also leave out the names that any
    /// other layer has.
    pub custom: Option<CustomRecordScope>,
    /// The negative-caching TTL, in seconds.
    pub negative_ttl: u32,
    /// The networks by which answers are filtered: each client gets only the addresses in the
    /// network that it belongs to. `None` disables filtering.
    pub networks: Option<ClientNetworks>,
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
        /// Whether the name exists nevertheless, because there are names below it (RFC 8020) or
        /// because a layer has other types for it and fell through.
        exists: bool,
    },
    /// The name was not found, and the query falls through to the next stage.
    Next,
}

/// The result for the last name of a local CNAME chain, or for the queried name if there is no
/// CNAME.
#[derive(Debug)]
pub(crate) enum CnameChainEnd<'a> {
    /// The requested records.
    Answer(RrsetRef<'a>),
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

impl LocalRecordLayer {
    /// Returns the directive to which answers from this layer are attributed.
    #[inline]
    pub(crate) fn answerer(&self) -> Answerer {
        Answerer::Directive(self.source.name)
    }

    /// Looks a name up in this layer, given its `entries` in the table. `name` is in lower-case wire form.
    #[inline]
    pub(crate) fn find<'a>(
        &self,
        snapshot: &'a TableSnapshot,
        entries: NameEntries<'a>,
        name: &[u8],
        qtype: Rtype,
    ) -> LayerLookupResult<'a> {
        let found = snapshot.lookup_in(entries, self.layer, name, qtype);
        if let Some(scope) = &self.custom {
            let is_from_wildcard = !is_unknown(&found) && !entries.has(self.layer);
            if is_from_wildcard && scope.overrides_wildcard(snapshot, self.layer, name) {
                return LayerLookupResult::Unknown;
            }
        }
        match found {
            LayerLookupResult::Cname(_) | LayerLookupResult::Answer(_)
                if self.leaves_attribute_to_next_stage(entries, name, qtype) =>
            {
                LayerLookupResult::NoData
            }
            _ => found,
        }
    }

    /// Returns whether a query falls through although a wildcard matches its name. A wildcard alias
    /// stands for hosts, and not for `_acme-challenge`.
    #[inline(always)]
    fn leaves_attribute_to_next_stage(
        &self,
        entries: NameEntries<'_>,
        name: &[u8],
        qtype: Rtype,
    ) -> bool {
        if describes_addresses(qtype) || !self.fallthrough_unsupported {
            return false;
        }
        Name::from_wire(name).is_ok_and(|name| {
            self.is_wildcard_attribute(entries, &name)
                && self.missing_type_falls_through(&Qname::from(&name), qtype)
        })
    }

    /// Returns whether `name` is only matched by a wildcard, and is not that of a host (RFC 8552).
    pub(crate) fn is_wildcard_attribute(&self, entries: NameEntries<'_>, name: &Name) -> bool {
        !entries.has(self.layer) && name.labels().any(|label| label.starts_with(b"_"))
    }

    /// Returns whether to skip this one of a block's `layers`, because another has a better claim to a name.
    ///
    /// The layer of generated names takes precedence over a wildcard, and with a running container also
    /// over held records. Any layer takes precedence over the wildcards of custom records.
    #[inline]
    pub fn yields(&self, layers: &[Self], entries: NameEntries<'_>) -> bool {
        if self.custom.is_some() {
            return !entries.has(self.layer) && layers.iter().any(|other| entries.has(other.layer));
        }
        let Some(derived) = layers.last().filter(|last| last.is_derived) else {
            return false;
        };
        if derived.layer == self.layer || !entries.has(derived.layer) {
            return false;
        }
        !entries.has(self.layer) || entries.is_superseded(self.layer, derived.layer)
    }

    /// Returns whether every client gets all records of the RRset `set`, so that no selection by
    /// network is needed.
    #[inline]
    pub(crate) fn serves_whole_set(&self, set: RrsetRef<'_>) -> bool {
        self.networks.is_none() || set.len() == 1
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

    /// Returns whether `found` is the result for a name of this layer with a type that it leaves to
    /// the next stage.
    fn forwards_other_type(
        &self,
        found: &LayerLookupResult<'_>,
        qname: &Qname,
        qtype: Rtype,
    ) -> bool {
        matches!(found, LayerLookupResult::NoData) && self.missing_type_falls_through(qname, qtype)
    }

    /// Returns whether a known name without records of type `qtype` falls through to the next
    /// stage.
    pub fn missing_type_falls_through(&self, qname: &Qname, qtype: Rtype) -> bool {
        if !self.fallthrough_unsupported || describes_addresses(qtype) {
            return false;
        }
        if !self.source.has_fallthrough_for(qname) {
            return false;
        }
        self.custom
            .as_ref()
            .is_none_or(|scope| scope.is_public(qname.as_wire()))
    }
}

/// Looks up a question in a server block's record table layers. The first layer that contains the
/// name answers. If none does, the first layer without fallthrough determines the response. `find`
/// returns the table entries for `qname` and is called at most once.
pub(crate) fn look_up<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &'a TableSnapshot,
    find: impl Fn() -> NameEntries<'a>,
    qname: &Qname,
    qtype: Rtype,
) -> LocalLookupResult<'a> {
    let mut entries = None;
    let mut denying_layer: Option<&LocalRecordLayer> = None;
    let mut exists = false;
    for layer in layers
        .iter()
        .filter(|layer| layer.source.serves(qname, qtype))
    {
        let entries = *entries.get_or_insert_with(&find);
        if layer.yields(layers, entries) {
            continue;
        }
        match layer.find(snapshot, entries, qname.as_wire(), qtype) {
            LayerLookupResult::Answer(set) => {
                return LocalLookupResult::without_aliases(layer, CnameChainEnd::Answer(set));
            }
            LayerLookupResult::Cname(set) => {
                let (chain, end) = follow_aliases(layers, snapshot, set, qtype);
                return LocalLookupResult::Known { layer, chain, end };
            }
            LayerLookupResult::Any => {
                return LocalLookupResult::without_aliases(layer, CnameChainEnd::Any);
            }
            LayerLookupResult::NoData if layer.missing_type_falls_through(qname, qtype) => {
                exists = true;
                continue;
            }
            LayerLookupResult::NoData => {
                return LocalLookupResult::without_aliases(layer, CnameChainEnd::NoData);
            }
            LayerLookupResult::EmptyNonTerminal => exists = true,
            LayerLookupResult::Unknown => {}
        }
        if denying_layer.is_none() && !layer.source.falls_through(qname, qtype) {
            denying_layer = Some(layer);
        }
    }

    if matches!(qtype, Rtype::HTTPS | Rtype::SVCB)
        && let Some(layer) = service_host_layer(layers, snapshot, qname, qtype)
    {
        return LocalLookupResult::without_aliases(layer, CnameChainEnd::NoData);
    }
    match denying_layer {
        Some(layer) => LocalLookupResult::Unknown { layer, exists },
        None => LocalLookupResult::Next,
    }
}

/// Returns whether records of this type from elsewhere would contradict a local address. Service
/// records do, with their address hints and ECH keys (RFC 9460 §7.3).
#[inline]
pub(crate) fn describes_addresses(qtype: Rtype) -> bool {
    matches!(
        qtype,
        Rtype::A | Rtype::AAAA | Rtype::PTR | Rtype::HTTPS | Rtype::SVCB
    )
}

/// Returns the layer that has records of other types for the name of a forwarded question.
pub(crate) fn layer_with_other_types<'a>(
    layers: &'a [LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<&'a LocalRecordLayer> {
    let name = qname.as_wire();
    layers
        .iter()
        .filter(|layer| layer.fallthrough_unsupported && layer.source.serves(qname, qtype))
        .find(|layer| {
            let found = layer.find(snapshot, snapshot.find(name), name, qtype);
            layer.forwards_other_type(&found, qname, qtype)
        })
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
    layers.iter().find(|layer| {
        layer.source.serves(qname, qtype)
            && !is_unknown(&layer.find(snapshot, snapshot.find(host), host, qtype))
    })
}

/// Returns whether a lookup found no records at all for the name.
fn is_unknown(found: &LayerLookupResult<'_>) -> bool {
    matches!(
        found,
        LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal
    )
}

/// Follows a CNAME chain through the layers of one record table snapshot.
pub(crate) fn follow_aliases<'a>(
    layers: &[LocalRecordLayer],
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
        let entries = snapshot.find(target.as_wire());
        let found = layers
            .iter()
            .filter(|layer| layer.source.serves(&target, qtype) && !layer.yields(layers, entries))
            .find_map(|layer| {
                let found = layer.find(snapshot, entries, target.as_wire(), qtype);
                let is_passed_on = layer.forwards_other_type(&found, &target, qtype);
                (!is_unknown(&found) && !is_passed_on).then_some(found)
            });
        match found {
            Some(LayerLookupResult::Answer(set)) => return (chain, CnameChainEnd::Answer(set)),
            Some(LayerLookupResult::Cname(set)) => {
                chain.push(set);
                last = set;
            }
            Some(_) => return (chain, CnameChainEnd::NoData),
            None => return (chain, CnameChainEnd::External),
        }
    }
    (chain, CnameChainEnd::Loop)
}

#[cfg(test)]
mod tests;
