//! The client that queries serials and transfers zones from a primary.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{
    Class, Flags, Message, MessageError, Name, Qname, Rcode, ResponseWriter, RrsetRef, Rtype,
};
use portolan_runtime::clock::unix_time;
use portolan_tsig::{TsigExchange, TsigKey, TsigVerifyError};
use portolan_zone::{TransferDecoder, TransferError, TransferProgress, Zone};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

/// A primary server from which zones are transferred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrimaryServer {
    /// The address and port of the server.
    pub(crate) server: SocketAddr,
    /// The TSIG key for requests. If it is set, responses must be signed too.
    pub(crate) key: Option<TsigKey>,
}

/// The reason why a SOA query or a zone transfer from a primary failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum PrimaryError {
    /// The server is unreachable or closed the connection.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The server did not respond within this time.
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    /// The response cannot be parsed.
    #[error("the answer cannot be read: {0}")]
    Message(#[from] MessageError),
    /// The response failed TSIG verification.
    #[error("{0}")]
    Unverified(#[from] TsigVerifyError),
    /// The server is not authoritative for the zone.
    #[error("it answers {0}, but is not authoritative for the zone or sent no SOA record")]
    NoZone(Rcode),
    /// The transfer was refused or is invalid.
    #[error("{0}")]
    Transfer(#[from] TransferError),
}

/// An encoded request to a primary, with the state needed to verify its responses.
struct PrimaryRequest {
    octets: Vec<u8>,
    id: u16,
    /// The TSIG state, if the request is signed.
    exchange: Option<TsigExchange>,
}

impl PrimaryServer {
    /// Queries the serial of a zone over UDP and, if that fails, over TCP.
    ///
    /// # Errors
    ///
    /// Returns the error of the TCP query.
    pub(crate) async fn serial(&self, apex: &Name) -> Result<u32, PrimaryError> {
        for attempt_timeout in UDP_TIMEOUTS {
            let request = self.build_request(apex, Rtype::SOA, None);
            if let Ok(Ok(serial)) = timeout(attempt_timeout, self.query_udp(apex, request)).await {
                return Ok(serial);
            }
        }
        let over_stream = async {
            let mut request = self.build_request(apex, Rtype::SOA, None);
            let mut stream = self.connect(&request).await?;
            let message = receive(&mut stream, &mut request).await?;
            serial_of(&message, apex)
        };
        with_timeout(TCP_TIMEOUT, over_stream).await
    }

    /// Queries the serial over UDP, ignoring invalid and truncated responses.
    async fn query_udp(
        &self,
        apex: &Name,
        mut request: PrimaryRequest,
    ) -> Result<u32, PrimaryError> {
        let local: SocketAddr = match self.server {
            SocketAddr::V4(_) => ([0; 4], 0).into(),
            SocketAddr::V6(_) => ([0_u16; 8], 0).into(),
        };
        let socket = UdpSocket::bind(local).await?;
        // A connected socket receives only from the primary.
        socket.connect(self.server).await?;
        socket.send(&request.octets).await?;
        let mut buffer = vec![0; usize::from(u16::MAX)];
        loop {
            let length = socket.recv(&mut buffer).await?;
            let octets = buffer.get(..length).unwrap_or_default().to_vec();
            if let Ok(message) = request.parse_response(octets)
                && message.id() == request.id
                && !message.flags().has(Flags::TRUNCATED)
            {
                return serial_of(&message, apex);
            }
        }
    }

    /// Transfers the zone: by IXFR if there is a `base`, otherwise by AXFR.
    pub(crate) async fn transfer(
        &self,
        apex: &Name,
        base: Option<Arc<Zone>>,
    ) -> Result<TransferProgress, PrimaryError> {
        let all = async {
            let qtype = if base.is_some() {
                Rtype::IXFR
            } else {
                Rtype::AXFR
            };
            let mut request = self.build_request(apex, qtype, base.as_deref());
            let mut stream = with_timeout(TCP_TIMEOUT, self.connect(&request)).await?;
            let mut incoming = TransferDecoder::new(apex.clone(), base);
            loop {
                let message =
                    with_timeout(MESSAGE_TIMEOUT, receive(&mut stream, &mut request)).await?;
                // Assembling a large zone is slow.
                let taken = tokio::task::spawn_blocking(move || {
                    let progress = incoming.push(&message);
                    (incoming, progress)
                });
                let (returned, progress) = taken.await.map_err(io::Error::other)?;
                incoming = returned;
                match progress? {
                    TransferProgress::More => {}
                    // RFC 8945 §5.3.1: the last message must be signed.
                    _ if !request.is_complete() => return Err(TsigVerifyError::Unsigned.into()),
                    done => return Ok(done),
                }
            }
        };
        with_timeout(TRANSFER_TIMEOUT, all).await
    }

    /// Builds and signs a request for a zone. For IXFR, it includes the SOA of `base` (RFC 1995
    /// §3).
    fn build_request(&self, apex: &Name, qtype: Rtype, base: Option<&Zone>) -> PrimaryRequest {
        let id = rand::random();
        let soa = base
            .and_then(|base| base.rrset(apex, Rtype::SOA))
            .map(RrsetRef::as_wire);
        let mut octets = ResponseWriter::build_query(id, 0, apex, qtype);
        if let Some(soa) = soa {
            // The authority section has one record (RFC 1035 §4.1.1).
            octets[8..10].copy_from_slice(&1_u16.to_be_bytes());
            // A pointer to the name of the question.
            octets.extend_from_slice(&[0xc0, 12]);
            octets.extend_from_slice(soa);
        }
        let exchange = self
            .key
            .as_ref()
            .map(|key| TsigExchange::begin(key, &mut octets, unix_time().as_secs()));
        PrimaryRequest {
            octets,
            id,
            exchange,
        }
    }

    /// Opens a TCP connection and sends `request`.
    async fn connect(&self, request: &PrimaryRequest) -> Result<TcpStream, PrimaryError> {
        let mut stream = TcpStream::connect(self.server).await?;
        let length = u16::try_from(request.octets.len()).unwrap_or_default();
        let framed = [&length.to_be_bytes(), &request.octets[..]].concat();
        stream.write_all(&framed).await?;
        Ok(stream)
    }
}

impl PrimaryRequest {
    /// Verifies the TSIG signature of a response, if one is required, and parses it.
    fn parse_response(&mut self, mut octets: Vec<u8>) -> Result<Message, PrimaryError> {
        if let Some(exchange) = &mut self.exchange {
            exchange.verify(&mut octets, unix_time().as_secs())?;
        }
        Ok(Message::parse(octets)?)
    }

    /// Returns whether the last response was signed, or no signature is required.
    fn is_complete(&self) -> bool {
        self.exchange.as_ref().is_none_or(TsigExchange::is_complete)
    }
}

/// Reads and verifies the next response to `request` from a TCP stream.
async fn receive(
    stream: &mut TcpStream,
    request: &mut PrimaryRequest,
) -> Result<Message, PrimaryError> {
    let length = stream.read_u16().await?;
    let mut octets = vec![0; length.into()];
    stream.read_exact(&mut octets).await?;
    let message = request.parse_response(octets)?;
    if message.id() != request.id {
        return Err(TransferError::Malformed("the message ID does not match the query").into());
    }
    Ok(message)
}

/// Extracts the serial from an authoritative response to the SOA query for `apex`.
fn serial_of(message: &Message, apex: &Name) -> Result<u32, PrimaryError> {
    let is_soa_question = |(qname, rtype, _): (Qname, Rtype, Class)| {
        qname == Qname::from(apex) && rtype == Rtype::SOA
    };
    if !message.question().is_some_and(is_soa_question) {
        return Err(PrimaryError::NoZone(message.rcode()));
    }
    portolan_zone::serial_of(message, apex).ok_or_else(|| PrimaryError::NoZone(message.rcode()))
}

/// Runs `work` with a timeout.
async fn with_timeout<T>(
    time: Duration,
    work: impl Future<Output = Result<T, PrimaryError>>,
) -> Result<T, PrimaryError> {
    timeout(time, work)
        .await
        .unwrap_or(Err(PrimaryError::Timeout(time)))
}

/// The timeout of each attempt over UDP.
const UDP_TIMEOUTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];

/// The timeout for connecting, or for a whole SOA query, over TCP.
const TCP_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for each message of a transfer.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for a whole transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(10);
