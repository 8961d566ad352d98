//! Sends the rows of a source to the record table, and announces its progress once they are served.

use portolan_table::{LoadState, RecordChangeBatch, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};

/// The channel from a source's task to the record table, with the [`LoadState`] of the source.
#[derive(Debug)]
pub struct RowSender {
    batches: mpsc::Sender<RecordChangeBatch>,
    state: watch::Sender<LoadState>,
    /// The state that follows from the batches that have been sent.
    sent: LoadState,
}

impl RowSender {
    /// Creates a sender whose source is starting.
    pub fn new(batches: mpsc::Sender<RecordChangeBatch>) -> Self {
        Self {
            batches,
            state: watch::Sender::default(),
            sent: LoadState::Starting,
        }
    }

    /// Subscribes to the progress, which changes after queries see the rows.
    pub fn state(&self) -> watch::Receiver<LoadState> {
        self.state.subscribe()
    }

    /// Returns whether nothing has been sent yet.
    pub fn is_fresh(&self) -> bool {
        self.sent == LoadState::Starting
    }

    /// Returns a future that ends when the first rows are served.
    pub fn first_load(&self) -> impl Future<Output = ()> + use<> {
        let mut state = self.state();
        async move { drop(state.wait_for(|state| *state > LoadState::Starting).await) }
    }

    /// Sends `changes` as one batch, and raises the state to `reached` once they are served.
    ///
    /// # Errors
    ///
    /// Fails if the record table has shut down.
    pub async fn send(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        reached: LoadState,
    ) -> Result<(), mpsc::error::SendError<RecordChangeBatch>> {
        let state = self.state.clone();
        let published =
            (reached > self.sent).then(|| Box::new(move || reached.announce(&state)) as _);
        self.sent = self.sent.max(reached);
        if changes.is_empty() && published.is_none() {
            return Ok(());
        }
        let batch = RecordChangeBatch {
            changes,
            published,
            ..RecordChangeBatch::default()
        };
        self.batches.send(batch).await
    }
}
