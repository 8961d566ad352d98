//! Answers from the cache, and the questions that are sent to upstreams.

use portolan_forward::{
    CacheHit, ForwardAnswer, ImmediateAnswer, Question, Resolver, Transport as UpstreamTransport,
};
use portolan_proto::{ExtendedDnsError, Message, Query, Rcode};

use super::QueryStageRunner;
use crate::local::rules::describes_addresses;
use crate::local::ttl_limit::AnswerKind;
use crate::local::{CnameChainEnd, passing_layer};
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::answerer::Answerer;
use crate::pipeline::other_types::ForwardedQuery;
use crate::pipeline::outcome::{QueryOutcome, QueryOutcomeKind};
use crate::pipeline::public_aliases::{AliasCheck, ChainOrigin, may_have_other_names};
use crate::pipeline::wait_condition::QueryWaitCondition;
use crate::pipeline::{QueryProgress, blocked, relay, writer};
use crate::{
    BlockedResponse, ClientLookup, DnsRequest, ForwardPolicy, PassReason, QueryVerdict,
    ResponseVerdict, RuntimeServerBlock, Transport,
};

impl QueryStageRunner<'_> {
    /// Answers from the cache, or returns a pending query for the upstreams and leaves its question
    /// in `missed`.
    pub(crate) fn forward(
        &self,
        resolver: &Resolver,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> QueryProgress {
        let may_be_other_type = !describes_addresses(self.query.qtype);
        if may_be_other_type && let Some(outcome) = self.deny_other_type_to_stranger(resolver, out)
        {
            return Done(outcome);
        }
        let mut progress = self.consult_resolver(resolver, out, missed);
        if let Done(outcome) = &mut progress
            && may_be_other_type
        {
            let forwarded = ForwardedQuery {
                layers: self.block.local(),
                snapshot: self.snapshot,
                query: self.query,
                params: &self.params,
            };
            forwarded.remove_contradictions(outcome, out);
        }
        progress
    }

    /// Writes NODATA if the query is for another type of a local name, and the client may not use the
    /// upstreams. It may be a resolver to which the name is delegated, and REFUSED would fail its lookup.
    #[inline(never)]
    fn deny_other_type_to_stranger(
        &self,
        resolver: &Resolver,
        out: &mut Vec<u8>,
    ) -> Option<QueryOutcome> {
        let Query { qname, qtype, .. } = self.query;
        if resolver.allows(qname, self.received.client.ip()) {
            return None;
        }
        let layer = match passing_layer(self.block.local(), self.snapshot, qname, *qtype)? {
            (layer, PassReason::OtherType | PassReason::Attribute) => layer,
            (_, PassReason::KeptPublic | PassReason::ForwardedZone) => return None,
        };
        Some(self.answer_known(layer, &[], &CnameChainEnd::NoData, out))
    }

    /// Checks that the client may use the upstreams and that the forward policy lets the query pass,
    /// then answers it if that needs no upstream.
    #[inline]
    fn consult_resolver(
        &self,
        resolver: &Resolver,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> QueryProgress {
        let query = self.query;
        let client = self.received.client.ip();
        let question = missed.get_or_insert_default();
        question.refill(query, upstream_transport(self.received.transport));
        if !resolver.admit(question, client) {
            return Done(self.refuse_recursion(resolver, out));
        }
        pass_options(question, query, self.block);

        // The targets of local CNAMEs belong to local names, which are never blocked.
        let policy = match self.block.forward_policy() {
            Some(_) if self.received.aliases > 0 || resolver.is_special_use(question) => None,
            policy => policy,
        };
        let request = self.received.request(query);
        let may_wait = !self.received.has_awaited_client;
        match policy.map(|policy| check_query(policy, &request, may_wait)) {
            None | Some(QueryVerdict::Pass) => {}
            Some(QueryVerdict::Block(blocked)) => {
                return Done(blocked::write(out, query, &self.params, blocked));
            }
            Some(QueryVerdict::Alias { target, ttl }) => {
                // The inline forwarder would send the original question.
                *missed = None;
                return self.answer_with_alias(target, ttl, out);
            }
            Some(QueryVerdict::Wait(lookup)) => {
                *missed = None;
                return self.await_client(&*lookup, out);
            }
        }

        let Some(answer) = resolver.immediate_answer(question, self.received.now) else {
            return Pending(self.pending_query(Answerer::Forward));
        };
        Done(match answer {
            ImmediateAnswer::Cached(hit) if may_have_other_names(query, hit.message()) => {
                return self.answer_with_other_names(&hit, policy, &request, out, missed);
            }
            ImmediateAnswer::Cached(hit) => {
                self.write_cache_hit(&hit, u32::MAX, policy, &request, out)
            }
            ImmediateAnswer::Synthesized(answer) => self.write_withheld(answer, out),
        })
    }

    /// Writes REFUSED for a client that may not use the upstreams, and logs the client.
    fn refuse_recursion(&self, resolver: &Resolver, out: &mut Vec<u8>) -> QueryOutcome {
        let client = self.received.client.ip();
        let refused_clients = &self.block.hooks().refused_clients;
        refused_clients.log(resolver, &self.query.qname, client, self.received.now);

        let params = self
            .params
            .with_ede(ExtendedDnsError::PROHIBITED, RECURSION_NOT_ALLOWED);
        writer::empty(out, self.query, &params, Rcode::REFUSED, false);
        QueryOutcome {
            ede: Some((ExtendedDnsError::PROHIBITED, RECURSION_NOT_ALLOWED.into())),
            kind: QueryOutcomeKind::RecursionRefused,
            ..QueryOutcome::new(Answerer::Forward, Rcode::REFUSED)
        }
    }

    /// Writes a response from the cache, unless `policy` blocks it. No TTL exceeds `max_ttl`.
    #[inline(always)]
    fn write_cache_hit(
        &self,
        hit: &CacheHit,
        max_ttl: u32,
        policy: Option<&dyn ForwardPolicy>,
        request: &DnsRequest<'_>,
        out: &mut Vec<u8>,
    ) -> QueryOutcome {
        let max_ttl = match self.check_cached(hit.message(), policy, request) {
            Ok(limit) => limit.min(max_ttl),
            Err(blocked) => return blocked::write(out, self.query, &self.params, blocked),
        };

        let rcode = relay::write_cached(out, self.query, &self.params, hit, max_ttl);
        QueryOutcome {
            upstream_block: hit.message().block_sign(),
            ..QueryOutcome::new(Answerer::Cache, rcode).with_ede(hit.ede())
        }
    }

    /// Answers from a cached response that has aliases or additional records. The query has to wait if
    /// an alias leads into a forwarded zone, and its target is not cached.
    #[inline(never)]
    fn answer_with_other_names(
        &self,
        hit: &CacheHit,
        policy: Option<&dyn ForwardPolicy>,
        request: &DnsRequest<'_>,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> QueryProgress {
        let mut check = AliasCheck {
            block: self.block,
            snapshot: self.snapshot,
            query: self.query,
            received: self.received,
            reverts: self.reverts,
            origin: ChainOrigin::Upstream,
        };
        let scan = check.scan(hit.message());
        if !scan.has_conflict {
            return Done(self.write_cache_hit(hit, scan.max_ttl, policy, request, out));
        }

        let mut answer = hit.to_answer();
        if let Some(target) = check.zone_target(&answer.message) {
            let Some(found) = target.cached(self.received.now) else {
                // The inline forwarder would send the question whose answer is cached.
                *missed = None;
                return Pending(self.pending_query(Answerer::Forward));
            };
            answer = check.join(answer, target, found);
            check.origin = ChainOrigin::Followed;
        }

        let ForwardAnswer {
            mut message, ede, ..
        } = answer;
        match self.check_cached(&message, policy, request) {
            Ok(max_ttl) => message.map_ttls(|ttl| ttl.min(max_ttl)),
            Err(blocked) => return Done(blocked::write(out, self.query, &self.params, blocked)),
        }
        let upstream_block = message.block_sign();
        check.apply(&mut message);
        let rcode = relay::write(out, self.query, &self.params, &message, ede);
        Done(QueryOutcome {
            upstream_block,
            ..QueryOutcome::new(Answerer::Cache, rcode).with_ede(ede)
        })
    }

    /// Returns the largest TTL for a cached response, or the response with which `policy` blocks it.
    #[inline(always)]
    fn check_cached(
        &self,
        message: &Message,
        policy: Option<&dyn ForwardPolicy>,
        request: &DnsRequest<'_>,
    ) -> Result<u32, BlockedResponse> {
        let max_ttl = self.ttl_limit([], AnswerKind::forwarded(message));
        match policy.map(|policy| policy.check_response(request, message)) {
            None | Some(ResponseVerdict::Pass) => Ok(max_ttl),
            Some(ResponseVerdict::LimitTtl(ttl)) => Ok(max_ttl.min(ttl)),
            Some(ResponseVerdict::Block(blocked)) => Err(blocked),
        }
    }

    /// Writes the resolver's own answer for a name that it does not forward.
    fn write_withheld(&self, answer: ForwardAnswer, out: &mut Vec<u8>) -> QueryOutcome {
        let ForwardAnswer {
            mut message, ede, ..
        } = answer;
        let max_ttl = self.ttl_limit([], AnswerKind::forwarded(&message));
        message.map_ttls(|ttl| ttl.min(max_ttl));

        let rcode = relay::write(out, self.query, &self.params, &message, ede);
        QueryOutcome {
            kind: QueryOutcomeKind::Withheld,
            ..QueryOutcome::new(Answerer::Cache, rcode).with_ede(ede)
        }
    }

    /// Holds the query while its client is looked up. If too many are held, it fails, because a
    /// flood must not let a restricted device pass.
    #[cold]
    fn await_client(&self, lookup: &dyn ClientLookup, out: &mut Vec<u8>) -> QueryProgress {
        let Some(end) = lookup.start(self.received.client.ip()) else {
            let outcome = self.write_empty(out, Answerer::Forward, Rcode::SERVFAIL);
            return Done(outcome.with_error(TOO_MANY_HELD));
        };
        let pending = self.pending_query(Answerer::Forward);
        Pending(pending.retry_after(QueryWaitCondition::Client(end)))
    }
}

/// Returns the verdict of `policy`, which is to wait only if the query `may_wait`.
#[inline]
pub(crate) fn check_query(
    policy: &dyn ForwardPolicy,
    request: &DnsRequest<'_>,
    may_wait: bool,
) -> QueryVerdict {
    match policy.check_query(request) {
        QueryVerdict::Wait(_) if !may_wait => policy.without_metrics().check_query(request),
        verdict => verdict,
    }
}

/// Builds the question that `block` sends to its upstreams for `query`.
pub(crate) fn upstream_question(
    block: &RuntimeServerBlock,
    query: &Query<'_>,
    transport: Transport,
) -> Question {
    let mut question = Question::from_query(query, upstream_transport(transport));
    pass_options(&mut question, query, block);
    question
}

/// Copies the EDNS options that `block` passes on from `query` to `question`.
fn pass_options(question: &mut Question, query: &Query<'_>, block: &RuntimeServerBlock) {
    let codes = block.passed_options();
    if !codes.is_empty() {
        question.pass_options(query, codes);
    }
}

/// Returns the upstream transport for a query that arrived over `transport`.
fn upstream_transport(transport: Transport) -> UpstreamTransport {
    match transport {
        Transport::Udp => UpstreamTransport::Udp,
        Transport::Tcp | Transport::Tls | Transport::Https | Transport::Quic => {
            UpstreamTransport::Tcp
        }
    }
}

const TOO_MANY_HELD: &str = "too many queries are waiting for the MAC addresses of their clients";

/// The extended error text for a client that may not use the upstreams.
const RECURSION_NOT_ALLOWED: &str = "recursion is not allowed for this client";
