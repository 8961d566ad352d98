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

use crate::Block;
use crate::BlockParts;
use crate::ErrorLog;
use crate::Guard;
use crate::Hooks;
use crate::RefusedClients;
use crate::Request;
use crate::Routing;
use crate::Said;
use crate::Stage;
use crate::Startup;
use crate::Verdict;

/// Copies of the blocks of a listener.
pub(super) struct Copies {
    /// Which copy answers for which zone.
    pub(super) routing: Routing,
    /// Each block, and its copy.
    blocks: Vec<(Arc<Block>, Arc<Block>)>,
}

/// What a guard or a stage has said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Name of the directive.
    pub plugin: &'static str,
    /// What it has said.
    pub word: Word,
}

/// What a guard or a stage may say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Word {
    /// It lets the question pass.
    Passes,
    /// It answers, or refuses to.
    Decides,
    /// It denies the name, unless a later stage has it.
    Denies,
    /// It puts this name in place of the one that was asked for.
    Rewrites(Name),
    /// It leads on to this name.
    Leads(Name),
}

/// What was said so far. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(super) struct Notes {
    /// What guards and stages have said.
    said: Arc<Mutex<Vec<Note>>>,
    /// The question that the guards have passed on to the stages.
    asked: Arc<Mutex<Option<(Name, Rtype)>>>,
    /// Why forwarding produced no answer.
    failure: Arc<Mutex<Option<String>>>,
}

/// A guard or a stage that tells what it says.
struct Telling<T: ?Sized> {
    /// The guard or stage.
    inner: Arc<T>,
    /// Whom it tells.
    notes: Notes,
}

// === impl Copies ===

impl Copies {
    /// Copies of the blocks of a listener, whose guards and stages tell `notes`.
    pub(super) fn of(routing: &Routing, notes: &Notes) -> Self {
        let mut blocks: Vec<(Arc<Block>, Arc<Block>)> = Vec::new();
        let zones = routing.zones().iter().map(|(zone, block)| {
            let known = blocks.iter().find(|(it, _)| Arc::ptr_eq(it, block));
            let copy = known.map_or_else(|| Arc::new(copy(block, notes)), |(_, it)| Arc::clone(it));
            blocks.push((Arc::clone(block), Arc::clone(&copy)));
            (zone.clone(), copy)
        });
        let zones: Vec<_> = zones.collect();
        Self {
            routing: Routing::new(zones, None),
            blocks,
        }
    }

    /// The block that a copy was made of.
    pub(super) fn original(&self, copy: &Arc<Block>) -> Option<&Arc<Block>> {
        let mut blocks = self.blocks.iter();
        let found = blocks.find(|(_, it)| Arc::ptr_eq(it, copy));
        found.map(|(original, _)| original)
    }
}

/// A copy of a block that counts, logs and keeps nothing.
fn copy(block: &Block, notes: &Notes) -> Block {
    let stages = |stages: &[Arc<dyn Stage>]| -> Vec<Arc<dyn Stage>> {
        let stages = stages.iter().map(|stage| notes.heard(Arc::clone(stage)));
        stages.map(|stage| Arc::new(stage) as Arc<_>).collect()
    };
    let guards = block.guards().iter().map(|guard| {
        let guard = guard.uncounted().unwrap_or_else(|| Arc::clone(guard));
        Arc::new(notes.heard(guard)) as Arc<_>
    });
    let mut guards: Vec<Arc<dyn Guard>> = guards.collect();
    if !guards.is_empty() || !block.finishers().is_empty() {
        guards.push(Arc::new(notes.clone()));
    }
    let finishers = block.finishers().iter();
    let finishers = finishers.map(|it| it.uncounted().unwrap_or_else(|| Arc::clone(it)));
    Block::new(BlockParts {
        view: block.view().clone(),
        patience: block.patience(),
        guards,
        first: stages(block.first()),
        local: block.local().to_vec(),
        zones: stages(block.zones()),
        resolver: block.resolver().map(Resolver::without_cache),
        last: stages(block.last()),
        finishers: finishers.collect(),
        tsig: block.tsig().cloned(),
        // No zone is handed over, and none is fetched.
        transfers: None,
        notified: None,
        // Who wants to know is told what is known now.
        startup: match block.startup() {
            startup if startup.is_waiting() => Startup::default(),
            startup => startup.clone(),
        },
        hooks: Hooks {
            errors: Some(Arc::new(notes.clone())),
            refused_clients: Arc::new(RefusedClients::silent()),
            ..Hooks::default()
        },
    })
}

// === impl Notes ===

impl Notes {
    /// What was said.
    pub(super) fn take(&self) -> Vec<Note> {
        std::mem::take(&mut *self.said.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The question that the stages were asked, where a directive may have changed it.
    pub(super) fn asked(&self) -> Option<(Name, Rtype)> {
        self.asked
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
    fn heard<T: ?Sized>(&self, inner: Arc<T>) -> Telling<T> {
        let notes = self.clone();
        Telling { inner, notes }
    }

    /// Notes what was said.
    fn add(&self, plugin: &'static str, word: Word) {
        let mut notes = self.said.lock().unwrap_or_else(PoisonError::into_inner);
        notes.push(Note { plugin, word });
    }
}

/// As the last guard, the notes see each question that reaches the stages.
impl Guard for Notes {
    fn plugin(&self) -> &'static str {
        "explain"
    }

    fn judge(&self, request: &Request<'_>) -> Verdict {
        let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        // Another name is the target of an alias; another type is a finisher's follow-up.
        if let Some(name) = name_of(request.query.question)
            && asked.as_ref().is_none_or(|(first, _)| *first == name)
        {
            *asked = Some((name, request.query.qtype));
        }
        Verdict::Pass
    }
}

impl ErrorLog for Notes {
    fn report(&self, _: &Query<'_>, _: Rcode, reason: &str) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason.to_owned());
    }
}

// === impl Telling ===

impl<T: ?Sized + fmt::Debug> fmt::Debug for Telling<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Guard for Telling<dyn Guard> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn judge(&self, request: &Request<'_>) -> Verdict {
        let verdict = self.inner.judge(request);
        let word = match &verdict {
            Verdict::Pass => Word::Passes,
            Verdict::Drop | Verdict::Deny { .. } | Verdict::Fail(_) => Word::Decides,
            Verdict::Ask(rewritten) => {
                name_of(&rewritten.question).map_or(Word::Passes, Word::Rewrites)
            }
        };
        self.notes.add(self.plugin(), word);
        verdict
    }

    fn controls_access(&self) -> bool {
        self.inner.controls_access()
    }

    fn permits(&self, request: &Request<'_>) -> bool {
        self.inner.permits(request)
    }

    fn passed_options(&self) -> Vec<u16> {
        self.inner.passed_options()
    }

    fn udp_limit(&self) -> Option<u16> {
        self.inner.udp_limit()
    }
}

impl Stage for Telling<dyn Stage> {
    fn plugin(&self) -> &'static str {
        self.inner.plugin()
    }

    fn passes_ordinary(&self) -> bool {
        self.inner.passes_ordinary()
    }

    fn turns_addresses(&self) -> bool {
        self.inner.turns_addresses()
    }

    fn answer(&self, request: &Request<'_>) -> Said {
        let mut said = self.inner.answer(request);
        // No client waits for this thread, so it signs by itself.
        let mut tries = 0..MAX_SIGNINGS;
        while let Said::Unsigned(job) = &said {
            said = match tries.next().map(|_| job.run()) {
                Some(Ok(())) => self.inner.answer(request),
                Some(Err(error)) => Said::Failed(error.to_string()),
                None => Said::Failed("the cache of signatures is too small".to_owned()),
            };
        }
        let word = match &said {
            Said::Next => Word::Passes,
            Said::Reply(..)
            | Said::Late(..)
            | Said::Silent
            | Said::Failed(_)
            | Said::Unsigned(_) => Word::Decides,
            Said::Denied(_) => Word::Denies,
            Said::Onward(onward) => Word::Leads(onward.target.clone()),
        };
        self.notes.add(self.plugin(), word);
        said
    }
}

/// The name in a question.
pub(super) fn name_of(question: &[u8]) -> Option<Name> {
    // Type and class follow the name.
    let (name, _) = question.split_last_chunk::<4>()?;
    Name::from_wire(name).ok()
}

/// How often one answer is signed, if the zone changes meanwhile or signatures are evicted.
const MAX_SIGNINGS: usize = 8;
