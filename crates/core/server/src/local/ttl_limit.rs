//! Limits the TTL of answers that a local name may soon replace.
//!
//! The cache of this server keeps the upstream's TTL, because local names are looked up before
//! it. Only the caches of clients and routers need the limit.

use portolan_corefile::source::NameSourceKind;
use portolan_proto::{HEADER_LEN, Message, Qname, Rcode, Rtype, Section};
use portolan_table::TableSnapshot;

use super::is_unknown;
use crate::LocalRecordLayer;

/// The kind of answer whose TTL is in question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnswerKind {
    /// An answer from the record table, which may come from a wildcard.
    Table,
    /// An answer from a zone, other than NXDOMAIN.
    Zone,
    /// A denial by the record table or a zone.
    Denial,
    /// An answer from the forwarder or its cache.
    Forwarded { is_denial: bool },
}

/// The limit while sources are loading, in seconds.
const STARTUP_TTL: u32 = 5;

/// The limit where no `negative_ttl` applies, in seconds.
const DEFAULT_TTL: u32 = 30;

/// The domain of home networks (RFC 8375), in wire form.
const HOME_ARPA: &[u8] = b"\x04home\x04arpa\0";

/// Returns the largest TTL, in seconds, of an answer about `qname`, or `u32::MAX` if there is no limit.
///
/// A layer's `negative_ttl` limits any answer for a name that the layer has had or expects. People
/// try a name before they start its container, so it also limits the denials in `home.arpa`, and the
/// forwarded denials next to a local name. `hosts` alone has no containers, and leaves the latter unchanged.
#[inline]
pub(crate) fn ttl_limit(
    layers: &[LocalRecordLayer],
    snapshot: &TableSnapshot,
    (qname, qtype): (&Qname, Rtype),
    kind: AnswerKind,
    is_starting: bool,
) -> u32 {
    let name = qname.as_wire();
    let serving = || {
        layers
            .iter()
            .filter(|layer| layer.source.serves(qname, qtype))
    };
    let is_local = || serving().any(|layer| snapshot.find(name).has(layer.layer));
    let has_returned = |wildcard_parent: &[u8]| {
        serving().any(|layer| {
            snapshot.has_wildcard(layer.layer, wildcard_parent)
                && !is_unknown(&snapshot.lookup(layer.layer, name, qtype))
        })
    };
    let is_forwarded_denial = kind == AnswerKind::Forwarded { is_denial: true };
    let mut limit = match kind {
        AnswerKind::Zone => u32::MAX,
        _ if !is_starting || kind == AnswerKind::Table && is_local() => u32::MAX,
        _ => STARTUP_TTL,
    };
    if (is_forwarded_denial || kind == AnswerKind::Denial) && name.ends_with(HOME_ARPA) {
        let configured = serving().map(|layer| layer.negative_ttl).min();
        let default = if is_forwarded_denial {
            DEFAULT_TTL
        } else {
            u32::MAX
        };
        limit = limit.min(configured.unwrap_or(default));
    }
    let minds_siblings = is_forwarded_denial
        && layers
            .iter()
            .any(|layer| layer.source.kind != NameSourceKind::Hosts);
    for layer in layers {
        let Some(history) = snapshot.history(layer.layer) else {
            continue;
        };
        let is_missing = history.was_local(name, has_returned) && !is_local();
        let may_appear = is_missing || (minds_siblings && history.is_next_to_local(name));
        if may_appear && layer.source.serves(qname, qtype) {
            limit = limit.min(layer.negative_ttl);
        }
        if history.is_incomplete()
            && matches!(kind, AnswerKind::Forwarded { .. })
            && layer.source.serves(qname, qtype)
        {
            limit = limit.min(DEFAULT_TTL);
        }
    }
    limit
}

/// Lowers the TTLs of a response that this server has written to at most `max_ttl`.
pub(crate) fn cap_ttls(response: &mut [u8], max_ttl: u32) {
    if max_ttl == u32::MAX {
        return;
    }
    // Any OPT record is last. The parsed copy omits it, and its header does not count it.
    let Ok(mut message) = Message::parse(response.to_vec()) else {
        return;
    };
    message.map_ttls(|ttl| ttl.min(max_ttl));
    let records = response.iter_mut().zip(message.wire()).skip(HEADER_LEN);
    for (octet, changed) in records {
        *octet = *changed;
    }
}

impl AnswerKind {
    /// Classifies a forwarded response. NODATA counts as a denial, because compact denial (RFC 9824)
    /// uses it for names that do not exist.
    #[inline]
    pub(crate) fn forwarded(response: &Message) -> Self {
        let is_denial = response.rcode() == Rcode::NXDOMAIN
            || response
                .records()
                .next()
                .is_none_or(|record| record.section != Section::Answer);
        Self::Forwarded { is_denial }
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Name;
    use portolan_table::RecordTable;

    use super::*;

    #[test]
    fn ttls_are_capped_until_startup_is_over() {
        let table = RecordTable::default();
        let qname = Qname::from(&"a.test".parse::<Name>().unwrap());
        let kind = AnswerKind::Forwarded { is_denial: false };
        for (is_starting, ttls) in [(true, [5, 3, 300]), (false, [60, 3, 300])] {
            let mut response = response();
            cap_ttls(
                &mut response,
                ttl_limit(&[], &table.load(), (&qname, Rtype::A), kind, is_starting),
            );
            assert_eq!(read_ttls(&response), ttls);
        }
    }

    /// A response with a question, two records and an OPT.
    fn response() -> Vec<u8> {
        let mut message = vec![0, 1, 0x81, 0x80, 0, 1, 0, 1, 0, 1, 0, 1];
        message.extend(b"\x01a\x04test\0\0\x01\0\x01");
        for (owner, rtype, ttl) in [
            (&b"\xc0\x0c"[..], 1, 60_u32),
            (b"\x04test\0", 1, 3),
            (b"\0", 41, 300),
        ] {
            message.extend(owner);
            message.extend([0, rtype, 0, 1]);
            message.extend(ttl.to_be_bytes());
            message.extend([0, 4, 192, 0, 2, 1]);
        }
        message
    }

    /// Returns the TTLs of the three records in the test response.
    fn read_ttls(message: &[u8]) -> [u32; 3] {
        let at = |end: usize| {
            let ttl = &message[message.len() - end..][..4];
            u32::from_be_bytes(ttl.try_into().unwrap())
        };
        [at(15 + 20 + 10), at(15 + 10), at(10)]
    }
}
