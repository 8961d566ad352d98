//! A connection to an RFC 2136 server, with one request in flight at a time.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use portolan_client::{ByteStream, HostPort, connect_tcp, look_up};
use portolan_proto::{Message, Name, Rcode, ResponseWriter, Rtype, TsigRecord};
use portolan_runtime::clock::unix_time;
use portolan_tsig::{TsigExchange, TsigKey, TsigVerifyError};
use portolan_zone::TransferError;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ProtocolVersion;
use tokio_rustls::rustls::pki_types::ServerName;

use super::PublishError;
use super::packed::{PackedZone, PackedZoneBuilder};
use crate::settings::PublisherConfig;

/// A TCP or TLS connection to an RFC 2136 server that signs requests and verifies responses with
/// TSIG.
pub(super) struct DynamicUpdateSession {
    server: HostPort,
    stream: Box<dyn ByteStream>,
    /// The TSIG key, if any.
    key: Option<TsigKey>,
    /// The timeout for each send and each response.
    timeout: Duration,
    /// Whether the server has accepted the key, so that later refusals are not blamed on it.
    is_key_accepted: bool,
}

/// A request that has been sent and awaits its responses.
#[derive(Debug)]
pub(super) struct PendingDnsRequest {
    id: u16,
    /// The TSIG state for verifying responses, if the request was signed.
    exchange: Option<TsigExchange>,
}

/// The timeout for a whole zone transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(10);

/// The TSIG error code for clock skew (RFC 8945 §3).
const BADTIME: [u8; 2] = 18_u16.to_be_bytes();

impl DynamicUpdateSession {
    /// Resolves the server's host and connects to one of its addresses.
    pub(super) async fn open(
        server: &HostPort,
        config: &PublisherConfig,
    ) -> Result<Self, PublishError> {
        let key = config.key.as_ref().map(|it| it.key.clone());
        let response_timeout = config.timeout;
        let connecting = async {
            let found = look_up(&server.host, server.port).await.map_err(|error| {
                PublishError::Unresolved {
                    host: server.host.clone(),
                    error,
                }
            })?;
            connect_tcp(found.addresses, response_timeout)
                .await
                .map_err(|error| match error.kind() {
                    ErrorKind::TimedOut => {
                        PublishError::Timeout(server.to_string(), response_timeout)
                    }
                    _ => PublishError::Unreachable {
                        server: server.to_string(),
                        error,
                    },
                })
        };
        let stream = timeout(response_timeout, connecting)
            .await
            .map_err(|_| PublishError::Timeout(server.to_string(), response_timeout))??;
        let stream = if config.tls {
            timeout(response_timeout, Box::pin(encrypt(stream, server, config)))
                .await
                .map_err(|_| PublishError::Timeout(server.to_string(), response_timeout))??
        } else {
            Box::new(stream)
        };
        Ok(Self {
            server: server.clone(),
            stream,
            key,
            timeout: response_timeout,
            is_key_accepted: false,
        })
    }

    /// Queries the SOA record of a zone. The response need not be authoritative.
    pub(super) async fn soa(&mut self, apex: &Name) -> Result<Message, PublishError> {
        let message = match self.round_trip(query(apex, Rtype::SOA)).await {
            Err(refused @ PublishError::KeyRefused(..)) => {
                return Err(self.diagnose_refusal(apex, refused).await);
            }
            message => message?,
        };
        self.is_key_accepted = true;
        Ok(message)
    }

    /// Diagnoses an unsigned refusal, which some servers also send for a zone that they do not
    /// serve. A server that serves the zone answers an unsigned SOA query.
    async fn diagnose_refusal(&mut self, apex: &Name, refused: PublishError) -> PublishError {
        let key = self.key.take();
        let message = self.round_trip(query(apex, Rtype::SOA)).await;
        self.key = key;
        match message.and_then(|message| serial_of(&message, apex)) {
            Err(no_zone @ PublishError::NotAuthoritative(..)) => no_zone,
            _ => refused,
        }
    }

    /// Transfers a whole zone, and returns it with its serial.
    pub(super) async fn transfer(
        &mut self,
        apex: &Name,
    ) -> Result<(PackedZone, Option<u32>), PublishError> {
        let transferring = async {
            let mut request = self.send(query(apex, Rtype::AXFR)).await?;
            let mut packer = PackedZoneBuilder::new(apex.clone());
            loop {
                let message = match self.receive(&mut request).await {
                    Err(PublishError::UpdateRefused(_, rcode)) => {
                        return Err(PublishError::TransferRefused(apex.clone(), rcode));
                    }
                    message => message?,
                };
                match packer.add_message(&message) {
                    Ok(false) => {}
                    // RFC 8945 §5.3.1: the last message is signed.
                    Ok(true) if !request.is_complete() => return Err(PublishError::Unsigned),
                    Ok(true) => {
                        let serial = packer.serial();
                        return Ok((packer.finish(), serial));
                    }
                    Err(TransferError::Refused(rcode @ (Rcode::REFUSED | Rcode::NOTAUTH))) => {
                        return Err(PublishError::TransferRefused(apex.clone(), rcode));
                    }
                    Err(TransferError::Refused(rcode)) => return Err(PublishError::Server(rcode)),
                    Err(error) => return Err(error.into()),
                }
            }
        };
        timeout(TRANSFER_TIMEOUT, transferring)
            .await
            .map_err(|_| PublishError::Timeout(self.server.to_string(), TRANSFER_TIMEOUT))?
    }

    /// Sends a request and receives its single response.
    pub(super) async fn round_trip(&mut self, octets: Vec<u8>) -> Result<Message, PublishError> {
        let mut request = self.send(octets).await?;
        self.receive(&mut request).await
    }

    /// Signs a message and sends it.
    async fn send(&mut self, mut octets: Vec<u8>) -> Result<PendingDnsRequest, PublishError> {
        let id = octets.first_chunk().copied().unwrap_or_default();
        let exchange = self
            .key
            .as_ref()
            .map(|key| TsigExchange::begin(key, &mut octets, unix_time().as_secs()));
        let length = u16::try_from(octets.len())
            .map_err(|_| PublishError::Malformed("the query is too long"))?;
        let framed = [&length.to_be_bytes(), &octets[..]].concat();
        let sending = async {
            self.stream.write_all(&framed).await?;
            self.stream.flush().await
        };
        timeout(self.timeout, sending)
            .await
            .map_err(|_| PublishError::Timeout(self.server.to_string(), self.timeout))??;
        Ok(PendingDnsRequest {
            id: u16::from_be_bytes(id),
            exchange,
        })
    }

    /// Receives and verifies the next response to `request`.
    async fn receive(&mut self, request: &mut PendingDnsRequest) -> Result<Message, PublishError> {
        let reading = async {
            let length = self.stream.read_u16().await?;
            let mut octets = vec![0; length.into()];
            self.stream.read_exact(&mut octets).await?;
            Ok::<_, std::io::Error>(octets)
        };
        let mut octets = timeout(self.timeout, reading)
            .await
            .map_err(|_| PublishError::Timeout(self.server.to_string(), self.timeout))??;
        self.verify(request, &mut octets)?;
        let message = Message::parse(octets)
            .map_err(|_| PublishError::Malformed("it is not a DNS message"))?;
        if message.id() != request.id {
            return Err(PublishError::Malformed("it does not match the query"));
        }
        Ok(message)
    }

    /// Verifies a response's TSIG record and strips it from `octets`.
    fn verify(
        &self,
        request: &mut PendingDnsRequest,
        octets: &mut Vec<u8>,
    ) -> Result<(), PublishError> {
        let (Some(exchange), Some(key)) = (&mut request.exchange, &self.key) else {
            return Ok(());
        };
        let now = unix_time().as_secs();
        let rcode = Rcode(octets.get(3).map_or(0, |octet| u16::from(octet & 15)));
        let clock = server_time(octets);
        let Err(error) = exchange.verify(octets, now) else {
            return Ok(());
        };
        let name = key.name().to_string();
        let is_refusal = matches!(rcode, Rcode::REFUSED | Rcode::NOTAUTH);
        Err(match error {
            TsigVerifyError::Time => {
                let ahead = clock.map(|clock| clock.saturating_sub(now.cast_signed()));
                PublishError::ClockSkew(ahead.filter(|ahead| *ahead != 0))
            }
            // Knot reports an unknown key if the key lacks permission for the request.
            TsigVerifyError::UnknownKey(_) | TsigVerifyError::Unsigned
                if self.is_key_accepted && is_refusal =>
            {
                PublishError::UpdateRefused(Name::root(), rcode)
            }
            TsigVerifyError::UnknownKey(_) => PublishError::UnknownKey(name),
            TsigVerifyError::SecretMismatch(_) => PublishError::WrongSecret(name),
            // PowerDNS refuses without a TSIG record.
            TsigVerifyError::Unsigned if is_refusal => PublishError::KeyRefused(name, rcode),
            _ => PublishError::Unsigned,
        })
    }
}

impl PendingDnsRequest {
    /// Returns whether the last response was signed, or no signature was required.
    fn is_complete(&self) -> bool {
        self.exchange.as_ref().is_none_or(TsigExchange::is_complete)
    }
}

/// Extracts the zone's serial from an authoritative SOA response.
fn serial_of(message: &Message, apex: &Name) -> Result<u32, PublishError> {
    portolan_zone::serial_of(message, apex)
        .ok_or_else(|| PublishError::NotAuthoritative(apex.clone(), message.rcode()))
}

/// Builds a query with a random id.
pub(super) fn query(name: &Name, rtype: Rtype) -> Vec<u8> {
    ResponseWriter::build_query(rand::random(), 0, name, rtype)
}

/// Extracts the server's time from a BADTIME response, in seconds since 1970 (RFC 8945 §5.2.3).
fn server_time(message: &[u8]) -> Option<i64> {
    let found = TsigRecord::find(message).ok()??;
    let end: &[u8; 10] = found.rdata.last_chunk()?;
    let [e0, e1, 0, 6, t0, t1, t2, t3, t4, t5] = *end else {
        return None;
    };
    ([e0, e1] == BADTIME).then_some(i64::from_be_bytes([0, 0, t0, t1, t2, t3, t4, t5]))
}

/// Performs the TLS handshake as RFC 9103 §7.1 and §7.2 require: ALPN `dot` and TLS 1.3.
async fn encrypt(
    stream: TcpStream,
    server: &HostPort,
    config: &PublisherConfig,
) -> Result<Box<dyn ByteStream>, PublishError> {
    let mut tls = crate::tls::tls_config(config.authorities.as_deref())?;
    tls.alpn_protocols = vec![b"dot".to_vec()];
    let name = ServerName::try_from(server.host.clone())
        .map_err(|error| PublishError::Tls(error.to_string()))?;
    let stream = TlsConnector::from(Arc::new(tls))
        .connect(name, stream)
        .await
        .map_err(|error| PublishError::Tls(error.to_string()))?;
    match stream.get_ref().1.protocol_version() {
        Some(ProtocolVersion::TLSv1_3) => Ok(Box::new(stream)),
        _ => Err(PublishError::Tls(
            "the server does not support TLS 1.3".to_owned(),
        )),
    }
}
