//! What the members of a cluster tell each other about their state, so that each can speak for all.
//!
//! `report` is the content, and `exchange` keeps the copies current. `differences` compares two
//! reports, `confirm` asks for the effect of a change, and `serving` decides whether this host should
//! get the queries.

pub(crate) mod confirm;
mod differences;
mod exchange;
pub(crate) mod report;
mod serving;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_state::{MemberFailure, MemberFailureReason, MemberRequest};

use self::report::MemberReport;
use crate::Console;
use crate::text::join_abridged;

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

/// The number of members that a sentence names.
pub const MAX_NAMED_MEMBERS: usize = 5;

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

    /// Returns the reporter of the differences between this member and others.
    pub(crate) fn differences(&self) -> &ProblemReporter {
        &self.differences
    }

    /// Returns a sentence for each reason why members do not report.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let members = self.members();
        let failures = members
            .iter()
            .filter_map(|member| Some((&*member.name, member.failure.as_ref()?)));
        sentences(failures, |names| format!("Not reporting: {names}"))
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

/// Names the members that a request for all of them has not reached, if there are any.
pub fn unreached_members(failures: &[MemberFailure]) -> Option<String> {
    let failures = failures
        .iter()
        .map(|failure| (&*failure.member.name, &failure.reason));
    let sentences = sentences(failures, |names| {
        format!("The request has not reached {names}")
    });
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// Returns a sentence for each reason, which `start` begins with the names of its members.
fn sentences<'a>(
    failures: impl Iterator<Item = (&'a str, &'a MemberFailureReason)>,
    start: impl Fn(&str) -> String,
) -> Vec<String> {
    let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, reason) in failures {
        let reason = match reason {
            // Every member of this release has the handlers of these requests.
            MemberFailureReason::NoHandler | MemberFailureReason::Unsupported => {
                "an earlier release".to_owned()
            }
            MemberFailureReason::Timeout | MemberFailureReason::Busy => {
                "no reply in time".to_owned()
            }
            MemberFailureReason::Unreachable => "stopped or unreachable".to_owned(),
            other => other.to_string(),
        };
        by_reason.entry(reason).or_default().push(name.to_owned());
    }
    let sentence = |(reason, names): (String, Vec<String>)| {
        format!(
            "{} ({reason}).",
            start(&join_abridged(&names, MAX_NAMED_MEMBERS))
        )
    };
    by_reason.into_iter().map(sentence).collect()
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
        self.0.tasks.spawn(exchange::run(self.clone()));
    }

    /// Sets the handler of a request from other members. It runs on the cluster's thread.
    pub(crate) fn answer_members<F>(
        &self,
        topic: &'static str,
        answer: impl Fn(Self, MemberRequest) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Vec<u8>, String>> + Send + 'static,
    {
        // The console owns its handlers.
        let handles = Arc::downgrade(&self.0);
        self.0.member_requests.register(topic, move |request| {
            let reply = handles
                .upgrade()
                .map(|handles| answer(Self(handles), request));
            async { reply.ok_or("it is stopping")?.await }
        });
    }
}
