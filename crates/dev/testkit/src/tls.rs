//! A TLS proxy for fake servers, and valid and invalid test certificates.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256,
    date_time_ymd,
};
use tokio::io::{AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring::kx_group;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{HandshakeKind, ServerConfig};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// A certificate authority that issues certificates for tests.
#[derive(Debug)]
pub struct TestAuthority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its private key, both in PEM format.
#[derive(Clone, Debug)]
pub struct PemIdentity {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// The validity period of a test certificate, relative to now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateValidity {
    /// Valid now and for decades to come.
    Current,
    /// Expired years ago.
    Expired,
    /// Valid now, with less than a tenth of its lifetime left.
    Expiring,
    /// Not valid until years from now.
    Future,
}

/// A TLS-terminating proxy in front of a TCP server. It stops when dropped.
#[derive(Debug)]
pub struct TlsFront {
    addr: SocketAddr,
    seen: Arc<Mutex<TlsFrontStats>>,
    /// Cancels the proxy's tasks.
    token: CancellationToken,
    tracker: TaskTracker,
    _cancel_on_drop: DropGuard,
}

/// Statistics on the traffic that a `TlsFront` has received.
#[derive(Clone, Debug, Default)]
pub struct TlsFrontStats {
    /// The first byte of every connection. 22 starts a TLS handshake.
    pub first_octets: Vec<u8>,
    /// The number of full handshakes.
    pub full: usize,
    /// The number of handshakes that resumed a session.
    pub resumed: usize,
    /// The number of UDP datagrams received on the same port.
    pub datagrams: usize,
}

/// Returns the algorithms for the clients and servers of tests.
#[expect(deprecated, reason = "tests need no post-quantum key exchange")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        // A server of rustls insists on P-384 if both sides have it, which costs a round trip.
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1],
        ..ring::default_provider()
    })
}

fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// Returns a new ECDSA P-256 key as PEM.
///
/// # Errors
///
/// Fails if there is no source of random numbers.
pub fn private_key_pem() -> anyhow::Result<String> {
    Ok(new_key()?.serialize_pem())
}

impl TestAuthority {
    /// Creates a CA with a new key.
    ///
    /// # Errors
    ///
    /// Fails if key generation fails.
    pub fn new() -> anyhow::Result<Self> {
        let key = new_key()?;
        let mut params = CertificateParams::new(Vec::new())?;
        // The CA needs a distinct name, or OpenSSL would treat the issued certificates as
        // self-signed.
        params
            .distinguished_name
            .push(DnType::CommonName, "Authority of a test");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key)?;
        Ok(Self {
            pem: certificate.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Returns the CA certificate in PEM format.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Issues a certificate for these DNS names and IP addresses.
    ///
    /// # Errors
    ///
    /// Fails if an entry of `names` is neither a name nor an address.
    pub fn issue(
        &self,
        names: &[&str],
        validity: CertificateValidity,
    ) -> anyhow::Result<PemIdentity> {
        let key = new_key()?;
        let certificate = params(names, validity)?.signed_by(&key, &self.issuer)?;
        Ok(PemIdentity {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        })
    }
}

impl PemIdentity {
    /// Creates a self-signed certificate for these DNS names and IP addresses.
    ///
    /// # Errors
    ///
    /// Fails if an entry of `names` is neither a name nor an address.
    pub fn self_signed(names: &[&str]) -> anyhow::Result<Self> {
        let key = new_key()?;
        let certificate = params(names, CertificateValidity::Current)?.self_signed(&key)?;
        Ok(Self {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        })
    }

    /// Creates a self-signed X.509 version 1 certificate with `openssl`, because rcgen cannot.
    ///
    /// # Errors
    ///
    /// Fails if `openssl` is missing or fails.
    pub fn version_1(common_name: &str) -> anyhow::Result<Self> {
        let key = new_key()?;
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, key.serialize_pem())?;
        // OpenSSL 3.2 and later need `-x509v1`, which earlier versions do not know.
        for option in ["-x509v1", "-x509"] {
            let output = Command::new(crate::program::find("openssl")?)
                .args(["req", "-new", option, "-config", "/dev/null", "-subj"])
                .args([&format!("/CN={common_name}"), "-key"])
                .arg(file.path())
                .output()?;
            if output.status.success() {
                return Ok(Self {
                    certificate: String::from_utf8(output.stdout)?,
                    key: key.serialize_pem(),
                });
            }
        }
        anyhow::bail!("openssl cannot create a version 1 certificate")
    }
}

impl TlsFront {
    /// Starts a proxy for `backend` on a free loopback port.
    ///
    /// # Errors
    ///
    /// Fails if the identity is invalid or no port is free.
    pub async fn start(identity: &PemIdentity, backend: SocketAddr) -> anyhow::Result<Self> {
        Self::start_at(crate::servers::free_address(), identity, backend).await
    }

    /// Starts a proxy for `backend` at `addr`.
    ///
    /// # Errors
    ///
    /// As [`Self::start`].
    pub async fn start_at(
        addr: SocketAddr,
        identity: &PemIdentity,
        backend: SocketAddr,
    ) -> anyhow::Result<Self> {
        let acceptor = acceptor(identity)?;
        let listener = TcpListener::bind(addr).await?;
        let addr = listener.local_addr()?;
        let datagrams = UdpSocket::bind(addr).await?;
        let token = CancellationToken::new();
        let seen = Arc::default();
        let front = Self {
            addr,
            seen: Arc::clone(&seen),
            _cancel_on_drop: token.clone().drop_guard(),
            token,
            tracker: TaskTracker::new(),
        };

        let listening = front.token.clone();
        let connections = front.tracker.clone();
        let cancel = front.token.clone();
        let udp_stats = Arc::clone(&seen);
        front.tracker.spawn(async move {
            let accept = async {
                while let Ok((stream, _)) = listener.accept().await {
                    let serve = serve(stream, acceptor.clone(), backend, Arc::clone(&seen));
                    let cancel = cancel.clone();
                    connections.spawn(async move {
                        tokio::select! {
                            () = cancel.cancelled() => {}
                            _ = serve => {}
                        }
                    });
                }
            };
            tokio::select! {
                () = listening.cancelled() => {}
                () = accept => {}
            }
        });

        let counting = front.token.clone();
        front.tracker.spawn(async move {
            let count = async {
                while datagrams.recv(&mut [0; 1]).await.is_ok() {
                    udp_stats.lock().datagrams += 1;
                }
            };
            tokio::select! {
                () = counting.cancelled() => {}
                () = count => {}
            }
        });
        Ok(front)
    }

    /// Returns the listen address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns statistics on the traffic so far.
    pub fn seen(&self) -> TlsFrontStats {
        self.seen.lock().clone()
    }

    /// Stops the proxy and waits until its port is closed.
    pub async fn stop(self) {
        self.token.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

async fn serve(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    backend: SocketAddr,
    seen: Arc<Mutex<TlsFrontStats>>,
) -> anyhow::Result<()> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    seen.lock().first_octets.extend(first);
    let mut near = acceptor.accept(stream).await?;
    let resumed = near.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
    {
        let mut seen = seen.lock();
        seen.resumed += usize::from(resumed);
        seen.full += usize::from(!resumed);
    }
    let mut far = TcpStream::connect(backend).await?;
    far.set_nodelay(true)?;
    copy_bidirectional(&mut near, &mut far).await?;
    near.shutdown().await?;
    Ok(())
}

/// Builds a TLS acceptor that presents `identity`.
fn acceptor(identity: &PemIdentity) -> anyhow::Result<TlsAcceptor> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(identity.certificate.as_bytes())
        .collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes())?;
    let mut config = ServerConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(certificates, key)?;
    // Offer HTTP/2 to clients that request it. The backend must then support it.
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Builds the parameters of a certificate for these names.
fn params(names: &[&str], validity: CertificateValidity) -> anyhow::Result<CertificateParams> {
    // An entry that is an IP address becomes an IP SAN.
    let names: Vec<String> = names.iter().copied().map(str::to_owned).collect();
    let mut params = CertificateParams::new(names)?;
    let (not_before, not_after) = match validity {
        CertificateValidity::Current => (date_time_ymd(2020, 1, 1), date_time_ymd(2120, 1, 1)),
        CertificateValidity::Expired => (date_time_ymd(2000, 1, 1), date_time_ymd(2001, 1, 1)),
        CertificateValidity::Expiring => (
            date_time_ymd(1975, 1, 1),
            date_time_ymd(1975, 1, 1) + age().mul_f64(1.05),
        ),
        CertificateValidity::Future => (date_time_ymd(2110, 1, 1), date_time_ymd(2120, 1, 1)),
    };
    params.not_before = not_before;
    params.not_after = not_after;
    Ok(params)
}

/// Returns the time since the start of 1975.
fn age() -> std::time::Duration {
    let start = std::time::SystemTime::from(date_time_ymd(1975, 1, 1));
    start.elapsed().unwrap_or_default()
}
