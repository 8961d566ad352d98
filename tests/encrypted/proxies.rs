//! Proxies in front: haproxy, Caddy, and headers of strangers.

use std::fs;
use std::io::Write as _;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::op::Message;
use portolan_testkit::process::Launch;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;
use portolan_testkit::tls::Authority;
use tokio::net::UdpSocket;
use tokio::runtime::Runtime;

use super::home::ADDRESS;
use super::home::Home;
use super::home::NAME;
use super::home::WEB;
use super::home::ask;
use super::home::await_port;
use super::home::encrypt;
use super::home::framed;
use super::home::has;
use super::home::local;
use super::home::query;
use super::home::receive;
use super::home::tcp;
use super::https;
use super::quic;
use crate::support::needs;

/// Believes a proxy on this host, and answers [`WHO`] with the address of the client.
const BELIEVING: &str = "proxyproto {\n allow 127.0.0.1/32\n}\nwhoami";

/// A name that goes on to `whoami`.
const WHO: &str = "who.example.net";

/// A header of version 2 for a datagram of 203.0.113.7.
const HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x12\0\x0c\xcb\0\x71\x07\x7f\0\0\x01\0\x09\0\x35";

#[test]
fn haproxy_tells_its_clients_in_both_versions() -> anyhow::Result<()> {
    if !needs(&["haproxy", "kdig"]) {
        return Ok(());
    }
    let home = Home::start(BELIEVING)?;
    for version in ["send-proxy", "send-proxy-v2"] {
        for (way, behind) in [
            ("+tcp", home.site.ports.dns),
            ("+tls", home.tls),
            ("+https", home.https),
        ] {
            let front = free_port();
            let config = format!(
                "global\n maxconn 10\nlisten dns\n bind 127.0.0.1:{front}\n server one 127.0.0.1:{behind} {version}\n"
            );
            let proxy = Launch::new("haproxy")
                .args(["-db", "-f", "cfg"])
                .file("cfg", &config)
                .start()?;
            await_port(&proxy, front)?;
            let told = home.kdig(&format!("{way} -p {front} -b 127.0.0.77 {WHO}"))?;
            has(&told, "IN A 127.0.0.77")?;
        }
    }
    Ok(())
}

#[test]
fn datagrams_of_a_proxy_have_the_rights_of_its_client() -> anyhow::Result<()> {
    let home = Home::start(&format!("{BELIEVING}\nforward up.example.net 127.0.0.1:9"))?;
    for (name, expected) in [(WHO, "203.0.113.7"), ("up.example.net", "Refused")] {
        let response = home
            .site
            .ports
            .client()
            .exchange(&[HEADER, &query(name).encode()?].concat())?;
        has(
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
            quic::exchange(&quic::connect(&home, port).await?, &framed(&query(WHO))?).await
        };
        tokio::select! {
            response = asking => response,
            failed = relay(front, home.tls) => failed,
        }
    })?;
    has(&receive(&mut &response[..])?.to_string(), "203.0.113.7")
}

#[test]
fn the_header_of_a_stranger_is_treated_as_default_says() -> anyhow::Result<()> {
    for (default, client, counted) in [
        ("ignore", Some("127.0.0.1"), 1.0),
        ("use", Some("203.0.113.7"), 0.0),
        ("reject", None, 1.0),
        ("skip", None, 0.0),
    ] {
        let home = Home::start(&format!(
            "proxyproto {{\n allow 192.0.2.0/24\n default {default}\n}}\nwhoami"
        ))?;
        ask(&mut home.connect(NAME)?)?;
        let mut stream = tcp(home.tls)?;
        stream.write_all(b"PROXY TCP4 203.0.113.7 127.0.0.1 9 853\r\n")?;
        let mut stream = encrypt(home.client(None)?, NAME, stream)?;
        let sent = stream.write_all(&framed(&query(WHO))?);
        match client {
            Some(client) => has(&receive(&mut stream)?.to_string(), client)?,
            None => ensure!(sent.is_err(), "{default}"),
        }
        home.await_metric("portolan_proxy_headers_refused_total", counted)?;
    }
    Ok(())
}

#[test]
fn only_the_last_forwarded_address_counts_and_only_from_a_proxy() -> anyhow::Result<()> {
    if !needs(&["curl"]) {
        return Ok(());
    }
    let home = Home::start_with(
        Authority::new()?,
        &format!("tls off\n{BELIEVING}"),
        |launch| launch,
    )?;
    let (url, get) = (home.url().replace("https", "http"), https::get(WHO)?);
    for (sender, expected) in [("127.0.0.1", "203.0.113.7"), ("127.0.0.9", "127.0.0.9")] {
        for version in ["--http1.1", "--http2-prior-knowledge"] {
            let forwarded = "-H 'x-forwarded-for: 192.168.1.2, 203.0.113.7'";
            let said = home.run(&format!(
                "curl -sS -o response --interface {sender} {version} {forwarded} {get} {url}"
            ))?;
            ensure!(said.is_empty(), "{said}");
            has(
                &Message::from_vec(&fs::read(home.path("response"))?)?.to_string(),
                expected,
            )?;
        }
    }
    home.await_metric("portolan_proxy_headers_refused_total", 2.0)
}

#[test]
fn timing_caddy_ends_https_and_lends_its_certificate() -> anyhow::Result<()> {
    if !needs(&["caddy", "curl", "dig"]) {
        return Ok(());
    }
    let data = tempfile::tempdir()?;
    let data = data.path().display().to_string();
    let behind = Home::start_with(
        Authority::new()?,
        &format!("tls off\n{BELIEVING}"),
        |launch| launch,
    )?;
    let beside = Home::start_with(
        Authority::new()?,
        &format!("tls {{\n caddy {data}\n}}"),
        |launch| launch,
    )?;
    let (front, port) = (free_port(), behind.https);
    let config = format!(
        "{{\n admin off\n local_certs\n skip_install_trust\n auto_https disable_redirects\n}}\n\
         {NAME}:{front} {{\n bind 127.0.0.1\n reverse_proxy /dns-query 127.0.0.1:{port}\n}}\n"
    );
    let caddy = Launch::new("caddy")
        .args(["run"])
        .env("XDG_DATA_HOME", &data)
        .file("Caddyfile", &config)
        .start()?;
    await_port(&caddy, front)?;
    let (root, get) = (
        format!("{data}/caddy/pki/authorities/local/root.crt"),
        https::get(WHO)?,
    );
    let over_tls = format!(
        "dig @127.0.0.1 -p {} +tls-ca={root} +tls-hostname={NAME} {WEB}",
        beside.tls
    );
    let lent = || has(&beside.run(&over_tls)?, ADDRESS);
    wait_for(|| lent().ok()).map_or_else(lent, Ok)?;

    let through_caddy = format!(
        "curl -sS -o response --cacert {root} --interface 127.0.0.77 \
         --resolve {NAME}:{front}:127.0.0.1 {get} https://{NAME}:{front}/dns-query"
    );
    let passed = || {
        let said = behind.run(&through_caddy)?;
        let response = fs::read(behind.path("response")).context(said)?;
        has(&Message::from_vec(&response)?.to_string(), "127.0.0.77")
    };
    wait_for(|| passed().ok()).map_or_else(passed, Ok)
}

/// Passes datagrams on to a port, each behind [`HEADER`], and back, until that fails.
async fn relay<T>(socket: UdpSocket, port: u16) -> anyhow::Result<T> {
    let (mut buffer, mut client) = (vec![0; 2048], local(0));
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
