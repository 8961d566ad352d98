//! Providers behind TLS.

use std::net::Ipv4Addr;
use std::net::SocketAddr;

use portolan_testkit::process::free_port;
use portolan_testkit::tls::Authority;
use portolan_testkit::tls::TlsFront;
use portolan_testkit::tls::Validity;
use tokio::runtime::Runtime;

use super::mock::Mock;
use super::mock::TOKEN;
use super::peer::Kind;
use super::site::Publisher;
use super::site::block;
use super::site::container;
use super::site::with_key;
use crate::cli::site::Site;
use crate::docker::fake::FakeEngine;

#[test]
fn only_a_server_with_a_trusted_certificate_is_told() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    if !Kind::Bind.is_there() {
        return Ok(());
    }
    let (authority, stranger, runtime) = (Authority::new()?, Authority::new()?, Runtime::new()?);
    let identity = authority.issue(&["127.0.0.1"], Validity::Current)?;
    let port = free_port();
    let peer = Kind::bind_with_tls(&identity, port)?;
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
        let engine = FakeEngine::apart()?;
        engine
            .control()
            .run(container("a", "a.example.org", "198.51.100.1"));
        let site = Site::start_with(&block(&engine, &directives), |launch, _| {
            with_key(launch)
                .file("token", TOKEN)
                .file("ca.pem", trusted.pem())
                .env("SSL_CERT_FILE", "ca.pem")
        })?;
        let publisher = Publisher { site, engine };
        for name in ["gandi", "rfc2136"] {
            publisher.await_line(&[name, wanted])?;
        }
    }
    peer.await_values("a.example.org", "A", "198.51.100.1")?;
    mock.await_values("gandi", "a", "A 198.51.100.1")
}
