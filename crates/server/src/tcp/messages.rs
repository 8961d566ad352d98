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

use super::frames::Frames;
use crate::connection::Connection;
use crate::connection::Listening;
use crate::connection::framed;
use crate::connection::padded;
use crate::connections::Connections;
use crate::connections::Held;
use crate::connections::Kind;
use crate::connections::Share;
use crate::handle::Step;
use crate::transfer::Sending;

/// Where the responses of one connection go.
#[derive(Clone)]
struct Outlet {
    /// To be written. Boxed, as the channel has room for many from the start.
    responses: mpsc::Sender<Box<Outgoing>>,
    /// What is held for the connection.
    held: Arc<Held>,
    /// All connections.
    connections: Arc<Connections>,
}

/// A response to be written.
struct Outgoing {
    /// The message behind its length.
    framed: Vec<u8>,
    /// The place it holds in the pipeline until it is written.
    permit: OwnedSemaphorePermit,
    /// Who wants the place back, as there is another message to come.
    back: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    /// Its octets, which are counted until it is written.
    _share: Share,
}

/// Reads messages and answers them until the client is done or silent.
pub(super) async fn serve(connection: &Connection, stream: impl AsyncRead + AsyncWrite) {
    let (reader, writer) = tokio::io::split(stream);
    let limits = connection.limits;
    let (responses, outgoing) = mpsc::channel(limits.pipelined);
    let outlet = Outlet {
        responses,
        held: Arc::clone(&connection.held),
        connections: Arc::clone(&connection.listening.connections),
    };
    // The writer ends when the reader and all that wait for upstreams
    // have let go of the channel, or when the client does not take what
    // it is sent.
    let mut writing = pin!(write_all(writer, outgoing, limits.write));
    tokio::select! {
        // What was answered at once is written in the same turn: were it
        // left for the next, those of a thousand connections would wait.
        biased;
        () = read_all(connection, reader, outlet) => {}
        () = &mut writing => return,
    }
    connection.finish(writing).await;
}

// === impl Outlet ===

impl Outlet {
    /// Has a response written. If more wait than may, the connection for which
    /// most wait is closed.
    fn put(&self, response: &[u8], is_padded: bool, permit: OwnedSemaphorePermit) {
        if is_padded {
            self.write(&padded(response.to_vec(), true), permit, None);
        } else {
            self.write(response, permit, None);
        }
    }

    /// Has a message written, and `back` told.
    fn write(
        &self,
        response: &[u8],
        permit: OwnedSemaphorePermit,
        back: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    ) {
        let framed = framed(response);
        let mut share = Share::new(Kind::Unsent, &self.held, &self.connections);
        share.set(framed.len());
        let outgoing = Box::new(Outgoing {
            framed,
            permit,
            back,
            _share: share,
        });
        // The channel has a place for each permit.
        drop(self.responses.try_send(outgoing));
    }

    /// Has the messages of a transfer written, one after the other, in one place of the
    /// pipeline; `None` if it breaks off.
    async fn transfer(
        self,
        sending: Box<Sending>,
        first: Vec<u8>,
        mut permit: OwnedSemaphorePermit,
    ) -> Option<()> {
        for message in sending.begin(first).await? {
            let (back, written) = oneshot::channel();
            self.write(&message, permit, Some(back));
            permit = written.await.ok()?;
        }
        Some(())
    }
}

/// Reads messages and starts to answer them.
async fn read_all(connection: &Connection, stream: impl AsyncRead + Unpin, outlet: Outlet) {
    let mut frames = Frames::new(stream, connection.hold(Kind::Unfinished, 0));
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
                            && !frames.has_begun()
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
        connection.room().await;
        answer(connection, &message, &outlet, permit);
        if connection.unsent() > AHEAD {
            // Let it be written before there is more.
            tokio::task::yield_now().await;
        }
    }
}

/// Answers one message, or lets it wait for an upstream.
fn answer(connection: &Connection, message: &[u8], outlet: &Outlet, permit: OwnedSemaphorePermit) {
    let Listening {
        queries, shared, ..
    } = &*connection.listening;
    let is_padded = connection.pads(message);
    let (step, out) = connection.handle(message, connection.client);
    match step {
        Step::Silent => {}
        Step::Respond => outlet.put(&out, is_padded, permit),
        Step::Transfer(sending) => {
            queries
                .tasks()
                .spawn(outlet.clone().transfer(sending, out, permit));
        }
        Step::Resolve(pending) => {
            let later = outlet.clone();
            queries.spawn(shared, pending, None, move |response| {
                later.put(response, is_padded, permit);
            });
        }
    }
}

/// Writes responses as they come.
async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<Box<Outgoing>>,
    limit: Duration,
) {
    while let Some(next) = outgoing.recv().await {
        let written = async {
            writer.write_all(&next.framed).await?;
            writer.flush().await
        };
        match timeout(limit, written).await {
            Ok(Ok(())) => {
                if let Some(back) = next.back {
                    // Who wanted it may have ended.
                    drop(back.send(next.permit));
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
const AHEAD: usize = 16 * 1024;

#[cfg(test)]
mod tests;
