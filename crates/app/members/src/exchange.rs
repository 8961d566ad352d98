//! Exchanges reports with each other member: when they meet, when a report changes, and at intervals.
//!
//! The request carries the sender's report, and the reply the recipient's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_runtime::clock::{now, tick};
use portolan_state::{MemberFailureReason, MemberRequest};

use crate::differences::{self, ComparedMember};
use crate::report::MemberReport;
use crate::reporter::MemberReporter;
use crate::store::ReportingMember;

pub(crate) const TOPIC: &str = "report/1";

/// The time between two rounds, each of which looks for changes.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// The same while there is no other member.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The number of members to which one round sends.
const MAX_RECIPIENTS: usize = 4;

/// The time after which an unchanged report is exchanged again, for each other member. So a member's
/// traffic does not grow with the cluster.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Behind a firewall, both the request and the reply wait before they are sent in datagrams.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The number of failures in a row from which a member is shown as not reporting. The first request
/// may arrive before the member knows its sender.
const MIN_FAILURES: u32 = 2;

/// The change of the clock, in seconds, that makes a report new.
const MIN_CLOCK_STEP: u64 = 10;

/// The last attempt to send this member's report to another one.
struct Attempt {
    time: Instant,
    /// The revision of the report.
    revision: u64,
    /// The number of attempts in a row that have failed.
    failures: u32,
}

/// Keeps the reports and the differences current. Never returns.
pub(crate) async fn run(reporter: Arc<MemberReporter>) {
    let reports = &reporter.reports;
    let mut attempts: BTreeMap<String, Attempt> = BTreeMap::new();
    let (mut revision, mut revised) = (0, (MemberReport::default(), now()));
    loop {
        tick(if attempts.is_empty() {
            IDLE_INTERVAL
        } else {
            ROUND_INTERVAL
        })
        .await;
        let ids = reporter.follow_members();
        attempts.retain(|id, _| ids.contains(id));
        if ids.is_empty() {
            differences::report(&reports.differences, Vec::new());
            continue;
        }
        let own = reporter.own_report();
        if !own.has_same_facts_and_titles(&revised.0)
            || own.clock.abs_diff(clock_now(&revised.0, revised.1)) >= MIN_CLOCK_STEP
        {
            (revision, revised) = (revision + 1, (own.clone(), now()));
        }
        reporter.compare_reports(&own);
        let refresh = REFRESH_INTERVAL * u32::try_from(ids.len()).unwrap_or(u32::MAX);
        let mut due = ids;
        due.retain(|id| {
            attempts
                .get(id)
                .is_none_or(|last| last.is_due(revision, refresh, now()))
        });
        due.sort_by_key(|id| attempts.get(id).map(|last| last.time));
        due.truncate(MAX_RECIPIENTS);
        for (id, outcome) in reporter.exchange_reports(&due, &own).await {
            let failures = match &outcome {
                Ok(()) => 0,
                // These end only with a restart, which makes it another member.
                Err(
                    MemberFailureReason::NoSecret
                    | MemberFailureReason::NoHandler
                    | MemberFailureReason::Unsupported,
                ) => u32::MAX,
                Err(_) => attempts
                    .get(&id)
                    .map_or(0, |last| last.failures)
                    .saturating_add(1),
            };
            if let Some(member) = reports.members.lock().get_mut(&id) {
                member.failure = outcome.err().filter(|_| failures >= MIN_FAILURES);
            }
            attempts.insert(
                id,
                Attempt {
                    time: now(),
                    revision,
                    failures,
                },
            );
        }
    }
}

impl Attempt {
    fn is_due(&self, revision: u64, refresh: Duration, now: Instant) -> bool {
        let delay = match self.failures {
            0 if self.revision != revision => Duration::ZERO,
            0 => refresh,
            failures => ROUND_INTERVAL
                .saturating_mul(2_u32.saturating_pow(failures - 1))
                .min(refresh),
        };
        self.time + delay <= now
    }
}

impl MemberReporter {
    pub(crate) fn answer_report(&self, request: &MemberRequest) -> Result<Vec<u8>, String> {
        self.reports
            .store(&request.from, MemberReport::decode(&request.body)?);
        Ok(self.own_report().encode())
    }

    /// Adds the members that have joined, forgets those that are gone, and returns the IDs of all.
    fn follow_members(&self) -> Vec<String> {
        let mut running = self.view.clusters.members();
        running.retain(|member| member.state.is_online_peer());
        let mut members = self.reports.members.lock();
        members.retain(|id, _| running.iter().any(|member| member.id == *id));
        for member in running {
            members
                .entry(member.id)
                .or_insert_with(|| ReportingMember::new(member.name));
        }
        members.keys().cloned().collect()
    }

    async fn exchange_reports(
        &self,
        ids: &[String],
        own: &MemberReport,
    ) -> Vec<(String, Result<(), MemberFailureReason>)> {
        if ids.is_empty() {
            return Vec::new();
        }
        let outcome = self
            .requests
            .send_to(Some(ids), TOPIC, &own.encode(), TIMEOUT)
            .await;
        let replies = outcome.replies.into_iter().map(|reply| {
            let stored = MemberReport::decode(&reply.body)
                .map(|report| self.reports.store(&reply.member, report));
            (reply.member.id, stored.map_err(MemberFailureReason::Failed))
        });
        let failures = outcome
            .failures
            .into_iter()
            .map(|failure| (failure.member.id, Err(failure.reason)));
        replies.chain(failures).collect()
    }

    fn compare_reports(&self, own: &MemberReport) {
        let (host, members) = (self.view.host(), self.reports.members());
        let own = ComparedMember {
            name: &host,
            clock: own.clock,
            facts: &own.facts,
        };
        let others = members.iter().filter_map(|member| {
            let (report, arrived) = member.report.as_ref()?;
            Some(ComparedMember {
                name: &member.name,
                clock: clock_now(report, *arrived),
                facts: &report.facts,
            })
        });
        let found = others.flat_map(|other| differences::between(own, other));
        differences::report(&self.reports.differences, found.collect());
    }
}

/// Returns what the clock of a report's sender shows now, given the time at which it was current.
fn clock_now(report: &MemberReport, then: Instant) -> u64 {
    report.clock.saturating_add((now() - then).as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_report_is_due_at_once_unless_the_member_keeps_failing() {
        let (time, refresh) = (now(), Duration::from_mins(1));
        for (failures, revision, seconds) in [
            (0, 2, 0),
            (0, 1, 60),
            (2, 1, 1),
            (4, 2, 4),
            (u32::MAX, 2, 60),
        ] {
            let attempt = Attempt {
                time,
                revision: 1,
                failures,
            };
            let is_due =
                |after: &u64| attempt.is_due(revision, refresh, time + Duration::from_secs(*after));
            assert_eq!((0..=60).find(is_due), Some(seconds), "{failures} failures");
        }
    }
}
