//! The task that raises and clears the problems of a stanza.
//!
//! Queries only record their failures and wake the task, so they never touch the registry.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_runtime::clock::{next_tick, now};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use super::ForwardStanza;
use super::quality::UpstreamQuality;
use super::resolv_conf::CHECK_INTERVAL;
use crate::problems::{
    UpstreamOutage, {self},
};
use crate::upstream::Upstream;
use crate::upstream::health::{UpstreamCondition, UpstreamHealth};

/// The time between two checks for upstream problems while something is failing.
const INTERVAL: Duration = Duration::from_millis(400);

/// Maximum number of zones per `forward` directive for which the `no_upstream` problem is reported.
const MAX_ZONES: usize = 16;

struct UpstreamProblemMonitor {
    reporter: ProblemReporter,
    zones: Vec<Name>,
    /// Whether `next` has a later directive to pass queries to.
    has_next: bool,
    /// The upstreams that were failing at the last check. They are remembered so that a single lost
    /// packet is not reported.
    suspects: BTreeSet<String>,
    /// The upstreams that are reported as failing.
    down: BTreeSet<String>,
    /// The number of queries that had been forwarded at the last check for problems.
    forwarded: usize,
    quality: UpstreamQuality,
}

/// Reports the problems of a `forward` directive until that directive is dropped.
pub(super) async fn run(
    forward: Weak<ForwardStanza>,
    zones: Vec<Name>,
    has_next: bool,
    wakeup: Arc<Notify>,
) {
    let mut monitor = UpstreamProblemMonitor {
        reporter: ProblemReporter::new(),
        zones,
        has_next,
        suspects: BTreeSet::new(),
        down: BTreeSet::new(),
        forwarded: 0,
        quality: UpstreamQuality::default(),
    };
    loop {
        let Some(stanza) = forward.upgrade() else {
            return;
        };
        let is_unsettled = monitor.inspect(&stanza);
        drop(stanza);
        let next_check = next_tick(now(), CHECK_INTERVAL).into();
        let needs_early_check =
            is_unsettled || timeout_at(next_check, wakeup.notified()).await.is_ok();
        if needs_early_check {
            sleep(INTERVAL).await;
        }
    }
}

impl UpstreamProblemMonitor {
    /// Raises and clears the problem reports about the upstreams. Returns whether they can change
    /// without a wakeup, and so must be checked again.
    fn inspect(&mut self, stanza: &ForwardStanza) -> bool {
        let upstreams = &Arc::clone(stanza.upstreams.load().all());
        self.report_outages(stanza, upstreams);
        let degraded = self
            .quality
            .inspect(upstreams)
            .into_iter()
            .map(|problem| self.scoped(problem));
        self.reporter.replace(problems::UPSTREAM_DEGRADED, degraded);
        let denying = upstreams
            .iter()
            .filter(|upstream| upstream.condition() == UpstreamCondition::DeniesAll)
            .map(|upstream| with_advice(problems::upstream_denies_all(upstream.label()), stanza));
        self.reporter
            .replace(problems::UPSTREAM_DENIES_ALL, denying);
        self.report_loops(upstreams);
        self.report_tcp(upstreams);
        let lacks_sockets = self.report_sockets(upstreams);
        let are_all_refused = self.report_refusals(stanza, Instant::now());
        are_all_refused || lacks_sockets || self.suspects != self.down
    }

    fn report_outages(&mut self, stanza: &ForwardStanza, upstreams: &[Arc<Upstream>]) {
        let mut outages: Vec<UpstreamOutage> = upstreams
            .iter()
            .filter_map(|upstream| upstream.outage())
            .collect();
        // An upstream must fail two checks in a row, so that a single lost packet is not reported.
        let earlier_suspects = std::mem::replace(&mut self.suspects, names(&outages));
        outages.retain(|outage| earlier_suspects.contains(&outage.upstream));
        let falls_back_to_next = self.has_next && stanza.passes_its_errors_on();
        let is_total = outages.len() == upstreams.len() && !falls_back_to_next;

        let kind = if is_total {
            problems::NO_UPSTREAM
        } else {
            problems::UPSTREAM_FAILS
        };
        let previously_down = std::mem::replace(&mut self.down, names(&outages));
        log_new_outages(&outages, &previously_down, kind.code);
        self.log_recoveries(upstreams, &previously_down);

        if is_total {
            self.reporter.supersede(problems::UPSTREAM_FAILS);
        }
        // Each upstream has its line above, whichever of the two problems it belongs to.
        let partial_outages: &[UpstreamOutage] = if is_total { &[] } else { &outages };
        let describe = if stanza.is_served_by_backups() {
            problems::upstream_replaced
        } else {
            problems::upstream_fails
        };
        let partial = partial_outages
            .iter()
            .map(|outage| self.scoped(with_advice(describe(outage), stanza)));
        self.reporter
            .replace_with(problems::UPSTREAM_FAILS, partial, |_| {});

        outages.extend(stanza.unavailable.load().iter().cloned());
        let failing_zones: &[Name] = if is_total && !outages.is_empty() {
            &self.zones
        } else {
            &[]
        };
        let total = failing_zones
            .iter()
            .take(MAX_ZONES)
            .map(|zone| with_advice(problems::no_upstream(zone, &outages), stanza));
        self.reporter.replace(problems::NO_UPSTREAM, total);
    }

    fn log_recoveries(&self, upstreams: &[Arc<Upstream>], previously_down: &BTreeSet<String>) {
        for upstream in upstreams.iter().map(|upstream| &**upstream.label()) {
            if previously_down.contains(upstream) && !self.down.contains(upstream) {
                tracing::info!(plugin = "forward", to = %upstream, "upstream is up again");
            }
        }
    }

    fn report_tcp(&self, upstreams: &[Arc<Upstream>]) {
        let failures = upstreams
            .iter()
            .filter(|upstream| !self.down.contains(&**upstream.label()))
            .filter_map(|upstream| {
                let cause = upstream.inspect(|health, now| health.transport.tcp_error(now))?;
                Some(self.scoped(problems::upstream_tcp_fails(upstream.label(), &cause)))
            });
        self.reporter
            .replace(problems::UPSTREAM_TCP_FAILS, failures);
    }

    fn report_loops(&self, upstreams: &[Arc<Upstream>]) {
        let loops = upstreams
            .iter()
            .filter(|upstream| upstream.inspect(UpstreamHealth::has_looped))
            .map(|upstream| self.scoped(problems::forwarding_loop(upstream.label())));
        self.reporter
            .replace_with(problems::LOOP, loops, |problem| {
                tracing::warn!(
                    plugin = "forward",
                    to = %problem.subject,
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "forwarding loop: upstream asks this server what it is asked"
                );
            });
    }

    /// Reports the upstreams to which no socket can be opened, and returns whether there are any.
    fn report_sockets(&self, upstreams: &[Arc<Upstream>]) -> bool {
        let mut are_lacking = false;
        for upstream in upstreams {
            let Some(cause) = upstream.inspect(|health, now| health.transport.socket_error(now))
            else {
                self.reporter.clear(problems::NO_SOCKETS, upstream.label());
                continue;
            };
            are_lacking = true;
            let problem = self.scoped(problems::no_sockets(upstream.label(), &cause));
            self.reporter.raise_with(problem, |problem| {
                tracing::warn!(
                    plugin = "forward",
                    error = format!("{}: {cause}", problem.subject),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "no socket for queries"
                );
            });
        }
        let is_in_use = |subject: &str| upstreams.iter().any(|it| **it.label() == *subject);
        self.reporter.retain(problems::NO_SOCKETS, is_in_use);
        are_lacking
    }

    /// Raises or clears the problem reports about refused clients. Returns whether all clients are
    /// refused.
    fn report_refusals(&mut self, stanza: &ForwardStanza, now: Instant) -> bool {
        let forwarded = stanza.turn.load(Ordering::Relaxed);
        let verdict = {
            let mut refusals = stanza.refusals.lock();
            if std::mem::replace(&mut self.forwarded, forwarded) != forwarded {
                refusals.forwarded(now);
            }
            refusals.verdict(now)
        };
        let problem = verdict.map(|(client, are_all)| {
            let line = stanza.remedy(client);
            self.scoped(problems::clients_refused(
                &self.zones,
                are_all,
                client,
                &line,
            ))
        });

        let all = problems::ALL_CLIENTS_REFUSED;
        let stray = problems::CLIENT_REFUSED;
        let of_kind = |kind| problem.clone().filter(|problem| problem.kind == kind);
        // The remedy changes with each client, and the server logs clients within its own limit.
        let is_raised = self
            .reporter
            .active()
            .iter()
            .any(|it| it.problem.kind == all);
        if is_raised {
            self.reporter.replace_with(all, of_kind(all), |_| {});
        } else {
            self.reporter.replace(all, of_kind(all));
        }
        self.reporter.replace_with(stray, of_kind(stray), |_| {});
        verdict.is_some_and(|(_, are_all)| are_all)
    }

    fn scoped(&self, problem: Problem) -> Problem {
        problems::within(problem, &self.zones)
    }
}

fn with_advice(problem: Problem, stanza: &ForwardStanza) -> Problem {
    let Some(advice) = stanza.change_advice() else {
        return problem;
    };
    let remedy = format!("{} {advice}", problem.remedy);
    problem.with_remedy(remedy)
}

fn names(outages: &[UpstreamOutage]) -> BTreeSet<String> {
    outages.iter().map(|it| it.upstream.clone()).collect()
}

fn log_new_outages(
    outages: &[UpstreamOutage],
    previously_down: &BTreeSet<String>,
    problem_code: &str,
) {
    for outage in outages {
        if previously_down.contains(&outage.upstream) {
            continue;
        }
        tracing::warn!(
            plugin = "forward",
            to = %outage.upstream,
            cause = outage.cause,
            problem = problem_code,
            hint = outage.remedy,
            "upstream is down"
        );
    }
}
