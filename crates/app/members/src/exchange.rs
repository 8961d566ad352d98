//! Exchanges reports with each other member: when they meet, when a report changes, and at intervals.
//!
//! The request carries the sender's report, and the reply the recipient's.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_runtime::clock::{now, tick};
use portolan_state::{MemberFailure, MemberFailureReason, MemberReply, MemberRequest};

use crate::differences::{self, ComparedMember};
use crate::report::MemberReport;
use crate::reporter::MemberReporter;
use crate::schedule::RequestSchedule;
use crate::store::ReportingMember;

pub(crate) const TOPIC: &str = "report/1";

/// The time between two rounds, each of which looks for changes.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// The same while there is no other member.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The time after which an unchanged report is exchanged again with one member.
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);

/// The number of failures in a row from which a member is shown as not reporting. The first request
/// may arrive before the member knows its sender.
const MIN_FAILURES: u32 = 2;

/// The change of the clock, in seconds, that makes a report new.
const MIN_CLOCK_STEP: u64 = 10;

/// Keeps the reports and the differences current. Never returns.
pub(crate) async fn run(reporter: Arc<MemberReporter>) {
    let reports = &reporter.reports;
    let mut schedule = RequestSchedule::new(TOPIC, REFRESH_INTERVAL, now());
    let mut revision = 0;
    let mut revised = (MemberReport::default(), now());
    loop {
        let is_alone = reports.members.lock().is_empty();
        tick(if is_alone {
            IDLE_INTERVAL
        } else {
            ROUND_INTERVAL
        })
        .await;
        let ids = reporter.follow_members();
        if ids.is_empty() {
            schedule = RequestSchedule::new(TOPIC, REFRESH_INTERVAL, now());
            differences::report(&reports.differences, Vec::new());
            continue;
        }
        let own = reporter.own_report();
        if !own.has_same_facts_and_titles(&revised.0)
            || own.clock.abs_diff(clock_now(&revised.0, revised.1)) >= MIN_CLOCK_STEP
        {
            revision += 1;
            revised = (own.clone(), now());
        }
        reporter.compare_reports(&own);
        let members = ids.into_iter().map(|id| (id, revision)).collect();
        let outcome = schedule
            .send(&reporter.requests, &members, || own.encode())
            .await;
        for MemberReply { member, body } in outcome.replies {
            let stored = MemberReport::decode(&body).map(|report| reports.store(&member, report));
            reports.set_failure(&member.id, stored.err().map(MemberFailureReason::Failed));
        }
        for MemberFailure { member, reason } in outcome.failures {
            let is_lasting = schedule.failures(&member.id) >= MIN_FAILURES;
            reports.set_failure(&member.id, is_lasting.then_some(reason));
        }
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

    fn compare_reports(&self, own: &MemberReport) {
        let host = self.view.host();
        let members = self.reports.members();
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
        for member in others.clone().chain([own]) {
            self.requests.set_role(member.name, member.facts.role());
        }
        let found = others
            .flat_map(|other| differences::between(own, other))
            .collect();
        differences::report(&self.reports.differences, found);
    }
}

/// Returns what the clock of a report's sender shows now, given the time at which it was current.
fn clock_now(report: &MemberReport, then: Instant) -> u64 {
    report.clock.saturating_add((now() - then).as_secs())
}
