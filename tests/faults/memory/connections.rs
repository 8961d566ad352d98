//! Compares the estimate of an idle encrypted connection with the heap that it really takes.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::ensure;
use portolan_server::Transport;
use portolan_testkit::client::stream_from;
use portolan_testkit::process::free_port;
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use quinn::Endpoint;
use quinn::crypto::rustls::QuicClientConfig;
use tokio::runtime::Runtime;
use tokio_rustls::rustls::ClientConfig;

use super::estimates::{AMPLE_LIMIT, ensure_close};
use super::fixture::{LimitedServer, Outcome};
use super::inputs::Input;
use crate::encrypted::fixture::{NAME, client_config, encrypt, framed, query, receive};
use crate::encrypted::quic::exchange;
use crate::soak::heap::{HeapReading, counting_server};

/// The two ends of a connection, and the TLS configuration of its client.
struct Dial {
    source: Ipv4Addr,
    server: SocketAddr,
    config: Arc<ClientConfig>,
}

/// An HTTP/2 preface, empty settings, and a GET request for `/` on stream 1 (RFC 9113, RFC 7541).
const HTTP2_REQUEST: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x06\x01\x05\0\0\0\x01\x82\x87\x84\x01\x01x";

/// Fails unless the estimate for `transport` is close for 30 connections, and for four times as many. `open`
/// makes one, and uses it once.
fn compare<C>(
    scheme: &str,
    protocol: &str,
    transport: Transport,
    open: impl Fn(Dial) -> anyhow::Result<C>,
) -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let identity = authority.issue(&[NAME], CertificateValidity::Current)?;
    let port = free_port();
    let block = format!(
        "{scheme}://.:{port} {{\nbind 127.0.0.1\ntls @files/cert.pem @files/key.pem\ntimeouts {{\nidle 2m\n}}\nwhoami\n}}\n"
    );
    let input = Input::new("")
        .blocks(block)
        .file("cert.pem", identity.certificate)
        .file("key.pem", identity.key);
    let mut site = LimitedServer::launch(counting_server()?, AMPLE_LIMIT, "", &[])?;
    ensure!(site.load(&input)? == Outcome::Served);

    let config = client_config(&authority, Some(protocol))?;
    let open_from = |number: usize| {
        open(Dial {
            source: Ipv4Addr::new(127, 0, 1, u8::try_from(number + 1)?),
            server: (Ipv4Addr::LOCALHOST, port).into(),
            config: Arc::clone(&config),
        })
    };
    let mut connections = vec![open_from(0)?];
    let least = HeapReading::take(&site.server.process)?.live;
    for count in [30, 120] {
        while connections.len() <= count {
            connections.push(open_from(connections.len())?);
        }
        let live = HeapReading::take(&site.server.process)?.live;
        let real = live.saturating_sub(least) / count as u64;
        ensure_close(
            count as u64,
            real,
            transport.encrypted_connection_octets() as u64,
        )?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_connection_over_tls_is_close() -> anyhow::Result<()> {
    compare("tls", "dot", Transport::Tls, |dial| {
        let mut stream = encrypt(
            dial.config,
            NAME,
            stream_from(dial.source, dial.server, None)?,
        )?;
        stream.write_all(&framed(&query(NAME))?)?;
        receive(&mut stream)?;
        Ok(stream)
    })
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_connection_over_https_is_close() -> anyhow::Result<()> {
    compare("https", "h2", Transport::Https, |dial| {
        let mut stream = encrypt(
            dial.config,
            NAME,
            stream_from(dial.source, dial.server, None)?,
        )?;
        stream.write_all(HTTP2_REQUEST)?;
        // The error page is the first frame of the type DATA.
        loop {
            let mut head = [0; 9];
            stream.read_exact(&mut head)?;
            let [_, high, low, kind, ..] = head;
            stream.read_exact(&mut vec![0; u16::from_be_bytes([high, low]).into()])?;
            if kind == 0 {
                return Ok(stream);
            }
        }
    })
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_connection_over_quic_is_close() -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    compare("quic", "doq", Transport::Quic, |dial| {
        runtime.block_on(async {
            let config =
                quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(dial.config)?));
            let connection = Endpoint::client((dial.source, 0).into())?
                .connect_with(config, dial.server, NAME)?
                .await?;
            exchange(&connection, &framed(&query(NAME))?).await?;
            Ok(connection)
        })
    })
}
