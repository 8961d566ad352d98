//! Reports how a query is answered and why.

mod client;
mod diagnose;
pub mod facts;
pub mod plugin;
mod pools;
pub mod query;
pub(crate) mod signing;
pub(crate) mod similar;
mod steps;
mod unsigned;
mod visitor;

use std::sync::Arc;

use portolan_cluster::{MEMBER_FAILED, MEMBER_MISSING};
use portolan_docker::DOCKER_AWAY;
use portolan_proto::{BlockSign, Rcode, Rtype};
use portolan_server::{ListenAddr, QueryTrace, QueryTraceRequest, QueryTraceResult};
use portolan_table::HoldReason;

use self::client::SimulatedClient;
use self::diagnose::diagnose;
use self::facts::QueryFacts;
use self::facts::collect::CollectedQueryFacts;
use self::plugin::{ExplainContext, ExplainPlugin};
use self::query::{ExplainError, ExplainQueryParams, Reader};
use crate::SecondaryAnswerCause;
use crate::clients::devices::DeviceList;
use crate::items::problem::ServerProblemItem;
use crate::items::{AnswerCause, QueryExplanation, RecordState};
use crate::status::problems;
use crate::view::ServerView;

/// The explainer of answers.
pub struct Explainer {
    /// The running server.
    pub view: Arc<ServerView>,
    /// The devices of all members, of which one may be simulated.
    pub devices: DeviceList,
    /// The plugins that add their steps and causes.
    pub plugins: Vec<Arc<dyn ExplainPlugin>>,
}

impl Explainer {
    /// Traces the query described by the request's parameters and explains the result.
    pub async fn explain(
        &self,
        params: &ExplainQueryParams,
        reader: Reader,
    ) -> Result<QueryExplanation, ExplainError> {
        let client = SimulatedClient::choose(&self.devices, params.client, reader).await?;
        let request = QueryTraceRequest {
            qname: params.name.clone(),
            qtype: params.rtype,
            client: client.address,
            // The cache shows which sites the household has visited.
            reads_cache: reader.is_authorized,
        };
        let trace = self.simulate(&request, params).await?;
        let collected =
            CollectedQueryFacts::collect(&self.view, self.view.host(), &request, &trace).await;
        let query = ExplainContext {
            view: &self.view,
            request: &request,
            trace: &trace,
            collected: &collected,
            is_authorized: reader.is_authorized,
            has_chosen_client: params.client.is_some(),
        };

        if !reader.may_read {
            return Ok(self.explain_blocking(&query, client).await);
        }
        let explanation = self.describe(&query, client, params.resolve).await;
        Ok(self.refine(explanation, &query).await)
    }

    /// Traces `request` at the listener that `params` name, unless it is for a zone transfer.
    async fn simulate(
        &self,
        request: &QueryTraceRequest,
        params: &ExplainQueryParams,
    ) -> Result<QueryTrace, ExplainError> {
        let to = params
            .to
            .as_deref()
            .map(|to| self.listener(to))
            .transpose()?;
        let trace = self
            .trace(request, to, params.resolve)
            .await
            .ok_or(ExplainError::NotListening)?;
        if matches!(request.qtype, Rtype::AXFR | Rtype::IXFR)
            && let Some(written) = self.transfer_location(&trace)
        {
            let detail = format!(
                "transfer ({written}) controls zone transfers, which explain does not simulate"
            );
            return Err(ExplainError::Type(detail));
        }
        Ok(trace)
    }

    /// Describes the answer to a traced query, with its causes, steps and related problems.
    async fn describe(
        &self,
        query: &ExplainContext<'_>,
        client: SimulatedClient,
        resolve: bool,
    ) -> QueryExplanation {
        let ExplainContext {
            request,
            trace,
            collected,
            ..
        } = *query;

        let (mut diagnosis, mut near) = diagnose(&collected.facts);
        if let Some(target) = self.missing_alias_target(request, trace, resolve).await {
            // Otherwise the client may still find the target elsewhere.
            if trace.rcode() == Some(Rcode::NXDOMAIN) {
                diagnosis.remedy = diagnosis.remedy.or_else(|| target.remedy.clone());
            }
            near.push(target);
        }
        near.extend(client.note);
        near.extend(collected.image_note.clone());
        near.extend(collected.incomplete_note());
        near.extend(collected.facts.dnssec_note());

        let records = trace
            .answers()
            .into_iter()
            .map(|record| {
                format!(
                    "{} {} IN {} {}",
                    record.owner, record.ttl, record.rtype, record.value
                )
            })
            .collect();
        let steps = steps::steps(collected, trace, query.is_authorized);
        let problems = problems::affecting(
            collected,
            &request.qname,
            trace,
            &steps,
            &diagnosis.cause,
            self.view.redact,
        );
        let raised = raised_cause(&problems, &collected.facts, &diagnosis.cause);

        QueryExplanation {
            question: query.question(client.label),
            rcode: trace.rcode().map(|rcode| rcode.to_string()),
            records,
            pending: matches!(trace.result, QueryTraceResult::Upstreams),
            partial: false,
            cause: diagnosis.cause,
            title: diagnosis.title,
            text: diagnosis.text,
            remedy: diagnosis
                .remedy
                .map(|own| raised.map_or(own, |problem| problem.remedy.clone())),
            near,
            publications: Vec::new(),
            problems,
            steps,
            blocking: None,
        }
    }

    /// Adds the effects of pools, filtering upstreams, plugins, rewrites and TSIG.
    async fn refine(
        &self,
        explanation: QueryExplanation,
        query: &ExplainContext<'_>,
    ) -> QueryExplanation {
        let ExplainContext {
            request,
            trace,
            collected,
            ..
        } = *query;

        let mut explanation = pools::explain(explanation, collected, trace);
        explanation.note_filtering_upstream(trace);
        for plugin in &self.plugins {
            plugin.explain(&mut explanation, query).await;
        }
        if trace.effective_name != request.qname {
            let from = &collected.facts.qname;
            let to = &collected.facts.name;
            explanation.text = format!("{} {from} is rewritten to {to}.", explanation.text);
        }
        match self.required_tsig_location(trace, request) {
            Some(written) => explanation.unsigned(&written),
            None => explanation,
        }
    }

    /// Explains why the target of a local alias does not exist or is blocked, if that is so.
    async fn missing_alias_target(
        &self,
        request: &QueryTraceRequest,
        trace: &QueryTrace,
        resolve: bool,
    ) -> Option<SecondaryAnswerCause> {
        let has_data = trace.answers().iter().any(|it| it.rtype == request.qtype);
        let target = trace.local.aliases.last()?;
        if let Some(sign) = trace.upstream_block {
            return Some(SecondaryAnswerCause {
                cause: AnswerCause::BlockedAddress,
                text: format!(
                    "The name is an alias of {}, which the upstream blocks. {}",
                    crate::text::display_name(target),
                    describe_block_sign(sign)
                ),
                remedy: Some(UPSTREAM_BLOCK_REMEDY.to_owned()),
            });
        }
        if has_data {
            return None;
        }
        let request = QueryTraceRequest {
            qname: target.clone(),
            ..*request
        };
        let trace = self.trace(&request, Some(trace.listener), resolve).await?;
        let collected =
            CollectedQueryFacts::collect(&self.view, self.view.host(), &request, &trace).await;
        let (diagnosis, _) = diagnose(&collected.facts);
        let (cause, remedy) = match diagnosis.remedy {
            Some(remedy) if trace.cached.is_none() => (diagnosis.cause, remedy),
            _ if trace.rcode() == Some(Rcode::NXDOMAIN) => (
                AnswerCause::Denied,
                "Point the alias to a full name that exists.".to_owned(),
            ),
            // A target that is merely forwarded has nothing to fix.
            _ => return None,
        };
        Some(SecondaryAnswerCause {
            cause,
            text: format!(
                "The name is an alias of {}. {} {}",
                crate::text::display_name(target),
                diagnosis.title,
                diagnosis.text
            ),
            remedy: Some(remedy),
        })
    }

    /// Returns the location of the `tsig` directive that requires this query to be signed, if there
    /// is one.
    fn required_tsig_location(
        &self,
        trace: &QueryTrace,
        trace_request: &QueryTraceRequest,
    ) -> Option<String> {
        let layout = self.view.active_config.load();
        let block = layout.block(trace.block.as_ref()?)?;
        if !block.requires_signature(&trace_request.qname, trace_request.qtype) {
            return None;
        }
        block.directive_location("tsig")
    }

    /// Traces a query at a listener, and also queries the upstreams if `resolve` is set. Returns
    /// `None` if no listener is open.
    async fn trace(
        &self,
        trace_request: &QueryTraceRequest,
        to: Option<ListenAddr>,
        resolve: bool,
    ) -> Option<QueryTrace> {
        let trace = self.view.server.trace(trace_request, to)?;
        if resolve {
            return self.view.server.resolve(trace).await;
        }
        Some(trace)
    }

    /// Returns the location of the `transfer` directive in the answering block, if it has one.
    fn transfer_location(&self, trace: &QueryTrace) -> Option<String> {
        let layout = self.view.active_config.load();
        layout
            .block(trace.block.as_ref()?)?
            .directive_location("transfer")
    }

    /// Finds the listener that `text` names: `:54`, `54` or `192.0.2.1:54`.
    fn listener(&self, text: &str) -> Result<ListenAddr, ExplainError> {
        let listeners = self.view.server.listeners();
        let is_match = |listener: &&ListenAddr| {
            let port = text.trim_prefix(':');
            listener.to_string() == text || listener.port.to_string() == port
        };
        listeners.iter().find(is_match).copied().ok_or_else(|| {
            let known: Vec<String> = listeners.iter().map(ToString::to_string).collect();
            ExplainError::Listener(format!("{text:?} is not one of {}", known.join(", ")))
        })
    }
}

/// Returns the problem that stands for `cause`, whose component knows the remedy best.
fn raised_cause<'a>(
    problems: &'a [ServerProblemItem],
    facts: &QueryFacts,
    cause: &AnswerCause,
) -> Option<&'a ServerProblemItem> {
    let is_about_member = |problem: &ServerProblemItem| {
        problem.is_kind(MEMBER_FAILED) || problem.is_kind(MEMBER_MISSING)
    };
    let stands_for_cause = |problem: &&ServerProblemItem| match &facts.local.hold {
        Some((HoldReason::SourceAway, held)) if problem.is_kind(DOCKER_AWAY) => {
            held.source_kind().is_workload && facts.local.owners.iter().any(|owner| owner.here)
        }
        // The problem of an outage is about the group that is out of reach.
        Some((HoldReason::SourceAway, held)) if !held.source_kind().is_workload => {
            problem.can_be_headline() && facts.local.held_group.as_ref() == Some(&problem.subject)
        }
        Some((HoldReason::MemberDown, owner)) if is_about_member(problem) => {
            problem.subject == owner.host
        }
        _ if is_about_member(problem) && *cause == AnswerCause::MemberAway => facts
            .missing
            .former_owner
            .as_ref()
            .is_some_and(|former| former.owner.host == problem.subject),
        _ => problem.has_code_of(cause),
    };
    // Of several zones, the closest has the name.
    problems
        .iter()
        .filter(stands_for_cause)
        .max_by_key(|problem| problem.subject.len())
}

impl QueryExplanation {
    /// Returns whether there is a response, and it has this code.
    pub fn has_rcode(&self, rcode: Rcode) -> bool {
        self.rcode == Some(rcode.to_string())
    }

    /// Returns the description and the link of each source of the answer that has a link.
    pub fn links(&self) -> Vec<(String, &str)> {
        let mut links = Vec::new();
        for row in self.steps.iter().flat_map(|step| &step.rows) {
            if row.state == RecordState::Served
                && let Some(url) = row.owner.link.as_deref()
                && links.iter().all(|(_, known)| *known != url)
            {
                links.push((row.owner.phrase(), url));
            }
        }
        links
    }

    /// Returns the related problems, without what the explanation says itself: its remedy, the
    /// upstreams that fail, and the source or member that is away.
    pub fn other_problems(&self) -> Vec<ServerProblemItem> {
        let mut problems = self.problems.clone();
        match self.cause {
            AnswerCause::NoUpstream => problems.retain(|problem| !problem.has_code_of(&self.cause)),
            // The command line has no facts for `raised_cause`. It recognizes that problem by the
            // remedy, which the explanation has taken from it.
            AnswerCause::Held | AnswerCause::MemberAway => {
                problems.retain(|problem| self.remedy.as_ref() != Some(&problem.remedy));
            }
            _ => {}
        }
        for problem in &mut problems {
            if self.remedy.as_ref() == Some(&problem.remedy) {
                problem.remedy.clear();
            }
        }
        problems
    }

    /// Names the upstream as the cause if it has blocked the name. The trace of a reader who may not
    /// see the cache knows that only if it has asked the upstream itself.
    fn note_filtering_upstream(&mut self, trace: &QueryTrace) {
        // For a local alias, a note about its target says so.
        if let Some(sign) = trace.upstream_block
            && trace.local.aliases.is_empty()
        {
            let name = self.question.name.trim_end_matches('.');
            self.cause = AnswerCause::BlockedAddress;
            self.title = format!("{name} is blocked by the upstream.");
            self.text = describe_block_sign(sign).to_owned();
            if trace.cached.is_some() {
                self.text.push_str(" That answer is in the cache.");
            }
            self.remedy = Some(UPSTREAM_BLOCK_REMEDY.to_owned());
        }
    }
}

const UPSTREAM_BLOCK_REMEDY: &str =
    "Allow the name in the upstream's settings, or use another upstream.";

/// Returns a sentence about an upstream that has blocked a name.
fn describe_block_sign(sign: BlockSign) -> &'static str {
    match sign {
        BlockSign::ExtendedError => "It says so in an extended DNS error.",
        BlockSign::NullAddress => "It answers with 0.0.0.0 or ::, as servers that filter names do.",
        BlockSign::BareDenial => {
            "It answers NXDOMAIN with neither the RA flag nor an SOA record, as Quad9 does for a \
             name that it blocks."
        }
    }
}
