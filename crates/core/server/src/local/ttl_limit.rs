//! Limits the TTL of answers that a local name may soon replace.
//!
//! The cache of this server keeps the upstream's TTL, because local names are looked up before
//! it. Only the caches of clients and routers need the limit.

use portolan_corefile::source::NameChanges;
use portolan_proto::{HEADER_LEN, Message, Qname, Rcode, Rtype, Section};
use portolan_table::TableSnapshot;

use super::is_unknown;
use super::rules::used;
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
    let answer = LimitedAnswer {
        layers,
        snapshot,
        qname,
        qtype,
        kind,
    };

    let startup_limit = if is_starting {
        answer.startup_limit()
    } else {
        u32::MAX
    };
    startup_limit
        .min(answer.home_arpa_limit())
        .min(answer.history_limit())
}

/// An answer whose TTL is in question, with the local names that may replace it.
#[derive(Clone, Copy)]
struct LimitedAnswer<'a> {
    layers: &'a [LocalRecordLayer],
    snapshot: &'a TableSnapshot,
    qname: &'a Qname,
    qtype: Rtype,
    kind: AnswerKind,
}

impl<'a> LimitedAnswer<'a> {
    /// Returns the limit while sources are loading.
    #[inline]
    fn startup_limit(self) -> u32 {
        match self.kind {
            AnswerKind::Zone => u32::MAX,
            AnswerKind::Table if self.is_local() => u32::MAX,
            _ => STARTUP_TTL,
        }
    }

    /// Returns the limit for a denial of a name in `home.arpa`.
    #[inline(always)]
    fn home_arpa_limit(self) -> u32 {
        let default = match self.kind {
            AnswerKind::Forwarded { is_denial: true } => DEFAULT_TTL,
            AnswerKind::Denial => u32::MAX,
            _ => return u32::MAX,
        };
        if !self.qname.as_wire().ends_with(HOME_ARPA) {
            return u32::MAX;
        }
        self.serving_layers()
            .map(|layer| layer.negative_ttl)
            .min()
            .unwrap_or(default)
    }

    /// Returns the limit for a name that a layer has had or may get, judging by the layer's history.
    #[inline(always)]
    fn history_limit(self) -> u32 {
        let name = self.qname.as_wire();
        let is_forwarded = matches!(self.kind, AnswerKind::Forwarded { .. });
        let is_forwarded_denial = self.kind == AnswerKind::Forwarded { is_denial: true };
        let may_appear_next_to_local = is_forwarded_denial
            && self.layers.iter().any(|layer| {
                layer
                    .source
                    .kind
                    .has(|traits| traits.changes != NameChanges::Rarely)
            });

        let mut limit = u32::MAX;
        for layer in used(self.layers, self.snapshot) {
            let Some(history) = self.snapshot.history(layer.layer) else {
                continue;
            };
            let was_local = history.was_local(name, |parent: &[u8]| self.has_wildcard_at(parent));
            let has_disappeared = was_local && !self.is_local();
            let may_appear =
                has_disappeared || (may_appear_next_to_local && history.is_next_to_local(name));
            if may_appear && self.is_served_by(layer) {
                limit = limit.min(layer.negative_ttl);
            }
            if is_forwarded && history.is_incomplete() && self.is_served_by(layer) {
                limit = limit.min(DEFAULT_TTL);
            }
        }
        limit
    }

    /// Returns whether a layer has the name itself, and not only a wildcard for it.
    #[inline]
    fn is_local(self) -> bool {
        let name = self.qname.as_wire();
        self.serving_layers()
            .any(|layer| self.snapshot.find(name).has(layer.layer))
    }

    /// Returns whether a layer has a wildcard below `parent`, and answers for the name.
    #[inline]
    fn has_wildcard_at(self, parent: &[u8]) -> bool {
        let name = self.qname.as_wire();
        self.serving_layers().any(|layer| {
            self.snapshot.has_wildcard(layer.layer, parent)
                && !is_unknown(&self.snapshot.lookup(layer.layer, name, self.qtype))
        })
    }

    #[inline]
    fn serving_layers(self) -> impl Iterator<Item = &'a LocalRecordLayer> {
        self.layers
            .iter()
            .filter(move |layer| self.is_served_by(layer))
    }

    #[inline]
    fn is_served_by(self, layer: &LocalRecordLayer) -> bool {
        layer.source.serves(self.qname, self.qtype)
    }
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
