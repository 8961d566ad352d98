//! A connection to a server, for one question at a time.

use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::ResponseWriter;
use portolan_proto::Rtype;
use portolan_proto::Signature;
use portolan_transport::Stream;
use portolan_tsig::Exchange;
use portolan_tsig::Key;
use portolan_tsig::Unverified;
use portolan_tsig::unix_seconds;
use portolan_zone::Broken;
use tokio::io::AsyncReadExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ProtocolVersion;
use tokio_rustls::rustls::pki_types::ServerName;

use super::Config;
use super::Failure;
use super::Server;
use super::packed::Packed;
use super::packed::Packer;

/// A connection.
pub(super) struct Session {
    /// Who is at the other end.
    server: Server,
    /// The stream.
    stream: Box<dyn Stream>,
    /// What messages are signed with.
    key: Option<Key>,
    /// How long an answer may take.
    patience: Duration,
    /// Whether the server has accepted the key: what it refuses then is no fault of that.
    is_known: bool,
}

/// A question on its way.
#[derive(Debug)]
pub(super) struct Question {
    /// Its id.
    id: u16,
    /// What verifies the answers.
    exchange: Option<Exchange>,
}

/// How long a transfer may take.
const TRANSFER: Duration = Duration::from_mins(10);

/// The error of a TSIG record for clocks that differ (RFC 8945 §3).
const BADTIME: [u8; 2] = 18_u16.to_be_bytes();

// === impl Session ===

impl Session {
    /// Connects to the first of the addresses that a server has.
    pub(super) async fn open(server: &Server, config: &Config) -> Result<Self, Failure> {
        let (key, patience) = (config.key.clone(), config.timeout);
        let connecting = async {
            let host = (server.host.as_str(), server.port);
            let addresses = tokio::net::lookup_host(host).await;
            let addresses: Vec<_> = addresses
                .map_err(|error| Failure::Unknown {
                    host: server.host.clone(),
                    error,
                })?
                .collect();
            let stream = TcpStream::connect(&*addresses).await;
            stream.map_err(|error| Failure::Unreachable {
                server: server.to_string(),
                error,
            })
        };
        let stream = timeout(patience, connecting).await;
        let stream = stream.map_err(|_| Failure::Late(server.to_string(), patience))??;
        // Each message is written at once.
        stream.set_nodelay(true)?;
        let stream = match config.is_encrypted {
            true => {
                let encrypted = timeout(patience, Box::pin(encrypt(stream, server, config))).await;
                encrypted.map_err(|_| Failure::Late(server.to_string(), patience))??
            }
            false => Box::new(stream),
        };
        Ok(Self {
            server: server.clone(),
            stream,
            key,
            patience,
            is_known: false,
        })
    }

    /// Queries the SOA record of a zone. The response need not be authoritative.
    pub(super) async fn soa(&mut self, apex: &Name) -> Result<Message, Failure> {
        let message = match self.ask(query(apex, Rtype::SOA)).await {
            Err(refused @ Failure::KeyRefused(..)) => {
                return Err(self.why_refused(apex, refused).await);
            }
            message => message?,
        };
        self.is_known = true;
        Ok(message)
    }

    /// Why a server refuses a question without a word: some do that for a zone that they do not
    /// have. Whoever has it tells everybody its SOA.
    async fn why_refused(&mut self, apex: &Name, refused: Failure) -> Failure {
        let key = self.key.take();
        let message = self.ask(query(apex, Rtype::SOA)).await;
        self.key = key;
        match message.and_then(|message| serial_of(&message, apex)) {
            Err(no_zone @ Failure::NoZone(..)) => no_zone,
            _ => refused,
        }
    }

    /// Transfers a whole zone, and returns it with its serial.
    pub(super) async fn transfer(&mut self, apex: &Name) -> Result<(Packed, Option<u32>), Failure> {
        let transferring = async {
            let mut question = self.send(query(apex, Rtype::AXFR)).await?;
            let mut packer = Packer::new(apex.clone());
            loop {
                let message = match self.receive(&mut question).await {
                    Err(Failure::NoUpdate(_, rcode)) => {
                        return Err(Failure::NoTransfer(apex.clone(), rcode));
                    }
                    message => message?,
                };
                match packer.take(&message) {
                    Ok(false) => {}
                    // RFC 8945 §5.3.1: the last message is signed.
                    Ok(true) if !question.is_complete() => return Err(Failure::Unsigned),
                    Ok(true) => {
                        let serial = packer.serial();
                        return Ok((packer.finish(), serial));
                    }
                    Err(Broken::Refused(rcode @ (Rcode::REFUSED | Rcode::NOTAUTH))) => {
                        return Err(Failure::NoTransfer(apex.clone(), rcode));
                    }
                    Err(Broken::Refused(rcode)) => return Err(Failure::Server(rcode)),
                    Err(broken) => return Err(broken.into()),
                }
            }
        };
        let transferred = timeout(TRANSFER, transferring).await;
        transferred.map_err(|_| Failure::Late(self.server.to_string(), TRANSFER))?
    }

    /// Asks a question that has one message for an answer.
    pub(super) async fn ask(&mut self, octets: Vec<u8>) -> Result<Message, Failure> {
        let mut question = self.send(octets).await?;
        self.receive(&mut question).await
    }

    /// Signs a message and sends it.
    async fn send(&mut self, mut octets: Vec<u8>) -> Result<Question, Failure> {
        let id = octets.first_chunk().copied().unwrap_or_default();
        let key = self.key.as_ref();
        let exchange = key.map(|key| Exchange::begin(key, &mut octets, unix_seconds()));
        let length = u16::try_from(octets.len());
        let length = length.map_err(|_| Failure::Malformed("the query is too long"))?;
        let framed = [&length.to_be_bytes(), &octets[..]].concat();
        let sending = async {
            self.stream.write_all(&framed).await?;
            self.stream.flush().await
        };
        let sent = timeout(self.patience, sending).await;
        sent.map_err(|_| Failure::Late(self.server.to_string(), self.patience))??;
        Ok(Question {
            id: u16::from_be_bytes(id),
            exchange,
        })
    }

    /// Receives the next message that answers a question.
    async fn receive(&mut self, question: &mut Question) -> Result<Message, Failure> {
        let reading = async {
            let length = self.stream.read_u16().await?;
            let mut octets = vec![0; length.into()];
            self.stream.read_exact(&mut octets).await?;
            Ok::<_, std::io::Error>(octets)
        };
        let read = timeout(self.patience, reading).await;
        let mut octets =
            read.map_err(|_| Failure::Late(self.server.to_string(), self.patience))??;
        self.verify(question, &mut octets)?;
        let message = Message::parse(octets);
        let message = message.map_err(|_| Failure::Malformed("it is not a DNS message"))?;
        if message.id() != question.id {
            return Err(Failure::Malformed("it does not match the query"));
        }
        Ok(message)
    }

    /// Verifies the signature of an answer, and takes it off.
    fn verify(&self, question: &mut Question, octets: &mut Vec<u8>) -> Result<(), Failure> {
        let (Some(exchange), Some(key)) = (&mut question.exchange, &self.key) else {
            return Ok(());
        };
        let now = unix_seconds();
        let rcode = octets.get(3).map_or(0, |octet| u16::from(octet & 15));
        let (rcode, clock) = (Rcode(rcode), clock(octets));
        let Err(error) = exchange.verify(octets, now) else {
            return Ok(());
        };
        let name = key.name().to_string();
        let is_refusal = matches!(rcode, Rcode::REFUSED | Rcode::NOTAUTH);
        Err(match error {
            Unverified::Time => {
                let ahead = clock.map(|clock| clock.saturating_sub(now.cast_signed()));
                Failure::Clock(ahead.filter(|ahead| *ahead != 0))
            }
            // Knot says so of a key that may not do what is asked.
            Unverified::UnknownKey(_) | Unverified::Unsigned if self.is_known && is_refusal => {
                Failure::NoUpdate(Name::root(), rcode)
            }
            Unverified::UnknownKey(_) => Failure::UnknownKey(name),
            Unverified::OtherSecret(_) => Failure::OtherSecret(name),
            // PowerDNS refuses without a word.
            Unverified::Unsigned if is_refusal => Failure::KeyRefused(name, rcode),
            _ => Failure::Unsigned,
        })
    }
}

// === impl Question ===

impl Question {
    /// Whether the last answer was signed, if it had to be.
    fn is_complete(&self) -> bool {
        self.exchange.as_ref().is_none_or(Exchange::is_complete)
    }
}

/// The serial in an answer with authority.
fn serial_of(message: &Message, apex: &Name) -> Result<u32, Failure> {
    let serial = portolan_zone::serial_of(message, apex);
    serial.ok_or_else(|| Failure::NoZone(apex.clone(), message.rcode()))
}

/// A question about a name and type.
pub(super) fn query(name: &Name, rtype: Rtype) -> Vec<u8> {
    ResponseWriter::query_about(rand::random(), 0, name, rtype)
}

/// The time of a server that refuses a signature because of the time, in seconds since 1970
/// (RFC 8945 §5.2.3).
fn clock(message: &[u8]) -> Option<i64> {
    let found = Signature::find(message).ok()??;
    let end: &[u8; 10] = found.rdata.last_chunk()?;
    let [e0, e1, 0, 6, t0, t1, t2, t3, t4, t5] = *end else {
        return None;
    };
    ([e0, e1] == BADTIME).then_some(i64::from_be_bytes([0, 0, t0, t1, t2, t3, t4, t5]))
}

/// Begins TLS as RFC 9103 §7.1 and §7.2 ask for it: the protocol `dot`, and version 1.3.
async fn encrypt(
    stream: TcpStream,
    server: &Server,
    config: &Config,
) -> Result<Box<dyn Stream>, Failure> {
    let mut tls = crate::tls::trusting(config.authorities.as_deref())?;
    tls.alpn_protocols = vec![b"dot".to_vec()];
    let name = ServerName::try_from(server.host.clone());
    let name = name.map_err(|error| Failure::Tls(error.to_string()))?;
    let stream = TlsConnector::from(Arc::new(tls))
        .connect(name, stream)
        .await;
    let stream = stream.map_err(|error| Failure::Tls(error.to_string()))?;
    match stream.get_ref().1.protocol_version() {
        Some(ProtocolVersion::TLSv1_3) => Ok(Box::new(stream)),
        _ => Err(Failure::Tls(
            "the server does not support TLS 1.3".to_owned(),
        )),
    }
}
