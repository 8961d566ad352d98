//! Completion of a pending query: resolving it and writing its response.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use portolan_forward::{ForwardAnswer, ForwardError, QueryOrigin, Question, UnfinishedQuery};
use portolan_proto::{Message, Query, Rcode};
use tokio::time::sleep;

use super::PendingQuery;
use crate::clock::now;
use crate::local::rules::describes_addresses;
use crate::local::ttl_limit::{AnswerKind, ttl_limit};
use crate::metrics::tally::WorkerMetrics;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::other_types::ForwardedQuery;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::public_aliases::ChainOrigin;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::stages::forward;
use crate::pipeline::wait_condition::QueryWaitCondition;
use crate::pipeline::writer::{NO_SIZE_LIMIT, ResponseParams};
use crate::pipeline::{FollowUp, blocked, handle, received, relay, writer};
use crate::{
    ForwardPolicy, QueryEvent, QueryVerdict, ResponseVerdict, RuntimeServerBlock, pipeline,
};

/// The details of a pending query's response that metrics and logs need.
struct ResponseSummary<'a> {
    outcome: QueryOutcome,
    /// The upstream that answered.
    upstream: Option<&'a str>,
    /// The reason why there is no answer.
    error: Option<&'a str>,
    /// The time at which the answer became available.
    at: Instant,
}

impl PendingQuery {
    /// Waits until the query can be answered, and writes the response to `out`. A query with a wait
    /// condition runs through its block again each time that the condition is met.
    pub(crate) async fn finish(
        &self,
        shared: &ServerState,
        started: Option<Box<UnfinishedQuery>>,
        out: &mut Vec<u8>,
    ) {
        let Some(mut condition) = self.wait_condition() else {
            return self.resolve_and_respond(shared, started, out).await;
        };
        let mut has_awaited_client = self.reception.has_awaited_client;
        loop {
            condition.progress().await;
            has_awaited_client |= matches!(condition, QueryWaitCondition::Client(..));
            let disposition = {
                let received = ReceivedMessage {
                    has_awaited_client,
                    ..self.received()
                };
                handle::retry(shared, &self.block, &received, out)
            };
            match disposition {
                MessageDisposition::Respond
                | MessageDisposition::NoResponse
                | MessageDisposition::Transfer(_)
                | MessageDisposition::Update(_) => {
                    return;
                }
                MessageDisposition::Resolve(pending)
                    if let Some(next) = pending.wait_condition() =>
                {
                    condition = next;
                }
                MessageDisposition::Resolve(pending) => {
                    return pending.resolve_and_respond(shared, None, out).await;
                }
            }
        }
    }

    /// A boxed form of `finish`, for a follow-up query that completes the response to another
    /// query.
    fn finish_boxed<'a>(
        self: Box<Self>,
        shared: &'a ServerState,
        out: &'a mut Vec<u8>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move { self.finish(shared, None, out).await })
    }

    /// Queries the upstreams, or continues an exchange that the UDP worker already started, and
    /// writes the response. Thousands of these futures may wait at once, so they hold nothing that
    /// can be recomputed.
    async fn resolve_and_respond(
        &self,
        shared: &ServerState,
        started: Option<Box<UnfinishedQuery>>,
        out: &mut Vec<u8>,
    ) {
        let result = match (started, &self.delayed) {
            (Some(started), _) => started.finish().await,
            (None, Some(delayed)) => {
                sleep(delayed.after).await;
                Ok(ForwardAnswer {
                    message: delayed.response.clone(),
                    ede: None,
                    upstream: None,
                })
            }
            (None, None) => match self.resolve().await {
                Some(result) => result,
                None => return,
            },
        };

        // Boxed because few answers need another query, which would enlarge the future of every
        // waiting query.
        let (result, origin) = match result {
            Ok(answer) if self.may_redirect() && self.redirects(&answer) => {
                match Box::pin(self.redirect(shared, answer, out)).await {
                    Some(result) => (result, ChainOrigin::Rewritten),
                    None => return,
                }
            }
            Ok(answer) if ForwardAnswer::has_dangling_alias(&answer.message) => {
                Box::pin(self.follow_into_zone(shared, answer)).await
            }
            result => (result, ChainOrigin::Upstream),
        };

        match self.follow_up(shared, &result, out) {
            FollowUp::NotRequested => {}
            FollowUp::Done => return,
            FollowUp::Pending(next) => return next.finish_boxed(shared, out).await,
        }
        out.reserve(RESPONSE_CAPACITY);
        self.respond_with(shared, result, origin, now(), None, out);
    }

    /// Runs the follow-up query that a response filter requests after an upstream result, through
    /// [`pipeline::follow_up_after_upstream`].
    pub(crate) fn follow_up(
        &self,
        shared: &ServerState,
        result: &Result<ForwardAnswer, ForwardError>,
        out: &mut Vec<u8>,
    ) -> FollowUp {
        if !self.may_follow_up {
            return FollowUp::NotRequested;
        }
        let (block, message) = self.client_query();
        let received = ReceivedMessage {
            message,
            // The client's own question is asked again, so the forward policy applies to it.
            aliases: 0,
            ..self.received()
        };
        let response = result
            .as_ref()
            .ok()
            .map(|answer| self.with_limited_ttls(shared, &answer.message));
        let response = response.as_ref();
        let snapshot = shared.table.load();
        pipeline::follow_up_after_upstream(shared, &snapshot, block, &received, response, out)
    }

    /// Returns a copy of an upstream's response with the TTLs that a client would get. A follow-up
    /// may derive its own from them.
    fn with_limited_ttls(&self, shared: &ServerState, response: &Message) -> Message {
        let mut response = response.clone();
        let Ok(query) = &Query::read(&self.message) else {
            return response;
        };
        self.limit_ttls(shared, query, &mut response);
        if self.needs_alias_check(query, &response) {
            let origin = ChainOrigin::Upstream;
            let scan = self.check_aliases(shared, query, origin, |check| check.scan(&response));
            response.map_ttls(|ttl| ttl.min(scan.max_ttl));
        }
        response
    }

    /// Returns the result from the cache or the upstreams, or `None` if the block has no resolver
    /// or the query cannot be parsed.
    async fn resolve(&self) -> Option<Result<ForwardAnswer, ForwardError>> {
        let resolver = self.block.resolver()?;
        let question = Arc::new(self.question()?);
        Some(match resolver.cached(&question, self.reception.time) {
            Some(answer) => Ok(answer),
            None => resolver.resolve(&question, self.query_origin()).await,
        })
    }

    /// Writes the response for `result`. `at` is the time at which the result became available.
    #[inline]
    pub(crate) fn respond(
        &self,
        shared: &ServerState,
        result: Result<ForwardAnswer, ForwardError>,
        at: Instant,
        tallies: Option<&mut WorkerMetrics>,
        out: &mut Vec<u8>,
    ) {
        self.respond_with(shared, result, ChainOrigin::Upstream, at, tallies, out);
    }

    /// Responds as [`Self::respond`] does, for a result whose aliases this server may have followed.
    pub(crate) fn respond_with(
        &self,
        shared: &ServerState,
        result: Result<ForwardAnswer, ForwardError>,
        origin: ChainOrigin,
        at: Instant,
        tallies: Option<&mut WorkerMetrics>,
        out: &mut Vec<u8>,
    ) {
        let Ok(query) = &Query::read(&self.message) else {
            return;
        };
        let params = self.response_params(query);
        match result {
            Ok(mut answer) => {
                self.limit_ttls(shared, query, &mut answer.message);
                let mut outcome =
                    self.write_answer(shared, query, &params, &mut answer, origin, out);
                if !describes_addresses(query.qtype) && self.delayed.is_none() {
                    let forwarded = ForwardedQuery {
                        layers: self.block.local(),
                        snapshot: &shared.table.load(),
                        query,
                        params: &params,
                    };
                    forwarded.remove_contradictions(&mut outcome, out);
                }
                let summary = ResponseSummary {
                    outcome,
                    upstream: answer.upstream.as_deref(),
                    error: None,
                    at,
                };
                self.postprocess_and_report(query, summary, tallies, out);
            }
            Err(failure) => self.write_failure(query, &params, &failure, at, out),
        }
    }

    /// Shortens the TTLs of an upstream's response if a local source, such as a container, may soon
    /// provide the queried name.
    fn limit_ttls(&self, shared: &ServerState, query: &Query<'_>, response: &mut Message) {
        if self.delayed.is_some() {
            return;
        }
        let kind = AnswerKind::forwarded(response);
        let is_starting = !self.block.startup().is_over();
        let max_ttl = ttl_limit(
            self.block.local(),
            &shared.table.load(),
            (&query.qname, query.qtype),
            kind,
            is_starting,
        );
        response.map_ttls(|ttl| ttl.min(max_ttl));
    }

    /// Returns the client's address and the local address that it queried.
    pub(super) fn query_origin(&self) -> QueryOrigin {
        QueryOrigin {
            client: self.reception.client,
            local: self.reception.local.ip(),
        }
    }

    /// Writes a SERVFAIL response for a query that is not allowed to start or continue waiting for
    /// upstreams.
    pub(crate) fn reject(&self, reason: &str, out: &mut Vec<u8>) {
        let Ok(query) = Query::read(&self.message) else {
            return;
        };
        let params = self.response_params(&query);
        let failure = ForwardError {
            rcode: Rcode::SERVFAIL,
            ede: None,
            message: reason.to_owned(),
        };
        self.write_failure(&query, &params, &failure, now(), out);
    }

    /// Builds the question for the upstreams.
    pub(crate) fn question(&self) -> Option<Question> {
        let query = Query::read(&self.message).ok()?;
        let mut question =
            forward::upstream_question(&self.block, &query, self.reception.transport);
        if let Some(resolver) = self.block.resolver() {
            resolver.admit(&mut question, self.reception.client.ip());
        }
        Some(question)
    }

    /// Returns the parameters of the response, without a size limit if it will be modified
    /// afterwards.
    fn response_params(&self, query: &Query<'_>) -> ResponseParams<'_> {
        let params = received::response_params(Some(&self.block), query, &self.received());
        let limit = if self.needs_postprocessing() {
            NO_SIZE_LIMIT
        } else {
            params.limit
        };
        ResponseParams { limit, ..params }
    }

    /// Returns whether the response is modified after it has been written.
    fn needs_postprocessing(&self) -> bool {
        !self.originals.is_empty() || self.block.changes_responses()
    }

    /// Writes an upstream's answer as the response, unless the forward policy blocks it.
    fn write_answer(
        &self,
        shared: &ServerState,
        query: &Query<'_>,
        params: &ResponseParams<'_>,
        ForwardAnswer { message, ede, .. }: &mut ForwardAnswer,
        origin: ChainOrigin,
        out: &mut Vec<u8>,
    ) -> QueryOutcome {
        let policy = self.block.forward_policy();
        match policy.map(|policy| self.check_response(policy, query, message)) {
            None | Some(ResponseVerdict::Pass) => {}
            Some(ResponseVerdict::LimitTtl(max_ttl)) => message.map_ttls(|ttl| ttl.min(max_ttl)),
            Some(ResponseVerdict::Block(blocked)) => {
                return blocked::write(out, query, params, blocked);
            }
        }
        // A delayed response is this server's own.
        let upstream_block = match self.delayed {
            Some(_) => None,
            None => message.block_sign(),
        };
        if self.needs_alias_check(query, message) {
            self.check_aliases(shared, query, origin, |check| check.apply(message));
        }
        let rcode = relay::write(out, query, params, message, *ede);
        QueryOutcome {
            upstream_block,
            ..QueryOutcome::new(self.answerer, rcode).with_ede(*ede)
        }
    }

    /// Applies the forward policy to a response, unless the response is for a local name.
    pub(super) fn check_response(
        &self,
        policy: &dyn ForwardPolicy,
        query: &Query<'_>,
        response: &mut Message,
    ) -> ResponseVerdict {
        if self.is_for_local_name() {
            return ResponseVerdict::Pass;
        }

        let aliased = self.upstream_alias.as_ref().and_then(|alias| {
            response.set_from_zone_upstream(alias.is_from_zone_upstream);
            Query::read(&alias.query).ok()
        });
        let request = self.received().request(aliased.as_ref().unwrap_or(query));
        // A list may have loaded while the query waited for its upstream.
        match forward::check_query(policy, &request, false) {
            QueryVerdict::Block(blocked) => ResponseVerdict::Block(blocked),
            // The client gets the alias with its next query.
            QueryVerdict::Alias { .. } => ResponseVerdict::LimitTtl(0),
            QueryVerdict::Pass | QueryVerdict::Wait(_) => policy.check_response(&request, response),
        }
    }

    /// Returns whether the query serves a local name, for example as the target of a local CNAME.
    pub(super) fn is_for_local_name(&self) -> bool {
        (self.reception.aliases > 0 && self.upstream_alias.is_none()) || self.delayed.is_some()
    }

    /// Writes the error response for `failure` and reports it.
    fn write_failure(
        &self,
        query: &Query<'_>,
        params: &ResponseParams<'_>,
        failure: &ForwardError,
        at: Instant,
        out: &mut Vec<u8>,
    ) {
        let params = failure.ede.map_or(*params, |ede| params.with_ede(ede, ""));
        writer::empty(out, query, &params, failure.rcode, false);
        let summary = ResponseSummary {
            outcome: QueryOutcome::new(self.answerer, failure.rcode).with_ede(failure.ede),
            upstream: None,
            error: Some(&failure.message),
            at,
        };
        self.postprocess_and_report(query, summary, None, out);
    }

    /// Post-processes the response to `query` in `out`, and reports it to metrics and logs.
    fn postprocess_and_report(
        &self,
        query: &Query<'_>,
        mut summary: ResponseSummary<'_>,
        tallies: Option<&mut WorkerMetrics>,
        out: &mut Vec<u8>,
    ) {
        if self.originals.is_empty() {
            if self.block.changes_responses() {
                pipeline::finish_response(
                    &self.block,
                    &[],
                    query,
                    &self.received(),
                    &mut summary.outcome,
                    out,
                );
            }
            return self.report(&self.block, query, &summary, tallies, out);
        }
        for (index, original) in self.originals.iter().enumerate() {
            let Ok(query) = &Query::read(&original.message) else {
                out.clear();
                return;
            };
            pipeline::finish_response(
                &original.block,
                &original.reverts,
                query,
                &self.received(),
                &mut summary.outcome,
                out,
            );
            if index + 1 == self.originals.len() {
                return self.report(&original.block, query, &summary, tallies, out);
            }
        }
    }

    /// Reports a query and its response to metrics and logs.
    fn report(
        &self,
        block: &RuntimeServerBlock,
        query: &Query<'_>,
        summary: &ResponseSummary<'_>,
        tallies: Option<&mut WorkerMetrics>,
        out: &[u8],
    ) {
        let event = QueryEvent {
            upstream: summary.upstream,
            has_policy_alias: self.has_policy_alias,
            duration: summary.at.saturating_duration_since(self.reception.time),
            ..summary.outcome.event(query, &self.received(), out)
        };
        summary
            .outcome
            .observe(block.hooks(), &event, summary.error, tallies);
    }
}

/// The initial capacity of the response buffer, in octets. Most responses fit.
const RESPONSE_CAPACITY: usize = 512;
