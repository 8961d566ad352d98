//! Limits the TTL of answers from upstreams and zones for names that may soon be local.
//!
//! The cache of this server keeps the upstream's TTL, because local names are looked up before
//! it. Only the caches of clients and routers need the limit.

use portolan_proto::{Message, Qname, Rcode, Rtype, Section};
use portolan_table::{NameHistory, TableSnapshot};

use super::is_unknown;
use crate::LocalRecordLayer;

/// The limit for all names while it is not known which of them were local, in seconds.
const UNKNOWN_HISTORY_TTL: u32 = 30;

/// Returns the largest TTL, in seconds, with which an upstream's response about `qname` may be
/// passed on, or `u32::MAX` if there is no limit.
///
/// The limit is the `negative_ttl` of a record table layer that recently contained the name.
/// Negative responses are also limited for the siblings of local names, because people try a name
/// before they start its container. A server block that has only `hosts` has no containers, and
/// passes those responses on unchanged.
#[inline]
pub(crate) fn ttl_limit(
    layers: &[LocalRecordLayer],
    snapshot: &TableSnapshot,
    (qname, qtype): (&Qname, Rtype),
    response: &Message,
) -> u32 {
    let name = qname.as_wire();
    let expects_names = || layers.iter().any(|layer| !layer.is_hosts);
    let may_return = |history: &NameHistory| {
        history.was_local(name)
            || is_denial(response) && expects_names() && history.is_next_to_local(name)
    };
    let limit = |layer: &LocalRecordLayer| {
        let history = snapshot.history(layer.layer)?;
        let ttl = match (may_return(history), history.is_incomplete()) {
            (false, false) => return None,
            (true, false) => layer.negative_ttl,
            (false, true) => UNKNOWN_HISTORY_TTL,
            (true, true) => layer.negative_ttl.min(UNKNOWN_HISTORY_TTL),
        };
        layer.serves(qname, qtype).then_some(ttl)
    };
    layers.iter().filter_map(limit).min().unwrap_or(u32::MAX)
}

/// Returns the largest TTL of a zone's response about a name that was local and is not now, or
/// `None` for any other name. A zone file's denials and wildcards often last for hours.
#[inline]
pub(crate) fn zone_ttl_limit(
    layers: &[LocalRecordLayer],
    snapshot: &TableSnapshot,
    qname: &Qname,
    qtype: Rtype,
) -> Option<u32> {
    let name = qname.as_wire();
    let had_name = |layer: &&LocalRecordLayer| {
        snapshot
            .history(layer.layer)
            .is_some_and(|history| history.was_local(name))
            && layer.serves(qname, qtype)
    };
    let limit = layers
        .iter()
        .filter(had_name)
        .map(|layer| layer.negative_ttl)
        .min()?;
    layers
        .iter()
        .all(|layer| is_unknown(&snapshot.lookup(layer.layer, name, qtype)))
        .then_some(limit)
}

/// Returns whether a response is negative. That includes NODATA, which compact denial (RFC 9824)
/// uses for names that do not exist.
#[inline]
fn is_denial(response: &Message) -> bool {
    let first = || response.records().next();
    response.rcode() == Rcode::NXDOMAIN || first().is_none_or(|it| it.section != Section::Answer)
}
