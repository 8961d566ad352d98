//! Tests with HAProxy or Caddy in front of the server, and of PROXY headers from untrusted sources.

use std::fs;
use std::io::Write as _;

use anyhow::{Context as _, ensure};
use hickory_proto::op::Message;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::program::require;
use portolan_testkit::servers;
use portolan_testkit::tls::TestAuthority;
use portolan_testkit::wait::eventually;
use tokio::net::UdpSocket;
use tokio::runtime::Runtime;

use super::fixture::{
    ADDRESS, EncryptedFixture, NAME, WEB, await_port, encrypt, ensure_contains, ensure_resolves,
    framed, local, query, receive, tcp,
};
use super::{https, quic};

/// Directives that trust a local proxy and answer [`WHO`] with the client's address.
const TRUST_LOCAL_PROXY: &str = "proxyproto {\n allow 127.0.0.1/32\n}\nwhoami";

/// A name that falls through to `whoami`.
const WHO: &str = "who.example.net";

/// A PROXY protocol v2 header for a datagram from 203.0.113.7.
const HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x12\0\x0c\xcb\0\x71\x07\x7f\0\0\x01\0\x09\0\x35";

#[test]
#[ignore = "needs haproxy, knot"]
fn haproxy_passes_client_addresses_with_both_protocol_versions() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let fixture = EncryptedFixture::start(TRUST_LOCAL_PROXY)?;
    for version in ["send-proxy", "send-proxy-v2"] {
        for (way, behind) in [
            ("+tcp", fixture.site.ports.dns),
            ("+tls", fixture.tls),
            ("+https", fixture.https),
        ] {
            let backend = format!("server one 127.0.0.1:{behind} {version}");
            let proxy = servers::haproxy().config(&backend).start()?;
            let front = proxy.addr.port();
            let output = fixture.kdig(&format!("{way} -p {front} -b 127.0.0.77 {WHO}"))?;
            ensure_contains(&output, "IN A 127.0.0.77")?;
        }
    }
    Ok(())
}

#[test]
fn datagrams_of_a_proxy_have_the_rights_of_its_client() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start(&format!(
        "{TRUST_LOCAL_PROXY}\nforward up.example.net 127.0.0.1:9"
    ))?;
    for (name, expected) in [(WHO, "203.0.113.7"), ("up.example.net", "Refused")] {
        let response = fixture
            .site
            .ports
            .client()
            .exchange(&[HEADER, &query(name).encode()?].concat())?;
        ensure_contains(
            &format!(
                "{:?}",
                Message::from_vec(&response.context("no response")?)?
            ),
            expected,
        )?;
    }
    let response = Runtime::new()?.block_on(async {
        let front = UdpSocket::bind(local(0)).await?;
        let port = front.local_addr()?.port();
        let asking = async {
            quic::exchange(&quic::connect(&fixture, port).await?, &framed(&query(WHO))?).await
        };
        tokio::select! {
            response = asking => response,
            failed = relay(front, fixture.tls) => failed,
        }
    })?;
    ensure_contains(&receive(&mut &response[..])?.to_string(), "203.0.113.7")
}

#[test]
fn header_from_an_untrusted_source_follows_the_default_action() -> anyhow::Result<()> {
    for (default, client, counted) in [
        ("ignore", Some("127.0.0.1"), 1.0),
        ("use", Some("203.0.113.7"), 0.0),
        ("reject", None, 1.0),
        ("skip", None, 0.0),
    ] {
        let fixture = EncryptedFixture::start(&format!(
            "proxyproto {{\n allow 192.0.2.0/24\n default {default}\n}}\nwhoami"
        ))?;
        ensure_resolves(&mut fixture.connect(NAME)?)?;
        let mut stream = tcp(fixture.tls)?;
        stream.write_all(b"PROXY TCP4 203.0.113.7 127.0.0.1 9 853\r\n")?;
        let mut stream = encrypt(fixture.client(None)?, NAME, stream)?;
        let sent = stream.write_all(&framed(&query(WHO))?);
        match client {
            Some(client) => ensure_contains(&receive(&mut stream)?.to_string(), client)?,
            None => ensure!(sent.is_err(), "{default}"),
        }
        fixture.await_metric("portolan_proxy_headers_refused_total", counted)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs curl"]
fn only_the_last_forwarded_address_from_a_trusted_proxy_is_used() -> anyhow::Result<()> {
    require(&["curl"])?;
    let fixture = EncryptedFixture::start_with(
        TestAuthority::new()?,
        &format!("tls off\n{TRUST_LOCAL_PROXY}"),
        |launch| launch,
    )?;
    let url = fixture.url().replace("https", "http");
    let get = https::get(WHO)?;
    for (sender, expected) in [("127.0.0.1", "203.0.113.7"), ("127.0.0.9", "127.0.0.9")] {
        for version in ["--http1.1", "--http2-prior-knowledge"] {
            let forwarded = "-H 'x-forwarded-for: 192.168.1.2, 203.0.113.7'";
            let output = fixture.run(&format!(
                "curl -sS -o response --interface {sender} {version} {forwarded} {get} {url}"
            ))?;
            ensure!(output.is_empty(), "{output}");
            ensure_contains(
                &Message::from_vec(&fs::read(fixture.path("response"))?)?.to_string(),
                expected,
            )?;
        }
    }
    fixture.await_metric("portolan_proxy_headers_refused_total", 2.0)
}

#[test]
#[ignore = "needs caddy, curl, dig"]
fn timing_caddy_terminates_https_and_shares_its_certificate() -> anyhow::Result<()> {
    require(&["curl", "dig"])?;
    let data = tempfile::tempdir()?;
    let data = data.path().display().to_string();
    let behind = EncryptedFixture::start_with(
        TestAuthority::new()?,
        &format!("tls off\n{TRUST_LOCAL_PROXY}"),
        |launch| launch,
    )?;
    let beside = EncryptedFixture::start_with(
        TestAuthority::new()?,
        &format!("tls {{\n caddy {data}\n}}"),
        |launch| launch,
    )?;
    let front = free_port();
    let port = behind.https;
    let config = format!(
        "{{\n admin off\n local_certs\n skip_install_trust\n auto_https disable_redirects\n}}\n\
         {NAME}:{front} {{\n bind 127.0.0.1\n reverse_proxy /dns-query 127.0.0.1:{port}\n}}\n"
    );
    let caddy = ProcessBuilder::program("caddy")?
        .args(["run"])
        .env("XDG_DATA_HOME", &data)
        .file("Caddyfile", &config)
        .start()?;
    await_port(&caddy, front)?;
    let root = format!("{data}/caddy/pki/authorities/local/root.crt");
    let get = https::get(WHO)?;
    let over_tls = format!(
        "dig @127.0.0.1 -p {} +tls-ca={root} +tls-hostname={NAME} {WEB}",
        beside.tls
    );
    eventually(|| ensure_contains(&beside.run(&over_tls)?, ADDRESS))
        .with_context(|| beside.site.output())?;

    let through_caddy = format!(
        "curl -sS -o response --cacert {root} --interface 127.0.0.77 \
         --resolve {NAME}:{front}:127.0.0.1 {get} https://{NAME}:{front}/dns-query"
    );
    let passed = || {
        let output = behind.run(&through_caddy)?;
        let response = fs::read(behind.path("response")).context(output)?;
        ensure_contains(&Message::from_vec(&response)?.to_string(), "127.0.0.77")
    };
    eventually(passed).with_context(|| caddy.lines().join("\n"))
}

/// Relays datagrams to `port`, prefixed with [`HEADER`], and relays the responses back. Returns
/// only on error.
async fn relay<T>(socket: UdpSocket, port: u16) -> anyhow::Result<T> {
    let mut buffer = vec![0; 2048];
    let mut client = local(0);
    loop {
        let (length, sender) = socket.recv_from(&mut buffer).await?;
        if sender == local(port) {
            socket.send_to(&buffer[..length], client).await?;
        } else {
            client = sender;
            socket
                .send_to(&[HEADER, &buffer[..length]].concat(), local(port))
                .await?;
        }
    }
}
