//! The rules that decide which local name answers a question. They hold for all sources alike.
//!
//! 1. The most specific name wins: an exact name, and else the longest wildcard. Between equal names, the
//!    order of the layers decides, except that a wildcard site without TLS yields to one with TLS.
//! 2. A zone that `forward` names is exempt from the wildcards above it.
//! 3. With `fallthrough`, the types that a public name lacks are left to the upstreams, unless they describe
//!    its address.
//!
//! The last two apply only if no source would end the query on its way to the upstreams.

use portolan_proto::{Qname, Rtype};
use portolan_table::{
    LayerLookupResult, NameEntries, TableLayerId, TableSnapshot, WildcardDepth, WildcardMatch,
};

use super::{LayerOrigin, LocalRecordLayer};

/// The most specific local name for a question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NameMatch<'l, 's> {
    /// The layer that has the name.
    pub(crate) layer: &'l LocalRecordLayer,
    /// The layer's result for the query type. It is never `Unknown` or `EmptyNonTerminal`.
    pub(crate) found: LayerLookupResult<'s>,
    /// The length of the parent in wire form, if the name is a wildcard.
    wildcard_parent_length: Option<usize>,
}

/// The reason why a question is left to the upstreams although a local name matches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PassReason {
    /// A record keeps the name public.
    KeptPublic,
    /// The local name is a wildcard, and `forward` names a zone below it.
    ForwardedZone,
    /// The local name has only addresses, and the question is for another type.
    OtherType,
    /// The local name is a wildcard, which stands for hosts and not for names such as `_acme-challenge`
    /// (RFC 8552).
    Attribute,
}

impl<'l, 's> NameMatch<'l, 's> {
    /// Finds the most specific name in `layers`. `entries` are those of `qname` in the table.
    #[inline]
    pub(crate) fn find(
        layers: &'l [LocalRecordLayer],
        snapshot: &'s TableSnapshot,
        entries: NameEntries<'s>,
        qname: &Qname,
        qtype: Rtype,
    ) -> Option<Self> {
        if !entries.is_empty() {
            for layer in used(layers, snapshot) {
                let found = entries.lookup(layer.layer, qtype);
                if !matches!(found, LayerLookupResult::Unknown)
                    && layer.source.serves(qname, qtype)
                    && !layer.is_superseded(layers, entries)
                {
                    return Some(Self {
                        layer,
                        found,
                        wildcard_parent_length: None,
                    });
                }
            }
        }
        if !snapshot.has_wildcards() {
            return None;
        }
        Self::find_wildcard(layers, snapshot, qname, qtype)
    }

    #[inline(never)]
    fn find_wildcard(
        layers: &'l [LocalRecordLayer],
        snapshot: &'s TableSnapshot,
        qname: &Qname,
        qtype: Rtype,
    ) -> Option<Self> {
        let mut longest: Option<(&LocalRecordLayer, WildcardMatch<'_>)> = None;
        for layer in used(layers, snapshot) {
            if let Some(wildcard) = matching_wildcard(snapshot, layer.layer, qname)
                && longest.is_none_or(|(_, other)| wildcard.outranks(&other))
                && layer.source.serves(qname, qtype)
            {
                longest = Some((layer, wildcard));
            }
        }
        let (layer, wildcard) = longest?;
        Some(Self {
            layer,
            found: wildcard.lookup(qtype),
            wildcard_parent_length: Some(wildcard.parent_length),
        })
    }

    /// Returns why the upstreams answer instead, if they do.
    #[inline]
    pub(crate) fn pass_reason(
        &self,
        layers: &[LocalRecordLayer],
        qname: &Qname,
        qtype: Rtype,
    ) -> Option<PassReason> {
        if matches!(self.found, LayerLookupResult::Public) {
            return Some(PassReason::KeptPublic);
        }
        let may_be_exempt = self
            .wildcard_parent_length
            .is_some_and(|length| self.layer.forwarded.may_exempt(length));
        if describes_addresses(qtype) && !may_be_exempt {
            return None;
        }
        self.rare_pass_reason(layers, qname, qtype)
    }

    #[inline(never)]
    fn rare_pass_reason(
        &self,
        layers: &[LocalRecordLayer],
        qname: &Qname,
        qtype: Rtype,
    ) -> Option<PassReason> {
        let layer = self.layer;
        let reason = if let Some(length) = self.wildcard_parent_length
            && layer.forwarded.exempts(qname, length)
        {
            PassReason::ForwardedZone
        } else if qtype == Rtype::ANY || !layer.missing_type_falls_through(qname, qtype) {
            return None;
        } else if self.wildcard_parent_length.is_some() && has_underscore_label(qname) {
            PassReason::Attribute
        } else if matches!(self.found, LayerLookupResult::NoData) {
            PassReason::OtherType
        } else {
            return None;
        };
        denying_layer(layers, qname, qtype)
            .is_none()
            .then_some(reason)
    }
}

/// Iterates over the layers that may have names or a history.
#[inline]
pub(super) fn used<'l>(
    layers: &'l [LocalRecordLayer],
    snapshot: &TableSnapshot,
) -> impl Iterator<Item = &'l LocalRecordLayer> {
    layers.iter().filter(|layer| snapshot.is_used(layer.layer))
}

/// Returns the first layer that ends a query for a name that no layer has.
#[inline]
pub(super) fn denying_layer<'l>(
    layers: &'l [LocalRecordLayer],
    qname: &Qname,
    qtype: Rtype,
) -> Option<&'l LocalRecordLayer> {
    layers.iter().find(|layer| {
        layer.origin != LayerOrigin::Received
            && !layer.source.falls_through(qname, qtype)
            && layer.source.serves(qname, qtype)
    })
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

/// Returns the wildcard of a layer that matches `qname`. One that is an alias of that name would loop, so the
/// next one above it matches instead.
#[inline]
fn matching_wildcard<'s>(
    snapshot: &'s TableSnapshot,
    layer: TableLayerId,
    qname: &Qname,
) -> Option<WildcardMatch<'s>> {
    let name = qname.as_wire();
    let mut wildcard = snapshot.match_wildcard(layer, name)?;
    while is_alias_of(&wildcard, qname) {
        let parent = name.get(name.len() - wildcard.parent_length..)?;
        let is_blocked = snapshot.find(parent).has(layer)
            || snapshot.wildcard_depth(layer) == Some(WildcardDepth::One);
        if is_blocked {
            return None;
        }
        wildcard = snapshot.match_wildcard(layer, parent)?;
    }
    Some(wildcard)
}

#[inline]
fn is_alias_of(wildcard: &WildcardMatch<'_>, qname: &Qname) -> bool {
    wildcard
        .alias
        .is_some_and(|alias| alias.rdata().next() == Some(qname.as_wire()))
}

fn has_underscore_label(qname: &Qname) -> bool {
    qname
        .to_name()
        .labels()
        .any(|label| label.starts_with(b"_"))
}
