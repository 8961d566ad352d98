//! The short way from an ordinary query to the answer about a local name, or to
//! the upstreams that are to be asked about another one.
//!
//! It decides nothing of its own: block, layers and records are found by the
//! functions that [`handle`] uses, and what is neither answered here nor for
//! upstreams goes there, from the start and with nothing counted. The tests hold
//! the two ways against each other.
//!
//! Queries that arrived together are read together first ([`Batch::read`]), so
//! that their names wait for memory together.
//!
//! [`handle`]: crate::handle::handle

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::panic::catch_unwind;
use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::ResponseHeader;
use portolan_proto::ResponseWriter;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::SimpleQuery;
use portolan_table::NameEntries;
use portolan_table::TableSnapshot;

use crate::ListenerRouting;
use crate::RuntimeBlock;
use crate::local;
use crate::local::ChainEnd;
use crate::local::LocalLayer;
use crate::local::LocalLookup;
use crate::received::ServerState;
use crate::tally::QuerySample;
use crate::tally::WorkerMetrics;
use crate::writer::NegativeSoaParams;
use crate::writer::UDP_PAYLOAD;

/// What a worker keeps at hand from batch to batch.
pub(crate) struct WorkerScratch {
    /// The names of the queries in hand, in lower case.
    pub(crate) qnames: Box<[Qname; MAX_PARSED_BATCH]>,
    /// A response, where it has to be written apart.
    pub(crate) response: Vec<u8>,
    /// What was looked for in the cache, and upstreams are asked if it was not
    /// there.
    pub(crate) missed: Option<Question>,
    /// What is counted.
    pub(crate) tallies: WorkerMetrics,
}

/// What is there for a batch of queries.
#[derive(Clone, Copy)]
pub(crate) struct FastPathContext<'a> {
    /// What all listeners share.
    pub(crate) shared: &'a ServerState,
    /// Which block answers.
    pub(crate) routing: &'a ListenerRouting,
    /// The record table.
    pub(crate) snapshot: &'a TableSnapshot,
}

/// Queries that have been read together; `None` is no ordinary one.
#[derive(Default)]
pub(crate) struct ParsedBatch<'m, 's> {
    /// The queries.
    queries: [Option<SimpleQuery<'m>>; MAX_PARSED_BATCH],
    /// What the names of each hold.
    entries: [NameEntries<'s>; MAX_PARSED_BATCH],
}

/// One query that has been read.
#[derive(Clone, Copy)]
pub(crate) struct ParsedQuery<'r, 'm, 's> {
    /// The query.
    query: &'r SimpleQuery<'m>,
    /// Its name.
    qname: &'r Qname,
    /// What the name holds.
    entries: NameEntries<'s>,
}

/// Where the short way leads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FastPathResult<'b> {
    /// To a response, which is counted.
    Response,
    /// To the upstreams of a block. That no local source knows the name is
    /// counted.
    Upstreams(&'b Arc<RuntimeBlock>),
    /// Nowhere. Nothing is counted.
    Fallback,
}

/// Queries that are read together at most.
pub(crate) const MAX_PARSED_BATCH: usize = 32;

// === impl Scratch ===

impl Default for WorkerScratch {
    fn default() -> Self {
        Self {
            qnames: Box::new([Qname::default(); MAX_PARSED_BATCH]),
            response: Vec::with_capacity(RESPONSE_CAPACITY),
            missed: None,
            tallies: WorkerMetrics::default(),
        }
    }
}

// === impl Batch ===

impl<'a> FastPathContext<'a> {
    /// Reads what is ordinary among some messages, [`AHEAD`] at most, and
    /// finds the names in the table. `ahead` is a new one: it is too large to be returned.
    #[inline]
    pub(crate) fn read<'m>(
        &self,
        messages: impl Iterator<Item = &'m [u8]>,
        qnames: &mut [Qname; MAX_PARSED_BATCH],
        parsed: &mut ParsedBatch<'m, 'a>,
    ) {
        let ParsedBatch { queries, entries } = parsed;
        let mut count = 0;
        let slots = queries.iter_mut().zip(qnames.iter_mut());
        for_each_catching_panics(messages.zip(slots), |(message, (query, qname))| {
            count += 1;
            *query = SimpleQuery::read(message, qname);
        });
        let mut names = [&[][..]; MAX_PARSED_BATCH];
        let read = qnames.iter().zip(queries.iter()).take(count);
        for (name, (qname, query)) in names.iter_mut().zip(read) {
            if query.is_some() {
                *name = qname.as_wire();
            }
        }
        let names = names.get(..count).unwrap_or_default();
        let mut is_found = false;
        for_each_catching_panics(std::iter::once(names), |names| {
            self.snapshot.find_all(names, entries);
            is_found = true;
        });
        if !is_found {
            *queries = [None; MAX_PARSED_BATCH];
        }
    }

    /// Answers a query that came over UDP, and appends the response to `out`.
    /// Where it leads elsewhere, nothing was appended.
    #[inline]
    pub(crate) fn answer(
        &self,
        read: ParsedQuery<'_, '_, '_>,
        size: usize,
        client: IpAddr,
        tallies: &mut WorkerMetrics,
        out: &mut Vec<u8>,
    ) -> FastPathResult<'a> {
        let ParsedQuery { query, qname, .. } = read;
        let Some((_, block)) = self.routing.find_ignoring_views(qname, query.qtype) else {
            return FastPathResult::Fallback;
        };
        // Transfers are refused.
        if !block.allows_fast_path(qname)
            || matches!(query.qtype, Rtype::AXFR | Rtype::IXFR | Rtype::ANY)
        {
            return FastPathResult::Fallback;
        }
        let found = local::look_up(
            block.local(),
            self.snapshot,
            || read.entries,
            qname,
            query.qtype,
        );
        let start = out.len();
        let head = ResponseHeader {
            authoritative: true,
            recursion_available: block.recursion_available(),
            ..ResponseHeader::new(Rcode::NOERROR)
        };
        let (layer, rcode) = match &found {
            LocalLookup::Known { layer, chain, end } if chain.is_empty() => match end {
                ChainEnd::Answer(set)
                    if layer.serves_whole_set(*set) && self.write_answer(read, *set, head, out) =>
                {
                    (*layer, Rcode::NOERROR)
                }
                ChainEnd::NoData if self.write_negative(read, layer, head, out) => {
                    (*layer, Rcode::NOERROR)
                }
                _ => return FastPathResult::Fallback,
            },
            LocalLookup::Unknown { layer, exists } => match layer.negative_rcode(*exists) {
                Some(rcode)
                    if self.write_negative(read, layer, ResponseHeader { rcode, ..head }, out) =>
                {
                    (*layer, rcode)
                }
                _ => return FastPathResult::Fallback,
            },
            // An upstream may lead to names that access rules protect.
            LocalLookup::Next if block.claims(qname) && block.access().is_none() => {
                Self::count_lookup(block, query.qtype, &found);
                return FastPathResult::Upstreams(block);
            }
            LocalLookup::Known { .. } | LocalLookup::Next => return FastPathResult::Fallback,
        };
        Self::count_lookup(block, query.qtype, &found);
        if let Some(metrics) = &block.hooks().metrics {
            let count = QuerySample {
                v6: client.is_ipv6(),
                qtype: query.qtype,
                dnssec_ok: query.dnssec_ok(),
                request: size,
                response: out.len() - start,
                rcode: Some(rcode),
                plugin: layer.plugin,
                duration: None,
            };
            tallies.observe(metrics, count);
        }
        FastPathResult::Response
    }

    /// Counts what local sources know.
    #[inline]
    fn count_lookup(block: &RuntimeBlock, qtype: Rtype, found: &LocalLookup<'_>) {
        if let Some(lookups) = &block.hooks().lookups {
            lookups.record_lookup(qtype, found.plugin());
        }
    }

    /// Appends a response of one RRset, if it fits.
    #[inline]
    fn write_answer(
        &self,
        ParsedQuery { query, qname, .. }: ParsedQuery<'_, '_, '_>,
        set: RrsetRef<'_>,
        head: ResponseHeader,
        out: &mut Vec<u8>,
    ) -> bool {
        let count = set.len();
        if set.as_wire().len() + 2 * count > query.record_space(UDP_PAYLOAD) {
            return false;
        }
        if count == 1 {
            query.answer(out, head, [set.as_wire()], UDP_PAYLOAD);
        } else {
            let turn = self.shared.rotation.next_offset(qname, query.qtype);
            query.answer(out, head, set.rotated(turn), UDP_PAYLOAD);
        }
        true
    }

    /// Appends a response that says no, if it fits.
    #[inline]
    fn write_negative(
        &self,
        ParsedQuery { query, qname, .. }: ParsedQuery<'_, '_, '_>,
        layer: &LocalLayer,
        head: ResponseHeader,
        out: &mut Vec<u8>,
    ) -> bool {
        let negative = NegativeSoaParams::for_name(qname, layer, self.snapshot.serial());
        let soa = negative.soa(ResponseWriter::QNAME);
        let fits = soa.wire_len() <= query.record_space(UDP_PAYLOAD);
        if fits {
            query.answer_negative(out, head, soa, UDP_PAYLOAD);
        }
        fits
    }
}

// === impl Ahead ===

impl<'m, 's> ParsedBatch<'m, 's> {
    /// The queries, with their names; `qnames` is what they were read into.
    #[inline]
    pub(crate) fn queries<'r>(
        &'r self,
        qnames: &'r [Qname; MAX_PARSED_BATCH],
    ) -> impl Iterator<Item = Option<ParsedQuery<'r, 'm, 's>>> {
        let queries = self.queries.iter().zip(qnames).zip(&self.entries);
        queries.map(|((query, qname), entries)| {
            query.as_ref().map(|query| ParsedQuery {
                query,
                qname,
                entries: *entries,
            })
        })
    }
}

/// Acts on each of some items. One that trips over a defect must not end the
/// worker, nor the others; the panic hook counts and logs it.
#[inline]
pub(crate) fn for_each_catching_panics<T>(
    mut items: impl Iterator<Item = T>,
    mut act: impl FnMut(T),
) {
    while catch_unwind(AssertUnwindSafe(|| items.by_ref().for_each(&mut act))).is_err() {}
}

/// Room for a response, in octets. Those over UDP are shorter.
const RESPONSE_CAPACITY: usize = 4096;

#[cfg(test)]
mod tests;
