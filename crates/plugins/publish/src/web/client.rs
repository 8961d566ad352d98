//! A JSON client for provider APIs that sends one request at a time, limits response sizes and
//! respects rate limits.
//!
//! A redirect is an error, so that the token is never sent to another address.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::{HeaderMap, Method, Request, StatusCode, header};
use portolan_client::{HttpClient, HttpError, HttpProxy, ServerEndpoint, read_body};
use portolan_runtime::Tasks;
use serde_json::Value;
use tokio::time::Instant;
use tokio_rustls::rustls::ClientConfig;

use crate::error::PublishError;
use crate::secret::ApiToken;
use crate::settings::ApiEndpoint;

/// An HTTP client for the JSON API of one provider.
pub struct ProviderApiClient {
    endpoint: ApiEndpoint,
    token: Option<ApiToken>,
    /// The timeout for one request and its response.
    timeout: Duration,
    /// The tasks that drive the HTTP connections.
    tasks: Tasks,
    /// The TLS configuration, loaded on first use.
    tls: Option<Arc<ClientConfig>>,
    /// The media type of requests and responses.
    pub(super) media_type: &'static str,
    /// Whether HTTP status 500 in response to a POST may mean that the provider refused a record,
    /// rather than an outage.
    pub(super) refuses_with_500: bool,
    /// The end of the pause that the provider imposed with a 429 response.
    blocked_until: Instant,
    /// The end of the voluntary pause taken when the rate limit is nearly used up.
    paused_until: Instant,
    /// Whether the last write was postponed because of `paused_until`.
    has_yielded: bool,
}

/// An HTTP response that is either a success or a refusal of that particular request.
pub(super) struct ProviderApiResponse {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    /// The parsed body, if it is JSON.
    pub(super) body: Option<Value>,
    /// The length of the body, in octets.
    octets: usize,
    /// The status and error messages as human-readable text, with the token redacted.
    pub(super) message: String,
}

/// Maximum size of a response body, and of all pages of a list together.
const MAX_BODY_OCTETS: usize = 64 << 20;

const MAX_LIST_ITEMS: usize = 200_000;

const MAX_PAGES: usize = 1_000;

/// Maximum number of characters shown of a provider's error message.
const MAX_MESSAGE_CHARS: usize = 300;

/// The pause after a 429 response without `Retry-After`.
const DEFAULT_PAUSE: Duration = Duration::from_mins(5);

/// The longest pause that a provider can impose.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// The number of requests in the rate limit that are left for other programs using the account.
const RESERVED_REQUESTS: u64 = 20;

impl ProviderApiClient {
    /// Creates a client without connecting.
    pub fn new(
        endpoint: ApiEndpoint,
        token: Option<ApiToken>,
        timeout: Duration,
        tasks: &Tasks,
    ) -> Self {
        let now = Instant::now();
        Self {
            endpoint,
            token,
            timeout,
            tasks: tasks.clone(),
            tls: None,
            media_type: "application/json",
            refuses_with_500: false,
            blocked_until: now,
            paused_until: now,
            has_yielded: false,
        }
    }

    /// Fails with a rate limit error, ending the synchronization cycle, if the provider's rate
    /// limit is nearly used up. Waiting instead would make the zone listing stale. The next write
    /// is always allowed, so that other programs cannot starve this one.
    pub(super) fn may_write(&mut self) -> Result<(), PublishError> {
        let left = self.paused_until.saturating_duration_since(Instant::now());
        self.has_yielded = !left.is_zero() && !self.has_yielded;
        if self.has_yielded {
            Err(PublishError::RateLimited(left))
        } else {
            Ok(())
        }
    }

    /// Sends a GET request, and fails unless the response is a success.
    pub(super) async fn get(&mut self, path: &str) -> Result<ProviderApiResponse, PublishError> {
        self.send(Method::GET, path, None).await?.success()
    }

    /// Fetches all pages of a list. `path` must already have a query string. `open` extracts a
    /// page's items and the total count, and `read` converts one item.
    pub(super) async fn pages<T>(
        &mut self,
        path: &str,
        open: impl Fn(ProviderApiResponse) -> Result<(Value, Option<u64>), PublishError>,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Result<Vec<T>, PublishError> {
        let mut all = Vec::new();
        let mut count = 0;
        let mut octets = 0;
        let mut first = None;
        for page in 1..=MAX_PAGES {
            let answer = self
                .send(Method::GET, &format!("{path}&page={page}"), None)
                .await?;
            octets += answer.octets;
            let (Value::Array(items), Some(total)) = open(answer)? else {
                return Err(PublishError::NoApi(
                    "with something other than a list and its total count".to_owned(),
                ));
            };
            count += items.len();
            if octets > MAX_BODY_OCTETS || count > MAX_LIST_ITEMS {
                break;
            }
            all.extend(items.iter().filter_map(&read));
            let is_same = *first.get_or_insert(total) == total;
            if is_same && count as u64 == total {
                return Ok(all);
            }
            if !is_same || items.is_empty() || count as u64 > total {
                return Err(PublishError::Incomplete);
            }
        }
        Err(PublishError::Malformed("the list is too long"))
    }

    /// Sends a request. Errors that would affect any request, such as a bad token, are returned as
    /// `Err`.
    pub(super) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<ProviderApiResponse, PublishError> {
        let left = self.blocked_until.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            return Err(PublishError::RateLimited(left));
        }
        if method == Method::GET {
            tokio::time::sleep_until(self.paused_until).await;
        }
        let is_post = method == Method::POST;
        let address = self.address()?;
        let exchange = Box::pin(self.exchange(address, method, path, body));
        let answer = tokio::time::timeout(self.timeout, exchange)
            .await
            .map_err(|_| PublishError::Timeout(self.endpoint.server.to_string(), self.timeout))?
            .map_err(|error| self.failure(error))?;
        let now = Instant::now();
        if let Some(pause) = answer.header("ratelimit").and_then(pause) {
            self.paused_until = now + pause;
        }
        match answer.status.as_u16() {
            401 | 403 if self.token.is_none() => Err(PublishError::NoApi(answer.message)),
            401 => Err(self.reload_token(PublishError::Token(answer.message)).await),
            // Cloudflare also uses this code for a missing permission, with the message
            // "Unauthorized".
            403 if answer.has_code(&[9109]) && !answer.message.contains("Unauthorized") => {
                Err(self.reload_token(PublishError::Token(answer.message)).await)
            }
            403 => Err(self
                .reload_token(PublishError::Forbidden(answer.message))
                .await),
            // Cloudflare's code for a malformed token.
            400 if answer.has_code(&[6003]) => {
                Err(self.reload_token(PublishError::Token(answer.message)).await)
            }
            429 => {
                let pause = answer
                    .header("retry-after")
                    .and_then(|it| it.parse().ok())
                    .map_or(DEFAULT_PAUSE, Duration::from_secs)
                    .min(MAX_PAUSE);
                self.blocked_until = now + pause;
                Err(PublishError::RateLimited(pause))
            }
            // Following it would hand the token to another server.
            300..400 => Err(PublishError::NoApi(answer.message)),
            500 if is_post && self.refuses_with_500 => Ok(answer),
            408 | 500.. => Err(PublishError::Status(answer.message)),
            _ => Ok(answer),
        }
    }

    /// Returns the address to connect to, loading the TLS configuration on first use.
    fn address(&mut self) -> Result<ServerEndpoint, PublishError> {
        if self.endpoint.is_encrypted && self.tls.is_none() {
            self.tls = Some(Arc::new(crate::tls::tls_config(None)?));
        }
        let server = self.endpoint.server.clone();
        Ok(match &self.tls {
            Some(tls) => ServerEndpoint::Tls(server, Arc::clone(tls)),
            None => ServerEndpoint::Tcp(server),
        })
    }

    /// Performs one request on a new connection, which is closed afterwards or on cancellation.
    async fn exchange(
        &self,
        address: ServerEndpoint,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<ProviderApiResponse, HttpError> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.endpoint.path))
            .header(
                header::USER_AGENT,
                concat!("portolan/", env!("CARGO_PKG_VERSION")),
            )
            .header(header::ACCEPT, self.media_type);
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, self.media_type);
        }
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.secret));
        }
        let request = request.body(body.map(Value::to_string).unwrap_or_default())?;
        let proxy = if self.endpoint.is_encrypted {
            HttpProxy::from_environment(&self.endpoint.server)?
        } else {
            None
        };
        let end = self.tasks.detached();
        let client = HttpClient::new(address, &end).with_proxy(proxy);
        let _end = end.cancel_on_drop();
        let (head, body) = client.send(request).await?.into_parts();
        let octets = read_body(body, MAX_BODY_OCTETS).await?;
        let body = parse(&octets);
        let mut message = head.status.to_string();
        match &body {
            Some(body) => append_reasons(body, &mut message),
            None if octets.is_empty() || octets.len() > MAX_MESSAGE_CHARS => {}
            None => message = format!("{message}: {}", String::from_utf8_lossy(&octets).trim()),
        }
        if let Some(token) = &self.token {
            message = message.replace(&token.secret, "(token)");
        }
        let message = message
            .chars()
            .filter(|c| !c.is_control())
            .take(MAX_MESSAGE_CHARS);
        Ok(ProviderApiResponse {
            status: head.status,
            headers: head.headers,
            body,
            octets: octets.len(),
            message: message.collect(),
        })
    }

    /// Converts a transport error into a publishing error.
    fn failure(&self, error: HttpError) -> PublishError {
        match error {
            HttpError::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
                PublishError::Tls(error.to_string())
            }
            HttpError::Io(error) => PublishError::Unreachable {
                server: self.endpoint.server.to_string(),
                error,
            },
            HttpError::Proxy(error) => PublishError::Proxy(error),
            HttpError::BodyTooLarge(_) => PublishError::Malformed("it is too long"),
            other => PublishError::Io(io::Error::other(other)),
        }
    }

    /// Reloads the token in case it has been rotated, and returns `failure` unchanged.
    async fn reload_token(&mut self, failure: PublishError) -> PublishError {
        if let Some(token) = &mut self.token {
            let old = token.clone();
            if let Ok(Some(secret)) = tokio::task::spawn_blocking(move || old.read_again()).await {
                token.secret = secret;
            }
        }
        failure
    }
}

impl ProviderApiResponse {
    /// Returns the response if its status is a success, and an error otherwise.
    pub(super) fn success(self) -> Result<Self, PublishError> {
        if self.status.is_success() {
            Ok(self)
        } else {
            Err(PublishError::NoApi(self.message))
        }
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the value at a JSON pointer in the body, or null if there is none.
    pub(super) fn at(&self, pointer: &str) -> &Value {
        self.body
            .as_ref()
            .and_then(|body| body.pointer(pointer))
            .unwrap_or(&Value::Null)
    }

    /// Returns whether the first error in the body has one of these codes.
    pub(super) fn has_code(&self, codes: &[u64]) -> bool {
        self.at("/errors/0/code")
            .as_u64()
            .is_some_and(|code| codes.contains(&code))
    }
}

/// Parses JSON, unless it has so many elements that the tree would be far larger than the text.
fn parse(octets: &[u8]) -> Option<Value> {
    let count = |signs: &[u8]| octets.iter().filter(|it| signs.contains(it)).count();
    let is_modest = count(b"{") <= MAX_LIST_ITEMS && count(b",[") <= 5 * MAX_LIST_ITEMS;
    is_modest.then(|| serde_json::from_slice(octets).ok())?
}

/// Appends the messages of a JSON error and of its first nested error.
fn append_reasons(error: &Value, message: &mut String) {
    for text in ["message", "description"]
        .iter()
        .filter_map(|key| error[key].as_str())
    {
        message.push_str(": ");
        message.push_str(text);
    }
    for inner in ["errors", "error_chain"]
        .iter()
        .filter_map(|key| error[key].get(0))
    {
        append_reasons(inner, message);
    }
}

/// Returns the pause required by a `RateLimit` header such as `"default";r=5;t=30` (requests left,
/// seconds), or `None` if enough requests are left.
fn pause(field: &str) -> Option<Duration> {
    let number = |key: &str| {
        field
            .split([';', ','])
            .find_map(|it| it.trim().strip_prefix(key)?.parse::<u64>().ok())
    };
    let pause = Duration::from_secs(number("t=")?).min(DEFAULT_PAUSE);
    (number("r=")? < RESERVED_REQUESTS).then_some(pause)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn nothing_is_sent_until_retry_after_has_passed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server =
            portolan_client::HostPort::parse(&listener.local_addr().unwrap().to_string(), 0)
                .unwrap();
        let endpoint = ApiEndpoint {
            server,
            is_encrypted: false,
            path: String::new(),
        };
        let mut client = ProviderApiClient::new(endpoint, None, DEFAULT_PAUSE, &Tasks::default());
        let refuse = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            let answer = b"HTTP/1.1 429 Slow\r\nRetry-After: 300\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(answer).await.unwrap();
            stream
        };
        drop(tokio::join!(client.get("/"), refuse));
        tokio::time::pause();
        for is_limited in [true, false] {
            tokio::time::advance(Duration::from_secs(if is_limited { 290 } else { 11 })).await;
            assert_eq!(
                matches!(client.get("/").await, Err(PublishError::RateLimited(_))),
                is_limited
            );
        }
    }

    #[test]
    fn requests_wait_when_few_are_left() {
        assert_eq!(pause("\"default\";r=50;t=30"), None);
        assert_eq!(
            pause("\"default\";r=19;t=30"),
            Some(Duration::from_secs(30))
        );
        assert_eq!(pause("r=0;t=18446744073709551615"), Some(DEFAULT_PAUSE));
    }

    #[test]
    fn json_with_too_many_elements_is_not_parsed() {
        let list = |count| format!("[{}0]", "{},".repeat(count));
        assert!(parse(list(10).as_bytes()).is_some());
        assert!(parse(list(MAX_LIST_ITEMS + 1).as_bytes()).is_none());
    }
}
