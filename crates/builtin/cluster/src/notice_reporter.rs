//! Writes replication notices to the log and the metrics.

use portolan_replication::ReplicationNotice;

use crate::gossip::DropCounts;
use crate::metrics::{ClusterGauges, ClusterMetrics};

/// The reporter that logs replication notices and counts them in metrics.
#[derive(Debug)]
pub(crate) struct ReplicationNoticeReporter {
    pub(crate) metrics: ClusterMetrics,
    /// This cluster's contribution to the gauges.
    pub(crate) gauges: ClusterGauges,
    /// The totals of the gossip layer that were last added to the metrics.
    counted_drops: DropCounts,
}

impl ReplicationNoticeReporter {
    pub(crate) fn new(metrics: ClusterMetrics) -> Self {
        Self {
            gauges: metrics.gauges(),
            metrics,
            counted_drops: DropCounts::default(),
        }
    }

    /// Adds to the metrics what the gossip layer has dropped since the last call.
    pub(crate) fn count_drops(&mut self, totals: DropCounts) {
        self.metrics.refused(self.counted_drops, totals);
        self.counted_drops = totals;
    }

    /// Logs replication events and counts them in the metrics.
    pub(crate) fn report(&self, notices: Vec<ReplicationNotice>) {
        for notice in notices {
            self.report_one(notice);
        }
    }

    fn report_one(&self, notice: ReplicationNotice) {
        match notice {
            ReplicationNotice::Joined(member, address) => {
                self.metrics.joined.inc();
                tracing::info!(
                    plugin = "docker-cluster",
                    member = member.name(),
                    id = member.as_str(),
                    %address,
                    "member joined"
                );
            }
            ReplicationNotice::Left { member, .. } => tracing::info!(
                plugin = "docker-cluster",
                member = member.name(),
                id = member.as_str(),
                "member leaves"
            ),
            ReplicationNotice::Held { member, records } => tracing::info!(
                plugin = "docker-cluster",
                member = member.name(),
                id = member.as_str(),
                records,
                "records of a member held"
            ),
            ReplicationNotice::Withdrawn {
                member,
                records,
                why,
            } => {
                self.metrics.withdrawn(why, 1);
                tracing::info!(
                    plugin = "docker-cluster",
                    member = member.name(),
                    id = member.as_str(),
                    records,
                    reason = why.as_str(),
                    "records of a member withdrawn"
                );
            }
            ReplicationNotice::NameClash(..) => self.metrics.name_clashes.inc(),
            ReplicationNotice::Converged { lag, .. } => {
                self.metrics.convergence.observe(lag.as_secs_f64());
            }
            ReplicationNotice::BadMessage(problem) => {
                self.metrics.bad_messages.inc();
                tracing::debug!(
                    plugin = "docker-cluster",
                    problem,
                    "cannot decode a cluster message"
                );
            }
            ReplicationNotice::Refused { records, .. } => {
                self.metrics.refused_records.inc_by(records as u64);
            }
            ReplicationNotice::TooMany {
                unshared,
                shared,
                limit,
                ..
            } => self.report_unshared(unshared, shared, limit),
            // The warning is logged with the problem, unless the member has a successor.
            ReplicationNotice::Failed(id) => {
                tracing::debug!(plugin = "docker-cluster", %id, "member declared dead");
            }
            ReplicationNotice::Gap => self.metrics.gaps.inc(),
            ReplicationNotice::PullRefused => self.metrics.refused_pull(),
            ReplicationNotice::Pull => self.metrics.pulls.inc(),
            ReplicationNotice::Digest => self.metrics.digests.inc(),
            ReplicationNotice::EpochAdvanced => tracing::warn!(
                plugin = "docker-cluster",
                "others know a later version of our records than we wrote, as after the host \
                 was restored from an image: a new epoch begins"
            ),
        }
    }

    /// Counts our own records that are not shared, and logs when all are shared again.
    fn report_unshared(&self, unshared: usize, shared: usize, limit: usize) {
        self.gauges.unshared(unshared);
        if unshared == 0 {
            tracing::info!(
                plugin = "docker-cluster",
                shared,
                limit,
                "all records are shared"
            );
        }
    }
}
