//! Load generators for TLS and HTTPS. dnsperf 2.10 is unsuitable: it loses HTTP/2 responses that
//! share a TLS record, and stalls with only one query outstanding.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Context as _, bail};
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::wait::{TEST_TIMEOUT, clock};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::generator::QueryGenerator;
use super::spec::LoadResults;
use crate::machine;
use crate::names::ZONE;

/// The certificate and key that all servers use.
pub(crate) static IDENTITY: LazyLock<PemIdentity> =
    LazyLock::new(|| PemIdentity::self_signed(&[ZONE]).expect("the zone is a name"));

/// A TLS or HTTP/2 client connection with one query outstanding.
struct EncryptedConnection {
    stream: StreamOwned<ClientConnection, TcpStream>,
    /// The next HTTP/2 stream ID, or `None` for DNS over TLS.
    next: Option<u32>,
}

/// An encrypted DNS transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EncryptedTransport {
    /// DNS over TLS.
    Tls,
    /// DNS over HTTPS.
    Https,
    /// DNS over QUIC.
    Quic,
}

/// Returns the encrypted address of the server at `plain`. The port is outside the ranges that
/// tests and the kernel assign.
pub(crate) fn address(plain: SocketAddr) -> SocketAddr {
    SocketAddr::new(plain.ip(), 61_000 + plain.port() % 4_500)
}

/// Sends queries on ten connections for `length`. Their handshakes are included in the server's
/// cost.
pub(crate) fn run_load(
    plain: SocketAddr,
    encryption: EncryptedTransport,
    queries: &mut QueryGenerator,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let config = client_config((encryption == EncryptedTransport::Https).then_some("h2"))?;
    let mut connections = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut connection = EncryptedConnection::open(address(plain), &config, encryption)?;
        connection.send(queries)?;
        connections.push(connection);
    }
    let start = clock();
    let mut counts = LoadResults::default();
    while start.elapsed() < length.max(SHORTEST) {
        for connection in &mut connections {
            counts.add(queries, &connection.receive()?);
            connection.send(queries)?;
        }
    }
    counts.duration = start.elapsed();
    Ok(counts)
}

/// Returns the configuration of a client that trusts [`IDENTITY`], and offers `protocol` through ALPN.
pub(super) fn client_config(protocol: Option<&str>) -> anyhow::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(
        IDENTITY.certificate.as_bytes(),
    )?)?;
    let mut config = ClientConfig::builder_with_provider(portolan_testkit::tls::crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols.extend(protocol.map(Vec::from));
    Ok(Arc::new(config))
}

/// Performs full handshakes back to back for a second or two.
pub(crate) fn shake_hands(plain: SocketAddr) -> anyhow::Result<LoadResults> {
    let start = clock();
    let output = Command::new(machine::find_program("openssl")?)
        .args(["s_time", "-new", "-time", "1", "-connect"])
        .arg(address(plain).to_string())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let count = text
        .lines()
        .find_map(|line| line.split_once(" connections in ")?.0.parse().ok());
    Ok(LoadResults {
        good: count.with_context(|| format!("no count in {output:?}"))?,
        duration: start.elapsed(),
        ..LoadResults::default()
    })
}

impl EncryptedConnection {
    fn open(
        server: SocketAddr,
        config: &Arc<ClientConfig>,
        encryption: EncryptedTransport,
    ) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(server)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        let mut stream = StreamOwned::new(
            ClientConnection::new(Arc::clone(config), ZONE.try_into()?)?,
            socket,
        );
        let next = (encryption == EncryptedTransport::Https).then_some(1);
        if next.is_some() {
            let window = frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes())?;
            stream.write_all(&[PREFACE, &frame(SETTINGS, 0, 0, &[])?, &window].concat())?;
        }
        Ok(Self { stream, next })
    }

    /// Sends the next query.
    fn send(&mut self, queries: &mut QueryGenerator) -> anyhow::Result<()> {
        queries.fill_one();
        let query = queries.octets();
        let octets = match self.next {
            None => [&u16::try_from(query.len())?.to_be_bytes(), query].concat(),
            Some(id) => {
                self.next = Some(id + 2);
                let length = query.len().to_string();
                let head = [POST, &[u8::try_from(length.len())?], length.as_bytes()].concat();
                [frame(HEADERS, 4, id, &head)?, frame(DATA, 1, id, query)?].concat()
            }
        };
        Ok(self.stream.write_all(&octets)?)
    }

    /// Reads the next response.
    fn receive(&mut self) -> anyhow::Result<Vec<u8>> {
        if self.next.is_none() {
            let mut length = [0; 2];
            self.stream.read_exact(&mut length)?;
            return self.read(length);
        }
        loop {
            let mut head = [0; 9];
            self.stream.read_exact(&mut head)?;
            let [_, high, low, kind, flags, ..] = head;
            let payload = self.read([high, low])?;
            match kind {
                DATA if !payload.is_empty() => return Ok(payload),
                SETTINGS if flags == 0 => self.stream.write_all(&frame(SETTINGS, 1, 0, &[])?)?,
                DATA | HEADERS | SETTINGS | WINDOW_UPDATE => {}
                _ => bail!("a frame of type {kind}: {payload:?}"),
            }
        }
    }

    /// Reads `length` bytes, given as a big-endian number.
    fn read(&mut self, length: [u8; 2]) -> anyhow::Result<Vec<u8>> {
        let mut octets = vec![0; u16::from_be_bytes(length).into()];
        self.stream.read_exact(&mut octets)?;
        Ok(octets)
    }
}

/// Encodes an HTTP/2 frame (RFC 9113 §4.1).
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> anyhow::Result<Vec<u8>> {
    let head = [0, 0, u8::try_from(payload.len())?, kind, flags];
    Ok([&head[..], &stream.to_be_bytes(), payload].concat())
}

pub(super) const CONNECTIONS: usize = 10;

/// The minimum duration of a round, so that the ten handshakes are negligible.
pub(super) const SHORTEST: Duration = Duration::from_secs(1);

/// The HTTP/2 client connection preface.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The headers of a query up to the value of `content-length`, encoded with the static table of
/// RFC 7541.
const POST: &[u8] =
    b"\x83\x87\x01\x01x\x04\x0a/dns-query\x0f\x10\x17application/dns-message\x0f\x0d";

/// HTTP/2 frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
