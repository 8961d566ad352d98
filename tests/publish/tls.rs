//! Tests of publishing over TLS.

use std::net::{Ipv4Addr, SocketAddr};

use portolan_testkit::process::free_port;
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use tokio::runtime::Runtime;

use super::fixture::{PublisherFixture, block, container, with_key};
use super::mock::{MockProviders, TOKEN};
use super::peer::UpdateServerKind;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

#[test]
#[ignore = "needs bind, dig, python"]
fn updates_go_only_to_servers_with_a_trusted_certificate() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let authority = TestAuthority::new()?;
    let stranger = TestAuthority::new()?;
    let runtime = Runtime::new()?;
    let identity = authority.issue(&["127.0.0.1"], CertificateValidity::Current)?;
    let port = free_port();
    let peer = UpdateServerKind::bind_with_tls(&identity, port)?;
    let api = SocketAddr::from((Ipv4Addr::LOCALHOST, mock.port));
    let https = runtime.block_on(TlsFront::start(&identity, api))?;
    let gandi = mock.directive("gandi", "").replace(
        &format!("http://{api}"),
        &format!("https://{}", https.addr()),
    );
    let lines = "owner home\nzone example.org\nkey_file portolan.key\ntls ca.pem";
    let directives = format!("{gandi}publish rfc2136 127.0.0.1:{port} {{\n{lines}\n}}");
    for (trusted, wanted) in [
        (&stranger, "TLS connection failed"),
        (&authority, "preflight check passed"),
    ] {
        let engine = FakeEngine::in_temp_dir()?;
        engine
            .control()
            .run(container("a", "a.example.org", "198.51.100.1"));
        let site = TestServer::start_with(&block(&engine, &directives), |launch, _| {
            with_key(launch)
                .file("token", TOKEN)
                .file("ca.pem", trusted.pem())
                .env("SSL_CERT_FILE", "ca.pem")
        })?;
        let publisher = PublisherFixture { site, engine };
        for name in ["gandi", "rfc2136"] {
            publisher.await_line(&[name, wanted])?;
        }
    }
    peer.await_values("a.example.org", "A", "198.51.100.1")?;
    mock.await_values("gandi", "a", "A 198.51.100.1")
}
