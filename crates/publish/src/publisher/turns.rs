//! In a cluster one member publishes for all, and the others stand by.

use std::sync::Arc;
use std::time::Duration;

use portolan_feed::Board;
use portolan_feed::Others;
use portolan_feed::Turn;
use ring::digest;
use tokio::sync::watch;
use tokio::time::Instant;

use super::Publisher;
use super::ZoneState;
use crate::history::History;
use crate::plan::Kept;
use crate::plan::Op;
use crate::plan::Plan;
use crate::plan::State;
use crate::provider::Provider;
use crate::provider::Questions;
use crate::report::Report;

/// A publisher's place in a cluster. Dropping it takes the offer back.
pub(super) struct Seat {
    /// Where it offers to publish.
    board: Board,
    /// What is known of the other members.
    others: watch::Receiver<Others>,
    /// What publishers that stand in for each other have in common.
    job: u64,
}

/// After so many failures another member is asked to take over.
const STEP_BACK: u32 = 5;

/// How often a member that has stepped back tries the provider.
const PROBE: Duration = Duration::from_mins(5);

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// Publishes for a cluster, in turn with the members that describe their `job` alike.
    pub fn join(&mut self, board: Board, job: &str) {
        let sum = digest::digest(&digest::SHA256, job.as_bytes());
        let job = sum
            .as_ref()
            .first_chunk()
            .copied()
            .map_or(0, u64::from_be_bytes);
        let mut others = board.others.subscribe();
        others.mark_changed();
        self.seat = Some(Seat { board, others, job });
    }

    /// Who publishes, once that is known.
    fn turn(&self) -> Option<&Turn> {
        self.seat
            .as_ref()
            .map_or(Some(&Turn::Ours), |seat| self.others.turns.get(&seat.job))
    }

    /// Whether this server publishes.
    pub(super) fn is_active(&self) -> bool {
        self.turn() == Some(&Turn::Ours)
    }

    /// The member that publishes in its place.
    pub(super) fn elsewhere(&self) -> Option<String> {
        match self.turn()? {
            Turn::Ours => None,
            Turn::Of(member) => Some(member.clone()),
        }
    }

    /// Whether a zone is looked at: on standby only to see whether its failure is over.
    pub(super) fn attends(&self, zone: &ZoneState) -> bool {
        self.is_active() || zone.schedule.failures() > 0
    }

    /// Tells the cluster whether this member can publish.
    pub(super) fn offer(&self) {
        let is_able = self.all().all(|zone| zone.schedule.failures() < STEP_BACK);
        if let Some(Seat { board, job, .. }) = &self.seat {
            board
                .offers
                .send_if_modified(|offers| offers.insert(*job, is_able) != Some(is_able));
        }
    }

    /// Takes what is known of the other members now.
    pub(super) fn hear(&mut self, others: Others) {
        let (before, now) = (self.turn().cloned(), Instant::now());
        self.config.settings.scope.shared.clone_from(&others.zones);
        self.others = others;
        for zone in &mut self.zones {
            zone.schedule.changed(now);
        }
        if self.turn() == before.as_ref() {
            return;
        }
        if let Some(public) = &mut self.public {
            public.forget();
        }
        let (publisher, elsewhere, is_active) =
            (&*self.config.name, self.elsewhere(), self.is_active());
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
        let search = self.search.as_mut().filter(|_| self.zones.is_empty());
        for zone in self.zones.iter_mut().chain(search) {
            // What happened before another member had its turn says nothing any more.
            zone.history = History::default();
            zone.held.clear();
            zone.confirmed.clear();
            match is_active {
                true => zone.schedule.hurry(now),
                false => zone.schedule.postpone(now + PROBE),
            }
            zone.report = Arc::new(Report {
                failure: zone.report.failure.clone(),
                elsewhere: elsewhere.clone(),
                ..Report::default()
            });
            let place = (Arc::clone(&self.config.name), zone.apex.clone());
            self.reports.put(place, Arc::clone(&zone.report));
        }
        self.gauge();
    }

    /// Looks whether a zone can be listed again, and changes nothing.
    pub(super) async fn probe(&mut self, zone: &mut ZoneState) {
        let listed = self.provider.list(&zone.apex, &Questions::default()).await;
        self.provider.rest();
        let now = Instant::now();
        if listed.is_ok() {
            zone.schedule.done(None, now, 0.0);
        }
        zone.schedule.postpone(now + PROBE);
        Arc::make_mut(&mut zone.report).failure =
            listed.err().map(|it| (it.to_string(), it.hint()));
        self.show(zone);
    }

    /// Leaves out deletions while a member that may want the names is not heard.
    pub(super) fn spare(&self, plan: &mut Plan) {
        let Some(doubt) = &self.others.doubt else {
            return;
        };
        plan.keep(|change| {
            (change.op() == Op::Delete).then(|| Kept {
                state: State::Waiting,
                why: format!("no name is deleted while {doubt}"),
            })
        });
    }
}

// === impl Seat ===

impl Seat {
    /// Waits for news of other members; for ever without a cluster. Cancel safe.
    pub(super) async fn changed(seat: &mut Option<Self>) -> Others {
        if let Some(seat) = seat
            && seat.others.changed().await.is_ok()
        {
            return seat.others.borrow_and_update().clone();
        }
        std::future::pending().await
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.board
            .offers
            .send_if_modified(|offers| offers.remove(&self.job).is_some());
    }
}
