//! Leader election: in a cluster, one member publishes for all and the others stand by.
//!
//! For an hour after a member has failed, and while a member has not listed its containers, new names
//! are published but none is deleted. During a partition both sides publish, and a name that both
//! have gets the addresses of the side that wrote last. After the hour, each side deletes the names
//! that only the other has.

use std::sync::Arc;
use std::time::Duration;

use portolan_table::{PeerPublishState, PublishJobLeader, PublisherElection};
use ring::digest;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{ManagedZone, Publisher};
use crate::history::NameChangeHistory;
use crate::plan::{NameChangeKind, NamePublishStatusKind, NameSkipReason, ZoneChangePlan};
use crate::provider::{DnsProvider, FallbackNameLookups};
use crate::report::ZonePublishStatus;

/// A publisher's candidacy in the cluster's leader election. Dropping it withdraws the offer to
/// publish.
pub(super) struct PublisherCandidacy {
    election: PublisherElection,
    others: watch::Receiver<PeerPublishState>,
    /// The id of the publishing job, which is the same for publishers on different cluster members
    /// that can replace each other.
    job: u64,
}

/// The number of consecutive failed cycles after which the publishing cluster member lets another
/// one take over.
const STEP_DOWN_FAILURES: u32 = 5;

/// The interval at which a cluster member that gave up publishing after failures checks whether the
/// provider works again.
const PROBE_INTERVAL: Duration = Duration::from_mins(5);

impl<P: DnsProvider> Publisher<P> {
    /// Enters the cluster's leader election. Of the members with the same `job` description, only
    /// one publishes.
    pub fn join(&mut self, election: PublisherElection, job: &str) {
        let sum = digest::digest(&digest::SHA256, job.as_bytes());
        let job = sum
            .as_ref()
            .first_chunk()
            .copied()
            .map_or(0, u64::from_be_bytes);
        let mut others = election.others.subscribe();
        others.mark_changed();
        self.candidacy = Some(PublisherCandidacy {
            election,
            others,
            job,
        });
    }

    /// Returns the cluster member that is elected to publish, or `None` until the election is
    /// decided.
    fn leader(&self) -> Option<&PublishJobLeader> {
        self.candidacy
            .as_ref()
            .map_or(Some(&PublishJobLeader::ThisMember), |candidacy| {
                self.others.leaders.get(&candidacy.job)
            })
    }

    pub(super) fn is_active(&self) -> bool {
        self.leader() == Some(&PublishJobLeader::ThisMember)
    }

    /// Returns the name of the other cluster member that publishes instead of this one, if any.
    pub(super) fn remote_leader(&self) -> Option<String> {
        match self.leader()? {
            PublishJobLeader::ThisMember => None,
            PublishJobLeader::OtherMember(member) => Some(member.clone()),
        }
    }

    /// Returns whether cycles should run for a zone: always while this cluster member publishes,
    /// and otherwise only after a failure, to check whether it has ended.
    pub(super) fn is_scheduled(&self, zone: &ManagedZone) -> bool {
        self.is_active() || zone.schedule.failures() > 0
    }

    /// Announces to the cluster whether this member is able to make all changes.
    pub(super) fn offer(&self) {
        let has_all_sources = self.wanted.borrow().missing_source.is_none();
        let is_able = has_all_sources
            && self
                .all_zones()
                .all(|zone| zone.schedule.failures() < STEP_DOWN_FAILURES);
        if let Some(PublisherCandidacy { election, job, .. }) = &self.candidacy {
            election
                .offers
                .send_if_modified(|offers| offers.insert(*job, is_able) != Some(is_able));
        }
    }

    /// Handles an update of the other cluster members' publishing state, including a change of
    /// leader.
    pub(super) fn on_cluster_update(&mut self, others: PeerPublishState) {
        let before = self.leader().cloned();
        let now = Instant::now();
        self.config.plan.scope.shared.clone_from(&others.zones);
        self.others = others;
        for zone in &mut self.zones {
            zone.schedule.changed(now);
        }
        if self.leader() == before.as_ref() {
            return;
        }
        if let Some(public) = &mut self.public {
            public.forget();
        }

        let publisher = &*self.config.name;
        let elsewhere = self.remote_leader();
        let is_active = self.is_active();
        if let Some(member) = &elsewhere {
            tracing::info!(
                plugin = "publish",
                publisher,
                member,
                "another member publishes"
            );
        } else if is_active {
            tracing::info!(
                plugin = "publish",
                publisher,
                "this member publishes for the cluster"
            );
        }

        let discovery = if self.zones.is_empty() {
            self.discovery.as_mut()
        } else {
            None
        };
        for zone in self.zones.iter_mut().chain(discovery) {
            // History from before the change of leader no longer applies.
            zone.history = NameChangeHistory::default();
            zone.held.clear();
            zone.confirmed.clear();
            if is_active {
                zone.schedule.run_now(now);
            } else {
                zone.schedule.postpone(now + PROBE_INTERVAL);
            }
            zone.report = Arc::new(ZonePublishStatus {
                failure: zone.report.failure.clone(),
                elsewhere: elsewhere.clone(),
                ..ZonePublishStatus::default()
            });
            let key = (Arc::from(self.config.name.as_str()), zone.apex.clone());
            self.reports.put(key, Arc::clone(&zone.report));
        }
        self.gauge();
    }

    /// Checks whether a zone can be listed again, without changing it.
    pub(super) async fn probe(&mut self, zone: &mut ManagedZone) {
        let listed = self
            .provider
            .list(&zone.apex, &FallbackNameLookups::default())
            .await;
        self.provider.end_cycle();
        let now = Instant::now();
        if listed.is_ok() {
            zone.schedule.done(None, now, 0.0);
        }
        zone.schedule.postpone(now + PROBE_INTERVAL);
        Arc::make_mut(&mut zone.report).failure =
            listed.err().map(|it| (it.to_string(), it.hint()));
        self.store_report(zone);
    }

    /// Removes deletions from `plan` while a cluster member that may want those names published is
    /// missing.
    pub(super) fn skip_unsafe_deletions(&self, plan: &mut ZoneChangePlan) {
        let Some(uncertainty) = &self.others.incomplete_reason else {
            return;
        };
        plan.skip_changes(|change| {
            (change.op() == NameChangeKind::Delete).then(|| NameSkipReason {
                state: NamePublishStatusKind::Waiting,
                why: format!("no name is deleted while {uncertainty}"),
            })
        });
    }
}

impl PublisherCandidacy {
    /// Waits until the other cluster members' publishing state changes, or forever outside a
    /// cluster. Cancel safe.
    pub(super) async fn changed(candidacy: &mut Option<Self>) -> PeerPublishState {
        if let Some(candidacy) = candidacy
            && candidacy.others.changed().await.is_ok()
        {
            return candidacy.others.borrow_and_update().clone();
        }
        std::future::pending().await
    }
}

impl Drop for PublisherCandidacy {
    fn drop(&mut self) {
        self.election
            .offers
            .send_if_modified(|offers| offers.remove(&self.job).is_some());
    }
}
