//! Sends `GET` requests to one engine, with the API version that it accepts and a limit on the size
//! of its responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::Response;
use hyper::body::Incoming;
use parking_lot::Mutex;
use portolan_client::read_body;
use portolan_runtime::Tasks;
use serde::Deserialize;
use tokio::time::timeout;

use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::transport::EngineTransport;
use crate::engine::version::ApiVersionPrefix;

/// Timeout of `/_ping`. It is long because a starting engine accepts connections before it
/// responds.
const PING_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for reading the body of an error response. The status code alone is enough to go on.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of attempts per request, each with a different API version prefix.
const MAX_ATTEMPTS: usize = 3;

/// Maximum size of a response in octets, enough for a list of 100,000 containers.
pub(super) const MAX_RESPONSE_SIZE: usize = 256 << 20;

/// Maximum size of an error response in octets.
const MAX_ERROR_BODY_SIZE: usize = 1 << 20;

const MAX_ERROR_MESSAGE_CHARS: usize = 300;

/// A transport to an engine, together with the API version that is negotiated on it.
#[derive(Clone)]
pub(crate) struct EngineConnection {
    transport: EngineTransport,
    /// The API version prefix of request paths, as negotiated so far.
    prefix: Arc<Mutex<ApiVersionPrefix>>,
    is_podman: Arc<AtomicBool>,
}

impl EngineConnection {
    /// Creates a connection without sending anything.
    ///
    /// # Errors
    ///
    /// Fails if the TLS certificates cannot be read.
    pub(crate) fn new(endpoint: &EngineEndpoint, tasks: &Tasks) -> Result<Self, EngineError> {
        Ok(Self {
            transport: EngineTransport::new(endpoint, tasks)?,
            prefix: Arc::new(Mutex::new(ApiVersionPrefix::for_engine(None))),
            is_podman: Arc::default(),
        })
    }

    /// Returns a connection whose requests do not wait for those of this one.
    pub(crate) fn independent(&self) -> Self {
        Self {
            transport: self.transport.independent(),
            ..self.clone()
        }
    }

    /// Returns a connection whose requests do not change the API version of this one.
    pub(crate) fn with_own_prefix(&self) -> Self {
        Self {
            prefix: Arc::new(Mutex::new(self.prefix())),
            ..self.clone()
        }
    }

    /// Returns whether only one request is sent at a time.
    pub(crate) fn is_sequential(&self) -> bool {
        matches!(self.transport, EngineTransport::Ssh(_))
    }

    /// Returns whether the last successful response came from Podman.
    pub(crate) fn is_podman(&self) -> bool {
        self.is_podman.load(Ordering::Relaxed)
    }

    /// Checks that the engine responds, and learns its API version. A 403 or 404 from a proxy that
    /// blocks `/_ping` counts as success.
    pub(crate) async fn ping(&self) -> Result<(), EngineError> {
        let answer = timeout(PING_TIMEOUT, self.transport.get("/_ping"))
            .await
            .map_err(|_| EngineError::Timeout)??;
        let version = answer
            .headers()
            .get("api-version")
            .and_then(|version| version.to_str().ok());
        self.set_prefix(ApiVersionPrefix::for_engine(version));
        match answer.status().as_u16() {
            403 | 404 => Ok(()),
            _ if answer.status().is_success() => Ok(()),
            _ => Err(error_from_response(answer).await),
        }
    }

    /// Returns the body of the response to a request for `target`, a path without a version.
    pub(crate) async fn fetch(&self, target: &str) -> Result<Vec<u8>, EngineError> {
        let answer = self.get(target).await?;
        Ok(read_body(answer.into_body(), MAX_RESPONSE_SIZE).await?)
    }

    /// Returns the body of the response to a request for `target`, a path with its own version.
    pub(crate) async fn fetch_versioned(&self, target: &str) -> Result<Vec<u8>, EngineError> {
        let answer = self.get_versioned(target).await?;
        Ok(read_body(answer.into_body(), MAX_RESPONSE_SIZE).await?)
    }

    /// Sends a request, and retries with another API version prefix or none if the engine or a
    /// proxy requires that.
    pub(crate) async fn get(&self, target: &str) -> Result<Response<Incoming>, EngineError> {
        let mut prefix = self.prefix();
        for _ in 1..MAX_ATTEMPTS {
            let refusal = match self.get_with_prefix(prefix, target).await {
                Err(refusal) => refusal,
                answer => return answer,
            };
            prefix = prefix.fallback(&refusal).ok_or(refusal)?;
        }
        self.get_with_prefix(prefix, target).await
    }

    /// Sends a request with `prefix` before its path, and remembers the prefix if the request
    /// succeeds.
    async fn get_with_prefix(
        &self,
        prefix: ApiVersionPrefix,
        target: &str,
    ) -> Result<Response<Incoming>, EngineError> {
        let answer = self.get_versioned(&format!("{prefix}{target}")).await?;
        self.set_prefix(prefix.proven());
        let is_podman = answer.headers().contains_key("libpod-api-version");
        self.is_podman.store(is_podman, Ordering::Relaxed);
        Ok(answer)
    }

    /// Sends a request for a path that has its version. An unsuccessful response is an error.
    async fn get_versioned(&self, target: &str) -> Result<Response<Incoming>, EngineError> {
        let answer = self.transport.get(target).await?;
        if !answer.status().is_success() {
            return Err(error_from_response(answer).await);
        }
        Ok(answer)
    }

    fn prefix(&self) -> ApiVersionPrefix {
        *self.prefix.lock()
    }

    fn set_prefix(&self, prefix: ApiVersionPrefix) {
        *self.prefix.lock() = prefix;
    }
}

/// Converts an unsuccessful response into an error with its status code and message.
async fn error_from_response(answer: Response<Incoming>) -> EngineError {
    /// The JSON body of an engine's error response.
    #[derive(Deserialize)]
    struct ApiErrorBody {
        message: String,
    }
    let status = answer.status().as_u16();
    let body = timeout(
        ERROR_BODY_TIMEOUT,
        read_body(answer.into_body(), MAX_ERROR_BODY_SIZE),
    );
    let body = body.await.ok().and_then(Result::ok).unwrap_or_default();
    let message = serde_json::from_slice(&body).map_or_else(
        |_| String::from_utf8_lossy(&body).into_owned(),
        |ApiErrorBody { message }| message,
    );
    let message = message
        .trim()
        .chars()
        .take(MAX_ERROR_MESSAGE_CHARS)
        .collect();
    EngineError::Refused { status, message }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn error_status_is_reported_even_if_the_body_never_arrives() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        let endpoint = EngineEndpoint::parse(&url, None).unwrap();
        let tasks = Tasks::default();
        let connection = EngineConnection::new(&endpoint, &tasks).unwrap();
        let refuse = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let head = b"HTTP/1.1 500 Out of order\r\nContent-Length: 100\r\n\r\n";
            stream.write_all(head).await.unwrap();
            // Keep the connection open until the client closes it.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        };
        let asked = timeout(2 * ERROR_BODY_TIMEOUT, connection.ping());
        let (answer, ()) = tokio::join!(asked, refuse);
        let error = answer.expect("in time").unwrap_err();
        assert_eq!(error.status(), Some(500));
    }
}
