//! Requests in JSON: one at a time, bounded, and none while the provider wants a pause.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::Method;
use hyper::Request;
use hyper::StatusCode;
use hyper::header;
use portolan_transport::HostPort;
use portolan_transport::HttpClient;
use portolan_transport::HttpError;
use portolan_transport::ServerEndpoint;
use portolan_transport::read_body;
use serde_json::Value;
use tokio::time::Instant;
use tokio_rustls::rustls::ClientConfig;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::error::PublishError;

/// Sends requests to one provider.
pub struct ApiClient {
    /// Where to.
    endpoint: ApiEndpoint,
    /// Who we are there.
    token: Option<ApiToken>,
    /// How long an exchange may take.
    timeout: Duration,
    /// Where connections run.
    tasks: TaskTracker,
    /// Whom it trusts, once that has been read.
    tls: Option<Arc<ClientConfig>>,
    /// The media type of requests and answers.
    pub(super) media_type: &'static str,
    /// Whether 500 in response to a POST may be the refusal of a record.
    pub(super) refuses_with_500: bool,
    /// Until when the provider refuses requests.
    blocked_until: Instant,
    /// Until when requests wait, because few are left.
    paused_until: Instant,
    /// Whether the last write was put off for that.
    has_yielded: bool,
}

/// Where an API is.
#[derive(Clone, Debug)]
pub struct ApiEndpoint {
    /// The server.
    pub server: HostPort,
    /// Whether it is spoken to over TLS.
    pub is_encrypted: bool,
    /// What all paths begin with, without a final slash.
    pub path: String,
}

/// A bearer token. It cannot be printed.
pub struct ApiToken {
    /// The secret.
    pub secret: String,
    /// Reads it again, where it is kept in a file.
    pub reread: Arc<dyn Fn() -> Option<String> + Send + Sync>,
}

/// A success, or a refusal of what was asked.
pub(super) struct ApiResponse {
    /// Its status.
    pub(super) status: StatusCode,
    /// Its header fields.
    headers: HeaderMap,
    /// Its body, if that is JSON.
    pub(super) body: Option<Value>,
    /// The length of the body.
    octets: usize,
    /// Status and reasons for people, without the token.
    pub(super) message: String,
}

/// Most octets of a body, and of all pages of a list.
const MAX_BODY_OCTETS: usize = 64 << 20;

/// Most items of a list.
const MAX_LIST_ITEMS: usize = 200_000;

/// Most pages of a list.
const MAX_PAGES: usize = 1_000;

/// Most characters of a provider's message that are shown.
const MAX_MESSAGE_CHARS: usize = 300;

/// How long nothing is sent after a 429 that does not say how long.
const DEFAULT_PAUSE: Duration = Duration::from_mins(5);

/// The longest pause that a provider can ask for.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// So many requests are left to the other programs of an account.
const RESERVED_REQUESTS: u64 = 20;

// === impl Client ===

impl ApiClient {
    /// Nothing is sent yet.
    pub fn new(
        endpoint: ApiEndpoint,
        token: Option<ApiToken>,
        timeout: Duration,
        tasks: &TaskTracker,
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

    /// Ends the cycle before a write if few requests are left: after the pause its listing
    /// would be old. The next write goes, or other programs could starve this one.
    pub(super) fn may_write(&mut self) -> Result<(), PublishError> {
        let left = self.paused_until.saturating_duration_since(Instant::now());
        self.has_yielded = !left.is_zero() && !self.has_yielded;
        match self.has_yielded {
            true => Err(PublishError::RateLimited(left)),
            false => Ok(()),
        }
    }

    /// Asks for something that has to be there.
    pub(super) async fn get(&mut self, path: &str) -> Result<ApiResponse, PublishError> {
        self.send(Method::GET, path, None).await?.success()
    }

    /// Reads all pages of a list whose `path` has a query. `open` gives the items of a page
    /// and the number of all; `read` makes something of an item.
    pub(super) async fn pages<T>(
        &mut self,
        path: &str,
        open: impl Fn(ApiResponse) -> Result<(Value, Option<u64>), PublishError>,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Result<Vec<T>, PublishError> {
        let (mut all, mut count, mut octets, mut first) = (Vec::new(), 0, 0, None);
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

    /// Sends a request. What would happen to any other one as well is a failure.
    pub(super) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<ApiResponse, PublishError> {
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
        let answer = tokio::time::timeout(self.timeout, exchange).await;
        let answer = answer
            .map_err(|_| PublishError::Timeout(self.endpoint.server.to_string(), self.timeout))?;
        let answer = answer.map_err(|error| self.failure(error))?;
        let now = Instant::now();
        if let Some(pause) = answer.header("ratelimit").and_then(pause) {
            self.paused_until = now + pause;
        }
        match answer.status.as_u16() {
            401 | 403 if self.token.is_none() => Err(PublishError::NoApi(answer.message)),
            401 => Err(self.reload_token(PublishError::Token(answer.message)).await),
            // Cloudflare has this code for a missing right too, and says "Unauthorized" then.
            403 if answer.has_code(&[9109]) && !answer.message.contains("Unauthorized") => {
                Err(self.reload_token(PublishError::Token(answer.message)).await)
            }
            403 => Err(self
                .reload_token(PublishError::Forbidden(answer.message))
                .await),
            // Cloudflare's word for a token that does not look like one.
            400 if answer.has_code(&[6003]) => {
                Err(self.reload_token(PublishError::Token(answer.message)).await)
            }
            429 => {
                let seconds = answer.header("retry-after").and_then(|it| it.parse().ok());
                let pause = seconds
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

    /// Where connections go.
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

    /// One request and its answer. The connection ends with it, also if it is cancelled.
    async fn exchange(
        &self,
        address: ServerEndpoint,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<ApiResponse, HttpError> {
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
        let end = CancellationToken::new();
        let client = HttpClient::new(address, &self.tasks, &end);
        let _end = end.drop_guard();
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
        Ok(ApiResponse {
            status: head.status,
            headers: head.headers,
            body,
            octets: octets.len(),
            message: message.collect(),
        })
    }

    /// Why there is no answer.
    fn failure(&self, error: HttpError) -> PublishError {
        match error {
            HttpError::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
                PublishError::Tls(error.to_string())
            }
            HttpError::Io(error) => PublishError::Unreachable {
                server: self.endpoint.server.to_string(),
                error,
            },
            HttpError::BodyTooLarge(_) => PublishError::Malformed("it is too long"),
            other => PublishError::Io(io::Error::other(other)),
        }
    }

    /// Looks whether the token has been replaced, after a `failure` that may be its fault.
    async fn reload_token(&mut self, failure: PublishError) -> PublishError {
        if let Some(token) = &mut self.token {
            let reread = Arc::clone(&token.reread);
            if let Ok(Some(secret)) = tokio::task::spawn_blocking(move || reread()).await {
                token.secret = secret;
            }
        }
        failure
    }
}

// === impl Answer ===

impl ApiResponse {
    /// The answer, if it is a success.
    pub(super) fn success(self) -> Result<Self, PublishError> {
        match self.status.is_success() {
            true => Ok(self),
            false => Err(PublishError::NoApi(self.message)),
        }
    }

    /// A header field.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// What a JSON pointer leads to in the body; null if nothing.
    pub(super) fn at(&self, pointer: &str) -> &Value {
        self.body
            .as_ref()
            .and_then(|body| body.pointer(pointer))
            .unwrap_or(&Value::Null)
    }

    /// Whether its first error has one of these codes.
    pub(super) fn has_code(&self, codes: &[u64]) -> bool {
        self.at("/errors/0/code")
            .as_u64()
            .is_some_and(|code| codes.contains(&code))
    }
}

/// Reads JSON, unless it has so many parts that its tree would dwarf its text.
fn parse(octets: &[u8]) -> Option<Value> {
    let count = |signs: &[u8]| octets.iter().filter(|it| signs.contains(it)).count();
    let is_modest = count(b"{") <= MAX_LIST_ITEMS && count(b",[") <= 5 * MAX_LIST_ITEMS;
    is_modest.then(|| serde_json::from_slice(octets).ok())?
}

/// Appends the messages of an error, and of the first one within it.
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

/// How long to wait after a field such as `"default";r=5;t=30`: requests left, and seconds.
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
    use tokio::io::AsyncReadExt as _;
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn nothing_is_sent_until_retry_after_has_passed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = HostPort::parse(&listener.local_addr().unwrap().to_string(), 0).unwrap();
        let endpoint = ApiEndpoint {
            server,
            is_encrypted: false,
            path: String::new(),
        };
        let mut client = ApiClient::new(endpoint, None, DEFAULT_PAUSE, &TaskTracker::new());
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
