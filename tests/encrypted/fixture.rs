//! A server with every kind of listener and one container, and helpers to query it.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::program;
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// The host name in the server's certificate.
pub(crate) const NAME: &str = "dns.example.org";

/// The container's DNS name.
pub(super) const WEB: &str = "web.example.org";

/// The address of `WEB`.
pub(super) const ADDRESS: &str = "127.0.0.80";

/// The `tls` directive with a certificate for [`NAME`] and 127.0.0.1.
pub(super) const TLS: &str = "tls cert.pem key.pem";

/// A client-side TLS connection.
pub(crate) type TlsClientStream = StreamOwned<ClientConnection, TcpStream>;

/// A server with plain, TLS, HTTPS and QUIC listeners and one container. Unknown names below
/// `example.net` fall through; others are dropped.
pub(super) struct EncryptedFixture {
    /// The server process and its ports for plain DNS and metrics.
    pub(super) site: TestServer,
    /// The port for TLS and QUIC.
    pub(super) tls: u16,
    pub(super) https: u16,
    /// The CA that issued the server's certificate. Its certificate is also in `ca.pem`.
    pub(super) authority: TestAuthority,
    /// The fake engine that runs the container.
    _engine: FakeEngine,
}

impl EncryptedFixture {
    /// Starts a server with [`TLS`] and the directives `more`.
    pub(super) fn start(more: &str) -> anyhow::Result<Self> {
        Self::start_with(TestAuthority::new()?, &format!("{TLS}\n{more}"), |launch| {
            launch
        })
    }

    /// Starts a server with `directives`. `prepare` can add files and arguments to the command.
    pub(super) fn start_with(
        authority: TestAuthority,
        directives: &str,
        prepare: impl Fn(ProcessBuilder) -> ProcessBuilder,
    ) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        // A server that drops its privileges contacts the engine only afterward.
        fs::set_permissions(engine.socket(), Permissions::from_mode(0o666))?;
        engine
            .control()
            .run(FakeContainer::new("web", "joyride.host.name", WEB));
        let tls = free_port();
        let https = free_port();
        let socket = engine.property();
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
        let site = TestServer::start_with(&corefile, |launch, _| {
            prepare(
                launch
                    // Without a state directory, forwarded TTLs would depend on the machine's uptime.
                    .env("STATE_DIRECTORY", "state")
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

    /// Returns the path of a file in the server's directory.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.site.process.directory().join(name)
    }

    /// Returns the DNS-over-HTTPS URL.
    pub(super) fn url(&self) -> String {
        format!("https://127.0.0.1:{}/dns-query", self.https)
    }

    /// Replaces the certificate and key files that [`TLS`] names.
    pub(super) fn renew(&self, identity: &PemIdentity) -> anyhow::Result<()> {
        fs::write(self.path("cert.pem"), &identity.certificate)?;
        Ok(fs::write(self.path("key.pem"), &identity.key)?)
    }

    /// Runs a shell command in the server's directory and returns its stdout and stderr, even if it
    /// fails.
    pub(super) fn run(&self, line: &str) -> anyhow::Result<String> {
        let output = program::command("timeout")
            .args(["100", "sh", "-c", line])
            .env_clear()
            .env("PATH", program::search_path())
            .current_dir(self.path("."))
            .output()?;
        Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    /// Runs kdig and returns its output. The first argument selects the listener.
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

    /// Returns the [`client_config`] for the server's CA.
    pub(super) fn client(&self, protocol: Option<&str>) -> anyhow::Result<Arc<ClientConfig>> {
        client_config(&self.authority, protocol)
    }

    /// Connects over TLS with `name` as the server name.
    pub(super) fn connect(&self, name: &str) -> anyhow::Result<TlsClientStream> {
        encrypt(self.client(None)?, name, tcp(self.tls)?)
    }

    /// Waits until the server presents a valid certificate for `name`.
    pub(super) fn await_certificate(&self, name: &str) -> anyhow::Result<()> {
        eventually(|| ensure_resolves(&mut self.connect(name).ok()?).ok())
            .with_context(|| format!("none for {name}:\n{}", self.site.output()))
    }

    /// Waits until the sum of the matching `series` equals `value`.
    pub(super) fn await_metric(&self, series: &str, value: f64) -> anyhow::Result<()> {
        eventually(|| (self.site.metric(series).ok()? == value).then_some(()))
            .with_context(|| format!("{series} is {:?}, not {value}", self.site.metric(series)))
    }
}

/// Returns a TLS client configuration that trusts `authority` and offers `protocol` through ALPN, if given.
pub(crate) fn client_config(
    authority: &TestAuthority,
    protocol: Option<&str>,
) -> anyhow::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem().as_bytes())?)?;
    let mut config = ClientConfig::builder_with_provider(portolan_testkit::tls::crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols.extend(protocol.map(Vec::from));
    config.enable_early_data = true;
    Ok(Arc::new(config))
}

/// Returns the loopback address with `port`.
pub(super) fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// Connects to a loopback port, with a read timeout.
pub(super) fn tcp(port: u16) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect(local(port))?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    Ok(stream)
}

/// Waits until `port` accepts connections. The error includes the output of `process`.
pub(super) fn await_port(process: &TestProcess, port: u16) -> anyhow::Result<()> {
    eventually(|| tcp(port).ok().map(drop)).with_context(|| process.lines().join("\n"))
}

/// Wraps a stream in TLS. The handshake happens with the first message.
pub(crate) fn encrypt(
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

/// Returns an A query for `name` with ID 0.
pub(crate) fn query(name: &str) -> Query {
    Query::new(name, RecordType::A).id(0)
}

/// Encodes a query with its two-byte length prefix.
pub(crate) fn framed(query: &Query) -> anyhow::Result<Vec<u8>> {
    let message = query.encode()?;
    Ok([&u16::try_from(message.len())?.to_be_bytes()[..], &message].concat())
}

/// Reads one length-prefixed DNS message.
pub(crate) fn receive(stream: &mut impl Read) -> anyhow::Result<Message> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(Message::from_vec(&message)?)
}

/// Queries the container's name on `stream` and checks the answer.
pub(super) fn ensure_resolves(stream: &mut (impl Read + Write)) -> anyhow::Result<()> {
    stream.write_all(&framed(&query(WEB))?)?;
    ensure_contains(&receive(stream)?.to_string(), ADDRESS)
}

/// Checks that `text` contains `words`, after collapsing whitespace.
pub(super) fn ensure_contains(text: &str, words: &str) -> anyhow::Result<()> {
    let spaced = text.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(spaced.contains(words), "no {words:?} in:\n{text}");
    Ok(())
}
