//! One GET request on a connection that the caller has opened, without a task of its own.

use std::io;
use std::sync::Arc;

use http_body_util::BodyExt as _;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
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
        let (mut sender, connection) = http1::Builder::new()
            .max_buf_size(MAX_HEAD)
            .handshake(TokioIo::new(stream))
            .await?;
        let exchange = async {
            let mut response = sender.send_request(request).await?;
            let mut body = Vec::new();
            while body.len() < self.max_body
                && let Some(frame) = response.frame().await
            {
                body.extend_from_slice(&frame?.into_data().unwrap_or_default());
            }
            body.truncate(self.max_body);
            Ok((response.status().as_u16(), body))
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
}
