//! A running `forward` stanza.

pub(crate) mod availability;
mod backup;
pub(crate) mod error;
mod failover;
mod hedge;
mod hedge_timer;
pub(crate) mod lookup;
pub(crate) mod maintenance;
mod merge;
mod monitor;
pub(crate) mod origin;
pub(crate) mod policy;
pub(crate) mod quality;
pub(crate) mod race;
mod refusals;
pub(crate) mod resolv_conf;
pub mod setup;
pub(crate) mod table;
pub(crate) mod trial;
mod upstreams;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use portolan_proto::{Message, Name, Qname, Rcode, Rtype, Section};
use smallvec::SmallVec;
use tokio::time::Instant;
use tokio_util::sync::DropGuard;

use crate::clients::AllowedClients;
use crate::problems::UpstreamOutage;
use crate::special_use::{SpecialUseZone, SpecialUseZoneKind, WithheldZones, ZoneOrigin};
use crate::stanza::hedge::HedgeBudget;
use crate::stanza::hedge_timer::HedgeTimer;
use crate::stanza::maintenance::{PreviousForwardStanzas, UnstartedForwardStanza};
use crate::stanza::origin::{ResolvedUpstreamAddresses, main_target_count, origins, targets};
use crate::stanza::policy::{PlannedUpstreamAttempt, UpstreamAttemptPlan, UpstreamCandidate};
use crate::stanza::race::{
    HedgedUpstreamQuery, LateAnswerHandler, NO_HEALTHY, QueryAttempts, TOTAL_BUDGET,
};
use crate::stanza::refusals::RefusedClients;
use crate::stanza::upstreams::UpstreamSet;
use crate::upstream::Upstream;
use crate::upstream::exchange::StartedExchange;
use crate::upstream::health::UpstreamCondition;
use crate::upstream::settings::UpstreamSettings;
use crate::upstream::target::UpstreamTarget;
use crate::{
    ForwardAnswer, ForwardConfig, ForwardContext, ForwardError, MAX_UPSTREAMS, Question,
    StanzaBuildError, Transport, UpstreamStatus, UpstreamZone, single_label,
};

/// One `forward` directive at run time: the names that it matches and the upstreams that it
/// queries.
#[derive(Debug)]
pub struct ForwardStanza {
    config: ForwardConfig,
    clients: AllowedClients,
    withheld_zones: WithheldZones,
    /// The settings that the stanza's upstreams share.
    settings: Arc<UpstreamSettings>,
    /// The zones of the server block.
    zones: Arc<[Name]>,
    /// The zones that this `forward` directive forwards: its `FROM` zone, narrowed to the zones of
    /// the server block.
    scope: Vec<Name>,
    /// The current addresses of the configured host names and files.
    origins: ArcSwap<Vec<ResolvedUpstreamAddresses>>,
    /// The configured upstream host names and resolv.conf files that currently yield no address.
    unavailable: ArcSwap<Vec<UpstreamOutage>>,
    /// The clients that were refused recently.
    refusals: Mutex<RefusedClients>,
    /// The current upstreams.
    upstreams: ArcSwap<UpstreamSet>,
    /// The number of queries planned so far, which drives round robin.
    turn: AtomicUsize,
    /// The number of queries that are waiting for upstreams.
    concurrent: AtomicUsize,
    /// Limits how many queries are hedged.
    hedging: Arc<HedgeBudget>,
    context: ForwardContext,
    /// Cancels probes and maintenance when the stanza is dropped.
    _cancel_on_drop: DropGuard,
}

/// The answer from one `forward` directive, and whether the query falls through to the next one.
#[derive(Debug)]
pub(crate) struct ForwardStanzaAnswer {
    pub(crate) answer: ForwardAnswer,
    /// Whether the `next` or `next_on_nodata` property passes the query on to the following
    /// `forward` directive.
    pub(crate) falls_through: bool,
}

/// The first attempt of a query that a UDP worker thread sends upstream itself, with the plan for
/// any further attempts.
#[derive(Debug)]
pub(crate) struct FirstUpstreamAttempt {
    stanza: Arc<ForwardStanza>,
    /// The upstreams at the time of the query.
    upstreams: Arc<UpstreamSet>,
    /// The remaining attempts.
    plan: UpstreamAttemptPlan,
    attempt: PlannedUpstreamAttempt,
    pub(crate) transport: Transport,
    /// Whether the query has an OPT record.
    pub(crate) edns: bool,
}

/// A guard that counts one query toward `max_concurrent` until it is dropped.
struct ConcurrencyGuard<'a>(&'a AtomicUsize);

impl ForwardStanza {
    /// Builds a stanza outside any server block, as [`Self::build_in`] does.
    ///
    /// # Errors
    ///
    /// See [`StanzaBuildError`].
    pub async fn build(
        config: ForwardConfig,
        context: &ForwardContext,
    ) -> Result<Arc<Self>, StanzaBuildError> {
        Self::build_in(Vec::new(), config, context).await
    }

    /// Builds and starts the only stanza of a server block that serves `zones`.
    ///
    /// # Errors
    ///
    /// See [`StanzaBuildError`].
    pub async fn build_in(
        zones: impl Into<Arc<[Name]>>,
        config: ForwardConfig,
        context: &ForwardContext,
    ) -> Result<Arc<Self>, StanzaBuildError> {
        let unstarted = Self::prepare(zones, config, context).await?;
        let forward = Arc::clone(&unstarted.forward);
        UnstartedForwardStanza::start(vec![unstarted], &PreviousForwardStanzas::default()).await;
        Ok(forward)
    }

    /// Builds a stanza of the server block that serves `zones`, and reads its files. A host name or
    /// a file that yields no address is not an error: it is retried once the stanza has started.
    ///
    /// # Errors
    ///
    /// See [`StanzaBuildError`].
    pub async fn prepare(
        zones: impl Into<Arc<[Name]>>,
        config: ForwardConfig,
        context: &ForwardContext,
    ) -> Result<UnstartedForwardStanza, StanzaBuildError> {
        let origins = origins(&config).await?;
        let targets = targets(&origins);
        if origins.is_empty() {
            return Err(StanzaBuildError::NoUpstreams);
        }
        let unresolved = origins
            .iter()
            .filter(|origin| origin.awaits_look_up())
            .count();
        let count = targets.len() + unresolved;
        if count > MAX_UPSTREAMS {
            return Err(StanzaBuildError::TooManyUpstreams(count));
        }

        let zones = zones.into();
        let scope: Vec<Name> = config
            .zones()
            .take(MAX_SCOPE)
            .flat_map(|from| intersect_with_block(from, &zones))
            .take(MAX_SCOPE)
            .collect();
        let token = context.token.child_token();
        let settings = Arc::new(UpstreamSettings::new(
            &config,
            &scope,
            context,
            token.clone(),
        ));
        let upstreams = build_upstreams(&targets, &[], &settings);
        let upstreams = UpstreamSet::new(upstreams, main_target_count(&origins, &config));
        let mut withheld_zones = WithheldZones::new(Arc::clone(&context.own_domains));
        withheld_zones.add(&config);

        let forward = Arc::new(Self {
            withheld_zones,
            clients: AllowedClients::new(config.allow_from.as_ref(), context.neighbors.clone()),
            config,
            settings,
            zones,
            scope,
            origins: ArcSwap::default(),
            unavailable: ArcSwap::default(),
            refusals: Mutex::default(),
            upstreams: ArcSwap::from_pointee(upstreams),
            turn: AtomicUsize::new(0),
            concurrent: AtomicUsize::new(0),
            hedging: Arc::new(HedgeBudget::new()),
            context: context.clone(),
            _cancel_on_drop: token.drop_guard(),
        });
        Ok(UnstartedForwardStanza { forward, origins })
    }

    /// Returns whether this `forward` directive handles queries for `qname`.
    pub fn claims(&self, qname: &Qname) -> bool {
        self.config.covers(&qname.to_name())
    }

    pub(crate) fn is_configured_like(&self, other: &Self) -> bool {
        self.config == other.config
    }

    /// Returns whether `except` excludes a name within the stanza's zones.
    #[inline]
    fn excepts(&self, qname: &Qname, qtype: Rtype) -> bool {
        let contains = |zone: &Name| {
            qname.is_within(zone) || single_label::contains(zone, qname.as_wire(), qtype)
        };
        // A zone that is in both lists is forwarded.
        self.config.except.iter().any(contains) && qname.as_wire() != self.config.from.as_wire()
    }

    /// Returns whether `next` or `next_on_nodata` may pass a query on. They never pass on a name
    /// that `local_zones` or `private_zones` lists, because the next directive may be a public one.
    #[inline]
    fn may_pass_on(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.may_fall_through() && self.withheld_zones.find_configured(qname, qtype).is_none()
    }

    /// Returns the zones in `except`, unless `next` also passes other names on to a later directive.
    pub fn zones_passed_on(&self) -> Option<&[Name]> {
        (!self.may_fall_through()).then_some(&self.config.except)
    }

    /// Returns the special-use zone of a name that this stanza matches, but does not forward.
    pub(crate) fn withholds<'q>(
        &self,
        qname: &'q Qname,
        qtype: Rtype,
    ) -> Option<SpecialUseZone<'q>> {
        if self.config.only_device_questions && !is_about_device(qname, qtype) {
            return self
                .withheld_zones
                .find(qname, qtype)
                .map(SpecialUseZone::without_records);
        }
        self.restricting_zone(qname, qtype).filter(|zone| {
            zone.kind != SpecialUseZoneKind::Private || !self.upstreams.load().has_local()
        })
    }

    /// Returns the special-use zone of a name that this stanza matches, unless the configuration forwards
    /// it explicitly: by `forward_special_names`, or because the stanza or its block names that zone or a
    /// part of it.
    #[inline]
    fn restricting_zone<'q>(&self, qname: &'q Qname, qtype: Rtype) -> Option<SpecialUseZone<'q>> {
        let special = self.withheld_zones.find(qname, qtype)?;
        let is_explicit = match special.origin {
            ZoneOrigin::Reserved => {
                self.config.forward_special_names || self.names_zone(special, qname)
            }
            ZoneOrigin::Default => {
                self.names_zone(special, qname) || self.names_single_label(qname, qtype)
            }
            ZoneOrigin::Configured => false,
        };
        (!is_explicit).then_some(special)
    }

    /// Returns whether the stanza or its block is for `special`, or for the part of it that has `qname`.
    fn names_zone(&self, special: SpecialUseZone<'_>, qname: &Qname) -> bool {
        let names_it = |zone: &Name| special.is_named_by(zone, qname);
        if names_it(&self.config.from) || self.zones.iter().any(names_it) {
            return true;
        }
        !self.config.merged.is_empty()
            && self
                .config
                .merged_zone_of(&qname.to_name())
                .is_some_and(|zone| names_it(&zone.value))
    }

    /// Returns whether the stanza is for the names without a dot, and a question is about one.
    fn names_single_label(&self, qname: &Qname, qtype: Rtype) -> bool {
        single_label::matches(qname.as_wire(), qtype)
            && self.config.zones().any(single_label::is_zone)
    }

    /// Returns whether this directive is for single zones, or the name is in a private or special-use one.
    pub(crate) fn is_private(&self, qname: &Qname, qtype: Rtype) -> bool {
        !self.settings.health.is_for_root || self.withheld_zones.find(qname, qtype).is_some()
    }

    /// Returns the upstreams that may be queried for a name.
    pub(crate) fn upstreams_for(&self, qname: &Qname, qtype: Rtype) -> Arc<UpstreamSet> {
        let upstreams = self.upstreams.load_full();
        match self.restricting_zone(qname, qtype) {
            Some(zone) if zone.kind == SpecialUseZoneKind::Private && upstreams.has_local() => {
                upstreams.only_local()
            }
            _ => upstreams,
        }
    }

    /// Returns whether `client` may use this `forward` directive.
    pub fn allows(&self, client: IpAddr) -> bool {
        self.clients.contains(client)
    }

    /// Records that a client was refused.
    pub fn refused(&self, client: IpAddr) {
        // Skip the update rather than block on another worker: the client will query again.
        if let Some(mut refusals) = self.refusals.try_lock() {
            refusals.refused(client.to_canonical(), Instant::now());
            self.settings.monitor_wakeup.notify_one();
        }
    }

    /// Returns the `allow_from` line that would admit `client`.
    pub fn remedy(&self, client: IpAddr) -> String {
        self.clients.remedy(client)
    }

    /// Returns whether `address` is the address of an upstream.
    pub(crate) fn has_upstream_at(&self, address: IpAddr) -> bool {
        self.upstreams.load().contains_address(address)
    }

    /// Queries the upstreams until `deadline`. `late` caches an answer that arrives after it,
    /// unless answers may fall through to another stanza.
    pub(crate) async fn exchange(
        &self,
        question: &Arc<Question>,
        deadline: Instant,
        late: Option<impl LateAnswerHandler>,
    ) -> Result<ForwardStanzaAnswer, ForwardError> {
        let _slot = self.acquire_slot()?;
        let upstreams = self.upstreams_for(&question.qname, question.qtype);
        let plan = self.plan_attempts(&upstreams, question)?;
        self.race(question, &upstreams, plan, None, deadline, late)
            .await
    }

    /// Plans the first attempt of a query that a UDP worker thread sends upstream itself. Returns
    /// `None` if the query needs an async task, for example because no upstream is healthy or the
    /// answer may fall through to another `forward` directive.
    pub(crate) fn first_attempt(
        self: &Arc<Self>,
        question: &Question,
        now: Instant,
    ) -> Option<FirstUpstreamAttempt> {
        if self.config.max_concurrent > 0 || self.may_fall_through() {
            return None;
        }

        let upstreams = self.upstreams_for(&question.qname, question.qtype);
        let candidates = collect_candidates(upstreams.main(), question);
        let is_good =
            |candidate: &UpstreamCandidate| candidate.condition == UpstreamCondition::Good;
        if !candidates.iter().any(is_good) {
            return None;
        }
        // If inline forwarders skipped an upstream, it would lose its turns.
        if !upstreams
            .main()
            .iter()
            .all(|upstream| upstream.transports.supports_inline(question))
        {
            return None;
        }

        // The turn is counted once the query is sent.
        let mut plan = self.plan_for(&candidates, self.turn.load(Ordering::Relaxed));
        let attempt = plan.next()?;
        let is_first_good = candidates.get(attempt.upstream).is_some_and(is_good);
        let upstream = upstreams.main().get(attempt.upstream)?;
        let edns = upstream.transports.is_offered_edns(question, 0, now);
        let transport = upstream.transports.transport_for(question);
        (is_first_good && !plan.starts_with_two).then(|| FirstUpstreamAttempt {
            stanza: Arc::clone(self),
            upstreams,
            plan,
            attempt,
            transport,
            edns,
        })
    }

    /// Continues an upstream attempt that a UDP worker thread started, until the deadline. `late`
    /// caches an answer that arrives after the deadline.
    pub(crate) async fn resume(
        question: &Arc<Question>,
        first: FirstUpstreamAttempt,
        resumed: StartedExchange,
        late: Option<impl LateAnswerHandler>,
    ) -> Result<ForwardAnswer, ForwardError> {
        let FirstUpstreamAttempt {
            stanza,
            upstreams,
            plan,
            attempt,
            ..
        } = first;
        let deadline = resumed.started() + TOTAL_BUDGET;
        let resumed = Some((attempt, resumed));
        let race = stanza.race(question, &upstreams, plan, resumed, deadline, late);
        // Inline forwarders never start a query that may fall through to another stanza.
        race.await.map(|exchange| exchange.answer)
    }

    /// Queries the upstreams according to `plan`. `resumed` is the first attempt, if a UDP worker
    /// thread has already started it.
    async fn race(
        &self,
        question: &Arc<Question>,
        upstreams: &UpstreamSet,
        plan: UpstreamAttemptPlan,
        resumed: Option<(PlannedUpstreamAttempt, StartedExchange)>,
        deadline: Instant,
        late: Option<impl LateAnswerHandler>,
    ) -> Result<ForwardStanzaAnswer, ForwardError> {
        let race = HedgedUpstreamQuery {
            upstreams: upstreams.main(),
            question,
            hedging: &self.hedging,
            context: &self.context,
            config: &self.config,
            deadline,
            late,
            may_fall_through: self.may_fall_through(),
        };
        let mut attempts = QueryAttempts::new(plan);
        let answer = if upstreams.backups().is_empty() || self.awaits_main_addresses() {
            race.run(&mut attempts, resumed).await?
        } else {
            // Boxed, so that it does not enlarge the future of every waiting query.
            Box::pin(self.race_with_backups(&race, attempts, resumed, upstreams.backups())).await?
        };
        let falls_through = self.falls_through(&answer.message);
        Ok(ForwardStanzaAnswer {
            answer,
            falls_through,
        })
    }

    /// Counts a query toward `max_concurrent`, or fails if that limit is exceeded.
    fn acquire_slot(&self) -> Result<ConcurrencyGuard<'_>, ForwardError> {
        let slot = ConcurrencyGuard::acquire(&self.concurrent);
        let maximum = self.config.max_concurrent;
        if maximum > 0 && self.concurrent.load(Ordering::Relaxed) > maximum {
            self.context.families.rejected();
            return Err(ForwardError::overload(maximum));
        }
        Ok(slot)
    }

    /// Plans the attempts of one query at the main upstreams.
    fn plan_attempts(
        &self,
        upstreams: &UpstreamSet,
        question: &Question,
    ) -> Result<UpstreamAttemptPlan, ForwardError> {
        let candidates = collect_candidates(upstreams.main(), question);
        let plan = self.plan_for(&candidates, self.turn.fetch_add(1, Ordering::Relaxed));
        let is_down = |backup: &Arc<Upstream>| backup.condition() == UpstreamCondition::Down;
        if plan.all_down() && upstreams.backups().iter().all(is_down) {
            self.context.families.count_all_down();
            if self.config.failfast_all_unhealthy_upstreams {
                for upstream in upstreams.all().iter() {
                    upstream.probe_soon();
                }
                return Err(ForwardError::unreachable(NO_HEALTHY.into()));
            }
        }
        Ok(plan)
    }

    /// Plans the attempts of one query from the upstreams' current state.
    fn plan_for(&self, candidates: &[UpstreamCandidate], turn: usize) -> UpstreamAttemptPlan {
        UpstreamAttemptPlan::new(
            self.config.policy,
            candidates,
            turn,
            self.config.max_connect_attempts,
            &mut rand::rng(),
        )
    }

    /// Returns the upstreams in the order in which they would be tried now, without affecting their
    /// state.
    pub(crate) fn upstreams_in_order(&self, question: &Question) -> Vec<UpstreamStatus> {
        let upstreams = self.upstreams_for(&question.qname, question.qtype);
        let mut order = Vec::with_capacity(upstreams.all().len());
        for (group, is_backup) in [(upstreams.main(), false), (upstreams.backups(), true)] {
            let candidates = collect_candidates(group, question);
            let mut plan = self.plan_for(&candidates, self.turn.load(Ordering::Relaxed));
            while let Some(attempt) = plan.next() {
                plan.record_response(attempt.upstream);
                order.extend(
                    group
                        .get(attempt.upstream)
                        .map(|upstream| upstream.state(is_backup)),
                );
            }
        }
        order.extend(
            self.unavailable
                .load()
                .iter()
                .map(UpstreamStatus::unavailable),
        );
        order
    }

    /// Returns the state of every upstream, in configuration order. Host names and files that yield
    /// no address come last.
    pub fn states(&self) -> Vec<UpstreamStatus> {
        let upstreams = self.upstreams.load();
        let main = upstreams
            .main()
            .iter()
            .map(|upstream| upstream.state(false));
        let backups = upstreams
            .backups()
            .iter()
            .map(|upstream| upstream.state(true));
        let unavailable = self.unavailable.load();
        main.chain(backups)
            .chain(unavailable.iter().map(UpstreamStatus::unavailable))
            .collect()
    }

    /// Returns whether any answers can fall through to the next `forward` directive.
    pub(crate) fn may_fall_through(&self) -> bool {
        self.config.may_fall_through()
    }

    /// Returns whether this answer makes the query fall through to the next `forward` directive. A
    /// validator's verdict never does, because the next upstreams may not validate.
    fn falls_through(&self, message: &Message) -> bool {
        if message.is_bogus() {
            return false;
        }
        let rcode = message.rcode();
        if self.config.next.contains(&rcode) {
            return true;
        }
        self.config.next_on_nodata && is_nodata(message)
    }
}

impl FirstUpstreamAttempt {
    /// Returns the upstream to query.
    pub(crate) fn upstream(&self) -> &Arc<Upstream> {
        self.upstreams
            .main()
            .get(self.attempt.upstream)
            .expect("a plan is one of these upstreams")
    }

    /// Returns the time at which the response to a query sent at time `at` is overdue: at most
    /// [`MAX_INLINE_WAIT`] later.
    pub(crate) fn due(&self, at: Instant) -> Instant {
        let is_repeat = self.plan.has_tried_all();
        let timer = HedgeTimer::new(
            self.upstream(),
            self.transport,
            self.attempt.round,
            is_repeat,
            at,
        );
        let longest = MAX_INLINE_WAIT.min(self.stanza.config.read_timeout);
        timer.due().min(at + longest)
    }

    /// Records that the query was sent.
    pub(crate) fn record_sent(&self) {
        self.stanza.turn.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether a response with this code is final, so that no other upstream has to be
    /// tried. An async task judges all other responses, including a validator's verdict.
    pub(crate) fn is_final(&self, rcode: Rcode) -> bool {
        failover::is_final_rcode(&self.stanza.config.failover, rcode)
    }

    /// Records that the query got its final answer.
    pub(crate) fn record_answered(&self) {
        self.stanza.hedging.count_query();
    }
}

impl<'a> ConcurrencyGuard<'a> {
    fn acquire(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for ConcurrencyGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The longest time that a UDP worker thread waits for an upstream's response before it leaves the
/// query to an async task.
pub const MAX_INLINE_WAIT: Duration = Duration::from_millis(250);

/// Returns whether a question is for the address of a name without a dot, or for the name of a whole address.
/// These are the ones that dnsmasq keeps back with `domain-needed` and `bogus-priv`.
fn is_about_device(qname: &Qname, qtype: Rtype) -> bool {
    match qtype {
        Rtype::A | Rtype::AAAA => single_label::matches(qname.as_wire(), qtype),
        Rtype::PTR => matches!(
            UpstreamZone::from(qname.to_name()),
            UpstreamZone::Range(range) if range.prefix_len() == range.max_prefix_len()
        ),
        _ => false,
    }
}

/// Returns whether a response is NOERROR with an empty answer section.
fn is_nodata(message: &Message) -> bool {
    message.rcode() == Rcode::NOERROR
        && !message
            .records()
            .any(|record| record.section == Section::Answer)
}

/// Collects the condition and round-trip time of each upstream, for planning.
fn collect_candidates(
    upstreams: &[Arc<Upstream>],
    question: &Question,
) -> SmallVec<UpstreamCandidate, 4> {
    let candidate = |upstream: &Arc<Upstream>| UpstreamCandidate {
        condition: upstream.condition(),
        round_trip: upstream
            .transports
            .round_trip(upstream.transports.transport_for(question))
            .map(|known| known.smoothed),
    };
    upstreams.iter().map(candidate).collect()
}

/// Creates the upstreams for `targets`, reusing those that are already in `known`.
fn build_upstreams(
    targets: &[UpstreamTarget],
    known: &[Arc<Upstream>],
    settings: &Arc<UpstreamSettings>,
) -> Vec<Arc<Upstream>> {
    targets
        .iter()
        .take(MAX_UPSTREAMS)
        .map(|target| {
            let existing = known.iter().find(|upstream| upstream.target() == target);
            match existing {
                Some(upstream) => Arc::clone(upstream),
                None => Upstream::new(target.clone(), settings, &[]),
            }
        })
        .collect()
}

/// Maximum number of forwarded zones that are recorded for a `forward` directive. A few are
/// enough to name it in problem reports and to test its upstreams.
const MAX_SCOPE: usize = 64;

/// Returns the intersection of a `forward` directive's zone `from` with the zones of its server
/// `block`.
fn intersect_with_block(from: &Name, block: &[Name]) -> Vec<Name> {
    let inner = block.iter().filter(|zone| zone.is_within(from));
    if block.iter().any(|zone| from.is_within(zone)) || inner.clone().next().is_none() {
        vec![from.clone()]
    } else {
        inner.take(MAX_SCOPE).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_host_network::HostInterfaceAddress;
    use portolan_runtime::Tasks;
    use prometheus::Registry;

    use super::*;
    use crate::stanza::resolv_conf::CHECK_INTERVAL;
    use crate::{ForwardMetrics, UpstreamConfig};

    #[tokio::test]
    async fn private_names_go_only_to_upstreams_in_a_local_network() {
        let router = "192.168.1.1:53";
        let public = "203.0.113.53:53";
        let both: &[&str] = &[router, public];
        let two_routers: &[&str] = &[router, "[fd00::1]:53"];
        for (upstreams, name, expected) in [
            (both, "nas.home.arpa", &[router][..]),
            (both, "printer.local", &[router]),
            (both, "1.1.168.192.in-addr.arpa", &[router]),
            (both, "www.example.org", both),
            (both, "8.8.8.8.in-addr.arpa", both),
            (&[public, router], "nas.home.arpa", &[router]),
            (&[router], "nas.home.arpa", &[router]),
            (two_routers, "nas.local", two_routers),
            (&[public], "nas.home.arpa", &[]),
        ] {
            let stanza = stanza(upstreams, &context()).await;
            assert_eq!(recipients(&stanza, name), expected, "{name}");
        }
    }

    #[tokio::test]
    async fn an_upstream_on_the_link_is_local_while_its_clients_are() {
        let router = "[2001:db8:1::1]:53";
        let context = context();
        let stanza = stanza(&[router, "[2001:db8:53::53]:53"], &context).await;
        for (what, addresses, expected) in [
            (
                "at home",
                ["192.168.1.10/24", "2001:db8:1::10/64"],
                &[router][..],
            ),
            (
                "a new prefix",
                ["192.168.1.10/24", "2001:db8:2::10/64"],
                &[],
            ),
            (
                "a rented server",
                ["203.0.113.7/24", "2001:db8:1::10/64"],
                &[],
            ),
        ] {
            let addresses =
                addresses.map(|own| HostInterfaceAddress::new("eth0", own.parse().unwrap()));
            context.neighbors.set(&addresses);
            for name in ["fritz.box", "printer.lan", "laptop"] {
                assert_eq!(recipients(&stanza, name), expected, "{what}: {name}");
            }
        }
    }

    #[tokio::test]
    async fn an_own_top_level_domain_goes_to_the_router_or_to_a_directive_that_names_it() {
        let router = "192.168.1.1:53";
        let public = "203.0.113.53:53";
        let context = context();
        let for_all = stanza(&[router, public], &context).await;
        assert_eq!(recipients(&for_all, "payroll.test"), [router]);
        assert_eq!(recipients(&for_all, "payroll.lab"), [router, public]);

        context.own_domains.record_name(&"web.lab".parse().unwrap());
        assert_eq!(recipients(&for_all, "payroll.lab"), [router]);
        assert_eq!(recipients(&for_all, "www.unheard-of"), [router, public]);
        for zone in ["lab", "test"] {
            let config = ForwardConfig {
                from: zone.parse().unwrap(),
                upstreams: vec![UpstreamConfig::Addr(public.parse().unwrap())],
                ..ForwardConfig::default()
            };
            let for_zone = ForwardStanza::build(config, &context).await.unwrap();
            assert_eq!(recipients(&for_zone, &format!("payroll.{zone}")), [public]);
        }
    }

    fn context() -> ForwardContext {
        let metrics = ForwardMetrics::register(&Registry::new()).unwrap();
        ForwardContext::new(&Tasks::default(), metrics)
    }

    /// Builds a stanza for all names, whose upstreams are never queried.
    async fn stanza(upstreams: &[&str], context: &ForwardContext) -> Arc<ForwardStanza> {
        let config = ForwardConfig {
            upstreams: upstreams
                .iter()
                .map(|address| UpstreamConfig::Addr(address.parse().unwrap()))
                .collect(),
            ..ForwardConfig::default()
        };
        ForwardStanza::build(config, context).await.unwrap()
    }

    /// Returns the addresses of the upstreams that may get a name.
    fn recipients(stanza: &ForwardStanza, name: &str) -> Vec<String> {
        let qname = Qname::from(&name.parse::<Name>().unwrap());
        if stanza.withholds(&qname, Rtype::A).is_some() {
            return Vec::new();
        }
        stanza
            .upstreams_for(&qname, Rtype::A)
            .all()
            .iter()
            .map(|upstream| upstream.label().to_string())
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn upstreams_follow_changes_to_their_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("resolv.conf");
        std::fs::write(&path, "nameserver 192.0.2.1\n").unwrap();
        let context = context();
        let config = ForwardConfig {
            upstreams: vec![
                UpstreamConfig::File(path.clone()),
                UpstreamConfig::Addr("192.0.2.9:54".parse().unwrap()),
            ],
            ..ForwardConfig::default()
        };
        let forward = ForwardStanza::build(config, &context).await.unwrap();
        let now = || -> Vec<String> {
            let upstreams = forward.upstreams.load();
            upstreams
                .all()
                .iter()
                .map(|upstream| upstream.target().addr.to_string())
                .collect()
        };
        assert_eq!(now(), ["192.0.2.1:53", "192.0.2.9:54"]);
        std::fs::write(&path, "nameserver 192.0.2.2\nnameserver 2001:db8::1\n").unwrap();
        tokio::time::sleep(2 * CHECK_INTERVAL).await;
        assert_eq!(now(), ["192.0.2.2:53", "[2001:db8::1]:53", "192.0.2.9:54"]);
        // Neither an empty nor a missing file removes the upstreams.
        std::fs::write(&path, "# nothing\n").unwrap();
        tokio::time::sleep(2 * CHECK_INTERVAL).await;
        assert_eq!(now().len(), 3);
        std::fs::remove_file(&path).unwrap();
        tokio::time::sleep(2 * CHECK_INTERVAL).await;
        assert_eq!(now().len(), 3);
    }
}
