//! One request on a connection that the caller has opened, without a task of its own.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::address::ByteStream;
use crate::http::HttpError;
use crate::trust::TlsVerification;

/// A GET request. No redirect is followed.
#[derive(Clone, Copy, Debug)]
pub struct GetRequest<'a> {
    /// The server's host name, sent in the `Host` header and used as the TLS server name.
    pub host: &'a str,
    /// The URL path to request.
    pub path: &'a str,
    /// The certificate verification policy, or `None` for plain HTTP.
    pub tls: Option<TlsVerification>,
    /// The maximum number of body bytes to read.
    pub max_body: usize,
}

/// Maximum size of a response's status line and headers, in bytes.
const MAX_HEAD: usize = 32 << 10;

impl GetRequest<'_> {
    /// Sends the request and returns the status and up to `max_body` bytes of the body. The caller
    /// must apply a timeout.
    ///
    /// # Errors
    ///
    /// Fails if the TLS handshake or the HTTP exchange fails.
    pub async fn send(self, stream: TcpStream) -> Result<(u16, Vec<u8>), HttpError> {
        stream.set_nodelay(true)?;
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.to_owned()
        };
        let request = Request::get(self.path)
            .header(HOST, host)
            .header(USER_AGENT, "portolan")
            .header(CONNECTION, "close")
            .body(String::new())?;
        let stream: Box<dyn ByteStream> = match self.tls {
            None => Box::new(stream),
            Some(trust) => {
                let name = ServerName::try_from(self.host.to_owned()).map_err(io::Error::other)?;
                let connector = TlsConnector::from(Arc::clone(trust.config()?));
                Box::new(connector.connect(name, stream).await?)
            }
        };
        let response = exchange(stream, request, self.max_body, Duration::MAX).await?;
        Ok((response.status().as_u16(), response.into_body()))
    }
}

/// Sends one request over `stream`, and returns the response with up to `max_body` bytes of its
/// body.
///
/// # Errors
///
/// Fails if the exchange fails, or if the server is silent for `idle_timeout`.
pub async fn exchange(
    stream: impl ByteStream + 'static,
    request: Request<impl Into<Bytes>>,
    max_body: usize,
    idle_timeout: Duration,
) -> Result<Response<Vec<u8>>, HttpError> {
    let request = request.map(|body| Full::new(body.into()));
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(MAX_HEAD)
        .handshake(TokioIo::new(stream))
        .await?;
    let exchange = async {
        let (head, mut frames) = timeout(idle_timeout, sender.send_request(request))
            .await
            .map_err(io::Error::from)??
            .into_parts();
        let mut body = Vec::new();
        while body.len() < max_body
            && let Some(frame) = timeout(idle_timeout, frames.frame())
                .await
                .map_err(io::Error::from)?
        {
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        body.truncate(max_body);
        Ok(Response::from_parts(head, body))
    };
    let drive = async {
        // A connection error is also reported to `exchange`.
        drop(connection.await);
        std::future::pending().await
    };
    tokio::select! {
        result = exchange => result,
        result = drive => result,
    }
}
