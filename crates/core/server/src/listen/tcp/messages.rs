//! Pipelined DNS messages on a byte stream (RFC 7766), with or without TLS (RFC 7858).

use std::io::{self, IoSlice};
use std::num::NonZeroU32;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::frames::FrameReader;
use crate::listen::connection::{ClientConnection, ListenerContext, framed, padded};
use crate::listen::connections::{
    BufferReservation, BufferedByteCounters, ConnectionBufferKind, ConnectionRegistry,
};
use crate::pipeline::handle::MessageDisposition;
use crate::zones::transfer::OutgoingTransfer;

/// A handle that queues responses for the writer of one TCP connection.
#[derive(Clone)]
struct ResponseSender {
    /// The queue to the writer. Entries are boxed because the channel preallocates many slots.
    responses: mpsc::Sender<Box<QueuedResponse>>,
    /// The counters of the connection's buffered bytes.
    buffered: Arc<BufferedByteCounters>,
    connections: Arc<ConnectionRegistry>,
}

/// A response that is queued for writing on a TCP connection.
struct QueuedResponse {
    /// The message with its length prefix.
    framed: Vec<u8>,
    /// The semaphore permit that counts the query toward the connection's pipelining limit, held
    /// until the response is written.
    permit: OwnedSemaphorePermit,
    /// The channel that returns the permit after writing, if another message follows.
    permit_tx: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    /// Counts the message toward the connection's unsent bytes until it is written.
    _reservation: BufferReservation,
}

/// Reads and answers messages until the client disconnects or times out.
pub(super) async fn serve(connection: &ClientConnection, stream: impl AsyncRead + AsyncWrite) {
    let (reader, writer) = tokio::io::split(stream);
    let limits = connection.limits;
    let (responses, outgoing) = mpsc::channel(limits.pipelined);
    let sender = ResponseSender {
        responses,
        buffered: Arc::clone(&connection.buffered),
        connections: Arc::clone(&connection.listener.connections),
    };
    // The writer ends when the reader and all pending queries have dropped their senders, or when
    // the client stops reading.
    let mut writing = pin!(write_all(writer, outgoing, limits.write));
    tokio::select! {
        // Poll the reader first, so that immediate answers are written in the same poll. Otherwise
        // those of a thousand connections could be buffered at once.
        biased;
        () = read_all(connection, reader, sender) => {}
        () = &mut writing => return,
    }
    connection.finish(writing).await;
}

impl ResponseSender {
    /// Queues a response. If too many bytes are then unsent, the connection with the most is
    /// closed.
    fn send(&self, response: &[u8], is_padded: bool, permit: OwnedSemaphorePermit) {
        if is_padded {
            self.enqueue(&padded(response.to_vec(), true), permit, None);
        } else {
            self.enqueue(response, permit, None);
        }
    }

    /// Queues a message. Its permit is returned through `permit_tx` after writing, if given.
    fn enqueue(
        &self,
        response: &[u8],
        permit: OwnedSemaphorePermit,
        permit_tx: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    ) {
        let framed = framed(response);
        let mut reservation = BufferReservation::new(
            ConnectionBufferKind::Unsent,
            &self.buffered,
            &self.connections,
        );
        reservation.set(framed.len());
        let outgoing = Box::new(QueuedResponse {
            framed,
            permit,
            permit_tx,
            _reservation: reservation,
        });
        // The channel has one slot for each permit, so it is never full.
        drop(self.responses.try_send(outgoing));
    }

    /// Sends the messages of a zone transfer one at a time, using one pipelining permit. Returns
    /// `None` if the transfer is aborted.
    async fn transfer(
        self,
        sending: Box<OutgoingTransfer>,
        first: Vec<u8>,
        mut permit: OwnedSemaphorePermit,
    ) -> Option<()> {
        for message in sending.begin(first).await? {
            let (permit_tx, written) = oneshot::channel();
            self.enqueue(&message, permit, Some(permit_tx));
            permit = written.await.ok()?;
        }
        Some(())
    }
}

/// The time that a stopping listener waits for the first query of a connection. The next process
/// cannot serve a connection that this one has accepted.
const FIRST_QUERY_GRACE: Duration = Duration::from_millis(250);

/// Reads messages and starts to answer them.
async fn read_all(
    connection: &ClientConnection,
    stream: impl AsyncRead + Unpin,
    sender: ResponseSender,
) {
    let mut frames = FrameReader::new(
        stream,
        connection.reserve(ConnectionBufferKind::Unfinished, 0),
    );
    let permits = Arc::new(Semaphore::new(connection.limits.pipelined));
    let mut closed = pin!(connection.close.cancelled());
    let max_queries = connection.settings.timeouts.queries;

    for queries_read in 0..max_queries.map_or(u32::MAX, NonZeroU32::get) {
        let mut reading = pin!(next_message(connection, &mut frames, &permits));
        let next = tokio::select! {
            next = &mut reading => next,
            () = &mut closed => {
                // Only a connection that a stopping listener has just accepted gets more time.
                if queries_read > 0 || !connection.listener.stop.is_cancelled() {
                    return;
                }
                timeout(FIRST_QUERY_GRACE, reading).await.ok().flatten()
            }
        };
        let Some((permit, message)) = next else {
            return;
        };

        connection.await_zone_version(&message).await;
        connection.wait_for_buffer_space().await;
        answer(connection, &message, &sender, permit);
        if connection.unsent() > YIELD_THRESHOLD {
            // Let the writer catch up before reading more queries.
            tokio::task::yield_now().await;
        }
    }
}

/// Waits until the pipelining limit allows another query, and reads it. Returns `None` if the
/// connection has ended, failed or timed out.
async fn next_message(
    connection: &ClientConnection,
    frames: &mut FrameReader<impl AsyncRead + Unpin>,
    permits: &Arc<Semaphore>,
) -> Option<(OwnedSemaphorePermit, Vec<u8>)> {
    let limits = &connection.limits;
    let permit = Arc::clone(permits).acquire_owned().await.ok()?;
    loop {
        let error = match frames.next(limits.idle, limits.read).await {
            Ok(message) => return Some((permit, message)),
            Err(error) => error,
        };
        if error.kind() != io::ErrorKind::TimedOut || frames.has_partial_message() {
            return None;
        }

        // RFC 7766 §6.2.3: a connection is idle only if no query is outstanding.
        let has_outstanding_queries = permits.available_permits() + 1 < limits.pipelined;
        if !has_outstanding_queries {
            return None;
        }
    }
}

/// Answers one message, or spawns a task for it if it has to wait or is a transfer.
fn answer(
    connection: &ClientConnection,
    message: &[u8],
    sender: &ResponseSender,
    permit: OwnedSemaphorePermit,
) {
    let ListenerContext {
        queries, shared, ..
    } = &*connection.listener;
    let is_padded = connection.should_pad(message);
    let (disposition, out) = connection.handle(message, connection.client);
    match disposition {
        MessageDisposition::NoResponse => {}
        MessageDisposition::Respond => sender.send(&out, is_padded, permit),
        MessageDisposition::Transfer(sending) => {
            queries
                .tasks()
                .spawn(sender.clone().transfer(sending, out, permit));
        }
        MessageDisposition::Resolve(pending) => {
            let later = sender.clone();
            queries.spawn(shared, pending, None, move |response| {
                later.send(response, is_padded, permit);
            });
        }
        MessageDisposition::Update(update) => {
            let later = sender.clone();
            queries.spawn_update(update, move |response| {
                later.send(response, is_padded, permit);
            });
        }
    }
}

/// Writes queued responses until the channel closes, or a write fails or takes longer than `limit`.
async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<Box<QueuedResponse>>,
    limit: Duration,
) {
    while let Some(first) = outgoing.recv().await {
        // The responses to pipelined queries share one system call, and one TLS record.
        let mut length = first.framed.len();
        let mut batch = vec![*first];
        while length < WRITE_BATCH_SIZE
            && let Ok(next) = outgoing.try_recv()
        {
            length += next.framed.len();
            batch.push(*next);
        }

        let Ok(Ok(())) = timeout(limit, write_batch(&mut writer, &batch)).await else {
            return;
        };
        for written in batch {
            if let Some(permit_tx) = written.permit_tx {
                // The transfer that is waiting for the permit may have ended.
                drop(permit_tx.send(written.permit));
            }
        }
    }
    // Send the TLS `close_notify` alert (RFC 8446 §6.1). The client may already be gone.
    drop(timeout(limit, writer.shutdown()).await);
}

async fn write_batch(
    writer: &mut (impl AsyncWrite + Unpin),
    batch: &[QueuedResponse],
) -> io::Result<()> {
    let mut slices: Vec<_> = batch
        .iter()
        .map(|response| IoSlice::new(&response.framed))
        .collect();
    let mut rest = slices.as_mut_slice();
    while !rest.is_empty() {
        match writer.write_vectored(rest).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut rest, written),
        }
    }
    writer.flush().await
}

/// The number of octets up to which responses are combined into one write. It is small, because the client
/// has only the time of one response to accept them.
const WRITE_BATCH_SIZE: usize = 4 << 10;

/// The number of unsent octets on a connection above which the reader yields to the writer.
const YIELD_THRESHOLD: usize = 16 * 1024;

#[cfg(test)]
mod tests;
