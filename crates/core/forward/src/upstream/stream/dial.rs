//! Establishes TCP connections to an upstream, with TLS if configured.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_client::ByteStream;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls;
use tokio_rustls::rustls::HandshakeKind;

use crate::metrics::HandshakeMetrics;
use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::exchange::UpstreamEndpoints;
use crate::upstream::stream::prompt_ack::{AckRequest, PromptAckReader};
use crate::upstream::target::TlsPeer;

/// Opens TCP or TLS connections to one upstream.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamDialer {
    pub(crate) link: UpstreamEndpoints,
    /// The TLS handshake to perform after connecting, if any.
    pub(crate) handshake: Option<TlsHandshaker>,
}

/// The parameters and metrics of the TLS handshakes with one upstream.
#[derive(Clone, Debug)]
pub(crate) struct TlsHandshaker {
    /// The server name to verify, and the TLS connector.
    pub(crate) proof: TlsPeer,
    pub(crate) metrics: HandshakeMetrics,
}

/// A newly established stream to an upstream, and its local address.
pub(crate) struct DialedStream {
    pub(crate) stream: Box<dyn ByteStream>,
    pub(crate) local: Option<SocketAddr>,
    /// The handle that requests a prompt acknowledgement. It has no effect with TLS, whose servers rarely hold back responses.
    pub(crate) ack: AckRequest,
}

impl UpstreamDialer {
    /// Opens a connection. The TCP and the TLS handshake may each take `step_timeout`.
    pub(crate) async fn dial(
        &self,
        step_timeout: Duration,
    ) -> Result<DialedStream, ExchangeStepError> {
        let stream = with_timeout(step_timeout, self.connect_tcp())
            .await?
            .map_err(dial_error)?;
        let local = stream.local_addr().ok();
        let ack = AckRequest::default();
        let stream: Box<dyn ByteStream> = match &self.handshake {
            None => {
                let (half, writer) = stream.into_split();
                let request = ack.clone();
                Box::new(tokio::io::join(PromptAckReader { half, request }, writer))
            }
            Some(handshake) => Box::new(with_timeout(step_timeout, handshake.run(stream)).await??),
        };
        Ok(DialedStream { stream, local, ack })
    }

    /// Opens a TLS connection that has negotiated HTTP/2.
    pub(crate) async fn dial_http(
        &self,
        step_timeout: Duration,
    ) -> Result<TlsStream<TcpStream>, ExchangeStepError> {
        let stream = with_timeout(step_timeout, self.connect_tcp())
            .await?
            .map_err(dial_error)?;
        let Some(handshake) = &self.handshake else {
            return Err(ExchangeStepError::new(
                UpstreamExchangeStep::Dial,
                ExchangeErrorKind::Http("no TLS".into()),
            ));
        };
        let stream = with_timeout(step_timeout, handshake.run(stream)).await??;
        if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            let cause = ExchangeErrorKind::Http("upstream does not support HTTP/2".into());
            return Err(ExchangeStepError::new(UpstreamExchangeStep::Dial, cause));
        }
        Ok(stream)
    }

    async fn connect_tcp(&self) -> io::Result<TcpStream> {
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

impl TlsHandshaker {
    /// Performs the handshake. If it fails, no query has been sent.
    async fn run(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, ExchangeStepError> {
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

/// Runs a step of establishing a connection for at most `time`.
pub(super) async fn with_timeout<T>(
    time: Duration,
    step: impl Future<Output = T>,
) -> Result<T, ExchangeStepError> {
    timeout(time, step)
        .await
        .map_err(|_| ExchangeStepError::new(UpstreamExchangeStep::Dial, ExchangeErrorKind::Timeout))
}

fn dial_error(error: io::Error) -> ExchangeStepError {
    ExchangeStepError::new(UpstreamExchangeStep::Dial, error.into())
}

/// Converts a failed handshake into an error, extracting the TLS cause if there is one.
fn tls_error(error: io::Error) -> ExchangeStepError {
    let refused = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>())
        .map(|error| ExchangeErrorKind::Tls(Arc::new(error.clone())));
    let cause = match refused {
        Some(cause) => cause,
        None if error.kind() == io::ErrorKind::UnexpectedEof => ExchangeErrorKind::Closed,
        None => error.into(),
    };
    ExchangeStepError::new(UpstreamExchangeStep::Dial, cause)
}
