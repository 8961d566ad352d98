//! Copies of the blocks at work that nobody notices, and that tell what goes on in them.

use std::fmt;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use portolan_forward::Resolver;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Rtype;

use crate::BlockComponents;
use crate::BlockHooks;
use crate::DnsRequest;
use crate::ErrorLog;
use crate::FilterVerdict;
use crate::ListenerRouting;
use crate::QueryFilter;
use crate::RefusedClientLog;
use crate::RuntimeBlock;
use crate::Stage;
use crate::StageResult;
use crate::StartupProgress;

/// Copies of the blocks of a listener.
pub(super) struct TracedBlocks {
    /// Which copy answers for which zone.
    pub(super) routing: ListenerRouting,
    /// Each block, and its copy.
    blocks: Vec<(Arc<RuntimeBlock>, Arc<RuntimeBlock>)>,
}

/// What a guard or a stage has said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceStep {
    /// Name of the directive.
    pub plugin: &'static str,
    /// What it has said.
    pub outcome: StepOutcome,
}

/// What a guard or a stage may say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// It lets the question pass.
    Passes,
    /// It answers, or refuses to.
    Decides,
    /// It denies the name, unless a later stage has it.
    Denies,
    /// It puts this name in place of the one that was asked for.
    Rewrites(Name),
    /// It leads on to this name.
    Chases(Name),
}

/// What was said so far. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(super) struct TraceRecorder {
    /// What guards and stages have said.
    steps: Arc<Mutex<Vec<TraceStep>>>,
    /// The question that the guards have passed on to the stages.
    question: Arc<Mutex<Option<(Name, Rtype)>>>,
    /// Why forwarding produced no answer.
    failure: Arc<Mutex<Option<String>>>,
}

/// A guard or a stage that tells what it says.
struct Traced<T: ?Sized> {
    /// The guard or stage.
    inner: Arc<T>,
    /// Whom it tells.
    recorder: TraceRecorder,
}

// === impl Copies ===

impl TracedBlocks {
    /// Copies of the blocks of a listener, whose guards and stages tell `notes`.
    pub(super) fn new(routing: &ListenerRouting, recorder: &TraceRecorder) -> Self {
        let mut blocks: Vec<(Arc<RuntimeBlock>, Arc<RuntimeBlock>)> = Vec::new();
        let zones = routing.zones().iter().map(|(zone, block)| {
            let known = blocks.iter().find(|(it, _)| Arc::ptr_eq(it, block));
            let copy =
                known.map_or_else(|| Arc::new(copy(block, recorder)), |(_, it)| Arc::clone(it));
            blocks.push((Arc::clone(block), Arc::clone(&copy)));
            (zone.clone(), copy)
        });
        let zones: Vec<_> = zones.collect();
        Self {
            routing: ListenerRouting::new(zones, None),
            blocks,
        }
    }

    /// The block that a copy was made of.
    pub(super) fn original(&self, copy: &Arc<RuntimeBlock>) -> Option<&Arc<RuntimeBlock>> {
        let mut blocks = self.blocks.iter();
        let found = blocks.find(|(_, it)| Arc::ptr_eq(it, copy));
        found.map(|(original, _)| original)
    }
}

/// A copy of a block that counts, logs and keeps nothing.
fn copy(block: &RuntimeBlock, recorder: &TraceRecorder) -> RuntimeBlock {
    let stages = |stages: &[Arc<dyn Stage>]| -> Vec<Arc<dyn Stage>> {
        let stages = stages.iter().map(|stage| recorder.wrap(Arc::clone(stage)));
        stages.map(|stage| Arc::new(stage) as Arc<_>).collect()
    };
    let query_filters = block.query_filters().iter().map(|filter| {
        let filter = filter
            .without_metrics()
            .unwrap_or_else(|| Arc::clone(filter));
        Arc::new(recorder.wrap(filter)) as Arc<_>
    });
    let mut query_filters: Vec<Arc<dyn QueryFilter>> = query_filters.collect();
    if !query_filters.is_empty() || !block.response_filters().is_empty() {
        query_filters.push(Arc::new(recorder.clone()));
    }
    let response_filters = block.response_filters().iter();
    let response_filters =
        response_filters.map(|it| it.without_metrics().unwrap_or_else(|| Arc::clone(it)));
    RuntimeBlock::new(BlockComponents {
        view: block.view().clone(),
        query_timeout: block.query_timeout(),
        query_filters,
        early_stages: stages(block.early_stages()),
        local: block.local().to_vec(),
        zones: stages(block.zones()),
        resolver: block.resolver().map(Resolver::without_cache),
        late_stages: stages(block.late_stages()),
        response_filters: response_filters.collect(),
        tsig: block.tsig().cloned(),
        // No zone is handed over, and none is fetched.
        transfers: None,
        notify_handler: None,
        // Who wants to know is told what is known now.
        startup: match block.startup() {
            startup if startup.is_waiting() => StartupProgress::default(),
            startup => startup.clone(),
        },
        hooks: BlockHooks {
            errors: Some(Arc::new(recorder.clone())),
            refused_clients: Arc::new(RefusedClientLog::silent()),
            ..BlockHooks::default()
        },
    })
}

// === impl Notes ===

impl TraceRecorder {
    /// What was said.
    pub(super) fn take(&self) -> Vec<TraceStep> {
        std::mem::take(&mut *self.steps.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The question that the stages were asked, where a directive may have changed it.
    pub(super) fn effective_question(&self) -> Option<(Name, Rtype)> {
        self.question
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the reason if the server made up a failure response instead of relaying one.
    pub(super) fn failure(&self) -> Option<String> {
        let failure = self.failure.lock();
        failure.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A guard or a stage that tells what it says.
    fn wrap<T: ?Sized>(&self, inner: Arc<T>) -> Traced<T> {
        let recorder = self.clone();
        Traced { inner, recorder }
    }

    /// Notes what was said.
    fn add(&self, plugin: &'static str, outcome: StepOutcome) {
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        steps.push(TraceStep { plugin, outcome });
    }
}

/// As the last guard, the notes see each question that reaches the stages.
impl QueryFilter for TraceRecorder {
    fn plugin(&self) -> &'static str {
        "explain"
    }

    fn check(&self, request: &DnsRequest<'_>) -> FilterVerdict {
        let mut question = self.question.lock().unwrap_or_else(PoisonError::into_inner);
        // Another name is the target of an alias; another type is a finisher's follow-up.
        if let Some(name) = question_name(request.query.question)
            && question.as_ref().is_none_or(|(first, _)| *first == name)
        {
            *question = Some((name, request.query.qtype));
        }
        FilterVerdict::Pass
    }
}

impl ErrorLog for TraceRecorder {
    fn report(&self, _: &Query<'_>, _: Rcode, reason: &str) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason.to_owned());
    }
}

// === impl Telling ===

impl<T: ?Sized + fmt::Debug> fmt::Debug for Traced<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl QueryFilter for Traced<dyn QueryFilter> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn check(&self, request: &DnsRequest<'_>) -> FilterVerdict {
        let verdict = self.inner.check(request);
        let outcome = match &verdict {
            FilterVerdict::Pass => StepOutcome::Passes,
            FilterVerdict::Drop | FilterVerdict::Deny { .. } | FilterVerdict::Fail(_) => {
                StepOutcome::Decides
            }
            FilterVerdict::Rewrite(rewritten) => question_name(&rewritten.question)
                .map_or(StepOutcome::Passes, StepOutcome::Rewrites),
        };
        self.recorder.add(self.plugin(), outcome);
        verdict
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

impl Stage for Traced<dyn Stage> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn allows_fast_path(&self) -> bool {
        self.inner.allows_fast_path()
    }

    fn rotates_addresses(&self) -> bool {
        self.inner.rotates_addresses()
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
        let mut result = self.inner.answer(request);
        // No client waits for this thread, so it signs by itself.
        let mut tries = 0..MAX_SIGNINGS;
        while let StageResult::Unsigned(job) = &result {
            result = match tries.next().map(|_| job.run()) {
                Some(Ok(())) => self.inner.answer(request),
                Some(Err(error)) => StageResult::Failed(error.to_string()),
                None => StageResult::Failed("the cache of signatures is too small".to_owned()),
            };
        }
        let outcome = match &result {
            StageResult::Next => StepOutcome::Passes,
            StageResult::Reply(..)
            | StageResult::Delayed(..)
            | StageResult::NoResponse
            | StageResult::Failed(_)
            | StageResult::Unsigned(_) => StepOutcome::Decides,
            StageResult::Denied(_) => StepOutcome::Denies,
            StageResult::Chase(chase) => StepOutcome::Chases(chase.target.clone()),
        };
        self.recorder.add(self.plugin(), outcome);
        result
    }
}

/// The name in a question.
pub(super) fn question_name(question: &[u8]) -> Option<Name> {
    // Type and class follow the name.
    let (name, _) = question.split_last_chunk::<4>()?;
    Name::from_wire(name).ok()
}

/// How often one answer is signed, if the zone changes meanwhile or signatures are evicted.
const MAX_SIGNINGS: usize = 8;
