//! One stream: a query and its response (RFC 9250 §4.2).

use std::sync::Arc;

use portolan_proto::{HEADER_LEN, OPTION_TCP_KEEPALIVE};
use quinn::{RecvStream, SendStream, VarInt};
use tokio::time::timeout;

use crate::listen::connection::{ClientConnection, ListenerContext, framed, has_option, padded};
use crate::listen::connections::ConnectionBufferKind;
use crate::pipeline::handle::MessageDisposition;

/// The error code with which a DNS-over-QUIC stream or connection is closed (RFC 9250 §4.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DoqErrorCode {
    NoError = 0,
    /// The server has no response to send.
    InternalError = 1,
    /// The client violated the protocol.
    ProtocolError = 2,
    /// The client cancelled the query or is not reading the response.
    RequestCancelled = 3,
    /// The server needs the resources for other clients.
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
    let message = timeout(connection.limits.read, read_query(connection, receive))
        .await
        .map_err(|_| DoqErrorCode::ProtocolError)??;
    let is_padded = connection.should_pad(&message);
    connection.await_zone_version(&message).await;
    connection.wait_for_buffer_space().await;
    let handled = connection.handle(&message, connection.client);
    drop(message);
    let response = match handled {
        (MessageDisposition::NoResponse, _) => return Err(DoqErrorCode::InternalError),
        (MessageDisposition::Respond, response) => response,
        (MessageDisposition::Resolve(pending), _) => connection
            .resolve(pending)
            .await
            .ok_or(DoqErrorCode::InternalError)?,
        (MessageDisposition::Update(update), _) => connection
            .await_update(update)
            .await
            .ok_or(DoqErrorCode::InternalError)?,
        (MessageDisposition::Transfer(sending), first) => {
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
    let _reservation = connection.reserve(
        ConnectionBufferKind::Unsent,
        STREAM_OVERHEAD + response.len(),
    );
    write(connection, send, response).await?;
    finish(connection, send).await
}

/// Reads a stream to its end. It must contain exactly one length-prefixed query.
async fn read_query(
    connection: &ClientConnection,
    mut receive: RecvStream,
) -> Result<Vec<u8>, DoqErrorCode> {
    let mut reservation = connection.reserve(ConnectionBufferKind::Unfinished, STREAM_OVERHEAD);
    let mut octets = Vec::new();
    while let Some(chunk) = receive
        .read_chunk(usize::MAX, true)
        .await
        .map_err(|_| DoqErrorCode::RequestCancelled)?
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

/// Returns the expected length of the stream, including the prefix, once the prefix has arrived.
fn expected_length(octets: &[u8]) -> Option<usize> {
    Some(2 + usize::from(u16::from_be_bytes(*octets.first_chunk()?)))
}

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

/// Finishes a stream and waits until the client has received all of it or has disconnected.
async fn finish(connection: &ClientConnection, send: &mut SendStream) -> Result<(), DoqErrorCode> {
    send.finish().map_err(|_| DoqErrorCode::RequestCancelled)?;
    let taken = timeout(connection.limits.write, send.stopped()).await;
    taken.map(drop).map_err(|_| DoqErrorCode::RequestCancelled)
}

/// The estimated memory overhead of one open stream, in octets.
const STREAM_OVERHEAD: usize = 1 << 10;
