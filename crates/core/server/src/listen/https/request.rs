//! Parsing of the head of a DNS-over-HTTPS request (RFC 8484 §4.1).

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, StatusCode};
use portolan_problems::{Problem, ProblemKind};
use portolan_proto::is_private;

/// The URL path that accepts DNS queries.
pub(crate) const PATH: &str = "/dns-query";

/// The media type of queries and responses.
pub(crate) const DNS_MESSAGE: &str = "application/dns-message";

/// Anyone can send such a request, so this does not make the server unhealthy.
const WRONG_DOH_PATH: ProblemKind = ProblemKind::info("wrong_doh_path");

/// Returns the problem of a private client that sends a DNS query to another path than [`PATH`].
pub(crate) fn wrong_path(head: &Parts, client: IpAddr) -> Option<Problem> {
    let has_query = || {
        let content_type = head.headers.get(CONTENT_TYPE);
        content_type.is_some_and(|value| value == DNS_MESSAGE)
            || head.uri.query().is_some_and(|query| query.contains("dns="))
    };
    (head.uri.path() != PATH && is_private(client) && has_query()).then(|| {
        let title = format!("{client} sends DNS over HTTPS to the wrong path.");
        Problem::new(WRONG_DOH_PATH, format!("URL of {client}"), title)
            .with_detail("Its queries get the status 404.")
            .with_remedy(format!("Let the URL in the client end with {PATH}."))
            .with_lifetime(Duration::from_hours(1))
    })
}

/// Returns the DNS message in the URL of a GET request, or `None` for a POST, whose message is in
/// the body. The error is the HTTP status for an invalid request.
pub(crate) fn message(head: &Parts) -> Result<Option<Vec<u8>>, StatusCode> {
    if head.uri.path() != PATH {
        return Err(StatusCode::NOT_FOUND);
    }
    match head.method {
        Method::GET => {
            let text = head
                .uri
                .query()
                .unwrap_or_default()
                .split('&')
                .find_map(|parameter| parameter.strip_prefix("dns="))
                .ok_or(StatusCode::BAD_REQUEST)?;
            let message = URL_SAFE_NO_PAD
                .decode(text)
                .map_err(|_| StatusCode::BAD_REQUEST)?;
            Ok(Some(message))
        }
        Method::POST => {
            let media = head
                .headers
                .get(CONTENT_TYPE)
                .and_then(|media| media.to_str().ok()?.split(';').next());
            match media {
                Some(media) if media.trim().eq_ignore_ascii_case(DNS_MESSAGE) => Ok(None),
                _ => Err(StatusCode::UNSUPPORTED_MEDIA_TYPE),
            }
        }
        _ => Err(StatusCode::METHOD_NOT_ALLOWED),
    }
}

/// Returns the last address in `X-Forwarded-For`, which the nearest proxy added. Earlier entries
/// come from the client and cannot be trusted.
pub(crate) fn forwarded_for(headers: &HeaderMap) -> Result<Option<SocketAddr>, StatusCode> {
    let Some(list) = headers.get_all("x-forwarded-for").iter().next_back() else {
        return Ok(None);
    };
    let last = list
        .to_str()
        .ok()
        .and_then(|list| list.rsplit(',').next())
        .unwrap_or_default()
        .trim();
    // Falling back to the proxy's address would give an unknown client the proxy's rights.
    let address = last
        .parse::<IpAddr>()
        .or_else(|_| last.parse().map(|address: SocketAddr| address.ip()))
        .map_err(|_| StatusCode::BAD_REQUEST)?;
    Ok(Some(SocketAddr::new(address.to_canonical(), 0)))
}
