//! New connections to an upstream: TCP, and TLS on top where it is asked for.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_transport::ByteStream;
use tokio::net::TcpSocket;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls;
use tokio_rustls::rustls::HandshakeKind;

use crate::metrics::HandshakeMetrics;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::error::ExchangeStep;
use crate::upstream::error::StepError;
use crate::upstream::exchange::UpstreamEndpoints;
use crate::upstream::target::TlsPeer;

/// How connections to one upstream are made.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamDialer {
    /// The two ends.
    pub(crate) link: UpstreamEndpoints,
    /// The handshake that follows, if any.
    pub(crate) handshake: Option<TlsHandshaker>,
}

/// A TLS handshake to be made.
#[derive(Clone, Debug)]
pub(crate) struct TlsHandshaker {
    /// What the upstream has to prove.
    pub(crate) proof: TlsPeer,
    /// Counts handshakes.
    pub(crate) metrics: HandshakeMetrics,
}

/// A new connection.
pub(crate) struct DialedStream {
    /// The connection.
    pub(crate) stream: Box<dyn ByteStream>,
    /// Our end.
    pub(crate) local: Option<SocketAddr>,
}

// === impl Dialer ===

impl UpstreamDialer {
    /// Makes a connection.
    pub(crate) async fn dial(&self) -> Result<DialedStream, StepError> {
        let stream = self.tcp().await.map_err(dial_error)?;
        let local = stream.local_addr().ok();
        let stream: Box<dyn ByteStream> = match &self.handshake {
            None => Box::new(stream),
            Some(handshake) => Box::new(handshake.run(stream).await?),
        };
        Ok(DialedStream { stream, local })
    }

    /// Makes a connection that speaks HTTP/2.
    pub(crate) async fn dial_http(&self) -> Result<TlsStream<TcpStream>, StepError> {
        let stream = self.tcp().await.map_err(dial_error)?;
        let Some(handshake) = &self.handshake else {
            return Err(StepError::new(
                ExchangeStep::Dial,
                ExchangeErrorKind::Http("no TLS".into()),
            ));
        };
        let stream = handshake.run(stream).await?;
        if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            let cause = ExchangeErrorKind::Http("upstream does not support HTTP/2".into());
            return Err(StepError::new(ExchangeStep::Dial, cause));
        }
        Ok(stream)
    }

    /// Makes a TCP connection.
    async fn tcp(&self) -> io::Result<TcpStream> {
        let socket = if self.link.peer.is_ipv4() {
            TcpSocket::new_v4()?
        } else {
            TcpSocket::new_v6()?
        };
        if self.link.source.is_some() {
            socket.bind(self.link.local())?;
        }
        let stream = socket.connect(self.link.peer).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

// === impl Handshake ===

impl TlsHandshaker {
    /// Makes the handshake. If it fails, no query has been sent.
    async fn run(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, StepError> {
        let name = self.proof.server_name.clone();
        let stream = self
            .proof
            .connector
            .connect(name, stream)
            .await
            .map_err(tls_error)?;
        let kind = stream.get_ref().1.handshake_kind();
        self.metrics.count(kind == Some(HandshakeKind::Resumed));
        Ok(stream)
    }
}

/// The fault of a connection that is not made.
fn dial_error(error: io::Error) -> StepError {
    StepError::new(ExchangeStep::Dial, error.into())
}

/// The fault of a handshake that fails.
fn tls_error(error: io::Error) -> StepError {
    let refused = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>())
        .map(|error| ExchangeErrorKind::Tls(Arc::new(error.clone())));
    let cause = match refused {
        Some(cause) => cause,
        None if error.kind() == io::ErrorKind::UnexpectedEof => ExchangeErrorKind::Closed,
        None => error.into(),
    };
    StepError::new(ExchangeStep::Dial, cause)
}
