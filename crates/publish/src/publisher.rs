//! The loop that keeps zones as sources want them.

mod once;
mod turns;
mod zones;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;
use std::time::UNIX_EPOCH;

use portolan_feed::Others;
use portolan_feed::Wanted;
use portolan_feed::Wish;
use portolan_proto::Name;
use portolan_proto::Rdata;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::failure::Failure;
use crate::history::History;
use crate::metrics::Families;
use crate::plan::Change;
use crate::plan::Kept;
use crate::plan::Op;
use crate::plan::Plan;
use crate::plan::Settings;
use crate::plan::State;
use crate::plan::add_pointers;
use crate::plan::plan;
use crate::provider::Applied;
use crate::provider::Outcome;
use crate::provider::Provider;
use crate::provider::Questions;
use crate::report::Entries;
use crate::report::Entry;
use crate::report::Report;
use crate::report::Reports;
use crate::schedule::Pace;
use crate::schedule::Schedule;

pub use once::Ending;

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
    /// What it last heard of the other members.
    others: Others,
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
    /// When something is to be done that has to wait.
    next: Option<Instant>,
}

/// So often is a zone listed again in one cycle because it has changed meanwhile.
const ROUNDS: usize = 3;

/// So many of the names that change together are logged.
const MOST_LOGGED: usize = 100;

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
            others: Others::default(),
            is_withdrawing: false,
            config,
            provider,
            wanted,
            reports,
            families,
            share: 0,
            on_change,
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
                others = Seat::changed(&mut self.seat) => self.hear(others),
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.look().await,
            }
        }
    }

    /// Waits until the sources have said what they have, and says so if that takes long.
    async fn await_sources(&mut self, complete: impl Future<Output = ()>) {
        self.gauge();
        let mut complete = std::pin::pin!(complete);
        while tokio::time::timeout(self.config.pace.interval, &mut complete)
            .await
            .is_err()
        {
            let publisher = &*self.config.name;
            tracing::warn!(
                plugin = "publish",
                publisher,
                "nothing is published until all sources have been read"
            );
        }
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
        let result = self.reconcile(zone, &wishes).await;
        self.provider.rest();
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
        zone.report = Arc::new(Report {
            names: self.entries(zone, &wanted, &wishes, cycle.kept),
            success: Some(clock()),
            ..Report::default()
        });
        self.show(zone);
    }

    /// Tells of a failure, and puts the next attempt off.
    fn fail(&self, zone: &mut ZoneState, failure: &Failure) {
        let (publisher, apex, now) = (&*self.config.name, &zone.apex, Instant::now());
        let (err, hint) = (failure.to_string(), failure.hint());
        tracing::error!(plugin = "publish", publisher, zone = %apex, err, hint, "reconciliation failed");
        let mut wait = zone.schedule.failed(now, rand::random());
        if let Failure::Limited(pause) = failure {
            wait = wait.max(*pause);
            zone.schedule.postpone(now + wait);
        }
        let backoff = format!("{wait:.1?}");
        let consecutive_errors = zone.schedule.failures();
        tracing::warn!(plugin = "publish", publisher, zone = %apex, backoff, consecutive_errors, "backing off before next reconciliation");
        Arc::make_mut(&mut zone.report).failure = Some((err, hint));
        self.show(zone);
    }

    /// Shows people the report of a zone.
    fn show(&self, zone: &ZoneState) {
        let place = (Arc::clone(&self.config.name), zone.apex.clone());
        self.reports.put(place, Arc::clone(&zone.report));
    }

    /// What is wanted here and at the other members.
    fn all_wanted(&self) -> Wanted {
        let mut wanted = self.wanted.borrow().clone();
        wanted.extend(self.others.wanted.iter().flat_map(|it| Wanted::clone(it)));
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

    /// Brings a zone in line with wishes.
    async fn reconcile(
        &mut self,
        zone: &mut ZoneState,
        wishes: &[&Wish],
    ) -> Result<Cycle, Failure> {
        let mut cycle = Cycle::default();
        for _ in 0..ROUNDS {
            let names = wishes.iter().map(|wish| &wish.name);
            let names = names.filter(|name| name.is_within(&zone.apex));
            let questions = Questions {
                names: names.chain(&zone.ours).collect(),
                settings: Some(&self.config.settings),
            };
            let content = self.provider.list(&zone.apex, &questions).await?;
            drop(questions);
            if self.is_withdrawing && !self.provider.finds_all(&zone.apex) {
                return Err(Failure::Unlisted);
            }
            let begin = Instant::now();
            let mut planned = plan(wishes.iter().copied(), &*content, &self.config.settings);
            let planning = begin.elapsed();
            drop(content);
            self.provider.adjust(&mut planned).await?;
            self.spare(&mut planned);
            zone.is_known |= planned.owned > 0;
            zone.ours = std::mem::take(&mut planned.ours);
            // A change may be made although its answer is lost.
            let written = planned.changes.iter().filter(|it| it.op() != Op::Delete);
            zone.ours.extend(written.map(|change| change.name.clone()));
            let now = Instant::now();
            cycle.next = zone.history.linger(&mut planned, self.config.linger, now);
            zone.history.calm(&mut planned, now);
            planned.hold(self.config.settings.max_delete, &zone.confirmed);
            let held = planned.kept.iter();
            let held = held.filter(|(_, kept)| kept.state == State::Held);
            zone.held = held.map(|(name, _)| name.clone()).collect();
            if self.config.is_dry_run {
                self.tell_dry(zone, &planned);
                cycle.kept = planned.kept;
                return Ok(cycle);
            }
            let is_outdated = self.carry_out(zone, &mut planned, planning).await?;
            cycle.kept = planned.kept;
            if !is_outdated {
                break;
            }
        }
        zone.confirmed.clear();
        Ok(cycle)
    }

    /// Has changes made. Says whether the zone is other than it was listed.
    async fn carry_out(
        &mut self,
        zone: &mut ZoneState,
        planned: &mut Plan,
        planning: Duration,
    ) -> Result<bool, Failure> {
        if planned.changes.is_empty() {
            return Ok(false);
        }
        let publisher = Arc::clone(&self.config.name);
        let count = |op| planned.changes.iter().filter(|it| it.op() == op).count();
        let (create, update, delete) = (count(Op::Create), count(Op::Update), count(Op::Delete));
        tracing::info!(plugin = "publish", publisher = &*publisher, zone = %zone.apex, create, update, delete, plan_seconds = planning.as_secs_f64(), "reconcile: planned changes");
        let changes = std::mem::take(&mut planned.changes);
        let applied = self.provider.apply(&zone.apex, &changes, zone.is_known);
        let Applied { outcomes, failure } = applied.await;
        for change in changes.iter().skip(outcomes.len()) {
            zone.history.forget(&change.name);
            self.families.count_change(&publisher, change.op(), false);
        }
        let (now, mut made, mut is_outdated) = (Instant::now(), Vec::new(), false);
        for (change, outcome) in changes.iter().zip(outcomes) {
            let is_made = outcome == Outcome::Done;
            self.families.count_change(&publisher, change.op(), is_made);
            match outcome {
                Outcome::Done => {
                    if made.len() < MOST_LOGGED {
                        self.tell_made(&zone.apex, change);
                    }
                    made.push(&change.name);
                    zone.is_known = true;
                    zone.history.made(change, now);
                }
                Outcome::Outdated => {
                    is_outdated = true;
                    let why = "the server has something at this name that it did not list";
                    let (state, why) = (State::Manual, why.to_owned());
                    planned
                        .kept
                        .insert(change.name.clone(), Kept { state, why });
                }
                Outcome::Refused(answer) => {
                    let why = format!("the server refuses its change ({answer})");
                    zone.history.refused(change, answer, now);
                    let state = State::Refused;
                    planned
                        .kept
                        .insert(change.name.clone(), Kept { state, why });
                }
            }
        }
        (self.on_change)(&zone.apex, &made);
        let changes = made.len();
        tracing::info!(plugin = "publish", publisher = &*publisher, zone = %zone.apex, changes, "reconcile: changes applied");
        failure.map_or(Ok(is_outdated), Err)
    }

    /// Says what has happened to a name.
    fn tell_made(&self, zone: &Name, change: &Change) {
        let targets: Vec<String> = change.values().flat_map(|(_, set)| set.texts()).collect();
        let (publisher, op, targets) = (&*self.config.name, change.op(), targets.join(" "));
        tracing::info!(plugin = "publish", publisher, %zone, name = %change.name, %op, targets, "published name changed");
    }

    /// Says what would be done, if that is not what was said last.
    fn tell_dry(&self, zone: &mut ZoneState, planned: &Plan) {
        if zone.dry == planned.changes {
            return;
        }
        let publisher = &*self.config.name;
        for change in &planned.changes {
            let op = change.op();
            for (rtype, set) in change.values() {
                let targets: Vec<String> = set.texts();
                let (rtype, targets) = (rtype.to_string(), targets.join(" "));
                tracing::info!(plugin = "publish", publisher, zone = %zone.apex, name = %change.name, "type" = rtype, targets, "dry-run: would {op}");
            }
        }
        zone.dry.clone_from(&planned.changes);
    }

    /// What people are told of each name. What has become of it is logged once.
    fn entries(
        &self,
        zone: &ZoneState,
        wanted: &Wanted,
        wishes: &[&Wish],
        kept: BTreeMap<Name, Kept>,
    ) -> Entries {
        let mut names: Vec<&Name> = wishes
            .iter()
            .map(|wish| &wish.name)
            .chain(kept.keys())
            .collect();
        names.sort_unstable();
        names.dedup();
        let mut entries = Vec::with_capacity(names.len());
        let sources = sources(&names, wanted);
        let mixed = mixed(wishes);
        for (name, sources) in names.into_iter().zip(sources) {
            let (state, why) = match kept.get(name) {
                Some(kept) => (kept.state, kept.why.clone()),
                None => (State::Published, String::new()),
            };
            let before = zone.report.names.get(name);
            let before = before.filter(|entry| entry.state == state);
            if before.is_none() && state != State::Published {
                let (publisher, state) = (&*self.config.name, state.to_string());
                tracing::warn!(plugin = "publish", publisher, zone = %zone.apex, %name, state, "name left alone: {why}");
            }
            let entry = Entry {
                state,
                why,
                since: before.map_or_else(clock, |entry| entry.since),
                sources,
            };
            if mixed.contains(name) && before.is_none_or(|it| it.sources != entry.sources) {
                let publisher = &*self.config.name;
                tracing::warn!(plugin = "publish", publisher, zone = %zone.apex, %name, "a name is wanted with addresses and as an alias: addresses come first");
            }
            entries.push((name.clone(), entry));
        }
        Entries(entries)
    }

    /// Brings the gauges up to date.
    fn gauge(&mut self) {
        let publisher = &*self.config.name;
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let names = || {
            self.zones
                .iter()
                .flat_map(|zone| zone.report.names.values())
        };
        for state in State::ALL {
            let count = number(names().filter(|entry| entry.state == state).count());
            let gauge = &self.families.records;
            gauge
                .with_label_values(&[publisher, &state.to_string()])
                .set(count);
            if state == State::Published {
                self.families.former.records.add(count - self.share);
                self.share = count;
            }
        }
        let gauge = &self.families.active;
        gauge
            .with_label_values(&[publisher])
            .set(self.is_active().into());
        let failures = self.all().map(|zone| zone.schedule.failures());
        let failures = failures.max().unwrap_or(0);
        let gauge = &self.families.failures;
        gauge.with_label_values(&[publisher]).set(failures.into());
        let successes = self.zones.iter().map(|zone| zone.report.success);
        let oldest = successes.min().flatten();
        let oldest = oldest.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        if let Some(oldest) = oldest {
            let seconds = i64::try_from(oldest.as_secs()).unwrap_or(i64::MAX);
            let gauge = &self.families.success;
            gauge.with_label_values(&[publisher]).set(seconds);
        } else {
            drop(self.families.success.remove_label_values(&[publisher]));
        }
    }
}

impl<P> Drop for Publisher<P> {
    fn drop(&mut self) {
        let publisher = &*self.config.name;
        self.reports.remove(&self.config.name);
        self.families.former.records.sub(self.share);
        // What is not there any more raises no alarm.
        for state in State::ALL {
            let labels = [publisher, &state.to_string()];
            drop(self.families.records.remove_label_values(&labels));
        }
        drop(self.families.active.remove_label_values(&[publisher]));
        drop(self.families.failures.remove_label_values(&[publisher]));
        drop(self.families.success.remove_label_values(&[publisher]));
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

/// Who wants each of some sorted names. The names of one source share their list.
fn sources(names: &[&Name], wanted: &Wanted) -> Vec<Arc<Vec<String>>> {
    let nobody = Arc::new(Vec::new());
    let mut all = vec![nobody; names.len()];
    for (source, wishes) in wanted {
        let alone = Arc::new(vec![source.to_string()]);
        for wish in wishes.iter() {
            match names
                .binary_search(&&wish.name)
                .ok()
                .and_then(|index| all.get_mut(index))
            {
                Some(known) if known.is_empty() => *known = Arc::clone(&alone),
                Some(known) if known.last() != alone.last() => {
                    Arc::make_mut(known).extend_from_slice(&alone);
                }
                _ => {}
            }
        }
    }
    all
}

/// The names that are wanted both with addresses and as aliases.
fn mixed<'w>(wishes: &[&'w Wish]) -> BTreeSet<&'w Name> {
    let names = |is_alias: bool| {
        let is_meant = move |value: &Rdata| matches!(value, Rdata::Cname(_)) == is_alias;
        wishes
            .iter()
            .filter(move |wish| wish.data.iter().any(is_meant))
            .map(|wish| &wish.name)
    };
    let aliases: BTreeSet<&Name> = names(true).collect();
    names(false).filter(|name| aliases.contains(name)).collect()
}

/// The time on the clock.
#[expect(clippy::disallowed_methods, reason = "people want to know when")]
fn clock() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests;
