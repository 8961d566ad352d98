//! A server with a listener of each kind and one container, and ways to ask it.

use std::fs;
use std::io::Read;
use std::io::Write;
use std::net::SocketAddr;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::TEST_TIMEOUT;
use portolan_testkit::process::TestProcess;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;
use portolan_testkit::tls::CertificateValidity;
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::tls::TestAuthority;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::ClientConnection;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::StreamOwned;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use crate::cli::fixture::ServerFixture;
use crate::docker::fake::FakeEngine;

/// The name in the certificate.
pub(super) const NAME: &str = "dns.example.org";

/// The name of the container.
pub(super) const WEB: &str = "web.example.org";

/// Its address.
pub(super) const ADDRESS: &str = "127.0.0.80";

/// The `tls` directive with a certificate for [`NAME`] and 127.0.0.1.
pub(super) const TLS: &str = "tls cert.pem key.pem";

/// A connection of TLS.
pub(super) type TlsClientStream = StreamOwned<ClientConnection, TcpStream>;

/// The server. Unknown names below `example.org` get no response, others go on.
pub(super) struct EncryptedFixture {
    /// The process, and its ports for plain DNS and metrics.
    pub(super) site: ServerFixture,
    /// Its port for TLS and QUIC.
    pub(super) tls: u16,
    /// Its port for HTTPS.
    pub(super) https: u16,
    /// Who vouches for it; in `ca.pem` too.
    pub(super) authority: TestAuthority,
    /// Has the container.
    _engine: FakeEngine,
}

// === impl Home ===

impl EncryptedFixture {
    /// Starts it with [`TLS`] and some more directives.
    pub(super) fn start(more: &str) -> anyhow::Result<Self> {
        Self::start_with(TestAuthority::new()?, &format!("{TLS}\n{more}"), |launch| {
            launch
        })
    }

    /// Starts it with some directives, and with what `prepare` adds.
    pub(super) fn start_with(
        authority: TestAuthority,
        directives: &str,
        prepare: impl Fn(ProcessBuilder) -> ProcessBuilder,
    ) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        engine
            .control()
            .run(FakeContainer::new("web", "joyride.host.name", WEB));
        let (tls, https, socket) = (free_port(), free_port(), engine.property());
        let quic = if directives.contains("tls off") {
            String::new()
        } else {
            format!("quic://.:{tls}")
        };
        let corefile = format!(
            ".:@dns tls://.:{tls} https://.:{https} {quic} {{
                bind 127.0.0.1 127.0.0.2
                prometheus 127.0.0.1:@metrics
                docker-cluster {{
                    {socket}
                    host_ip {ADDRESS}
                    fallthrough example.net
                }}
                {directives}
            }}"
        );
        let identity = authority.issue(&[NAME, "127.0.0.1"], CertificateValidity::Current)?;
        let site = ServerFixture::start_with(&corefile, |launch, _| {
            prepare(
                launch
                    .file("ca.pem", authority.pem())
                    .file("cert.pem", &identity.certificate)
                    .file("key.pem", &identity.key),
            )
        })?;
        site.ports.await_address(WEB, [127, 0, 0, 80])?;
        Ok(Self {
            site,
            tls,
            https,
            authority,
            _engine: engine,
        })
    }

    /// A file in its directory.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.site.process.directory().join(name)
    }

    /// Where it takes queries over HTTPS.
    pub(super) fn url(&self) -> String {
        format!("https://127.0.0.1:{}/dns-query", self.https)
    }

    /// Replaces the certificate of [`TLS`].
    pub(super) fn renew(&self, identity: &PemIdentity) -> anyhow::Result<()> {
        fs::write(self.path("cert.pem"), &identity.certificate)?;
        Ok(fs::write(self.path("key.pem"), &identity.key)?)
    }

    /// Runs a line of shell in its directory: all that it prints, whether or not it fails.
    pub(super) fn run(&self, line: &str) -> anyhow::Result<String> {
        let output = Command::new("timeout")
            .args(["100", "sh", "-c", line])
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .current_dir(self.path("."))
            .output()?;
        Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    /// What kdig prints. The first of its arguments chooses the listener.
    pub(super) fn kdig(&self, arguments: &str) -> anyhow::Result<String> {
        let port = match arguments.split([' ', '-']).next() {
            Some("+tls" | "+quic") => self.tls,
            Some("+https") => self.https,
            _ => self.site.ports.dns,
        };
        self.run(&format!(
            "kdig @127.0.0.1 -p {port} +retry=0 +time=10 {arguments}"
        ))
    }

    /// TLS for a client that trusts it, and names a protocol or none.
    pub(super) fn client(&self, protocol: Option<&str>) -> anyhow::Result<Arc<ClientConfig>> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(
            self.authority.pem().as_bytes(),
        )?)?;
        let mut config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols.extend(protocol.map(Vec::from));
        config.enable_early_data = true;
        Ok(Arc::new(config))
    }

    /// Connects over TLS, as a client that knows it by this name.
    pub(super) fn connect(&self, name: &str) -> anyhow::Result<TlsClientStream> {
        encrypt(self.client(None)?, name, tcp(self.tls)?)
    }

    /// Waits until it shows a good certificate for a name.
    pub(super) fn await_certificate(&self, name: &str) -> anyhow::Result<()> {
        let shown = wait_for(|| ensure_resolves(&mut self.connect(name).ok()?).ok());
        shown.with_context(|| format!("none for {name}:\n{}", self.site.output()))
    }

    /// Waits until the sum of some series has a value.
    pub(super) fn await_metric(&self, series: &str, value: f64) -> anyhow::Result<()> {
        let is_there = wait_for(|| (self.site.metric(series).ok()? == value).then_some(()));
        is_there.with_context(|| format!("{series} is {:?}, not {value}", self.site.metric(series)))
    }
}

/// A port of this host.
pub(super) fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// Connects to a port of this host.
pub(super) fn tcp(port: u16) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect(local(port))?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    Ok(stream)
}

/// Waits until a program listens.
pub(super) fn await_port(process: &TestProcess, port: u16) -> anyhow::Result<()> {
    wait_for(|| tcp(port).ok().map(drop)).with_context(|| process.lines().join("\n"))
}

/// TLS on a stream. The handshake is made with the first message.
pub(super) fn encrypt(
    config: Arc<ClientConfig>,
    name: &str,
    stream: TcpStream,
) -> anyhow::Result<TlsClientStream> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    Ok(StreamOwned::new(
        ClientConnection::new(config, name.to_owned().try_into()?)?,
        stream,
    ))
}

/// The query for the address of a name.
pub(super) fn query(name: &str) -> Query {
    Query::new(name, RecordType::A).id(0)
}

/// A query behind its length.
pub(super) fn framed(query: &Query) -> anyhow::Result<Vec<u8>> {
    let message = query.encode()?;
    Ok([&u16::try_from(message.len())?.to_be_bytes()[..], &message].concat())
}

/// Reads a message behind its length.
pub(super) fn receive(stream: &mut impl Read) -> anyhow::Result<Message> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(Message::from_vec(&message)?)
}

/// Fails unless the name of the container is answered on a stream.
pub(super) fn ensure_resolves(stream: &mut (impl Read + Write)) -> anyhow::Result<()> {
    stream.write_all(&framed(&query(WEB))?)?;
    ensure_contains(&receive(stream)?.to_string(), ADDRESS)
}

/// Fails unless a text has some words, whatever space is between them.
pub(super) fn ensure_contains(text: &str, words: &str) -> anyhow::Result<()> {
    let spaced = text.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(spaced.contains(words), "no {words:?} in:\n{text}");
    Ok(())
}
