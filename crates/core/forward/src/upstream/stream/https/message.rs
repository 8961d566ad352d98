//! The HTTP mapping of DNS messages (RFC 8484 §4): the URI, the encoding and the validation of
//! responses.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use h2::RecvStream;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri, header};
use tokio_rustls::rustls::pki_types::ServerName;

use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::stream::large_responses::ResponseMemoryBudget;
use crate::{DohMethod, DohPath};

/// Media type of DNS messages (RFC 8484 §6).
const MEDIA_TYPE: &str = "application/dns-message";

/// Maximum size of a response body, which is that of a DNS message.
const MAX_MESSAGE: usize = 65_535;

/// The URI that queries are sent to, and the method.
#[derive(Debug)]
pub(super) struct DohEndpoint {
    method: DohMethod,
    /// The URI, or the reason why it is invalid.
    uri: Result<Uri, ExchangeStepError>,
}

/// The body of a response, which opens the flow control windows as it is read.
pub(super) struct ResponseBody {
    stream: RecvStream,
    /// The announced length, which the stream enforces.
    length: Option<u64>,
}

impl DohEndpoint {
    pub(super) fn new(
        server_name: &ServerName<'_>,
        port: u16,
        path: &DohPath,
        method: DohMethod,
    ) -> Self {
        Self {
            method,
            uri: parse_uri(uri(server_name, port, path)),
        }
    }

    /// Builds the HTTP request for a query.
    pub(super) fn request(&self, query: Vec<u8>) -> Result<Request<Bytes>, ExchangeStepError> {
        let uri = self.uri.clone()?;
        let media_type = const { HeaderValue::from_static(MEDIA_TYPE) };
        let request = Request::builder().header(header::ACCEPT, media_type.clone());
        let request = match self.method {
            DohMethod::Post => request
                .method(Method::POST)
                .uri(uri)
                .header(header::CONTENT_TYPE, media_type)
                .header(header::CONTENT_LENGTH, query.len())
                .body(query.into()),
            DohMethod::Get => request
                .method(Method::GET)
                .uri(parse_uri(format!("{uri}?dns={}", base64url(&query)))?)
                .body(Bytes::new()),
        };
        request.map_err(|error| http_error(error.to_string()))
    }
}

impl ResponseBody {
    pub(super) fn of(response: Response<RecvStream>) -> Self {
        let length = response
            .headers()
            .get(header::CONTENT_LENGTH)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        Self {
            stream: response.into_body(),
            length,
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(data) = ready!(self.stream.poll_data(context)?) else {
            return Poll::Ready(None);
        };
        self.stream.flow_control().release_capacity(data.len())?;
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn size_hint(&self) -> SizeHint {
        self.length.map(SizeHint::with_exact).unwrap_or_default()
    }
}

fn parse_uri(text: String) -> Result<Uri, ExchangeStepError> {
    Uri::try_from(text).map_err(|error| http_error(error.to_string()))
}

/// Builds the URI for queries to a server.
fn uri(server_name: &ServerName<'_>, port: u16, path: &DohPath) -> String {
    let path = path.as_str();
    let host = match server_name {
        ServerName::IpAddress(address) => match std::net::IpAddr::from(*address) {
            std::net::IpAddr::V4(address) => address.to_string(),
            std::net::IpAddr::V6(address) => format!("[{address}]"),
        },
        name => name.to_str().into_owned(),
    };
    if port == 443 {
        format!("https://{host}{path}")
    } else {
        format!("https://{host}:{port}{path}")
    }
}

/// Reads a response body, first reserving memory if it is large. A body of unknown length is
/// assumed to have the maximum size.
pub(super) async fn read_body<B>(
    body: B,
    memory: &'static ResponseMemoryBudget,
) -> Result<Vec<u8>, ExchangeStepError>
where
    B: Body<Data = Bytes>,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let length = body
        .size_hint()
        .upper()
        .and_then(|length| u16::try_from(length).ok());
    let reading = Limited::new(body, MAX_MESSAGE).collect();
    // From here on the message is processed without waiting, so the reservation can be released.
    let (body, _reservation) = memory.read(length.unwrap_or(u16::MAX), reading).await;
    let body = body.map_err(|error| match error.downcast_ref() {
        Some(error) => super::request_error(error),
        None => http_error(error.to_string()),
    })?;
    Ok(body.to_bytes().into())
}

/// Checks that an HTTP response has status 200 and the DNS media type.
pub(super) fn check(response: &Response<RecvStream>) -> Result<(), ExchangeStepError> {
    if response.status() != StatusCode::OK {
        return Err(http_error(format!("status {}", response.status())));
    }
    let media_type = response
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.split(';').next())
        .map(str::trim);
    match media_type {
        Some(found) if found.eq_ignore_ascii_case(MEDIA_TYPE) => Ok(()),
        found => Err(http_error(format!("content type {found:?}"))),
    }
}

/// Returns the seconds that a response spent in HTTP caches (RFC 9111 §5.1).
pub(super) fn age(headers: &HeaderMap) -> u32 {
    let value = headers
        .get(header::AGE)
        .and_then(|value| value.to_str().ok())
        .map(str::trim);
    value.map_or(0, |value| match value.parse() {
        Ok(age) => age,
        // RFC 9111 §1.2.2: a value that overflows is treated as the maximum.
        Err(_) if value.bytes().all(|octet| octet.is_ascii_digit()) && !value.is_empty() => {
            u32::MAX
        }
        Err(_) => 0,
    })
}

pub(super) fn http_error(reason: String) -> ExchangeStepError {
    ExchangeStepError::new(
        UpstreamExchangeStep::Read,
        ExchangeErrorKind::Http(reason.into()),
    )
}

/// Encodes in URL-safe base64 without padding (RFC 4648 §5, RFC 8484 §6).
fn base64url(octets: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(octets)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http_body_util::Full;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_response_is_read_once_there_is_memory() {
        let memory: &'static ResponseMemoryBudget =
            Box::leak(Box::new(ResponseMemoryBudget::new(70_000)));
        let body = |length| Full::new(Bytes::from(vec![7; length]));
        let (_, taken) = memory.read(10_000, std::future::ready(())).await;
        for length in [0, 4_095, 60_000] {
            let octets = read_body(body(length), memory).await.unwrap();
            assert_eq!(octets, vec![7; length]);
        }
        assert_eq!(memory.free(), 60_000, "what was read leaves its memory");
        let wait = Duration::from_secs(9);
        let read = timeout(wait, read_body(body(60_001), memory)).await;
        read.unwrap_err();
        let unknown = || UnsizedBody(body(100));
        let read = timeout(wait, read_body(unknown(), memory)).await;
        read.unwrap_err();
        drop(taken);
        for octets in [
            read_body(unknown(), memory).await.unwrap(),
            read_body(body(100), memory).await.unwrap(),
        ] {
            assert_eq!(octets, [7; 100]);
        }
        // A body that is longer than a DNS message is rejected.
        read_body(body(65_536), memory).await.unwrap_err();
        assert_eq!(memory.free(), 70_000);
    }

    /// A response body that does not announce its length.
    struct UnsizedBody(Full<Bytes>);

    impl Body for UnsizedBody {
        type Data = Bytes;
        type Error = !;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
            Pin::new(&mut self.0).poll_frame(context)
        }
    }

    #[test]
    fn base64url_matches_the_rfc_examples() {
        // RFC 8484 §4.1.1: the query for www.example.com.
        let query = b"\0\0\x01\0\0\x01\0\0\0\0\0\0\x03www\x07example\x03com\0\0\x01\0\x01";
        assert_eq!(
            base64url(query),
            "AAABAAABAAAAAAAAA3d3dwdleGFtcGxlA2NvbQAAAQAB"
        );
        for (octets, text) in [(&b"f"[..], "Zg"), (b"fo", "Zm8"), (b"\xff\xfe", "__4")] {
            assert_eq!(base64url(octets), text);
        }
    }

    #[test]
    fn the_query_uri_follows_rfc_8484() {
        for (name, port, expected) in [
            ("dns.example", 443, "https://dns.example/dns-query"),
            ("dns.example", 8443, "https://dns.example:8443/dns-query"),
            ("192.0.2.53", 443, "https://192.0.2.53/dns-query"),
            ("2001:db8::53", 443, "https://[2001:db8::53]/dns-query"),
        ] {
            let name = ServerName::try_from(name).unwrap();
            assert_eq!(uri(&name, port, &DohPath::default()), expected);
        }
    }
}
