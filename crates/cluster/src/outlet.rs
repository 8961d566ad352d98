//! Where the protocol's decisions leave: words to the log, numbers to the
//! metrics.

use crate::ledger::Notice;
use crate::metrics::Families;
use crate::metrics::Gauges;

/// Where decisions leave.
#[derive(Debug)]
pub(crate) struct Outlet {
    /// Numbers.
    pub(crate) metrics: Families,
    /// Those of them that this cluster has for itself.
    pub(crate) gauges: Gauges,
}

// === impl Outlet ===

impl Outlet {
    /// Says and counts what happened.
    pub(crate) fn tell(&self, notices: Vec<Notice>) {
        for notice in notices {
            self.tell_one(notice);
        }
    }

    /// Says and counts one thing.
    fn tell_one(&self, notice: Notice) {
        match notice {
            Notice::Joined(member, address) => {
                self.metrics.joined.inc();
                tracing::info!(
                    plugin = "docker-cluster",
                    member = member.name(),
                    id = member.as_str(),
                    %address,
                    "member joined"
                );
            }
            Notice::Left(member) => tracing::info!(
                plugin = "docker-cluster",
                member = member.name(),
                id = member.as_str(),
                "member leaves"
            ),
            Notice::Withdrawn {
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
            Notice::NameClash(..) => self.metrics.name_clashes.inc(),
            Notice::Converged { lag, .. } => self.metrics.convergence.observe(lag.as_secs_f64()),
            Notice::BadMessage(problem) => {
                self.metrics.bad_messages.inc();
                tracing::debug!(
                    plugin = "docker-cluster",
                    problem,
                    "cannot decode a cluster message"
                );
            }
            Notice::Refused { records, .. } => self.metrics.refused_records.inc_by(records as u64),
            Notice::TooMany {
                unshared,
                shared,
                limit,
                ..
            } => self.tell_unshared(unshared, shared, limit),
            // The warning is logged with the problem, unless the member has a successor.
            Notice::Failed(id) => {
                tracing::debug!(plugin = "docker-cluster", %id, "member declared dead");
            }
            Notice::Gap => self.metrics.gaps.inc(),
            Notice::PullRefused => self.metrics.refused_pull(),
            Notice::Pull => self.metrics.pulls.inc(),
            Notice::Digest => self.metrics.digests.inc(),
            Notice::Outrun => tracing::warn!(
                plugin = "docker-cluster",
                "others know a later version of our records than we wrote, as after the host \
                 was restored from an image: a new epoch begins"
            ),
        }
    }

    /// Counts our own records that are not shared, and logs when all are shared again.
    fn tell_unshared(&self, unshared: usize, shared: usize, limit: usize) {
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
