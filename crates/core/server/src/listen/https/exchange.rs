//! Handling of one DNS-over-HTTPS request (RFC 8484 §4).

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use portolan_proto::{Query, QueryReadError, Rcode, Rtype, Section, scan_records};
use tokio::time::timeout;

use super::request;
use crate::clock::now;
use crate::listen::connection::{ClientConnection, ListenerContext, padded};
use crate::listen::connections::{BufferReservation, ConnectionBufferKind};
use crate::pipeline::handle::MessageDisposition;

/// An HTTP response body that counts toward its connection's unsent bytes until hyper drops it.
struct UnsentResponseBody {
    octets: Vec<u8>,
    _reservation: BufferReservation,
}

/// A request whose head has been read.
pub(super) struct QueryRequest {
    client: SocketAddr,
    /// The DNS message of a GET request, `None` for a POST, or the status for an invalid request.
    in_url: Result<Option<Vec<u8>>, StatusCode>,
    body: Incoming,
}

/// Takes what the answer needs from the head of a request, and frees the rest. No memory limit would cover
/// it while the request waits, and it would be copied with each move of the future.
pub(super) fn read_head(
    connection: &ClientConnection,
    request: Request<Incoming>,
) -> Result<QueryRequest, StatusCode> {
    let (head, body) = request.into_parts();
    let client = client(connection, &head.headers)?;
    if let Some(problem) = request::wrong_path(&head, client.ip()) {
        let failures = &connection.listener.shared.client_failures;
        failures.on_failure(problem, now());
    }
    Ok(QueryRequest {
        client,
        in_url: request::message(&head),
        body,
    })
}

/// Returns the HTTP response for the result of a request, and counts its status code.
pub(super) fn respond(
    connection: &ClientConnection,
    result: Result<Vec<u8>, StatusCode>,
) -> Response<Full<Bytes>> {
    let response = match result {
        Ok(octets) => success(connection, octets),
        Err(status) => failure(connection, status),
    };
    let ListenerContext { shared, label, .. } = &*connection.listener;
    let responses = &shared.families.listeners.https;
    responses
        .with_label_values(&[label, response.status().as_str()])
        .inc();
    response
}

impl AsRef<[u8]> for UnsentResponseBody {
    fn as_ref(&self) -> &[u8] {
        &self.octets
    }
}

/// Returns the DNS response to the query in a request, or the HTTP status of the error.
pub(super) async fn answer(
    connection: &ClientConnection,
    request: Result<QueryRequest, StatusCode>,
) -> Result<Vec<u8>, StatusCode> {
    let QueryRequest {
        client,
        in_url,
        body,
    } = request?;
    let in_url_octets = in_url.iter().flatten().map(Vec::len).sum();
    let reservation = connection.reserve(ConnectionBufferKind::Unfinished, in_url_octets);
    // Read the body before rejecting the request, because some clients treat a reset stream as a
    // failure.
    let body = if body.is_end_stream() {
        Vec::new()
    } else {
        timeout(connection.limits.read, read_body(connection, body))
            .await
            .map_err(|_| StatusCode::REQUEST_TIMEOUT)??
    };
    let message = in_url?.unwrap_or(body);
    if let Err(
        QueryReadError::Ignore
        | QueryReadError::Answer {
            rcode: Rcode::FORMERR,
            ..
        },
    ) = Query::read(&message)
    {
        connection.listener.shared.families.malformed.inc();
        return Err(StatusCode::BAD_REQUEST);
    }
    connection.wait_for_buffer_space().await;
    let is_padded = connection.should_pad(&message);
    let handled = connection.handle(&message, client);
    drop((message, reservation));
    let response = match handled {
        (MessageDisposition::Respond, response) => Some(response),
        (MessageDisposition::Resolve(pending), _) => connection.resolve(pending).await,
        (MessageDisposition::Update(update), _) => connection.await_update(update).await,
        (MessageDisposition::NoResponse | MessageDisposition::Transfer(_), _) => None,
    };
    response
        .map(|response| padded(response, is_padded))
        .ok_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Returns the client's address: the one in `X-Forwarded-For` if the sender is a trusted proxy, and
/// otherwise the sender's.
fn client(connection: &ClientConnection, headers: &HeaderMap) -> Result<SocketAddr, StatusCode> {
    let sender = connection.client;
    let Some(proxies) = &connection.settings.proxies else {
        return Ok(sender);
    };
    let forwarded = request::forwarded_for(headers);
    if proxies.trusts(sender.ip()) {
        return Ok(forwarded?.unwrap_or(sender));
    }
    if forwarded != Ok(None) {
        connection
            .listener
            .shared
            .families
            .listeners
            .headers_refused
            .inc();
        tracing::debug!(%sender, "ignoring X-Forwarded-For: proxyproto does not allow the sender");
    }
    Ok(sender)
}

/// Reads a request body, failing if it exceeds the maximum size of a DNS message.
async fn read_body(
    connection: &ClientConnection,
    mut body: Incoming,
) -> Result<Vec<u8>, StatusCode> {
    let mut reservation = connection.reserve(ConnectionBufferKind::Unfinished, STREAM_OVERHEAD);
    let mut message = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| StatusCode::BAD_REQUEST)?;
        let data = frame.into_data().unwrap_or_default();
        if message.len() + data.len() > usize::from(u16::MAX) {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        message.extend_from_slice(&data);
        reservation.set(STREAM_OVERHEAD + message.capacity());
    }
    Ok(message)
}

/// Wraps a DNS response in a 200 response, regardless of its response code (RFC 8484 §4.2.1).
fn success(connection: &ClientConnection, octets: Vec<u8>) -> Response<Full<Bytes>> {
    let max_age = HeaderValue::try_from(format!("max-age={}", freshness(&octets)));
    let mut response = tracked_response(connection, octets);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(request::DNS_MESSAGE));
    headers.insert(
        CACHE_CONTROL,
        max_age.expect("letters and digits are a value"),
    );
    response
}

/// Builds an error response with a plain-text explanation, which also helps users who open the URL
/// in a browser.
fn failure(connection: &ClientConnection, status: StatusCode) -> Response<Full<Bytes>> {
    let text = match status {
        StatusCode::NOT_FOUND => "send DNS queries to /dns-query\n",
        StatusCode::INTERNAL_SERVER_ERROR => "the server gives no response to this query\n",
        _ => "expected a DNS query: GET with ?dns=BASE64URL, or POST of application/dns-message\n",
    };
    let mut response = tracked_response(connection, text.into());
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    if status == StatusCode::METHOD_NOT_ALLOWED {
        headers.insert(ALLOW, HeaderValue::from_static("GET, POST"));
    }
    response
}

/// Builds an HTTP response whose body counts toward the connection's buffer limit until it is sent.
fn tracked_response(connection: &ClientConnection, octets: Vec<u8>) -> Response<Full<Bytes>> {
    let _reservation = connection.reserve(
        ConnectionBufferKind::Unsent,
        STREAM_OVERHEAD + octets.capacity(),
    );
    Response::new(Full::new(Bytes::from_owner(UnsentResponseBody {
        octets,
        _reservation,
    })))
}

/// Returns the number of seconds for which a response may be cached: its lowest TTL, and for a
/// negative response at most the SOA MINIMUM (RFC 8484 §5.1).
fn freshness(response: &[u8]) -> u32 {
    scan_records(response)
        // The TTL field of an OPT record holds flags.
        .filter(|record| record.rtype != Rtype::OPT)
        .map(|record| match record.soa_minimum() {
            Some(minimum) if record.section == Section::Authority => record.ttl.min(minimum),
            _ => record.ttl,
        })
        .min()
        .unwrap_or(0)
}

/// The estimated memory overhead of one HTTP stream, in octets.
const STREAM_OVERHEAD: usize = 2 << 10;
