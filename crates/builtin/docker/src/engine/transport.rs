//! The ways in which HTTP requests reach an engine.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::{Request, Response};
use portolan_client::{HttpClient, HttpError, ServerEndpoint, SshHttpClient};
use portolan_runtime::Tasks;

use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::tls;

/// The HTTP client for one engine.
#[derive(Clone)]
pub(crate) enum EngineTransport {
    /// Each request opens its own connection.
    Direct(HttpClient),
    /// Requests take turns on one `ssh` process.
    Ssh(SshHttpClient),
}

impl EngineTransport {
    /// Creates a transport without connecting. Certificates are read on every call, so that renewed
    /// ones take effect.
    pub(crate) fn new(endpoint: &EngineEndpoint, tasks: &Tasks) -> Result<Self, EngineError> {
        let address = match endpoint {
            EngineEndpoint::Unix(path) => ServerEndpoint::Unix(path.clone()),
            EngineEndpoint::Tcp(server) => ServerEndpoint::Tcp(server.clone()),
            EngineEndpoint::Tls { server, cert_path } => {
                ServerEndpoint::Tls(server.clone(), Arc::new(tls::client_config(cert_path)?))
            }
            EngineEndpoint::Ssh(engine) => {
                let ssh = SshHttpClient::new(engine.destination(), engine.command(), tasks);
                return Ok(Self::Ssh(ssh));
            }
        };
        Ok(Self::Direct(HttpClient::new(address, tasks)))
    }

    /// Returns a transport whose requests do not wait for those of this one.
    pub(crate) fn independent(&self) -> Self {
        match self {
            Self::Direct(http) => Self::Direct(http.clone()),
            Self::Ssh(ssh) => Self::Ssh(ssh.with_own_connection()),
        }
    }

    /// Sends a `GET` request for `target`, a path with an optional query string.
    pub(crate) async fn get(&self, target: &str) -> Result<Response<Incoming>, EngineError> {
        match self {
            Self::Direct(http) => {
                let request = Request::get(target).body(String::new());
                Ok(http.send(request.map_err(HttpError::from)?).await?)
            }
            // Boxed, so that the futures of all requests do not grow by its size.
            Self::Ssh(ssh) => Ok(Box::pin(ssh.get(target)).await?),
        }
    }
}
