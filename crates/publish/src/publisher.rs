//! The loop that keeps zones as sources want them.

mod diff;
mod once;
mod public;
mod reconcile;
mod takeover;
mod tell;
mod turns;
mod zones;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;

use portolan_feed::Others;
use portolan_feed::Wanted;
use portolan_feed::Wish;
use portolan_problems::Reporter;
use portolan_proto::Name;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::failure::Failure;
use crate::history::History;
use crate::metrics::Families;
use crate::plan::Change;
use crate::plan::Kept;
use crate::plan::Settings;
use crate::plan::add_pointers;
use crate::plan::waiting;
use crate::provider::Provider;
use crate::report::Report;
use crate::report::Reports;
use crate::report::problems;
use crate::schedule::Pace;
use crate::schedule::Schedule;

pub use once::Ending;
pub use takeover::Takeovers;

use public::PublicAddress;
use takeover::Requests;
use turns::Seat;

/// What a publisher does.
#[derive(Clone, Debug)]
pub struct Config {
    /// What it is called.
    pub name: Arc<str>,
    /// The zones that it works in; none for those that the provider names.
    pub zones: Vec<Name>,
    /// What it may do there, and how.
    pub settings: Settings,
    /// How often.
    pub pace: Pace,
    /// How long a name stays that nobody wants any more.
    pub linger: Duration,
    /// Whether it only says what it would do.
    pub is_dry_run: bool,
}

/// Keeps zones as sources want them.
pub struct Publisher<P> {
    /// What it does.
    config: Config,
    /// What lists and changes zones.
    provider: P,
    /// What is wanted.
    wanted: watch::Receiver<Wanted>,
    /// Its zones.
    zones: Vec<ZoneState>,
    /// The search for zones, where the provider names them. It is told of as the root zone.
    search: Option<ZoneState>,
    /// Its place in a cluster.
    seat: Option<Seat>,
    /// How it follows the public address.
    public: Option<PublicAddress>,
    /// What it last heard of the other members.
    others: Others,
    /// Whether it ends after one cycle.
    is_once: bool,
    /// Whether it has to find all that is ours, to delete it.
    is_withdrawing: bool,
    /// Tells people.
    reports: Reports,
    /// Counts.
    families: Families,
    /// How many names it added to the gauge of all publishers.
    share: i64,
    /// Called with the names that have changed elsewhere.
    on_change: Box<OnChange>,
    requests: Requests,
}

/// Called with the zone and its names that have changed.
type OnChange = dyn Fn(&Name, &[&Name]) + Send + Sync;

/// A zone between cycles.
struct ZoneState {
    /// Its name.
    apex: Name,
    /// When it is looked at.
    schedule: Schedule,
    /// What happened to its names.
    history: History,
    /// What was said last.
    report: Arc<Report>,
    /// The names that are ours, or may be so by now: they are looked up where the zone cannot
    /// be listed.
    ours: Vec<Name>,
    /// Whether something of ours was ever there.
    is_known: bool,
    /// The names that are held because many would go at once.
    held: BTreeSet<Name>,
    /// Those that somebody has confirmed since.
    confirmed: BTreeSet<Name>,
    /// What a dry run has logged.
    dry: Vec<Change>,
}

/// What a cycle has come to.
#[derive(Debug, Default)]
struct Cycle {
    /// The names that are left alone.
    kept: BTreeMap<Name, Kept>,
    /// Those of them that a takeover would help.
    claimable: BTreeSet<Name>,
    /// When something is to be done that has to wait.
    next: Option<Instant>,
}

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// A publisher that has not begun.
    pub fn new(
        config: Config,
        provider: P,
        wanted: watch::Receiver<Wanted>,
        reports: Reports,
        families: Families,
        on_change: Box<OnChange>,
    ) -> Self {
        let zone = |apex: &Name| ZoneState::new(apex.clone(), config.pace);
        Self {
            zones: config.zones.iter().map(zone).collect(),
            search: config.zones.is_empty().then(|| zone(&Name::root())),
            seat: None,
            public: None,
            others: Others::default(),
            is_once: false,
            is_withdrawing: false,
            config,
            provider,
            wanted,
            reports,
            families,
            share: 0,
            on_change,
            requests: Requests::new(),
        }
    }

    /// Publishes from the time when `complete` says that all sources have said what they
    /// have. `confirmed` changes when somebody agrees that many names go.
    pub async fn run(
        mut self,
        complete: impl Future<Output = ()>,
        mut confirmed: watch::Receiver<u64>,
    ) {
        self.await_sources(complete).await;
        loop {
            self.offer();
            if self.seat.is_some() {
                self.provider.expect_others(&self.all_wanted());
            }
            let due = self
                .all()
                .filter(|zone| self.attends(zone))
                .map(|zone| zone.schedule.due())
                .min();
            tokio::select! {
                biased;
                changed = self.wanted.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let now = Instant::now();
                    for zone in &mut self.zones {
                        zone.schedule.changed(now);
                    }
                }
                Ok(()) = confirmed.changed() => {
                    let now = Instant::now();
                    for zone in &mut self.zones {
                        zone.confirm();
                        zone.schedule.hurry(now);
                    }
                }
                Some(request) = self.requests.receiver.recv() => Box::pin(self.on_takeover(request)).await,
                others = Seat::changed(&mut self.seat) => self.hear(others),
                () = PublicAddress::changed(&mut self.public) => self.on_public(),
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.look().await,
            }
        }
    }

    /// Waits until the sources have said what they have, and says so if that takes long.
    async fn await_sources(&mut self, complete: impl Future<Output = ()>) {
        self.gauge();
        let mut complete = std::pin::pin!(complete);
        let soon = tokio::time::timeout(problems::SOURCE_GRACE, &mut complete);
        if soon.await.is_ok() {
            return;
        }
        let (reporter, publisher) = (Reporter::new(), &*self.config.name);
        reporter.raise_with(problems::waits(publisher), |problem| {
            tracing::warn!(
                plugin = "publish",
                publisher,
                problem = problem.kind.code,
                hint = problem.remedy,
                "nothing is published until all sources have been read"
            );
        });
        complete.await;
        reporter.clear(problems::WAITS, publisher);
    }

    /// Its zones, and the search for them.
    fn all(&self) -> impl Iterator<Item = &ZoneState> {
        self.zones.iter().chain(&self.search)
    }

    /// Looks at the zones that are due.
    async fn look(&mut self) {
        self.find_zones().await;
        let mut zones = std::mem::take(&mut self.zones);
        for (index, zone) in zones.iter_mut().enumerate() {
            if !self.attends(zone) || zone.schedule.due() > Instant::now() {
                continue;
            }
            match self.is_active() {
                true => self.cycle(zone, index == 0).await,
                false => self.probe(zone).await,
            }
        }
        self.zones = zones;
        self.gauge();
    }

    /// Compares a zone with what is wanted, and changes it.
    async fn cycle(&mut self, zone: &mut ZoneState, is_first: bool) {
        let begin = Instant::now();
        zone.schedule.begin();
        let wanted = self.all_wanted();
        let wishes = self.wishes(&wanted, &zone.apex, is_first);
        let waiting = waiting(&wanted, &self.config.name);
        let result = self.reconcile(zone, &wishes, &waiting).await;
        self.provider.rest();
        if result.is_err() || !self.config.is_dry_run {
            let kept = result.as_ref().ok().map(|cycle| &cycle.kept);
            self.note_public(&zone.apex, &wishes, &|name| {
                public::after_changes(kept, name)
            });
        }
        let now = Instant::now();
        let publisher = &*self.config.name;
        let seconds = (now - begin).as_secs_f64();
        self.families
            .count_cycle(publisher, result.is_ok(), seconds);
        let apex = &zone.apex;
        let cycle = match result {
            Ok(cycle) => cycle,
            Err(failure) => return self.fail(zone, &failure),
        };
        if zone.report.success.is_none() {
            tracing::info!(plugin = "publish", publisher, zone = %apex, "DNS preflight check passed");
        }
        zone.schedule.done(cycle.next, now, rand::random());
        let dropped_marks = self.provider.dropped_marks(&zone.apex);
        if dropped_marks > 0 && zone.report.dropped_marks == 0 {
            let (problem, hint) = (problems::MARKS_DROPPED.code, problems::MARKS_DROPPED_REMEDY);
            tracing::warn!(plugin = "publish", publisher, zone = %apex, problem, hint, "the provider does not store ownership records");
        }
        zone.report = Arc::new(Report {
            names: self.entries(zone, &wanted, &wishes, &cycle),
            dropped_marks,
            success: Some(clock()),
            ..Report::default()
        });
        self.show(zone);
    }

    /// Tells of a failure, and puts the next attempt off.
    fn fail(&self, zone: &mut ZoneState, failure: &Failure) {
        let (publisher, apex, now) = (&*self.config.name, &zone.apex, Instant::now());
        let (err, hint) = (failure.to_string(), failure.hint());
        tracing::error!(plugin = "publish", publisher, zone = %apex, err, problem = problems::FAILS.code, hint, "reconciliation failed");
        let mut wait = zone.schedule.failed(now, rand::random());
        if let Failure::Limited(pause) = failure {
            wait = wait.max(*pause);
            zone.schedule.postpone(now + wait);
        }
        if let Failure::Unwritable(_) = failure {
            zone.schedule.retry_on_change();
        }
        if !self.is_once {
            let backoff = format!("{wait:.1?}");
            let consecutive_errors = zone.schedule.failures();
            tracing::warn!(plugin = "publish", publisher, zone = %apex, backoff, consecutive_errors, "backing off before next reconciliation");
        }
        Arc::make_mut(&mut zone.report).failure = Some((err, hint));
        self.show(zone);
    }

    /// What is wanted here and at the other members.
    fn all_wanted(&self) -> Wanted {
        let mut wanted = self.wanted.borrow().clone();
        wanted.extend(self.others.wanted.iter().flat_map(|it| Wanted::clone(it)));
        if !self.others.wanted.is_empty() {
            drop_hidden(&mut wanted, &self.config.name);
        }
        add_pointers(&mut wanted, &self.config.zones, &self.config.settings);
        wanted
    }

    /// The wishes that are for a zone: the one that is closest. Those for none are told of
    /// with the first.
    fn wishes<'w>(&self, wanted: &'w Wanted, apex: &Name, is_first: bool) -> Vec<&'w Wish> {
        let closest = |name: &Name| {
            let zones = self.config.zones.iter().filter(|zone| name.is_within(zone));
            zones.max_by_key(|zone| zone.label_count())
        };
        let all = wanted.values().flat_map(|wishes| wishes.iter());
        let here = all
            .filter(|wish| wish.is_for(&self.config.name))
            .filter(|wish| match closest(&wish.name) {
                Some(zone) => zone == apex,
                None => is_first,
            });
        here.collect()
    }
}

// === impl ZoneState ===

impl ZoneState {
    /// A zone that is due now.
    fn new(apex: Name, pace: Pace) -> Self {
        Self {
            apex,
            schedule: Schedule::new(pace, Instant::now()),
            history: History::default(),
            report: Arc::default(),
            ours: Vec::new(),
            is_known: false,
            held: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            dry: Vec::new(),
        }
    }

    /// Somebody agrees that what is held goes. What is to go later is another matter.
    fn confirm(&mut self) {
        self.confirmed.append(&mut self.held);
    }
}

/// Leaves a publisher those wishes for each name that have the first ground. A member can see
/// to that only among its own.
fn drop_hidden(wanted: &mut Wanted, publisher: &str) {
    let all = wanted
        .values()
        .flat_map(|wishes| wishes.iter())
        .filter(|wish| wish.is_for(publisher));
    let last = all.clone().map(|wish| wish.ground).max();
    let mut first = BTreeMap::new();
    for wish in all.filter(|wish| Some(wish.ground) < last) {
        let ground = first.entry(wish.name.clone()).or_insert(wish.ground);
        *ground = wish.ground.min(*ground);
    }
    let counts = |wish: &Wish| first.get(&wish.name).is_none_or(|it| wish.ground <= *it);
    for wishes in wanted.values_mut().filter(|it| !it.iter().all(counts)) {
        *wishes = wishes.iter().filter(|it| counts(it)).cloned().collect();
    }
}

/// The time on the clock.
#[expect(clippy::disallowed_methods, reason = "people want to know when")]
fn clock() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests;
