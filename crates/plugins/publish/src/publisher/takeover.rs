//! Requests to take over existing records.
//!
//! A request is valid for one cycle only. If it stayed in effect, it could later take over a record
//! that the user has never seen.

use std::collections::BTreeSet;

use portolan_proto::Name;
use tokio::sync::{mpsc, oneshot};

use super::Publisher;
use crate::provider::DnsProvider;

/// A handle for requesting that a running publisher take over records.
#[derive(Clone, Debug)]
pub struct RecordTakeoverHandle(mpsc::Sender<RecordTakeoverRequest>);

/// A publisher's queue of takeover requests.
pub(super) struct RecordTakeoverQueue {
    sender: mpsc::Sender<RecordTakeoverRequest>,
    pub(super) receiver: mpsc::Receiver<RecordTakeoverRequest>,
}

#[derive(Debug)]
pub(super) struct RecordTakeoverRequest {
    name: Name,
    done: oneshot::Sender<()>,
}

const MAX_QUEUED: usize = 16;

impl RecordTakeoverHandle {
    /// Takes over the records of a name, and returns when the publisher's report shows the
    /// result. Dropping the future withdraws a request that the publisher has not begun.
    pub async fn request(&self, name: Name) {
        let (done, is_done) = oneshot::channel();
        if self
            .0
            .send(RecordTakeoverRequest { name, done })
            .await
            .is_ok()
        {
            drop(is_done.await);
        }
    }
}

impl RecordTakeoverQueue {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(MAX_QUEUED);
        Self { sender, receiver }
    }
}

impl<P: DnsProvider> Publisher<P> {
    /// Returns a handle for requesting that the running publisher take over existing records.
    pub fn takeovers(&self) -> RecordTakeoverHandle {
        RecordTakeoverHandle(self.requests.sender.clone())
    }

    /// Makes [`Self::once`] take over the existing records of these names.
    pub fn take_over(&mut self, names: BTreeSet<Name>) {
        self.config.plan.take_over = names;
    }

    /// Handles a takeover request by synchronizing the zone that contains the requested name.
    pub(super) async fn on_takeover(
        &mut self,
        RecordTakeoverRequest { name, done }: RecordTakeoverRequest,
    ) {
        if done.is_closed() || !self.is_active() {
            return;
        }
        let mut zones = std::mem::take(&mut self.zones);
        let closest = zones
            .iter_mut()
            .enumerate()
            .filter(|(_, zone)| name.is_within(&zone.apex))
            .max_by_key(|(_, zone)| zone.apex.label_count());
        if let Some((index, zone)) = closest {
            zone.history.forget(&name);
            self.take_over([name].into());
            self.cycle(zone, index == 0).await;
            self.take_over(BTreeSet::new());
        }
        self.zones = zones;
        self.gauge();
    }
}
