//! In a cluster one member publishes for all, and the others stand by.

use std::sync::Arc;
use std::time::Duration;

use portolan_feed::JobLeader;
use portolan_feed::PeerPublishState;
use portolan_feed::PublisherElection;
use ring::digest;
use tokio::sync::watch;
use tokio::time::Instant;

use super::ManagedZone;
use super::Publisher;
use crate::history::ChangeHistory;
use crate::plan::ChangeOp;
use crate::plan::NameState;
use crate::plan::SkipReason;
use crate::plan::ZonePlan;
use crate::provider::NameLookups;
use crate::provider::Provider;
use crate::report::ZoneStatus;

/// A publisher's place in a cluster. Dropping it takes the offer back.
pub(super) struct Candidacy {
    /// Where it offers to publish.
    election: PublisherElection,
    /// What is known of the other members.
    others: watch::Receiver<PeerPublishState>,
    /// What publishers that stand in for each other have in common.
    job: u64,
}

/// After so many failures another member is asked to take over.
const STEP_DOWN_FAILURES: u32 = 5;

/// How often a member that has stepped back tries the provider.
const PROBE_INTERVAL: Duration = Duration::from_mins(5);

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// Publishes for a cluster, in turn with the members that describe their `job` alike.
    pub fn join(&mut self, election: PublisherElection, job: &str) {
        let sum = digest::digest(&digest::SHA256, job.as_bytes());
        let job = sum
            .as_ref()
            .first_chunk()
            .copied()
            .map_or(0, u64::from_be_bytes);
        let mut others = election.others.subscribe();
        others.mark_changed();
        self.candidacy = Some(Candidacy {
            election,
            others,
            job,
        });
    }

    /// Who publishes, once that is known.
    fn leader(&self) -> Option<&JobLeader> {
        self.candidacy
            .as_ref()
            .map_or(Some(&JobLeader::ThisMember), |candidacy| {
                self.others.leaders.get(&candidacy.job)
            })
    }

    /// Whether this server publishes.
    pub(super) fn is_active(&self) -> bool {
        self.leader() == Some(&JobLeader::ThisMember)
    }

    /// The member that publishes in its place.
    pub(super) fn remote_leader(&self) -> Option<String> {
        match self.leader()? {
            JobLeader::ThisMember => None,
            JobLeader::OtherMember(member) => Some(member.clone()),
        }
    }

    /// Whether a zone is looked at: on standby only to see whether its failure is over.
    pub(super) fn is_scheduled(&self, zone: &ManagedZone) -> bool {
        self.is_active() || zone.schedule.failures() > 0
    }

    /// Tells the cluster whether this member can publish.
    pub(super) fn offer(&self) {
        let is_able = self
            .all_zones()
            .all(|zone| zone.schedule.failures() < STEP_DOWN_FAILURES);
        if let Some(Candidacy { election, job, .. }) = &self.candidacy {
            election
                .offers
                .send_if_modified(|offers| offers.insert(*job, is_able) != Some(is_able));
        }
    }

    /// Takes what is known of the other members now.
    pub(super) fn on_cluster_update(&mut self, others: PeerPublishState) {
        let (before, now) = (self.leader().cloned(), Instant::now());
        self.config.settings.scope.shared.clone_from(&others.zones);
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
        let (publisher, elsewhere, is_active) =
            (&*self.config.name, self.remote_leader(), self.is_active());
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
        let discovery = self.discovery.as_mut().filter(|_| self.zones.is_empty());
        for zone in self.zones.iter_mut().chain(discovery) {
            // What happened before another member had its turn says nothing any more.
            zone.history = ChangeHistory::default();
            zone.held.clear();
            zone.confirmed.clear();
            match is_active {
                true => zone.schedule.run_now(now),
                false => zone.schedule.postpone(now + PROBE_INTERVAL),
            }
            zone.report = Arc::new(ZoneStatus {
                failure: zone.report.failure.clone(),
                elsewhere: elsewhere.clone(),
                ..ZoneStatus::default()
            });
            let key = (Arc::clone(&self.config.name), zone.apex.clone());
            self.reports.put(key, Arc::clone(&zone.report));
        }
        self.gauge();
    }

    /// Looks whether a zone can be listed again, and changes nothing.
    pub(super) async fn probe(&mut self, zone: &mut ManagedZone) {
        let listed = self
            .provider
            .list(&zone.apex, &NameLookups::default())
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

    /// Leaves out deletions while a member that may want the names is not heard.
    pub(super) fn skip_unsafe_deletions(&self, plan: &mut ZonePlan) {
        let Some(uncertainty) = &self.others.incomplete_reason else {
            return;
        };
        plan.skip_changes(|change| {
            (change.op() == ChangeOp::Delete).then(|| SkipReason {
                state: NameState::Waiting,
                why: format!("no name is deleted while {uncertainty}"),
            })
        });
    }
}

// === impl Seat ===

impl Candidacy {
    /// Waits for news of other members; for ever without a cluster. Cancel safe.
    pub(super) async fn changed(candidacy: &mut Option<Self>) -> PeerPublishState {
        if let Some(candidacy) = candidacy
            && candidacy.others.changed().await.is_ok()
        {
            return candidacy.others.borrow_and_update().clone();
        }
        std::future::pending().await
    }
}

impl Drop for Candidacy {
    fn drop(&mut self) {
        self.election
            .offers
            .send_if_modified(|offers| offers.remove(&self.job).is_some());
    }
}
