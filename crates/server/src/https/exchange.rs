//! From a request to its response (RFC 8484 §4).

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use http_body_util::Full;
use hyper::HeaderMap;
use hyper::Request;
use hyper::Response;
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::ALLOW;
use hyper::header::CACHE_CONTROL;
use hyper::header::CONTENT_TYPE;
use hyper::header::HeaderValue;
use portolan_proto::Message;
use portolan_proto::Query;
use portolan_proto::QueryReadError;
use portolan_proto::Rcode;
use portolan_proto::Section;
use tokio::time::timeout;

use super::request;
use crate::connection::ClientConnection;
use crate::connection::ListenerContext;
use crate::connection::padded;
use crate::connections::BufferKind;
use crate::connections::BufferReservation;
use crate::handle::HandleResult;

/// A response that counts as unsent until hyper lets go of it.
struct UnsentBody {
    /// The message.
    octets: Vec<u8>,
    /// Counts it.
    _reservation: BufferReservation,
}

/// Answers a request.
pub(super) async fn respond(
    connection: &ClientConnection,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let response = match answer(connection, request).await {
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

// === impl Unsent ===

impl AsRef<[u8]> for UnsentBody {
    fn as_ref(&self) -> &[u8] {
        &self.octets
    }
}

/// The response to the query in a request.
async fn answer(
    connection: &ClientConnection,
    request: Request<Incoming>,
) -> Result<Vec<u8>, StatusCode> {
    let (head, body) = request.into_parts();
    let in_url = request::message(&head);
    let client = client(connection, &head.headers)?;
    // No bound counts it while the body or an upstream is waited for.
    drop(head);
    let in_url_octets = in_url.iter().flatten().map(Vec::len).sum();
    let reservation = connection.reserve(BufferKind::Unfinished, in_url_octets);
    // Read before any refusal: some clients take a stream that is reset for a failure.
    let body = timeout(connection.limits.read, read_body(connection, body)).await;
    let body = body.map_err(|_| StatusCode::REQUEST_TIMEOUT)??;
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
        (HandleResult::Respond, response) => Some(response),
        (HandleResult::Resolve(pending), _) => connection.resolve(pending).await,
        (HandleResult::NoResponse | HandleResult::Transfer(_), _) => None,
    };
    let response = response.ok_or(StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(padded(response, is_padded))
}

/// Who asks: the sender, or whom it tells of if it is a proxy.
fn client(connection: &ClientConnection, headers: &HeaderMap) -> Result<SocketAddr, StatusCode> {
    let sender = connection.client;
    let Some(proxies) = &connection.settings.proxies else {
        return Ok(sender);
    };
    let forwarded = request::forwarded_for(headers);
    if proxies.allowed.contains(sender.ip()) {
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

/// Reads a body as long as a message at most.
async fn read_body(
    connection: &ClientConnection,
    mut body: Incoming,
) -> Result<Vec<u8>, StatusCode> {
    let mut reservation = connection.reserve(BufferKind::Unfinished, STREAM_OVERHEAD);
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

/// A response with a message, whatever its code (RFC 8484 §4.2.1).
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

/// A response that says what is wrong, also to whoever has typed the URL into a browser.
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

/// A response with a body that is counted.
fn tracked_response(connection: &ClientConnection, octets: Vec<u8>) -> Response<Full<Bytes>> {
    let _reservation = connection.reserve(BufferKind::Unsent, STREAM_OVERHEAD + octets.capacity());
    Response::new(Full::new(Bytes::from_owner(UnsentBody {
        octets,
        _reservation,
    })))
}

/// Seconds for which a response may be kept: its lowest TTL, and for a denial no more than
/// the MINIMUM of its SOA (RFC 8484 §5.1).
fn freshness(response: &[u8]) -> u32 {
    let Ok(message) = Message::parse(response.to_vec()) else {
        return 0;
    };
    let ttls = message.records().map(|record| match record.soa_minimum() {
        Some(minimum) if record.section == Section::Authority => record.ttl.min(minimum),
        _ => record.ttl,
    });
    ttls.min().unwrap_or(0)
}

/// What a stream takes beside its message.
const STREAM_OVERHEAD: usize = 2 << 10;
