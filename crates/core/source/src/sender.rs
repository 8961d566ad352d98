//! Sends the rows of a source to the record table, and announces its progress once they are served.

use portolan_proto::Name;
use portolan_table::{
    LargeSourceUpdate, LoadState, RecordChangeBatch, SourceRecordsUpdate, TableLayerId,
};
use tokio::sync::{mpsc, oneshot, watch};

/// The channel from a source's task to the record table, with the [`LoadState`] of the source.
#[derive(Debug)]
pub struct RowSender {
    batches: mpsc::Sender<RecordChangeBatch>,
    state: watch::Sender<LoadState>,
    /// The state that follows from the batches that have been sent.
    sent: LoadState,
}

/// The error that the record table has shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableClosed;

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

    /// Sends `changes` as one batch, and raises the state to `reached` once they are served. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the record table has shut down.
    pub async fn send(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        reached: LoadState,
    ) -> Result<(), TableClosed> {
        self.send_expecting(changes, Vec::new(), reached).await
    }

    /// Sends like [`send`](Self::send), with the names that the source [may soon add](RecordChangeBatch::expected).
    ///
    /// # Errors
    ///
    /// Fails if the record table has shut down.
    pub async fn send_expecting(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        expected: Vec<(TableLayerId, Name)>,
        reached: LoadState,
    ) -> Result<(), TableClosed> {
        if changes.is_empty() && expected.is_empty() && reached <= self.sent {
            return Ok(());
        }
        let batch = RecordChangeBatch {
            changes,
            expected,
            ..self.announcing(reached)
        };
        self.send_batch(batch, reached).await
    }

    /// Sends like [`send`](Self::send), for sources that may have very many rows.
    ///
    /// # Errors
    ///
    /// Fails if the record table has shut down.
    pub async fn send_large(
        &mut self,
        large_changes: Vec<LargeSourceUpdate>,
        reached: LoadState,
    ) -> Result<(), TableClosed> {
        if large_changes.is_empty() && reached <= self.sent {
            return Ok(());
        }
        let batch = RecordChangeBatch {
            large_changes,
            ..self.announcing(reached)
        };
        self.send_batch(batch, reached).await
    }

    /// Sends like [`send`](Self::send), and waits until queries see the changes.
    ///
    /// # Errors
    ///
    /// Fails if the record table has shut down.
    pub async fn send_and_wait(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        reached: LoadState,
    ) -> Result<(), TableClosed> {
        if changes.is_empty() && reached <= self.sent {
            return Ok(());
        }
        let state = self.state.clone();
        let (done, is_done) = oneshot::channel();
        let published = move || {
            reached.announce(&state);
            let _ = done.send(());
        };
        let batch = RecordChangeBatch {
            changes,
            published: Some(Box::new(published)),
            ..RecordChangeBatch::default()
        };
        self.send_batch(batch, reached).await?;
        is_done.await.map_err(|_| TableClosed)
    }

    /// Returns an empty batch that raises the state to `reached` once it is served.
    fn announcing(&self, reached: LoadState) -> RecordChangeBatch {
        let state = self.state.clone();
        let published =
            (reached > self.sent).then(|| Box::new(move || reached.announce(&state)) as _);
        RecordChangeBatch {
            published,
            ..RecordChangeBatch::default()
        }
    }

    async fn send_batch(
        &mut self,
        batch: RecordChangeBatch,
        reached: LoadState,
    ) -> Result<(), TableClosed> {
        self.batches.send(batch).await.map_err(|_| TableClosed)?;
        self.sent = self.sent.max(reached);
        Ok(())
    }
}
