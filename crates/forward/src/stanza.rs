//! One `forward` stanza at work.

pub(crate) mod error;
mod hedge;
mod lookup;
mod monitor;
mod origin;
pub(crate) mod policy;
pub(crate) mod race;
mod refusals;
pub(crate) mod resolv_conf;
pub(crate) mod upkeep;
mod upstreams;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::Section;
use smallvec::SmallVec;
use tokio::time::Instant;
use tokio_util::sync::DropGuard;

use crate::Answer;
use crate::BuildError;
use crate::Config;
use crate::Context;
use crate::Failure;
use crate::MAX_UPSTREAMS;
use crate::Question;
use crate::Transport;
use crate::UpstreamState;
use crate::problems::Outage;
use crate::special_use::Kind;
use crate::stanza::hedge::Hedging;
use crate::stanza::origin::Snapshot;
use crate::stanza::origin::origins;
use crate::stanza::origin::targets;
use crate::stanza::policy::Attempt;
use crate::stanza::policy::Candidate;
use crate::stanza::policy::Plan;
use crate::stanza::race::HedgeTimer;
use crate::stanza::race::KeepLate;
use crate::stanza::race::NO_HEALTHY;
use crate::stanza::race::Race;
use crate::stanza::race::TOTAL_BUDGET;
use crate::stanza::race::is_kept_back;
use crate::stanza::race::is_repeat;
use crate::stanza::refusals::Refusals;
use crate::stanza::upkeep::{Predecessors, Unstarted};
use crate::stanza::upstreams::Upstreams;
use crate::upstream::Upstream;
use crate::upstream::health::Standing;
use crate::upstream::settings::Settings;
use crate::upstream::target::Target;
use crate::upstream::udp::Begun;

/// A set of names and the upstreams that are asked about them.
#[derive(Debug)]
pub struct Forward {
    /// Settings.
    config: Config,
    /// What the upstreams share.
    settings: Arc<Settings>,
    /// Zones of the server block.
    zones: Arc<[Name]>,
    /// The zones that it forwards: its own, narrowed to those of the block.
    scope: Vec<Name>,
    /// The addresses of its host names and files.
    origins: ArcSwap<Vec<Snapshot>>,
    /// The host names and files that yield no address.
    unavailable: ArcSwap<Vec<Outage>>,
    /// The clients that it has refused.
    refusals: Mutex<Refusals>,
    /// The upstreams as of now.
    upstreams: ArcSwap<Upstreams>,
    /// How many queries were planned, for policies that take turns.
    turn: AtomicUsize,
    /// Queries that wait for upstreams.
    concurrent: AtomicUsize,
    /// Limits how many queries are hedged.
    hedging: Arc<Hedging>,
    /// What all stanzas share.
    context: Context,
    /// Ends probes and upkeep when the stanza is dropped.
    _ending: DropGuard,
}

/// The answer of a stanza, and whether the following stanza is to be asked
/// instead.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// The answer.
    pub(crate) answer: Answer,
    /// Whether the setting `next` leaves the question to the following stanza.
    pub(crate) next: bool,
}

/// The first attempt of a question that a lane asks.
#[derive(Debug)]
pub(crate) struct FirstAttempt {
    /// The stanza.
    stanza: Arc<Forward>,
    /// The upstreams when the question was asked.
    upstreams: Arc<Vec<Arc<Upstream>>>,
    /// The attempts that follow.
    plan: Plan,
    /// The attempt.
    attempt: Attempt,
    /// Whether the query has an OPT.
    pub(crate) edns: bool,
}

/// Counts one query until dropped.
struct Slot<'a>(&'a AtomicUsize);

// === impl Forward ===

impl Forward {
    /// Builds a stanza of no server block, as [`Self::build_in`] does.
    ///
    /// # Errors
    ///
    /// See [`BuildError`].
    pub async fn build(config: Config, context: &Context) -> Result<Arc<Self>, BuildError> {
        Self::build_in(Vec::new(), config, context).await
    }

    /// Builds and starts the only stanza of a server block for some zones.
    ///
    /// # Errors
    ///
    /// See [`BuildError`].
    pub async fn build_in(
        zones: impl Into<Arc<[Name]>>,
        config: Config,
        context: &Context,
    ) -> Result<Arc<Self>, BuildError> {
        let unstarted = Self::prepare(zones, config, context).await?;
        let forward = Arc::clone(&unstarted.forward);
        Unstarted::start(vec![unstarted], &Predecessors::default()).await;
        Ok(forward)
    }

    /// Builds a stanza of the server block for some zones, and reads its files. A host name or a
    /// file that yields no address is not an error: it is retried once the stanza has started.
    ///
    /// # Errors
    ///
    /// See [`BuildError`].
    pub async fn prepare(
        zones: impl Into<Arc<[Name]>>,
        config: Config,
        context: &Context,
    ) -> Result<Unstarted, BuildError> {
        let origins = origins(&config).await?;
        let targets = targets(&origins);
        if origins.is_empty() {
            return Err(BuildError::NoUpstreams);
        }
        let count = targets.len() + origins.iter().filter(|it| it.awaits_look_up()).count();
        if count > MAX_UPSTREAMS {
            return Err(BuildError::TooManyUpstreams(count));
        }
        let zones = zones.into();
        let scope = scope(&config.from, &zones);
        let token = context.token.child_token();
        let settings = Arc::new(Settings::new(&config, &scope, context, token.clone()));
        let upstreams = upstreams(&targets, &[], &settings, context);
        let forward = Arc::new(Self {
            config,
            settings,
            zones,
            scope,
            origins: ArcSwap::default(),
            unavailable: ArcSwap::default(),
            refusals: Mutex::default(),
            upstreams: ArcSwap::from_pointee(Upstreams::new(upstreams)),
            turn: AtomicUsize::new(0),
            concurrent: AtomicUsize::new(0),
            hedging: Arc::new(Hedging::new()),
            context: context.clone(),
            _ending: token.drop_guard(),
        });
        Ok(Unstarted { forward, origins })
    }

    /// Whether queries for a name are for this stanza.
    pub fn claims(&self, qname: &Qname) -> bool {
        let excepted = || {
            // A zone that is in both lists is forwarded.
            self.config.except.iter().any(|zone| qname.is_within(zone))
                && !self
                    .config
                    .from
                    .iter()
                    .any(|zone| qname.as_wire() == zone.as_wire())
        };
        self.config.from.iter().any(|zone| qname.is_within(zone)) && !excepted()
    }

    /// Whether a special-use name that this stanza claims is for the upstreams all
    /// the same.
    pub(crate) fn takes_special(&self, qname: &Qname, kind: Kind) -> bool {
        self.names(qname) || kind == Kind::Private && self.upstreams.load().has_private()
    }

    /// Whether the configuration says that a name is for the upstreams,
    /// special-use or not: the name is in a zone below the root that this stanza
    /// or its server block is for.
    fn names(&self, qname: &Qname) -> bool {
        let has_it = |zone: &Name| !zone.is_root() && qname.is_within(zone);
        self.config.forward_special_names || self.config.from.iter().chain(&*self.zones).any(has_it)
    }

    /// The upstreams that are asked about a name.
    pub(crate) fn upstreams_about(&self, qname: &Qname) -> Arc<Vec<Arc<Upstream>>> {
        let upstreams = self.upstreams.load();
        let about = upstreams.about(qname);
        let is_for_all = !Arc::ptr_eq(about, upstreams.all()) && self.names(qname);
        Arc::clone(if is_for_all { upstreams.all() } else { about })
    }

    /// Whether a client may use this stanza.
    pub fn allows(&self, client: IpAddr) -> bool {
        self.config.allow_from.contain(client)
    }

    /// Records that a client was refused.
    pub fn refused(&self, client: IpAddr) {
        // A worker does not wait for another one: the client will query again.
        if let Ok(mut refusals) = self.refusals.try_lock() {
            refusals.refused(client.to_canonical(), Instant::now());
            self.settings.trouble.notify_one();
        }
    }

    fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The settings that the stanza was built with.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Whether an address is that of an upstream.
    pub(crate) fn asks(&self, address: IpAddr) -> bool {
        self.upstreams.load().is_at(address)
    }

    /// Asks the upstreams until the deadline. `late` keeps an answer that comes
    /// after it, unless that may be left to another stanza.
    pub(crate) async fn exchange(
        &self,
        question: &Arc<Question>,
        deadline: Instant,
        late: Option<impl KeepLate>,
    ) -> Result<Exchange, Failure> {
        let _slot = self.slot()?;
        let upstreams = self.upstreams_about(&question.qname);
        let plan = self.plan(&upstreams, question)?;
        let late = late.filter(|_| !self.may_leave());
        let race = self.race(question, &upstreams, plan, None, deadline, late);
        race.await
    }

    /// The first attempt for a lane to make. `None` if the question cannot be
    /// asked in the ordinary way: no upstream is good, or the answer may be left
    /// to another stanza.
    pub(crate) fn first_attempt(
        self: &Arc<Self>,
        question: &Question,
        now: Instant,
    ) -> Option<FirstAttempt> {
        if self.config.max_concurrent > 0 || self.may_leave() {
            return None;
        }
        let upstreams = self.upstreams_about(&question.qname);
        let candidates = candidates(&upstreams, question, now);
        let is_good = |candidate: &Candidate| candidate.standing == Standing::Good;
        if !candidates.iter().any(is_good) {
            return None;
        }
        // If lanes left out an upstream that is asked in another way, that would
        // lose its turns.
        let is_ordinary = |upstream: &Arc<Upstream>| upstream.transports.is_ordinary_for(question);
        if !upstreams.iter().all(is_ordinary) {
            return None;
        }
        // The turn is counted once the question is sent.
        let mut plan = self.plan_for(&candidates, self.turn.load(Ordering::Relaxed));
        let attempt = plan.next()?;
        let is_first_good = candidates.get(attempt.upstream).is_some_and(is_good);
        let upstream = upstreams.get(attempt.upstream)?;
        let edns = upstream.transports.is_offered_edns(question, 0, now);
        is_first_good.then(|| FirstAttempt {
            stanza: Arc::clone(self),
            upstreams,
            plan,
            attempt,
            edns,
        })
    }

    /// Goes on with an attempt that a lane has begun, until the deadline. `late`
    /// keeps an answer that comes after it.
    pub(crate) async fn resume(
        question: &Arc<Question>,
        first: FirstAttempt,
        begun: Box<Begun>,
        late: Option<impl KeepLate>,
    ) -> Result<Answer, Failure> {
        let FirstAttempt {
            stanza,
            upstreams,
            plan,
            attempt,
            edns: _,
        } = first;
        let deadline = begun.started + TOTAL_BUDGET;
        let begun = Some((attempt, begun));
        let race = stanza.race(question, &upstreams, plan, begun, deadline, late);
        // A lane begins nothing that may be left to another stanza.
        race.await.map(|exchange| exchange.answer)
    }

    /// Asks upstreams by a plan, whose first attempt may have `begun` already.
    async fn race(
        &self,
        question: &Arc<Question>,
        upstreams: &[Arc<Upstream>],
        plan: Plan,
        begun: Option<(Attempt, Box<Begun>)>,
        deadline: Instant,
        late: Option<impl KeepLate>,
    ) -> Result<Exchange, Failure> {
        let race = Race {
            upstreams,
            question,
            hedging: &self.hedging,
            context: &self.context,
            read_timeout: self.config.read_timeout,
            failover: &self.config.failover,
            deadline,
            late,
        };
        let answer = race.run(plan, begun).await?;
        let next = self.leaves(&answer.message);
        Ok(Exchange { answer, next })
    }

    /// Takes one of `max_concurrent` places.
    fn slot(&self) -> Result<Slot<'_>, Failure> {
        let slot = Slot::take(&self.concurrent);
        let maximum = self.config.max_concurrent;
        if maximum > 0 && self.concurrent.load(Ordering::Relaxed) > maximum {
            self.context.families.rejected();
            return Err(Failure::overload(maximum));
        }
        Ok(slot)
    }

    /// Plans the attempts of one query.
    fn plan(&self, upstreams: &[Arc<Upstream>], question: &Question) -> Result<Plan, Failure> {
        let candidates = candidates(upstreams, question, Instant::now());
        let plan = self.plan_for(&candidates, self.turn.fetch_add(1, Ordering::Relaxed));
        if plan.all_down() {
            self.context.families.broken();
            if self.config.failfast_all_unhealthy_upstreams {
                for upstream in upstreams {
                    upstream.missed();
                }
                return Err(Failure::unreachable(NO_HEALTHY.into()));
            }
        }
        Ok(plan)
    }

    /// Plans the attempts of one query, given what is known of the upstreams.
    fn plan_for(&self, candidates: &[Candidate], turn: usize) -> Plan {
        Plan::new(
            self.config.policy,
            candidates,
            turn,
            self.config.max_connect_attempts,
            &mut rand::rng(),
        )
    }

    /// The upstreams in the order in which a question would be put to them now. They do not
    /// notice.
    pub(crate) fn order(&self, question: &Question) -> Vec<UpstreamState> {
        let upstreams = self.upstreams_about(&question.qname);
        let now = Instant::now();
        let candidates = candidates(&upstreams, question, now);
        let mut plan = self.plan_for(&candidates, self.turn.load(Ordering::Relaxed));
        let mut order = Vec::with_capacity(upstreams.len());
        while let Some(attempt) = plan.next() {
            plan.settle(attempt.upstream);
            order.extend(upstreams.get(attempt.upstream).map(|it| it.state(now)));
        }
        order.extend(
            self.unavailable
                .load()
                .iter()
                .map(UpstreamState::unavailable),
        );
        order
    }

    /// How all upstreams stand, in the order of the configuration. Host names and files that yield
    /// no address come last.
    pub fn states(&self) -> Vec<UpstreamState> {
        let now = Instant::now();
        let upstreams = Arc::clone(self.upstreams.load().all());
        let unavailable = self.unavailable.load();
        let unavailable = unavailable.iter().map(UpstreamState::unavailable);
        upstreams
            .iter()
            .map(|it| it.state(now))
            .chain(unavailable)
            .collect()
    }

    /// Whether some answers are left to the stanza that follows.
    fn may_leave(&self) -> bool {
        !self.config.next.is_empty() || self.config.next_on_nodata
    }

    /// Whether an answer is left to the stanza that follows.
    fn leaves(&self, message: &Message) -> bool {
        let rcode = message.rcode();
        let nodata = || {
            rcode == Rcode::NOERROR
                && !message
                    .records()
                    .any(|record| record.section == Section::Answer)
        };
        self.config.next.contains(&rcode) || self.config.next_on_nodata && nodata()
    }
}

// === impl FirstAttempt ===

impl FirstAttempt {
    /// The upstream that is asked.
    pub(crate) fn upstream(&self) -> &Arc<Upstream> {
        let upstream = self.upstreams.get(self.attempt.upstream);
        upstream.expect("a plan is one of these upstreams")
    }

    /// When the answer to a query that was sent `at` a time is overdue: after
    /// [`MAX_WAIT`] at the latest.
    pub(crate) fn due(&self, at: Instant) -> Instant {
        let is_repeat = is_repeat(1, self.upstreams.len());
        let timer = HedgeTimer::new(
            self.upstream(),
            Transport::Udp,
            self.attempt.round,
            is_repeat,
            at,
        );
        timer.due().min(at + MAX_WAIT)
    }

    /// Notes that the attempt was sent.
    pub(crate) fn sent(&self) {
        self.stanza.turn.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether an answer with this code ends the question, so that no other
    /// upstream need be asked.
    pub(crate) fn is_final(&self, rcode: Rcode) -> bool {
        !is_kept_back(&self.stanza.config.failover, rcode)
    }

    /// Notes that an answer has ended the question.
    pub(crate) fn answered(&self) {
        self.stanza.hedging.query();
    }
}

// === impl Slot ===

impl<'a> Slot<'a> {
    /// Counts one more query.
    fn take(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Longest that a lane waits for an answer before it hands the question over.
const MAX_WAIT: Duration = Duration::from_millis(250);

/// What is known of some upstreams, for a plan.
fn candidates(
    upstreams: &[Arc<Upstream>],
    question: &Question,
    now: Instant,
) -> SmallVec<[Candidate; 4]> {
    let candidate = |upstream: &Arc<Upstream>| Candidate {
        standing: upstream.standing(now),
        round_trip: upstream
            .transports
            .round_trip(upstream.transports.transport(question))
            .map(|known| known.smoothed),
    };
    upstreams.iter().map(candidate).collect()
}

/// The upstreams for some targets. Those that are in `known` are kept.
fn upstreams(
    targets: &[Target],
    known: &[Arc<Upstream>],
    settings: &Arc<Settings>,
    context: &Context,
) -> Vec<Arc<Upstream>> {
    targets
        .iter()
        .take(MAX_UPSTREAMS)
        .map(|target| match known.iter().find(|u| u.target() == target) {
            Some(upstream) => Arc::clone(upstream),
            None => Arc::new(Upstream::new(target.clone(), Arc::clone(settings), context)),
        })
        .collect()
}

/// A scope names a stanza in problems, and each stanza has its own, so a few zones are enough.
const MAX_SCOPE: usize = 64;

/// Returns the zones that are within both those of a stanza and those of its block.
fn scope(from: &[Name], block: &[Name]) -> Vec<Name> {
    let mut scope = Vec::new();
    for own in from {
        let inner = block.iter().filter(|zone| zone.is_within(own));
        match block.iter().any(|zone| own.is_within(zone)) || inner.clone().next().is_none() {
            true => scope.push(own.clone()),
            false => scope.extend(inner.take(MAX_SCOPE).cloned()),
        }
    }
    scope
}

#[cfg(test)]
mod tests {
    use prometheus::Registry;
    use tokio_util::task::TaskTracker;

    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::Families;
    use crate::UpstreamConfig;
    use crate::stanza::resolv_conf::CHECK_EVERY;

    #[tokio::test(start_paused = true)]
    async fn upstreams_come_from_a_file_that_is_followed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("resolv.conf");
        std::fs::write(&path, "nameserver 192.0.2.1\n").unwrap();
        let families = Families::register(&Registry::new()).unwrap();
        let context = Context::new(TaskTracker::new(), CancellationToken::new(), families);
        let config = Config {
            upstreams: vec![
                UpstreamConfig::File(path.clone()),
                UpstreamConfig::Addr("192.0.2.9:54".parse().unwrap()),
            ],
            ..Config::default()
        };
        let forward = Forward::build(config, &context).await.unwrap();
        let now = || -> Vec<String> {
            let upstreams = forward.upstreams.load();
            let addrs = upstreams.all().iter().map(|it| it.target().addr);
            addrs.map(|addr| addr.to_string()).collect()
        };
        assert_eq!(now(), ["192.0.2.1:53", "192.0.2.9:54"]);
        std::fs::write(&path, "nameserver 192.0.2.2\nnameserver 2001:db8::1\n").unwrap();
        tokio::time::sleep(2 * CHECK_EVERY).await;
        assert_eq!(now(), ["192.0.2.2:53", "[2001:db8::1]:53", "192.0.2.9:54"]);
        // Neither an empty file nor none at all takes the upstreams away.
        std::fs::write(&path, "# nothing\n").unwrap();
        tokio::time::sleep(2 * CHECK_EVERY).await;
        assert_eq!(now().len(), 3);
        std::fs::remove_file(&path).unwrap();
        tokio::time::sleep(2 * CHECK_EVERY).await;
        assert_eq!(now().len(), 3);
    }
}
