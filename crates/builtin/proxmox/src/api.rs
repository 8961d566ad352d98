//! Sends requests to one node. All of them only read.

use std::sync::Arc;
use std::time::Duration;

use hyper::ext::ReasonPhrase;
use hyper::header::AUTHORIZATION;
use hyper::{Request, StatusCode};
use portolan_client::{HostPort, HttpClient, HttpError, ServerEndpoint, read_body};
use portolan_runtime::Tasks;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;

use crate::replies::{InvalidReply, ReplyLimit};
use crate::token::ApiToken;
use crate::trust::UntrustedCertificate;

/// The API at one URL.
#[derive(Debug)]
pub(crate) struct NodeApi {
    /// The URL, without a path.
    pub(crate) url: Arc<str>,
    client: HttpClient,
    token: ApiToken,
}

/// The reason why a request has no result. It is displayed as a clause.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    #[error(transparent)]
    Untrusted(UntrustedCertificate),
    #[error(transparent)]
    Connection(HttpError),
    #[error("there is no response within {} seconds", RESPONSE_TIMEOUT.as_secs())]
    Timeout,
    #[error("the token is refused")]
    TokenRefused,
    #[error("the token lacks a right")]
    Forbidden,
    /// The node that was asked cannot reach the one that has the guest.
    #[error("its node cannot be reached")]
    NodeUnreachable,
    #[error("the response is HTTP {} {reason}", status.as_u16())]
    Failed { status: StatusCode, reason: String },
    #[error(transparent)]
    Invalid(#[from] InvalidReply),
}

/// The time for a whole request. Proxmox takes 3 s to give up on an agent, and 30 s for a node that hangs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_REASON_BYTES: usize = 200;

impl NodeApi {
    pub(crate) fn new(
        server: &HostPort,
        tls: &Arc<ClientConfig>,
        token: &ApiToken,
        tasks: &Tasks,
    ) -> Self {
        // Proxmox closes a connection after 5 idle seconds, so none would last until the next list.
        let endpoint = ServerEndpoint::Tls(server.clone(), Arc::clone(tls));
        Self {
            url: format!("https://{server}").into(),
            client: HttpClient::new(endpoint, tasks),
            token: token.clone(),
        }
    }

    /// Requests a path below `/api2/json`, and returns the body of a successful response.
    pub(crate) async fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        timeout(RESPONSE_TIMEOUT, self.exchange(path))
            .await
            .unwrap_or(Err(ApiError::Timeout))
    }

    async fn exchange(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        let request = Request::get(format!("/api2/json{path}"))
            .header(AUTHORIZATION, self.token.header())
            .body(String::new())
            .map_err(HttpError::from)?;
        let response = self.client.send(request).await?;
        match response.status().as_u16() {
            200 => Ok(read_body(response.into_body(), ReplyLimit::LIST.bytes).await?),
            401 => Err(ApiError::TokenRefused),
            403 => Err(ApiError::Forbidden),
            595 | 596 => Err(ApiError::NodeUnreachable),
            _ => {
                // Only the status line has the reason in all versions.
                let phrase = response.extensions().get::<ReasonPhrase>();
                let reason = phrase
                    .map_or_default(ReasonPhrase::as_bytes)
                    .iter()
                    .filter(|octet| matches!(octet, b' '..=b'~'))
                    .take(MAX_REASON_BYTES)
                    .map(|octet| char::from(*octet))
                    .collect();
                let status = response.status();
                Err(ApiError::Failed { status, reason })
            }
        }
    }
}

impl From<HttpError> for ApiError {
    fn from(error: HttpError) -> Self {
        match &error {
            HttpError::Io(cause) if let Some(untrusted) = UntrustedCertificate::find(cause) => {
                Self::Untrusted(untrusted.clone())
            }
            HttpError::BodyTooLarge(_) => Self::Invalid(InvalidReply::TooLarge),
            _ => Self::Connection(error),
        }
    }
}
