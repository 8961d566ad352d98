//! Instrumented copies of the active server blocks, which record each step of a traced query and
//! have no side effects.

use std::fmt;
use std::sync::Arc;

use foldhash::HashMap;
use parking_lot::Mutex;
use portolan_forward::Resolver;
use portolan_proto::{BlockSign, Message, Name, Qname, Rcode, Rtype};

use crate::{
    BlockReason, DnsRequest, ErrorLog, ForwardPolicy, ListenerRouting, PublicAlias, QueryEvent,
    QueryFilter, QueryFilterVerdict, QueryLog, QueryStage, QueryStageResult, RefusedClientLog,
    RuntimeServerBlock, ServerBlockComponents, ServerBlockTelemetry, SourceStartupProgress,
};

/// Instrumented copies of a listener's server blocks, used to trace a query without side effects.
pub(super) struct TracedServerBlocks {
    /// The routes from zones to the instrumented copies of the server blocks.
    pub(super) routing: ListenerRouting,
    /// Each original server block with its instrumented copy.
    blocks: Vec<(Arc<RuntimeServerBlock>, Arc<RuntimeServerBlock>)>,
}

/// The result of one query filter or stage in a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryTraceStep {
    /// Name of the directive.
    pub plugin: &'static str,
    /// The directive's effect on the query.
    pub outcome: TraceStepOutcome,
}

/// The effect of one query filter or stage on a traced query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceStepOutcome {
    /// The directive passes the query on to the next directive.
    Passes,
    /// The directive answers, refuses or drops the query.
    Decides,
    /// The directive gives a negative response, which is sent unless a later directive has the
    /// name.
    Denies,
    /// The directive replaces the queried name with this one.
    Rewrites(Name),
    /// The directive returns a CNAME or referral that leads to this name.
    Chases(Name),
}

/// A shared collector of the steps of one trace. Clones record into the same list.
#[derive(Clone, Debug, Default)]
pub(super) struct QueryTraceRecorder {
    /// The results of the query filters and stages so far.
    steps: Arc<Mutex<Vec<QueryTraceStep>>>,
    /// The question that the query filters passed on to the stages.
    question: Arc<Mutex<Option<(Name, Rtype)>>>,
    /// The reason why forwarding produced no answer.
    failure: Arc<Mutex<Option<String>>>,
    upstream: Arc<Mutex<Option<String>>>,
    /// The reason why the answer of the cache or an upstream was blocked.
    blocked: Arc<Mutex<Option<BlockReason>>>,
    upstream_block: Arc<Mutex<Option<BlockSign>>>,
    /// The first alias whose target this server resolves differently.
    public_alias: Arc<Mutex<Option<PublicAlias>>>,
    followed_answer: Arc<Mutex<Option<Message>>>,
}

/// A wrapper around a query filter or stage that records its results in a trace.
struct TracedDirective<T: ?Sized> {
    inner: Arc<T>,
    recorder: QueryTraceRecorder,
}

impl TracedServerBlocks {
    /// Copies the blocks of a listener so that their filters and stages report to `recorder`.
    pub(super) fn new(routing: &ListenerRouting, recorder: &QueryTraceRecorder) -> Self {
        let mut copies = HashMap::default();
        let mut blocks = Vec::new();
        let zones = routing.zones().iter().map(|(zone, block)| {
            let copy = copies.entry(Arc::as_ptr(block)).or_insert_with(|| {
                let copy = Arc::new(copy(block, recorder));
                blocks.push((Arc::clone(block), Arc::clone(&copy)));
                copy
            });
            (zone.clone(), Arc::clone(copy))
        });
        let routing = ListenerRouting::new(zones, None);
        Self { routing, blocks }
    }

    /// Returns the original server block of the instrumented `copy`.
    pub(super) fn original(
        &self,
        copy: &Arc<RuntimeServerBlock>,
    ) -> Option<&Arc<RuntimeServerBlock>> {
        self.blocks
            .iter()
            .find(|(_, instrumented)| Arc::ptr_eq(instrumented, copy))
            .map(|(original, _)| original)
    }
}

/// Returns an instrumented copy of a block without metrics, logs or cache.
fn copy(block: &RuntimeServerBlock, recorder: &QueryTraceRecorder) -> RuntimeServerBlock {
    let stages = |stages: &[Arc<dyn QueryStage>]| -> Vec<Arc<dyn QueryStage>> {
        stages
            .iter()
            .map(|stage| recorder.wrap(Arc::clone(stage)))
            .map(|stage| Arc::new(stage) as Arc<_>)
            .collect()
    };
    let mut query_filters: Vec<Arc<dyn QueryFilter>> = block
        .query_filters()
        .iter()
        .map(|filter| {
            let filter = filter
                .without_metrics()
                .unwrap_or_else(|| Arc::clone(filter));
            Arc::new(recorder.wrap(filter)) as Arc<_>
        })
        .collect();
    query_filters.push(Arc::new(recorder.clone()));
    let response_filters = block
        .response_filters()
        .iter()
        .map(|filter| {
            filter
                .without_metrics()
                .unwrap_or_else(|| Arc::clone(filter))
        })
        .collect();
    RuntimeServerBlock::new(ServerBlockComponents {
        view: block.view().clone(),
        query_timeout: block.query_timeout(),
        query_filters,
        early_stages: stages(block.early_stages()),
        local: block.local().to_vec(),
        zones: stages(block.zones()),
        forward_policy: block.forward_policy().map(ForwardPolicy::without_metrics),
        resolver: block.resolver().map(Resolver::without_cache),
        late_stages: stages(block.late_stages()),
        response_filters,
        tsig: block.tsig().cloned(),
        private_clients: block.private_clients().clone(),
        // A trace does not send, fetch or change zones.
        transfers: None,
        notify_handler: None,
        update_handler: None,
        // A trace reports the current state instead of waiting for sources.
        startup: match block.startup() {
            startup if startup.is_waiting() => SourceStartupProgress::default(),
            startup => startup.clone(),
        },
        hooks: ServerBlockTelemetry {
            log: Some(Arc::new(recorder.clone())),
            errors: Some(Arc::new(recorder.clone())),
            refused_clients: Arc::new(RefusedClientLog::silent()),
            ..ServerBlockTelemetry::default()
        },
    })
}

impl QueryTraceRecorder {
    /// Removes and returns the recorded steps.
    pub(super) fn take(&self) -> Vec<QueryTraceStep> {
        std::mem::take(&mut *self.steps.lock())
    }

    /// Returns the queried name and type after rewriting, or `None` if a query filter ended the
    /// query.
    pub(super) fn effective_question(&self) -> Option<(Name, Rtype)> {
        self.question.lock().clone()
    }

    /// Returns the reason if the server made up a failure response instead of relaying one.
    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Returns the address of the upstream that answered.
    pub(super) fn upstream(&self) -> Option<String> {
        self.upstream.lock().clone()
    }

    /// Returns the reason if the answer of the cache or an upstream was blocked.
    pub(super) fn blocked(&self) -> Option<BlockReason> {
        self.blocked.lock().clone()
    }

    /// Returns the sign that an upstream has blocked the name.
    pub(super) fn upstream_block(&self) -> Option<BlockSign> {
        *self.upstream_block.lock()
    }

    pub(super) fn public_alias(&self) -> Option<PublicAlias> {
        self.public_alias.lock().clone()
    }

    /// Returns the answer with an alias that was followed into a forwarded zone.
    pub(super) fn followed_answer(&self) -> Option<Message> {
        self.followed_answer.lock().clone()
    }

    /// Wraps a query filter or stage so that its results are recorded here.
    fn wrap<T: ?Sized>(&self, inner: Arc<T>) -> TracedDirective<T> {
        let recorder = self.clone();
        TracedDirective { inner, recorder }
    }

    fn add(&self, plugin: &'static str, outcome: TraceStepOutcome) {
        let mut steps = self.steps.lock();
        steps.push(QueryTraceStep { plugin, outcome });
    }
}

/// The recorder runs as the last query filter, so that it sees each question that reaches the
/// stages.
impl QueryFilter for QueryTraceRecorder {
    fn plugin(&self) -> &'static str {
        "explain"
    }

    fn may_apply(&self, _: &DnsRequest<'_>) -> bool {
        false
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let mut question = self.question.lock();
        // A different name is a CNAME target, which is ignored. A different type is a response
        // filter's follow-up.
        if let Some(name) = question_name(request.query.question)
            && question.as_ref().is_none_or(|(first, _)| *first == name)
        {
            *question = Some((name, request.query.qtype));
        }
        QueryFilterVerdict::Pass
    }
}

impl QueryLog for QueryTraceRecorder {
    fn log(&self, event: &QueryEvent<'_>) {
        *self.blocked.lock() = event.blocked.cloned();
        *self.upstream_block.lock() = event.upstream_block;
        *self.upstream.lock() = event.upstream.map(ToString::to_string);
    }

    fn log_public_alias(&self, alias: &PublicAlias, answer: &Message) {
        self.public_alias
            .lock()
            .get_or_insert_with(|| alias.clone());
        if matches!(alias, PublicAlias::Followed(_)) {
            *self.followed_answer.lock() = Some(answer.clone());
        }
    }
}

impl ErrorLog for QueryTraceRecorder {
    fn report(&self, _: Option<&Qname>, _: Rtype, _: Rcode, reason: &str) {
        *self.failure.lock() = Some(reason.to_owned());
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for TracedDirective<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl QueryFilter for TracedDirective<dyn QueryFilter> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let verdict = self.inner.check(request);
        let outcome = match &verdict {
            QueryFilterVerdict::Pass => TraceStepOutcome::Passes,
            QueryFilterVerdict::Drop
            | QueryFilterVerdict::Deny { .. }
            | QueryFilterVerdict::Fail(_) => TraceStepOutcome::Decides,
            QueryFilterVerdict::Rewrite(rewritten) => question_name(&rewritten.question)
                .map_or(TraceStepOutcome::Passes, TraceStepOutcome::Rewrites),
        };
        // The query has passed its own filters by the time that those of a CNAME target run.
        if self.recorder.effective_question().is_none() {
            self.recorder.add(self.plugin(), outcome);
        }
        verdict
    }

    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        self.inner.may_apply(request)
    }

    fn controls_access(&self) -> bool {
        self.inner.controls_access()
    }

    fn permits(&self, request: &DnsRequest<'_>) -> bool {
        self.inner.permits(request)
    }

    fn passed_options(&self) -> Vec<u16> {
        self.inner.passed_options()
    }

    fn udp_limit(&self) -> Option<u16> {
        self.inner.udp_limit()
    }
}

impl QueryStage for TracedDirective<dyn QueryStage> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        self.inner.may_answer(request)
    }

    fn rotates_addresses(&self) -> bool {
        self.inner.rotates_addresses()
    }

    fn serves_chaos_class(&self) -> bool {
        self.inner.serves_chaos_class()
    }

    fn always_resolves_cnames(&self) -> bool {
        self.inner.always_resolves_cnames()
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let mut result = self.inner.answer(request);
        // No client is waiting for this thread, so it computes the signatures itself.
        let mut tries = 0..MAX_SIGNINGS;
        while let QueryStageResult::Unsigned(job) = &result {
            result = match tries.next().map(|_| job.run()) {
                Some(Ok(())) => self.inner.answer(request),
                Some(Err(error)) => QueryStageResult::Failed(error.to_string()),
                None => QueryStageResult::Failed("the cache of signatures is too small".to_owned()),
            };
        }
        let outcome = match &result {
            QueryStageResult::Next => TraceStepOutcome::Passes,
            QueryStageResult::Reply(..)
            | QueryStageResult::Delayed(..)
            | QueryStageResult::NoResponse
            | QueryStageResult::Failed(_)
            | QueryStageResult::Unsigned(_) => TraceStepOutcome::Decides,
            QueryStageResult::Denied(_) => TraceStepOutcome::Denies,
            QueryStageResult::Chase(chase) => TraceStepOutcome::Chases(chase.target.clone()),
        };
        let traced = self.recorder.effective_question().map(|(name, _)| name);
        if traced == question_name(request.query.question) {
            self.recorder.add(self.plugin(), outcome);
        }
        result
    }
}

pub(super) fn question_name(question: &[u8]) -> Option<Name> {
    // Type and class follow the name.
    let (name, _) = question.split_last_chunk::<4>()?;
    Name::from_wire(name).ok()
}

/// The maximum number of signing attempts for one answer. More than one is needed if the zone
/// changes or signatures are evicted.
const MAX_SIGNINGS: usize = 8;
