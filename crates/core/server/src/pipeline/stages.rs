//! Runs the stages of a server block on a query, in order.

mod chase;
pub(crate) mod forward;
mod signatures;
mod table;

use std::cell::Cell;
use std::ptr;
use std::sync::Arc;
use std::time::Duration;

use portolan_forward::Question;
use portolan_proto::{
    Class, DecodedReply, ExtendedDnsError, Flags, Name, Qname, Query, Rcode, ReplyRecord,
    ResponseWriter, Rtype, Section,
};
use portolan_table::TableSnapshot;

use crate::local::ttl_limit::{AnswerKind, ttl_limit};
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::aliases::{is_answered_by_cname, may_redirect};
use crate::pipeline::answerer::Answerer;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::received::{ReceivedMessage, ServerState, response_params};
use crate::pipeline::wait_condition::QueryWaitCondition;
use crate::pipeline::writer::{NO_SIZE_LIMIT, ResponseParams};
use crate::pipeline::{QueryContext, QueryProgress, writer};
use crate::{
    PartialResponse, PartialResponseKind, QueryStage, QueryStageResult, ResponseRewriter,
    RuntimeServerBlock, local,
};

/// A negative response that is sent only if no later directive has the queried name.
struct DeferredDenial {
    answerer: Answerer,
    reply: DecodedReply,
}

/// Runs the stages of a server block for one query, and writes the response.
pub(crate) struct QueryStageRunner<'a> {
    shared: &'a ServerState,
    /// The snapshot of the record table, shared by all queries of a batch.
    snapshot: &'a TableSnapshot,
    block: &'a Arc<RuntimeServerBlock>,
    query: &'a Query<'a>,
    received: &'a ReceivedMessage<'a>,
    /// The size limit, flags and EDNS options of the response.
    params: ResponseParams<'a>,
    /// The rewriters that are applied to the response after it is written.
    reverts: &'a [Arc<dyn ResponseRewriter>],
    /// Whether a CNAME target has been resolved by this block, and so under its rewrite rules.
    has_chased_in_own_block: Cell<bool>,
}

impl<'a> QueryStageRunner<'a> {
    pub(crate) fn new(context: &QueryContext<'a>) -> Self {
        Self {
            shared: context.shared,
            snapshot: context.snapshot,
            block: context.block,
            query: context.query,
            received: context.received,
            params: response_params(Some(context.block), context.query, context.received),
            reverts: &[],
            has_chased_in_own_block: Cell::new(false),
        }
    }

    /// Returns this runner set up for a response that is post-processed with `reverts`. The
    /// response is written without a size limit and truncated afterwards.
    pub(crate) fn with_rewriters(self, reverts: &'a [Arc<dyn ResponseRewriter>]) -> Self {
        let params = ResponseParams {
            limit: NO_SIZE_LIMIT,
            ..self.params
        };
        Self {
            params,
            reverts,
            ..self
        }
    }

    /// Runs the query stages in order, then applies any rewrite rules for CNAME targets.
    pub(crate) fn run(&self, out: &mut Vec<u8>, missed: &mut Option<Question>) -> QueryProgress {
        let progress = self.run_all(out, missed);
        if may_redirect(self.reverts) {
            // Keep the query from the inline forwarder, which relays answers unchanged.
            *missed = None;
        }
        match progress {
            Done(outcome) => self.redirect_response(outcome, out),
            pending @ Pending(_) => pending,
        }
    }

    /// Tries the early query stages, the zones, the record table, the resolver and the late stages,
    /// in that order, until one answers.
    fn run_all(&self, out: &mut Vec<u8>, missed: &mut Option<Question>) -> QueryProgress {
        let query = self.query;
        if !self.block.has_handler() || matches!(query.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Done(self.write_empty(out, Answerer::Nobody, Rcode::REFUSED));
        }

        let mut denial = None;
        if let Some(progress) = self.run_stages(self.block.early_stages(), &mut denial, out) {
            return progress;
        }

        let is_internet_class = query.qclass == Class::IN;
        if is_internet_class {
            if let Some(progress) = self.run_zones(&mut denial, out) {
                return progress;
            }
            if let Some(progress) = self.run_local(denial.as_ref(), out) {
                return progress;
            }
        }

        if let Some(resolver) = self.block.resolver()
            && resolver.claims(&query.qname)
        {
            let is_alias_target = self.received.aliases > 0;
            if is_alias_target && !self.may_recurse(resolver, &query.qname.to_name()) {
                // Only upstreams know whether the target exists, so the client gets the aliases
                // alone and follows them itself (RFC 1034 §4.3.1).
                return Done(self.write_empty(out, Answerer::Forward, Rcode::NOERROR));
            }
            return self.forward(resolver, out, missed);
        }

        if !is_internet_class {
            return Done(self.reject_other_class(out));
        }
        if let Some(progress) = self.run_stages(self.block.late_stages(), &mut denial, out) {
            return progress;
        }
        Done(self.answer_unhandled(denial.as_ref(), out))
    }

    /// Writes the error for a query of a class other than IN that no directive has answered.
    fn reject_other_class(&self, out: &mut Vec<u8>) -> QueryOutcome {
        // An unknown CH name in a block with `chaos` is a failure rather than a refusal, because the
        // client reached the right server.
        let mut stages = self.block.early_stages().iter();
        let is_chaos =
            self.query.qclass == Class::CH && stages.any(|stage| stage.serves_chaos_class());
        if is_chaos && self.block.zones().is_empty() {
            let outcome = self.write_empty(out, Answerer::Nobody, Rcode::SERVFAIL);
            return outcome.with_error(NO_NEXT_PLUGIN);
        }
        self.write_empty(out, Answerer::Nobody, Rcode::REFUSED)
    }

    /// Writes the denial or the error for a query that has passed all stages without an answer.
    fn answer_unhandled(&self, denial: Option<&DeferredDenial>, out: &mut Vec<u8>) -> QueryOutcome {
        if let Some(denial) = denial {
            return self.write_reply(denial.answerer, &denial.reply, None, out);
        }

        let Query { qname, qtype, .. } = self.query;
        let fallthrough =
            local::unhandled_fallthrough(self.block.local(), self.snapshot, qname, *qtype);
        if let Some((layer, exists)) = fallthrough {
            return self.answer_unknown(layer, exists, out);
        }

        // An authoritative server refuses names outside its zones.
        if !self.block.zones().is_empty() {
            return self.write_empty(out, Answerer::Nobody, Rcode::REFUSED);
        }
        let outcome = self.write_empty(out, Answerer::Nobody, Rcode::SERVFAIL);
        outcome.with_error(NO_NEXT_PLUGIN)
    }

    /// Runs `stages` in order until one answers. Returns `None` if none does.
    fn run_stages(
        &self,
        stages: &[Arc<dyn QueryStage>],
        denial: &mut Option<DeferredDenial>,
        out: &mut Vec<u8>,
    ) -> Option<QueryProgress> {
        let request = self.received.request(self.query);
        let are_zones = ptr::eq(stages, self.block.zones());
        stages.iter().find_map(|stage| {
            let answerer = Answerer::Directive(stage.plugin());
            let mut result = stage.answer(&request);
            if are_zones
                && let QueryStageResult::Reply(reply, _)
                | QueryStageResult::Denied(reply)
                | QueryStageResult::Chase(PartialResponse { reply, .. }) = &mut result
            {
                self.limit_zone_ttls(reply);
            }

            match result {
                QueryStageResult::Next => None,
                QueryStageResult::Reply(mut reply, ede) => {
                    self.select_addresses_for_client(&mut reply);
                    if are_zones && !self.reverts.is_empty() {
                        remove_name_servers(&mut reply);
                    }
                    if stage.rotates_addresses() && self.block.rotates_addresses() {
                        self.rotate_addresses(&mut reply);
                    }
                    self.write_or_chase(&**stage, reply, ede, out)
                }
                QueryStageResult::Delayed(reply, after) => {
                    Some(self.delay_reply(answerer, &reply, after, out))
                }
                QueryStageResult::NoResponse => Some(Done(QueryOutcome {
                    rcode: None,
                    ..QueryOutcome::new(answerer, Rcode::NOERROR)
                })),
                QueryStageResult::Denied(reply) => {
                    denial.get_or_insert(DeferredDenial { answerer, reply });
                    None
                }
                QueryStageResult::Chase(chase) => {
                    Some(self.redirect_and_chase(answerer, chase, out))
                }
                QueryStageResult::Unsigned(job) => Some(self.await_signatures(job, out)),
                QueryStageResult::Failed(why) => {
                    let outcome = self.write_empty(out, answerer, Rcode::SERVFAIL);
                    Some(Done(outcome.with_error(why)))
                }
            }
        })
    }

    /// Returns a pending query that sends a stage's reply after a delay.
    fn delay_reply(
        &self,
        answerer: Answerer,
        reply: &DecodedReply,
        after: Duration,
        out: &mut Vec<u8>,
    ) -> QueryProgress {
        match reply.to_message(self.query.question) {
            Some(message) => Pending(
                self.pending_query(answerer)
                    .with_delayed_response(message, after),
            ),
            None => Done(self.write_reply(answerer, reply, None, out)),
        }
    }

    /// Answers from the server block's zones, which include the local names within them. Returns
    /// `None` if the query goes on to the next stage. During startup, an NXDOMAIN is delayed.
    fn run_zones(
        &self,
        denial: &mut Option<DeferredDenial>,
        out: &mut Vec<u8>,
    ) -> Option<QueryProgress> {
        let progress = self.run_stages(self.block.zones(), denial, out)?;
        let is_denied =
            matches!(&progress, Done(outcome) if outcome.rcode == Some(Rcode::NXDOMAIN));
        if is_denied && self.were_sources_loading() && self.has_source_for_name() {
            return Some(self.await_sources());
        }
        Some(progress)
    }

    /// Returns whether queries had to wait for sources when the snapshot was taken. Startup may have
    /// ended during the lookup, so its state before the lookup counts.
    #[inline]
    fn were_sources_loading(&self) -> bool {
        self.block
            .startup()
            .was_waiting(self.received.snapshot_time)
    }

    /// Returns whether the question is looked up in any of the block's record table layers.
    fn has_source_for_name(&self) -> bool {
        let Query { qname, qtype, .. } = self.query;
        self.block
            .local()
            .iter()
            .any(|layer| layer.source.serves(qname, *qtype))
    }

    /// Returns a pending query that starts again once the sources have made progress.
    fn await_sources(&self) -> QueryProgress {
        let condition = QueryWaitCondition::Sources(self.block.startup().clone());
        Pending(self.pending_query(Answerer::Nobody).retry_after(condition))
    }

    /// Keeps the addresses in the client's network. Zones include the names of the local layers, so
    /// their replies need this too.
    fn select_addresses_for_client(&self, reply: &mut DecodedReply) {
        if let Some(networks) = self.block.networks() {
            networks.retain_for_client(self.received.client.ip(), reply);
        }
    }

    /// Shortens the TTLs of a zone's reply if a local name may soon replace it.
    fn limit_zone_ttls(&self, reply: &mut DecodedReply) {
        let kind = match reply.rcode {
            Rcode::NXDOMAIN => AnswerKind::Denial,
            _ => AnswerKind::Zone,
        };
        let targets = reply
            .records
            .iter()
            .filter(|record| record.rtype == Rtype::CNAME)
            .filter_map(|alias| Some((&Name::from_wire(&alias.rdata).ok()?).into()));
        let limit = self.ttl_limit(targets, kind);
        for record in &mut reply.records {
            record.ttl = record.ttl.min(limit);
        }
    }

    /// Returns the [`ttl_limit`] of an answer about the queried name and the `targets` of its aliases.
    #[inline]
    fn ttl_limit(&self, targets: impl IntoIterator<Item = Qname>, kind: AnswerKind) -> u32 {
        let is_starting = !self.block.startup().was_over(self.received.snapshot_time);
        let limit = |name: &Qname| {
            ttl_limit(
                self.block.local(),
                self.snapshot,
                (name, self.query.qtype),
                kind,
                is_starting,
            )
        };
        targets
            .into_iter()
            .map(|target| limit(&target))
            .fold(limit(&self.query.qname), u32::min)
    }

    /// Rotates the addresses in the answer round-robin.
    fn rotate_addresses(&self, reply: &mut DecodedReply) {
        let Query { qname, qtype, .. } = self.query;
        if !matches!(*qtype, Rtype::A | Rtype::AAAA) {
            return;
        }

        let is_address =
            |record: &ReplyRecord| record.section == Section::Answer && record.rtype == *qtype;
        let addresses = reply
            .records
            .chunk_by_mut(|one, next| is_address(one) == is_address(next))
            .find(|run| run.first().is_some_and(&is_address));
        if let Some(addresses) = addresses
            && addresses.len() > 1
        {
            let offset = self.shared.rotation.next_offset(qname, *qtype);
            addresses.rotate_left(offset % addresses.len());
        }
    }

    /// Writes a query stage's reply. If the reply consists only of CNAMEs, their target is resolved
    /// first. Returns `None` if the query goes on to the next stage.
    fn write_or_chase(
        &self,
        stage: &dyn QueryStage,
        mut reply: DecodedReply,
        ede: Option<(ExtendedDnsError, String)>,
        out: &mut Vec<u8>,
    ) -> Option<QueryProgress> {
        let answerer = Answerer::Directive(stage.plugin());
        let Some(targets) = cnames_to_follow(&reply, self.query.qtype) else {
            return Some(Done(self.write_reply(answerer, &reply, ede, out)));
        };
        let qname = self.query.qname.to_name();
        // Skip a template that would make the target an alias of itself.
        if self.received.aliases > 0 && targets.contains(&qname) {
            return None;
        }

        // Each alias is owned by the target of the previous one.
        let mut owner = qname;
        for (record, target) in reply.records.iter_mut().zip(targets) {
            record.owner = std::mem::replace(&mut owner, target);
        }
        let kind = if stage.always_resolves_cnames() {
            PartialResponseKind::RecursiveAlias
        } else {
            PartialResponseKind::Alias
        };
        let partial = PartialResponse {
            reply,
            target: owner,
            kind,
        };
        Some(self.redirect_and_chase(answerer, partial, out))
    }

    /// Writes a query stage's reply to the response buffer without following its CNAMEs.
    fn write_reply(
        &self,
        answerer: Answerer,
        reply: &DecodedReply,
        ede: Option<(ExtendedDnsError, String)>,
        out: &mut Vec<u8>,
    ) -> QueryOutcome {
        let Some(message) = reply.to_message(self.query.question) else {
            let outcome = self.write_empty(out, answerer, Rcode::SERVFAIL);
            return outcome.with_error("the records do not fit in a DNS message");
        };
        let params = self.params.with_optional_ede(ede.as_ref());
        let head = params.head(reply.rcode, reply.flags.has(Flags::AUTHORITATIVE));
        let edns = params.edns();
        ResponseWriter::relay(out, self.query, head, &message, params.limit, &edns);
        QueryOutcome {
            ede: ede.map(|(ede, text)| (ede, text.into())),
            ..QueryOutcome::new(answerer, reply.rcode)
        }
    }

    /// Copies the query into a `PendingQuery`.
    fn pending_query(&self, answerer: Answerer) -> Box<PendingQuery> {
        let block = Arc::clone(self.block);
        Box::new(PendingQuery::new(
            block,
            self.query,
            self.received,
            answerer,
        ))
    }

    /// Writes a response without records.
    fn write_empty(&self, out: &mut Vec<u8>, answerer: Answerer, rcode: Rcode) -> QueryOutcome {
        writer::empty(out, self.query, &self.params, rcode, false);
        QueryOutcome::new(answerer, rcode)
    }
}

/// Removes a zone's NS records from the authority section. Under a rewritten name, they would
/// announce a zone cut that does not exist.
fn remove_name_servers(reply: &mut DecodedReply) {
    reply
        .records
        .retain(|record| record.section != Section::Authority || record.rtype != Rtype::NS);
}

/// Returns the targets of the reply's records if all are CNAMEs that should be followed for a query of
/// type `qtype`, and `None` otherwise.
fn cnames_to_follow(reply: &DecodedReply, qtype: Rtype) -> Option<Vec<Name>> {
    if reply.rcode != Rcode::NOERROR || reply.records.is_empty() || is_answered_by_cname(qtype) {
        return None;
    }
    let target = |record: &ReplyRecord| match (record.section, record.rtype) {
        (Section::Answer, Rtype::CNAME) => Name::from_wire(&record.rdata).ok(),
        _ => None,
    };
    reply.records.iter().map(target).collect()
}

/// The error for a query that no stage answers, worded as in CoreDNS.
const NO_NEXT_PLUGIN: &str = "no next plugin found";
