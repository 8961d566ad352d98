//! One stream: a query and its response (RFC 9250 §4.2).

use std::sync::Arc;

use portolan_proto::HEADER_LEN;
use portolan_proto::OPTION_TCP_KEEPALIVE;
use quinn::RecvStream;
use quinn::SendStream;
use quinn::VarInt;
use tokio::time::timeout;

use crate::connection::ClientConnection;
use crate::connection::ListenerContext;
use crate::connection::framed;
use crate::connection::has_option;
use crate::connection::padded;
use crate::connections::BufferKind;
use crate::handle::HandleResult;

/// Why a stream or a connection ends (RFC 9250 §4.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DoqErrorCode {
    /// All is well.
    NoError = 0,
    /// There is no response.
    InternalError = 1,
    /// The client has broken the rules.
    ProtocolError = 2,
    /// The client no longer wants the response, or does not take it.
    RequestCancelled = 3,
    /// Others need the room.
    ExcessiveLoad = 4,
}

/// Answers the query of a stream.
pub(super) async fn serve(
    connection: Arc<ClientConnection>,
    quic: quinn::Connection,
    (mut send, receive): (SendStream, RecvStream),
) {
    let code = answer(&connection, &mut send, receive)
        .await
        .err()
        .unwrap_or(DoqErrorCode::NoError);
    let ListenerContext { shared, label, .. } = &*connection.listener;
    let status = format!("{:#x}", code as u8);
    shared
        .families
        .listeners
        .quic
        .with_label_values(&[label, &status])
        .inc();
    match code {
        DoqErrorCode::NoError => {}
        // RFC 9250 §4.3.3.
        DoqErrorCode::ProtocolError => quic.close(code.into(), b""),
        // The stream may have ended already.
        _ => drop(send.reset(code.into())),
    }
}

// === impl Code ===

impl From<DoqErrorCode> for VarInt {
    fn from(code: DoqErrorCode) -> Self {
        (code as u8).into()
    }
}

/// Reads the query, and sends the messages of its response.
async fn answer(
    connection: &ClientConnection,
    send: &mut SendStream,
    receive: RecvStream,
) -> Result<(), DoqErrorCode> {
    let read = timeout(connection.limits.read, read_query(connection, receive)).await;
    let message = read.map_err(|_| DoqErrorCode::ProtocolError)??;
    let is_padded = connection.should_pad(&message);
    connection.await_first_version(&message).await;
    connection.wait_for_buffer_space().await;
    let handled = connection.handle(&message, connection.client);
    drop(message);
    let response = match handled {
        (HandleResult::NoResponse, _) => return Err(DoqErrorCode::InternalError),
        (HandleResult::Respond, response) => response,
        (HandleResult::Resolve(pending), _) => connection
            .resolve(pending)
            .await
            .ok_or(DoqErrorCode::InternalError)?,
        (HandleResult::Transfer(sending), first) => {
            for message in sending
                .begin(first)
                .await
                .ok_or(DoqErrorCode::ExcessiveLoad)?
            {
                write(connection, send, framed(&message)).await?;
            }
            return finish(connection, send).await;
        }
    };
    let response = framed(&padded(response, is_padded));
    let _reservation = connection.reserve(BufferKind::Unsent, STREAM_OVERHEAD + response.len());
    write(connection, send, response).await?;
    finish(connection, send).await
}

/// Reads a stream to its end: one message behind its length.
async fn read_query(
    connection: &ClientConnection,
    mut receive: RecvStream,
) -> Result<Vec<u8>, DoqErrorCode> {
    let mut reservation = connection.reserve(BufferKind::Unfinished, STREAM_OVERHEAD);
    let mut octets = Vec::new();
    let cancelled = |_| DoqErrorCode::RequestCancelled;
    while let Some(chunk) = receive
        .read_chunk(usize::MAX, true)
        .await
        .map_err(cancelled)?
    {
        octets.extend_from_slice(&chunk.bytes);
        reservation.set(STREAM_OVERHEAD + octets.capacity());
        if expected_length(&octets).is_some_and(|length| octets.len() > length) {
            return Err(DoqErrorCode::ProtocolError);
        }
    }
    if expected_length(&octets) != Some(octets.len()) {
        return Err(DoqErrorCode::ProtocolError);
    }
    let message = octets.split_off(2);
    // RFC 9250 §4.2.1: the id is 0; §5.5.2: QUIC has timeouts of its own.
    let is_query = message.len() >= HEADER_LEN && message.starts_with(&[0, 0]);
    if !is_query || has_option(&message, OPTION_TCP_KEEPALIVE) {
        return Err(DoqErrorCode::ProtocolError);
    }
    Ok(message)
}

/// How many octets a stream is to have, once it has said so.
fn expected_length(octets: &[u8]) -> Option<usize> {
    Some(2 + usize::from(u16::from_be_bytes(*octets.first_chunk()?)))
}

/// Sends octets.
async fn write(
    connection: &ClientConnection,
    send: &mut SendStream,
    octets: Vec<u8>,
) -> Result<(), DoqErrorCode> {
    let written = timeout(connection.limits.write, send.write_chunk(octets.into())).await;
    written
        .ok()
        .and_then(Result::ok)
        .ok_or(DoqErrorCode::RequestCancelled)
}

/// Ends a stream, and waits until the client has all of it, or has hung up.
async fn finish(connection: &ClientConnection, send: &mut SendStream) -> Result<(), DoqErrorCode> {
    send.finish().map_err(|_| DoqErrorCode::RequestCancelled)?;
    let taken = timeout(connection.limits.write, send.stopped()).await;
    taken.map(drop).map_err(|_| DoqErrorCode::RequestCancelled)
}

/// What an open stream takes beside its message.
const STREAM_OVERHEAD: usize = 1 << 10;
