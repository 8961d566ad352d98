//! Wishes of this server to other members, and theirs to its publishers.

use std::sync::Arc;

use portolan_feed::Wanted;
use portolan_feed::Wishes;
use portolan_table::Caption;
use portolan_table::Source;
use tokio::sync::watch;

use super::ClusterTask;
use super::now;
use crate::attachment::Stage;
use crate::ledger::MISSED;
use crate::locals::origin;
use crate::member::MemberId;

/// What the sources of this server want.
pub(super) struct Wished {
    /// As they say it.
    wanted: watch::Receiver<Wanted>,
    /// As others are told, unless it has changed since.
    told: Option<Arc<Wanted>>,
}

// === impl Wished ===

impl Wished {
    /// There are no sources yet.
    pub(super) fn new() -> Self {
        Self {
            wanted: Wishes::default().listen(),
            told: None,
        }
    }

    /// These are the wishes from now on.
    pub(super) fn follow(&mut self, wishes: &Wishes) {
        self.wanted = wishes.listen();
        self.told = None;
    }

    /// Waits for a change. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if self.wanted.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.told = None;
    }

    /// What is wanted now, with sources as people at other members know them.
    fn tell(&mut self, me: &MemberId) -> Arc<Wanted> {
        let wanted = self.wanted.borrow_and_update();
        self.told.take_if(|_| wanted.has_changed());
        Arc::clone(self.told.get_or_insert_with(|| {
            let sources = (0..).zip(wanted.iter()).map(|(key, (source, wishes))| {
                let caption = Caption(format!("{} on {}", origin(source), me.name()).into());
                (
                    Source::Remote {
                        member: me.shared(),
                        key,
                        caption,
                    },
                    Arc::clone(wishes),
                )
            });
            Arc::new(sources.collect())
        }))
    }
}

// === impl ClusterTask ===

impl ClusterTask {
    /// Tells others what is wanted here, and publishers what is wanted elsewhere.
    pub(super) async fn share_wishes(&mut self) {
        let is_complete = self
            .published
            .as_ref()
            .is_some_and(|it| it.layer.stage() == Stage::Complete);
        let wanted = is_complete.then(|| self.wished.tell(&self.finder.me));
        let mut offers = self.shared.board.offers.borrow().clone();
        // Before that, this member may only seem to be alone.
        offers.retain(|_, _| self.start.is_over);
        let now = now();
        let actions = self.ledger.state(wanted, offers, now);
        let mut others = self.ledger.others(now);
        self.perform(actions).await;
        let seeds = self.settings.borrow().seeds.len();
        if self.start.began.elapsed() < MISSED && !self.joiner.has_met_seeds(seeds) {
            others.doubt.get_or_insert_with(|| {
                "a seed has not been reached yet (for up to an hour)".to_owned()
            });
        }
        self.shared
            .board
            .others
            .send_if_modified(|known| std::mem::replace(known, others) != *known);
    }
}
