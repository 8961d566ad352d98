//! When the containers of an engine are listed.

use std::time::Duration;
use std::time::Instant;

use futures_util::future::BoxFuture;

use crate::client::EngineClient;
use crate::clock::now;
use crate::error::EngineError;
use crate::list::ContainerList;

/// The lists of a connection, one at a time.
pub(super) struct ListScheduler {
    /// Whether they have containers that have stopped.
    with_stopped: bool,
    /// The one under way.
    pending: Option<BoxFuture<'static, Result<ContainerList, EngineError>>>,
    /// When to ask for the next one.
    pub(super) due: Instant,
    /// Whether the one under way is known not to be enough.
    pub(super) needs_another: bool,
    /// Failures in a row.
    pub(super) failures: u32,
}

/// Delay before a list that an event calls for.
pub(super) const RELIST_DELAY: Duration = Duration::from_millis(100);

// === impl Lists ===

impl ListScheduler {
    /// No list yet.
    pub(super) fn new(with_stopped: bool) -> Self {
        Self {
            with_stopped,
            pending: None,
            due: now(),
            needs_another: false,
            failures: 0,
        }
    }

    /// Asks for a list.
    pub(super) fn begin(&mut self, client: &EngineClient) {
        let (client, with_stopped) = (client.clone(), self.with_stopped);
        self.pending = Some(Box::pin(async move { client.list(with_stopped).await }));
    }

    /// When to ask for one, unless one is under way.
    pub(super) fn due(&self) -> Option<Instant> {
        self.pending.is_none().then_some(self.due)
    }

    /// An event calls for a list.
    pub(super) fn schedule_soon(&mut self, now: Instant) {
        self.needs_another = self.pending.is_some();
        self.due = self.due.min(now + RELIST_DELAY);
    }

    /// The list under way. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<ContainerList, EngineError> {
        match &mut self.pending {
            Some(pending) => {
                let list = pending.await;
                self.pending = None;
                list
            }
            None => std::future::pending().await,
        }
    }
}
