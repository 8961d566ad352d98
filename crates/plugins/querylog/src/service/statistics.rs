//! Collects the statistics of this member and of the others.

use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_inspection::scan;
use portolan_state::{MEMBER_REPLY_TIMEOUT, MemberFailureReason, MemberReplies};

use super::QueryHistoryService;
use crate::clock::{expiry_ms, now_ms};
use crate::statistics::report::StatisticsReport;
use crate::{HistorySearchError, MissingMember};

/// The topic of a request for a number of hours, whose reply is a [`StatisticsReport`].
const TOPIC: &str = "querylog.statistics";

/// How the other members took part in a request for statistics.
#[derive(Clone, Debug, Default)]
pub(super) struct Participation {
    /// The IDs of the members that did not time out, or `None` if none timed out.
    pub(super) responsive_ids: Option<Vec<String>>,
    /// The names of the members that sent no statistics.
    pub(super) missing_names: Vec<String>,
}

impl QueryHistoryService {
    /// Returns the statistics of all members for the last `hours`.
    pub(crate) async fn statistics(
        &self,
        hours: usize,
    ) -> Result<StatisticsReport, HistorySearchError> {
        if !self.is_enabled() {
            return Err(HistorySearchError::Disabled);
        }
        let body = hours.to_string();
        let (local, others) = tokio::join!(
            self.local_statistics(hours),
            self.0
                .handles
                .members
                .send(TOPIC, body.as_bytes(), MEMBER_REPLY_TIMEOUT),
        );
        let others = self.0.handles.members.excuse_suppliers(others);
        *self.0.last_participation.lock() = Participation::of(&others);
        let mut report = local.ok_or(HistorySearchError::Disabled)?;
        report.missing_members = others
            .failures
            .into_iter()
            .map(MissingMember::from)
            .collect();
        for reply in others.replies {
            match serde_json::from_slice(&reply.body) {
                Ok(other) => report.merge(other),
                Err(_) => report
                    .missing_members
                    .push(MissingMember::unreadable(reply.member.name)),
            }
        }
        Ok(report)
    }

    /// Returns whether a stored file of this member could not be read.
    pub(crate) fn has_skipped_files(&self) -> bool {
        self.0.skipped_files.load(Ordering::Relaxed) > 0
    }

    /// Returns the time for which this member keeps names and clients.
    pub(crate) fn max_age(&self) -> Duration {
        Duration::from_millis(self.0.limits.borrow().max_age_ms)
    }

    pub(super) fn answer_member_statistics(&self, is_enabled: bool) {
        let members = &self.0.handles.members;
        if !is_enabled {
            return members.unregister(TOPIC);
        }
        let service = self.clone();
        members.register(TOPIC, move |request| {
            let service = service.clone();
            async move {
                let hours = serde_json::from_slice(&request.body)
                    .map_err(|_| "it cannot read the request")?;
                let report = service
                    .local_statistics(hours)
                    .await
                    .ok_or("it is shutting down")?;
                serde_json::to_vec(&report).map_err(|error| error.to_string())
            }
        });
    }

    async fn local_statistics(&self, hours: usize) -> Option<StatisticsReport> {
        self.wait_until_loaded().await;
        let statistics = self
            .collector()?
            .run(|it| it.history.statistics(expiry_ms()))
            .await?;
        scan::run(move || statistics.report(hours, now_ms()))
            .await
            .ok()
    }
}

impl Participation {
    fn of(others: &MemberReplies) -> Self {
        let failures = others.failures.iter();
        let (silent, failed): (Vec<_>, _) = failures
            .clone()
            .partition(|failure| failure.reason == MemberFailureReason::Timeout);
        let ids = others
            .replies
            .iter()
            .map(|reply| &reply.member)
            .chain(failed.into_iter().map(|failure| &failure.member))
            .map(|member| member.id.clone());
        Self {
            responsive_ids: (!silent.is_empty()).then(|| ids.collect()),
            missing_names: failures
                .map(|failure| failure.member.name.clone())
                .collect(),
        }
    }
}
