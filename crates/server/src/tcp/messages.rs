//! Messages on a stream (RFC 7766), encrypted or not (RFC 7858).

use std::io;
use std::num::NonZeroU32;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncRead;
use tokio::io::AsyncWrite;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::Semaphore;
use tokio::sync::mpsc;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::frames::FrameReader;
use crate::connection::ClientConnection;
use crate::connection::ListenerContext;
use crate::connection::framed;
use crate::connection::padded;
use crate::connections::BufferKind;
use crate::connections::BufferReservation;
use crate::connections::BufferedBytes;
use crate::connections::ConnectionRegistry;
use crate::handle::HandleResult;
use crate::transfer::OutgoingTransfer;

/// Where the responses of one connection go.
#[derive(Clone)]
struct ResponseSender {
    /// To be written. Boxed, as the channel has room for many from the start.
    responses: mpsc::Sender<Box<QueuedResponse>>,
    /// What is held for the connection.
    buffered: Arc<BufferedBytes>,
    /// All connections.
    connections: Arc<ConnectionRegistry>,
}

/// A response to be written.
struct QueuedResponse {
    /// The message behind its length.
    framed: Vec<u8>,
    /// The place it holds in the pipeline until it is written.
    permit: OwnedSemaphorePermit,
    /// Who wants the place back, as there is another message to come.
    permit_tx: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    /// Its octets, which are counted until it is written.
    _reservation: BufferReservation,
}

/// Reads messages and answers them until the client is done or silent.
pub(super) async fn serve(connection: &ClientConnection, stream: impl AsyncRead + AsyncWrite) {
    let (reader, writer) = tokio::io::split(stream);
    let limits = connection.limits;
    let (responses, outgoing) = mpsc::channel(limits.pipelined);
    let sender = ResponseSender {
        responses,
        buffered: Arc::clone(&connection.buffered),
        connections: Arc::clone(&connection.listener.connections),
    };
    // The writer ends when the reader and all that wait for upstreams
    // have let go of the channel, or when the client does not take what
    // it is sent.
    let mut writing = pin!(write_all(writer, outgoing, limits.write));
    tokio::select! {
        // What was answered at once is written in the same turn: were it
        // left for the next, those of a thousand connections would wait.
        biased;
        () = read_all(connection, reader, sender) => {}
        () = &mut writing => return,
    }
    connection.finish(writing).await;
}

// === impl Outlet ===

impl ResponseSender {
    /// Has a response written. If more wait than may, the connection for which
    /// most wait is closed.
    fn send(&self, response: &[u8], is_padded: bool, permit: OwnedSemaphorePermit) {
        if is_padded {
            self.enqueue(&padded(response.to_vec(), true), permit, None);
        } else {
            self.enqueue(response, permit, None);
        }
    }

    /// Has a message written, and `back` told.
    fn enqueue(
        &self,
        response: &[u8],
        permit: OwnedSemaphorePermit,
        permit_tx: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    ) {
        let framed = framed(response);
        let mut reservation =
            BufferReservation::new(BufferKind::Unsent, &self.buffered, &self.connections);
        reservation.set(framed.len());
        let outgoing = Box::new(QueuedResponse {
            framed,
            permit,
            permit_tx,
            _reservation: reservation,
        });
        // The channel has a place for each permit.
        drop(self.responses.try_send(outgoing));
    }

    /// Has the messages of a transfer written, one after the other, in one place of the
    /// pipeline; `None` if it breaks off.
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

/// Reads messages and starts to answer them.
async fn read_all(
    connection: &ClientConnection,
    stream: impl AsyncRead + Unpin,
    sender: ResponseSender,
) {
    let mut frames = FrameReader::new(stream, connection.reserve(BufferKind::Unfinished, 0));
    let limits = connection.limits;
    let permits = Arc::new(Semaphore::new(limits.pipelined));
    let mut closed = pin!(connection.close.cancelled());
    let queries = connection.settings.timeouts.queries;
    for _ in 0..queries.map_or(u32::MAX, NonZeroU32::get) {
        let next = async {
            let permit = Arc::clone(&permits).acquire_owned().await.ok()?;
            loop {
                match frames.next(limits.idle, limits.read).await {
                    Ok(message) => return Some((permit, message)),
                    // RFC 7766 §6.2.3: idle means nothing outstanding.
                    Err(error)
                        if error.kind() == io::ErrorKind::TimedOut
                            && !frames.has_partial_message()
                            && permits.available_permits() + 1 < limits.pipelined => {}
                    Err(_) => return None,
                }
            }
        };
        let next = tokio::select! {
            next = next => next,
            () = &mut closed => return,
        };
        let Some((permit, message)) = next else {
            return;
        };
        connection.await_first_version(&message).await;
        connection.wait_for_buffer_space().await;
        answer(connection, &message, &sender, permit);
        if connection.unsent() > YIELD_THRESHOLD {
            // Let it be written before there is more.
            tokio::task::yield_now().await;
        }
    }
}

/// Answers one message, or lets it wait for an upstream.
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
    let (step, out) = connection.handle(message, connection.client);
    match step {
        HandleResult::NoResponse => {}
        HandleResult::Respond => sender.send(&out, is_padded, permit),
        HandleResult::Transfer(sending) => {
            queries
                .tasks()
                .spawn(sender.clone().transfer(sending, out, permit));
        }
        HandleResult::Resolve(pending) => {
            let later = sender.clone();
            queries.spawn(shared, pending, None, move |response| {
                later.send(response, is_padded, permit);
            });
        }
    }
}

/// Writes responses as they come.
async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<Box<QueuedResponse>>,
    limit: Duration,
) {
    while let Some(next) = outgoing.recv().await {
        let written = async {
            writer.write_all(&next.framed).await?;
            writer.flush().await
        };
        match timeout(limit, written).await {
            Ok(Ok(())) => {
                if let Some(permit_tx) = next.permit_tx {
                    // Who wanted it may have ended.
                    drop(permit_tx.send(next.permit));
                }
            }
            Ok(Err(_)) | Err(_) => return,
        }
    }
    // TLS says good-bye (RFC 8446 §6.1); the client may be gone.
    drop(timeout(limit, writer.shutdown()).await);
}

/// Octets of responses of one connection from which on its next query waits for
/// a turn of the writer.
const YIELD_THRESHOLD: usize = 16 * 1024;

#[cfg(test)]
mod tests;
