//! The nodes of a fake Proxmox cluster, and their certificates.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::tls::{CertificateValidity, TestAuthority, crypto_provider};

/// The connection details of one node of a fake cluster.
#[derive(Clone, Debug)]
pub struct NodeEndpoint {
    /// The URL, without a path.
    pub url: String,
    /// The fingerprint of the node's first certificate.
    pub fingerprint: String,
}

/// The condition of a node. Only an online or isolated node answers its own clients. The others
/// close each connection at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The node works.
    Online,
    /// The node is still listed as online, but requests for it end with status 595.
    Unreachable,
    /// The node is listed as online, but requests for it end with status 596.
    Hung,
    /// The node has just died. It is listed as offline, and its guests as they were.
    Offline,
    /// The node has been dead for minutes, so its guests are `unknown` and nameless.
    LongOffline,
    /// The node answers without a quorum. It and the rest of the cluster see each other as offline.
    Isolated,
}

#[derive(Debug)]
pub(super) struct FakeNode {
    /// The address that the cluster reports, which is not the one on which the node listens.
    pub(super) address: String,
    pub(super) listener: SocketAddr,
    pub(super) state: NodeState,
    pub(super) certificate: NodeCertificate,
    pub(super) first_certificate: NodeCertificate,
}

#[derive(Clone, Debug)]
pub(super) struct NodeCertificate {
    pub(super) pem: String,
    pub(super) fingerprint: String,
    pub(super) tls: Arc<ServerConfig>,
}

impl FakeNode {
    pub(super) fn new(
        name: &str,
        address: &str,
        listener: SocketAddr,
        authority: &TestAuthority,
    ) -> anyhow::Result<Self> {
        let certificate = NodeCertificate::issue(name, address, authority)?;
        Ok(Self {
            address: address.to_owned(),
            listener,
            state: NodeState::Online,
            first_certificate: certificate.clone(),
            certificate,
        })
    }

    pub(super) fn renew(&mut self, name: &str, authority: &TestAuthority) -> anyhow::Result<()> {
        self.certificate = NodeCertificate::issue(name, &self.address, authority)?;
        Ok(())
    }

    pub(super) fn endpoint(&self) -> NodeEndpoint {
        NodeEndpoint {
            url: format!("https://{}", self.listener),
            fingerprint: self.certificate.fingerprint.clone(),
        }
    }

    pub(super) fn answers(&self) -> bool {
        matches!(self.state, NodeState::Online | NodeState::Isolated)
    }
}

impl NodeCertificate {
    fn issue(name: &str, address: &str, authority: &TestAuthority) -> anyhow::Result<Self> {
        let names = ["localhost", "127.0.0.1", "::1", name, address];
        let identity = authority.issue(&names, CertificateValidity::Current)?;
        let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes())?;
        let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes())?;
        // A node sends its own certificate without the CA's, and offers no ALPN.
        let mut tls = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)?;
        tls.send_tls13_tickets = 0;
        Ok(Self {
            fingerprint: fingerprint(&identity.certificate)?,
            pem: identity.certificate,
            tls: Arc::new(tls),
        })
    }
}

/// Returns the SHA-256 hash of a certificate, as pairs of upper-case digits with colons.
pub(super) fn fingerprint(pem: &str) -> anyhow::Result<String> {
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes())?;
    let suite = TLS13_AES_128_GCM_SHA256.tls13().context("no SHA-256")?;
    let hash = suite.common.hash_provider.hash(&certificate);
    let pairs: Vec<_> = hash
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02X}"))
        .collect();
    Ok(pairs.join(":"))
}
