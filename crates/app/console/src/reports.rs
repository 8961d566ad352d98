//! The reports that cluster members exchange, so that any member can show the state of all.
//!
//! `report` is the content, and `exchange` keeps the copies current. `differences` compares two
//! reports, `reachability` probes the DNS port of the others, `confirm` asks for the effect of a change,
//! and `serving` decides whether this host should get the queries.

pub(crate) mod confirm;
mod differences;
mod exchange;
mod problems;
mod reachability;
pub mod report;
pub(crate) mod requests;
mod serving;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_state::MemberFailureReason;

use self::report::MemberReport;
use self::requests::describe_failures;
use crate::Console;

/// The latest reports of the other members.
pub struct MemberReports {
    /// The members that are running, by their IDs.
    members: Mutex<BTreeMap<String, ReportingMember>>,
    /// The number of this member's next report.
    next_number: AtomicU64,
    differences: ProblemReporter,
    /// The time at which `/serving` last had the upstreams probed.
    last_probe: Mutex<Option<Instant>>,
}

/// Another member that is running.
#[derive(Clone)]
pub(crate) struct ReportingMember {
    pub(crate) name: String,
    /// Its latest report, and the time at which that arrived.
    report: Option<(Arc<MemberReport>, Instant)>,
    /// The reason why the last exchange of reports has failed.
    failure: Option<MemberFailureReason>,
}

impl Default for MemberReports {
    fn default() -> Self {
        Self {
            members: Mutex::default(),
            next_number: AtomicU64::new(0),
            differences: ProblemReporter::unlisted(),
            last_probe: Mutex::default(),
        }
    }
}

impl MemberReports {
    /// Returns the other members, ordered by name.
    pub(crate) fn members(&self) -> Vec<ReportingMember> {
        self.members.lock().values().cloned().collect()
    }

    pub(crate) fn is_reporting(&self, id: &str) -> bool {
        self.members
            .lock()
            .get(id)
            .is_some_and(ReportingMember::is_reporting)
    }

    /// Returns whether the member has reported, or is known not to.
    fn has_tried(&self, id: &str) -> bool {
        self.members
            .lock()
            .get(id)
            .is_some_and(|member| member.report.is_some() || member.failure.is_some())
    }

    /// Returns the reporter of the differences between this member and others.
    pub(crate) fn differences(&self) -> &ProblemReporter {
        &self.differences
    }

    /// Returns a sentence for each reason why members do not report.
    pub(crate) fn not_reporting(&self) -> Vec<String> {
        let members = self.members();
        let failures = members
            .iter()
            .filter_map(|member| Some((&*member.name, member.failure.as_ref()?)));
        describe_failures(failures, |names| format!("Not reporting: {names}"))
    }
}

impl ReportingMember {
    pub(crate) fn report(&self) -> Option<&MemberReport> {
        self.report.as_ref().map(|(report, _)| &**report)
    }

    pub(crate) fn is_reporting(&self) -> bool {
        self.report.is_some() && self.failure.is_none()
    }
}

impl Console {
    /// Starts to exchange reports, and to answer the requests of other members.
    pub(crate) fn start_reports(&self) {
        self.answer_members(exchange::TOPIC, async |console, request| {
            console.answer_report(&request)
        });
        self.answer_members(confirm::TOPIC, async |console, request| {
            console.answer_confirmation(&request).await
        });
        self.tasks.spawn(exchange::run(self.clone()));
        self.tasks.spawn(reachability::run(self.clone()));
    }
}
