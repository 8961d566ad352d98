//! The fast path: answers a simple query from a zone or the record table, or finds that the query
//! must be forwarded.
//!
//! It has no logic of its own: it finds the block, layers and records with the same functions as
//! [`handle`]. Any query that it neither answers nor forwards starts over in `handle`, with no
//! metrics counted yet. The tests compare the two paths.
//!
//! The choice is made for each query: in a block with rules, a query takes the fast path if no rule
//! can affect it ([`RuntimeServerBlock::allows_fast_path`]).
//!
//! Queries that arrived together are first parsed together ([`FastPathContext::parse_batch`]), so
//! that the memory accesses of their table lookups overlap.
//!
//! [`handle`]: crate::pipeline::handle::handle

use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::{
    FastPathQuery, Qname, Query, Rcode, ResponseHeader, ResponseWriter, RrsetRef, Rtype,
};
use portolan_table::{NameEntries, TableSnapshot};

use crate::local::ttl_limit::{AnswerKind, ttl_limit};
use crate::local::{CnameChainEnd, LocalLookupResult, LocalRecordLayer};
use crate::metrics::tally::{QuerySample, WorkerMetrics};
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::writer::{NegativeSoaParams, UDP_PAYLOAD};
use crate::{ListenerRouting, RuntimeServerBlock, SimpleStageQuery, SimpleStageResult, local};

/// Buffers that a UDP worker reuses from one batch to the next.
pub(crate) struct UdpWorkerBuffers {
    /// The lower-case names of the current batch's queries.
    pub(crate) qnames: Box<[Qname; MAX_PARSED_BATCH]>,
    /// The buffer for a response that cannot be written directly into the send buffer.
    pub(crate) response: Vec<u8>,
    /// The question that missed the cache and has to be forwarded.
    pub(crate) missed: Option<Question>,
    /// Metrics accumulated for the current batch.
    pub(crate) tallies: WorkerMetrics,
}

/// The server state that the fast path uses for one batch of queries.
#[derive(Clone, Copy)]
pub(crate) struct FastPathContext<'a> {
    pub(crate) shared: &'a ServerState,
    pub(crate) routing: &'a ListenerRouting,
    pub(crate) snapshot: &'a TableSnapshot,
}

/// A batch of queries that were parsed and looked up together. An entry is `None` if the message is
/// not a simple query.
#[derive(Default)]
pub(crate) struct ParsedQueryBatch<'m, 's> {
    queries: [Option<FastPathQuery<'m>>; MAX_PARSED_BATCH],
    /// The record table entries for each query's name.
    entries: [NameEntries<'s>; MAX_PARSED_BATCH],
}

/// One parsed query of a batch, with the record table entries for its name.
#[derive(Clone, Copy)]
pub(crate) struct ParsedQuery<'r, 'm, 's> {
    query: &'r FastPathQuery<'m>,
    qname: &'r Qname,
    entries: NameEntries<'s>,
}

/// The result of running a query through the fast path.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FastPathResult<'b> {
    /// A response was written and counted in the metrics.
    Response,
    /// The query must be forwarded to the upstreams of this server block. The miss in the local
    /// record table has been counted in the metrics.
    Upstreams(&'b Arc<RuntimeServerBlock>),
    /// The query must go through the full query pipeline instead of the fast path. Nothing has been
    /// counted in the metrics.
    Fallback,
}

/// The result of looking a simple query up in the zones and the record table.
enum TableLookupResult {
    /// This directive's response with this code was written.
    Response(&'static str, Rcode),
    /// The query is for the upstreams.
    Upstreams,
    /// The response is not one that the fast path can write.
    Fallback,
}

/// The maximum number of queries that are parsed together.
pub(crate) const MAX_PARSED_BATCH: usize = 32;

impl Default for UdpWorkerBuffers {
    fn default() -> Self {
        Self {
            qnames: Box::new([Qname::default(); MAX_PARSED_BATCH]),
            response: Vec::with_capacity(RESPONSE_CAPACITY),
            missed: None,
            tallies: WorkerMetrics::default(),
        }
    }
}

impl<'a> FastPathContext<'a> {
    /// Parses the simple queries among at most [`MAX_PARSED_BATCH`] messages and looks up their
    /// names in the table. `parsed` must be fresh. It is an out parameter because it is too large
    /// to return cheaply.
    #[inline]
    pub(crate) fn parse_batch<'m>(
        &self,
        messages: impl Iterator<Item = &'m [u8]>,
        qnames: &mut [Qname; MAX_PARSED_BATCH],
        parsed: &mut ParsedQueryBatch<'m, 'a>,
    ) {
        let ParsedQueryBatch { queries, entries } = parsed;
        let mut count = 0;
        let slots = queries.iter_mut().zip(qnames.iter_mut());
        for_each_catching_panics(messages.zip(slots), |(message, (query, qname))| {
            count += 1;
            *query = FastPathQuery::read(message, qname);
        });

        let mut names = [&[][..]; MAX_PARSED_BATCH];
        let filled_slots = qnames.iter().zip(queries.iter()).take(count);
        for (name, (qname, query)) in names.iter_mut().zip(filled_slots) {
            if query.is_some() {
                *name = qname.as_wire();
            }
        }
        let names = names.get(..count).unwrap_or_default();

        let mut has_panicked = true;
        for_each_catching_panics(std::iter::once(names), |names| {
            self.snapshot.find_all(names, entries);
            has_panicked = false;
        });
        if has_panicked {
            *queries = [None; MAX_PARSED_BATCH];
        }
    }

    /// Answers a UDP query of `size` octets by appending the response to `out`. For any result
    /// other than `Response`, `out` is unchanged. `received` is called only for a block with rules.
    #[inline]
    pub(crate) fn answer<'m>(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        size: usize,
        client: IpAddr,
        received: impl FnOnce() -> ReceivedMessage<'m>,
        tallies: &mut WorkerMetrics,
        out: &mut Vec<u8>,
    ) -> FastPathResult<'a> {
        let ParsedQuery { query, qname, .. } = parsed;
        let Some((_, block)) = self.routing.first_candidate(qname, query.qtype, client) else {
            return FastPathResult::Fallback;
        };
        // Transfers are refused.
        if matches!(query.qtype, Rtype::AXFR | Rtype::IXFR | Rtype::ANY) {
            return FastPathResult::Fallback;
        }
        if block.needs_request() || block.may_hide(qname, query.qtype, client, None) {
            return self.answer_with_rules(parsed, block, &received(), tallies, out);
        }

        let start = out.len();
        let (plugin, rcode) = match self.answer_locally(parsed, block, out) {
            TableLookupResult::Response(plugin, rcode) => (plugin, rcode),
            TableLookupResult::Upstreams => return FastPathResult::Upstreams(block),
            TableLookupResult::Fallback => return FastPathResult::Fallback,
        };

        if let Some(metrics) = &block.hooks().metrics {
            let sample = QuerySample {
                v6: client.is_ipv6(),
                qtype: query.qtype,
                dnssec_ok: query.dnssec_ok(),
                request: size,
                response: out.len() - start,
                rcode: Some(rcode),
                plugin,
                duration: None,
            };
            tallies.observe(metrics, sample);
        }
        FastPathResult::Response
    }

    /// Answers as [`answer`](Self::answer) does, for a `candidate` block with a view, rules or a log,
    /// or for a name that it may hide from the client.
    #[inline(never)]
    fn answer_with_rules(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        candidate: &'a Arc<RuntimeServerBlock>,
        received: &ReceivedMessage<'_>,
        tallies: &mut WorkerMetrics,
        out: &mut Vec<u8>,
    ) -> FastPathResult<'a> {
        // Borrow the query from the result, because it is too large to move.
        let Ok(query) = &Query::read(received.message) else {
            return FastPathResult::Fallback;
        };
        let request = received.request(query);
        let block = if candidate.view().matches_all() {
            Some(candidate)
        } else {
            self.routing.find(&request).map(|(_, block)| block)
        };
        let Some(block) = block.filter(|block| block.allows_fast_path(&request)) else {
            return FastPathResult::Fallback;
        };

        let start = out.len();
        let result = match self.answer_locally(parsed, block, out) {
            TableLookupResult::Response(plugin, rcode) => {
                let response = out.get(start..).unwrap_or_default();
                let outcome = QueryOutcome::answered(plugin, rcode);
                outcome.report(block.hooks(), Some(tallies), query, received, response);
                FastPathResult::Response
            }
            TableLookupResult::Upstreams => FastPathResult::Upstreams(block),
            TableLookupResult::Fallback => return FastPathResult::Fallback,
        };

        for filter in block.query_filters() {
            filter.count_skipped();
        }
        result
    }

    /// Looks a query up in the zones and the record table, and appends the response to `out` if
    /// there is one.
    #[inline(always)]
    fn answer_locally(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        block: &RuntimeServerBlock,
        out: &mut Vec<u8>,
    ) -> TableLookupResult {
        let ParsedQuery { query, qname, .. } = parsed;
        if !block.zones().is_empty()
            && let Some(result) = self.answer_from_zones(parsed, block, out)
        {
            return result;
        }

        let found = local::look_up(
            block.local(),
            self.snapshot,
            parsed.entries,
            qname,
            query.qtype,
        );
        let result = match &found {
            LocalLookupResult::Known { layer, chain, end } if chain.is_empty() => {
                self.answer_known(parsed, block, layer, end, out)
            }
            LocalLookupResult::Unknown { layer, exists } => {
                self.answer_unknown(parsed, block, layer, *exists, out)
            }
            LocalLookupResult::Next if block.claims(qname) => TableLookupResult::Upstreams,
            LocalLookupResult::Known { .. } | LocalLookupResult::Next => {
                TableLookupResult::Fallback
            }
        };

        // After a fallback, the general path counts the lookup.
        if !matches!(result, TableLookupResult::Fallback) {
            Self::count_lookup(block, query.qtype, &found);
        }
        result
    }

    /// Appends the response for a name that `layer` has and that is not an alias, unless its records
    /// need a shorter TTL or a selection for the client.
    #[inline(always)]
    fn answer_known(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        block: &RuntimeServerBlock,
        layer: &LocalRecordLayer,
        end: &CnameChainEnd<'_>,
        out: &mut Vec<u8>,
    ) -> TableLookupResult {
        let is_from_wildcard = !parsed.entries.has(layer.layer);
        if is_from_wildcard && self.ttl_limit(parsed, block, AnswerKind::Table) < u32::MAX {
            return TableLookupResult::Fallback;
        }

        let head = authoritative_header(block);
        let is_written = match end {
            CnameChainEnd::Answer(set, _) if layer.serves_whole_set(*set) => {
                self.write_answer(parsed, *set, head, out)
            }
            CnameChainEnd::NoData => self.write_negative(parsed, layer, head, out),
            _ => false,
        };
        if !is_written {
            return TableLookupResult::Fallback;
        }
        TableLookupResult::Response(layer.source.name, Rcode::NOERROR)
    }

    /// Appends the negative response of `layer` for a name that it lacks, unless that response has
    /// no SOA record or needs a shorter TTL.
    #[inline(always)]
    fn answer_unknown(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        block: &RuntimeServerBlock,
        layer: &LocalRecordLayer,
        exists: bool,
        out: &mut Vec<u8>,
    ) -> TableLookupResult {
        let Some(rcode) = layer.negative_rcode(exists) else {
            return TableLookupResult::Fallback;
        };
        if self.ttl_limit(parsed, block, AnswerKind::Denial) < layer.negative_ttl {
            return TableLookupResult::Fallback;
        }

        let head = ResponseHeader {
            rcode,
            ..authoritative_header(block)
        };
        if !self.write_negative(parsed, layer, head, out) {
            return TableLookupResult::Fallback;
        }
        TableLookupResult::Response(layer.source.name, rcode)
    }

    /// Offers a query to the block's zones. Returns `None` if none of them contains its name.
    #[inline(never)]
    fn answer_from_zones(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        block: &RuntimeServerBlock,
        out: &mut Vec<u8>,
    ) -> Option<TableLookupResult> {
        if self.ttl_limit(parsed, block, AnswerKind::Zone) < u32::MAX {
            return Some(TableLookupResult::Fallback);
        }

        let ParsedQuery { query, qname, .. } = parsed;
        let start = out.len();
        let rotates = block.rotates_addresses() || block.has_rotating_filter();
        let simple = SimpleStageQuery {
            query,
            qname,
            head: authoritative_header(block),
            rotation: rotates.then_some(&self.shared.rotation),
            selects_addresses: block.networks().is_some(),
        };
        block
            .zones()
            .iter()
            .find_map(|stage| match stage.answer_simple(&simple, out) {
                SimpleStageResult::Next => None,
                SimpleStageResult::Response(Rcode::NXDOMAIN)
                    if self.ttl_limit(parsed, block, AnswerKind::Denial) < u32::MAX =>
                {
                    out.truncate(start);
                    Some(TableLookupResult::Fallback)
                }
                SimpleStageResult::Response(rcode) => {
                    Some(TableLookupResult::Response(stage.plugin(), rcode))
                }
                SimpleStageResult::Fallback => Some(TableLookupResult::Fallback),
            })
    }

    /// Returns the [`ttl_limit`] of an answer. The fast path is off while sources are loading.
    #[inline(never)]
    fn ttl_limit(
        &self,
        parsed: ParsedQuery<'_, '_, '_>,
        block: &RuntimeServerBlock,
        kind: AnswerKind,
    ) -> u32 {
        ttl_limit(
            block.local(),
            self.snapshot,
            (parsed.qname, parsed.query.qtype),
            kind,
            false,
        )
    }

    /// Reports the result of a local lookup to the block's lookup log, if it has one.
    #[inline]
    fn count_lookup(block: &RuntimeServerBlock, qtype: Rtype, found: &LocalLookupResult<'_>) {
        if let Some(lookups) = &block.hooks().lookups {
            lookups.record_lookup(qtype, found.plugin());
        }
    }

    /// Appends a response with one RRset to `out`. Returns `false` if it does not fit.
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

    /// Appends a negative response with an SOA record to `out`. Returns `false` if it does not fit.
    #[inline]
    fn write_negative(
        &self,
        ParsedQuery { query, qname, .. }: ParsedQuery<'_, '_, '_>,
        layer: &LocalRecordLayer,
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

impl<'m, 's> ParsedQueryBatch<'m, 's> {
    /// Iterates over the parsed queries. `qnames` must be the array that their names were read
    /// into.
    #[inline]
    pub(crate) fn queries<'r>(
        &'r self,
        qnames: &'r [Qname; MAX_PARSED_BATCH],
    ) -> impl Iterator<Item = Option<ParsedQuery<'r, 'm, 's>>> {
        self.queries
            .iter()
            .zip(qnames)
            .zip(&self.entries)
            .map(|((query, qname), entries)| {
                query.as_ref().map(|query| ParsedQuery {
                    query,
                    qname,
                    entries: *entries,
                })
            })
    }
}

/// Returns the header of a positive response from the block's own records.
#[inline]
fn authoritative_header(block: &RuntimeServerBlock) -> ResponseHeader {
    ResponseHeader {
        authoritative: true,
        recursion_available: block.recursion_available(),
        ..ResponseHeader::new(Rcode::NOERROR)
    }
}

/// Calls `act` on each item, skipping any item for which it panics. A bug must not stop the worker
/// or affect the other items. The panic hook counts and logs the panic.
#[inline]
pub(crate) fn for_each_catching_panics<T>(
    mut items: impl Iterator<Item = T>,
    mut act: impl FnMut(T),
) {
    while catch_unwind(AssertUnwindSafe(|| items.by_ref().for_each(&mut act))).is_err() {}
}

/// The initial capacity of the response buffer, in octets. UDP responses are shorter.
const RESPONSE_CAPACITY: usize = 4096;

#[cfg(test)]
mod tests;
