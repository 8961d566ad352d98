//! A fake API server behind HAProxy, which terminates TLS and verifies client certificates.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::kubernetes::objects::service;
use portolan_testkit::kubernetes::{FakeKubernetes, kubeconfig};
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};

use super::fixture::{A1, A2, KubernetesFixture, api, directive};

/// An API server with TLS that has the Service `web` and requires the token `first`. The common
/// name of a client certificate counts as a token.
pub(super) struct SecureApi {
    pub(super) api: FakeKubernetes,
    pub(super) port: u16,
    authority: TestAuthority,
    _front: OutsideServer,
}

impl SecureApi {
    /// Starts a server that accepts the self-signed certificates of `clients`.
    pub(super) fn start(clients: &[&PemIdentity]) -> anyhow::Result<Self> {
        let api = api(&[service("web", A1)])?;
        let authority = TestAuthority::new()?;
        api.require_token("first");
        let own = authority.issue(&["127.0.0.1", "api.test"], CertificateValidity::Current)?;
        let trusted: String = clients.iter().map(|it| &*it.certificate).collect();
        let authorization = "http-request set-header Authorization 'Bearer %[ssl_c_s_dn(cn)]' \
                             if { ssl_c_used }";
        let front = servers::haproxy()
            .options("ssl crt own.pem ca-file trusted.pem verify optional")
            .config("mode http")
            .config(authorization)
            .config(&format!("server fake {}", api.addr()))
            .file("own.pem", &(own.certificate + &own.key))
            .file("trusted.pem", &(trusted + authority.pem()))
            .start()?;
        Ok(Self {
            api,
            port: front.addr.port(),
            authority,
            _front: front,
        })
    }

    /// Returns the kubeconfig fields of the cluster.
    pub(super) fn cluster(&self) -> String {
        let port = self.port;
        let authority = STANDARD.encode(self.authority.pem());
        format!("server: 'https://127.0.0.1:{port}', certificate-authority-data: {authority}")
    }

    /// Returns a kubeconfig whose user has the fields in `user`.
    pub(super) fn kubeconfig(&self, user: &str) -> String {
        kubeconfig(&self.cluster(), user)
    }

    /// Requires the token `second`, ends the watches and changes the address of `web` to `A2`.
    pub(super) fn rotate(&self) {
        self.api.require_token("second");
        self.api.compact();
        self.api.put(&service("web", A2));
    }
}

/// Starts a server that watches only Services.
pub(super) fn watch_services(kubeconfig: &str) -> anyhow::Result<KubernetesFixture> {
    KubernetesFixture::start(kubeconfig, &directive("resources Service"))
}
