//! Tests of DNS over HTTPS.

use std::fs;
use std::io::{Read as _, Write as _};
use std::time::Duration;

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hickory_proto::op::Message;
use portolan_proto::Rcode;
use portolan_testkit::process::Signal;
use portolan_testkit::program::require;
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};
use portolan_testkit::wait::{clock, eventually, time_limit};
use tokio::runtime::Runtime;

use super::fixture::{
    ADDRESS, EncryptedFixture, NAME, TlsClientStream, WEB, encrypt, ensure_contains,
    ensure_resolves, query, tcp,
};

/// The curl arguments that POST the file `query`.
const POST: &str = "-H content-type:application/dns-message --data-binary @query";

/// An HTTP/2 frame type (RFC 9113 §6).
#[derive(Clone, Copy)]
enum Http2FrameType {
    Data = 0,
    Headers = 1,
    Reset = 3,
    Settings = 4,
    GoAway = 7,
}

#[test]
#[ignore = "needs curl"]
fn both_methods_and_versions_give_the_same_whatever_the_host() -> anyhow::Result<()> {
    require(&["curl"])?;
    let runtime = Runtime::new()?;
    let deny = |query: &_| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(900, 45)
            .send()
    };
    let upstream = runtime.block_on(FakeUpstream::start(deny))?;
    let fixture = EncryptedFixture::start(&format!("forward . {}", upstream.addr()))?;
    for (name, max_age) in [(WEB, 60), ("nx.example.net", 45)] {
        let message = query(name).encode()?;
        fs::write(fixture.path("query"), &message)?;
        let plain = fixture.site.ports.client().exchange(&message)?;
        for method in [POST, &get(name)?] {
            for version in ["1.1", "2"] {
                let head = curl(
                    &fixture,
                    &format!("--http{version} -H host:192.0.2.10 {method}"),
                )?;
                ensure_contains(&head, &format!("HTTP/{version} 200"))?;
                ensure_contains(&head, "content-type: application/dns-message")?;
                ensure_contains(&head, &format!("cache-control: max-age={max_age} "))?;
                ensure!(
                    Some(fs::read(fixture.path("response"))?) == plain,
                    "{method} {version}"
                );
            }
        }
    }
    fixture.await_metric("coredns_dns_https_responses_total", 8.0)
}

#[test]
#[ignore = "needs curl"]
fn a_client_that_keeps_using_the_wrong_path_is_reported() -> anyhow::Result<()> {
    require(&["curl"])?;
    let fixture = EncryptedFixture::start("")?;
    for _ in 0..3 {
        curl(&fixture, "--request-target /resolve?dns=AAAA")?;
    }
    fixture.site.await_count("wrong_doh_path", 1)
}

#[test]
#[ignore = "needs curl"]
fn each_bad_request_has_its_status() -> anyhow::Result<()> {
    require(&["curl"])?;
    let fixture = EncryptedFixture::start("")?;
    fs::write(fixture.path("query"), vec![0; 70_000])?;
    for (arguments, status) in [
        ("--request-target /dns-query?dns=%%%", 400),
        ("-G -d dns=AAAA", 400),
        ("", 400),
        ("--request-target /x", 404),
        ("-X PUT", 405),
        (&format!("--http1.1 {POST}"), 413),
        ("-d text", 415),
        (&get("dropped.example.org")?, 500),
    ] {
        ensure_contains(&curl(&fixture, arguments)?, &format!(" {status} "))?;
    }
    let long_header = format!("--http2 -H X:{}", "x".repeat(17_000));
    ensure_contains(&curl(&fixture, &long_header)?, "HTTP/2 431")?;
    // The response ends the upload with a reset (RFC 9113 §8.1). If curl sees the reset first, it
    // reports a stream error instead of the status.
    eventually(|| ensure_contains(&curl(&fixture, &format!("--http2 {POST}"))?, "HTTP/2 413"))
}

#[test]
#[ignore = "needs curl"]
fn timing_a_dropped_query_has_its_status_at_once() -> anyhow::Result<()> {
    require(&["curl"])?;
    let fixture = EncryptedFixture::start("")?;
    let dropped = get("dropped.example.org")?;
    for version in ["1.1", "2"] {
        let start = clock();
        let head = curl(&fixture, &format!("--http{version} {dropped}"))?;
        let took = start.elapsed();
        ensure_contains(&head, &format!("HTTP/{version} 500"))?;
        ensure!(
            took < time_limit(Duration::from_secs(1)),
            "HTTP/{version}: {took:?}"
        );
    }
    Ok(())
}

#[test]
fn timing_a_flood_of_resets_ends_its_own_connection_alone() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let mut flooding = connect(&fixture)?;
    let mut other = connect(&fixture)?;
    let mut flood = Vec::new();
    for stream in (1..).step_by(2).take(1000) {
        flood.extend(post(stream)?);
        flood.extend(frame(
            Http2FrameType::Reset,
            0,
            stream,
            &8_u32.to_be_bytes(),
        )?);
    }
    // The server may close the connection before everything is sent.
    drop(flooding.write_all(&flood));
    // rustls would try to send the rest before it reads.
    while flooding.conn.wants_write() {
        flooding.conn.write_tls(&mut std::io::sink())?;
    }
    let reason = next(&mut flooding, Http2FrameType::GoAway)?;
    ensure!(
        reason.get(4..8) == Some(&[0, 0, 0, 0xb]),
        "not ENHANCE_YOUR_CALM: {reason:?}"
    );
    other.write_all(&post(1)?)?;
    finish(&mut other, 1)
}

#[test]
fn a_reload_breaks_no_open_stream() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("timeouts {\n read 1m\n}")?;
    let mut over_https = connect(&fixture)?;
    let mut over_tls = fixture.connect(NAME)?;
    ensure_resolves(&mut over_tls)?;
    over_https.write_all(&post(1)?)?;
    fixture.site.process.signal(Signal::SIGUSR1)?;
    fixture.site.await_count("Reloading complete", 1)?;
    ensure_resolves(&mut over_tls)?;
    finish(&mut over_https, 1)
}

#[test]
fn max_connections_closes_the_longest_idle() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("https {\n max_connections 2\n}")?;
    let mut over_tls = fixture.connect(NAME)?;
    ensure_resolves(&mut over_tls)?;
    let open = [connect(&fixture)?, connect(&fixture)?, connect(&fixture)?];
    let served = open.map(|mut it| {
        it.write_all(&post(1)?)?;
        finish(&mut it, 1)
    });
    ensure!(matches!(served, [Err(_), Ok(()), Ok(())]), "{served:?}");
    ensure_resolves(&mut over_tls)
}

#[test]
fn idle_connection_receives_goaway() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("timeouts {\n idle 5s\n}")?;
    let mut idle = connect(&fixture)?;
    next(&mut idle, Http2FrameType::GoAway)?;
    fixture.await_metric("portolan_tcp_connections", 0.0)
}

/// Returns the curl arguments for a GET query for `name`.
pub(super) fn get(name: &str) -> anyhow::Result<String> {
    Ok(format!(
        "-G -d dns={}",
        URL_SAFE_NO_PAD.encode(query(name).encode()?)
    ))
}

/// Runs curl and returns the response headers. The body is saved in the file `response`.
fn curl(fixture: &EncryptedFixture, arguments: &str) -> anyhow::Result<String> {
    fixture.run(&format!(
        "curl -sS --cacert ca.pem -D - -o response {arguments} {}",
        fixture.url()
    ))
}

/// Opens an HTTP/2 connection and exchanges the connection preface.
fn connect(fixture: &EncryptedFixture) -> anyhow::Result<TlsClientStream> {
    let mut stream = encrypt(fixture.client(Some("h2"))?, NAME, tcp(fixture.https)?)?;
    stream.write_all(
        &[
            &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
            &frame(Http2FrameType::Settings, 0, 0, &[])?,
        ]
        .concat(),
    )?;
    next(&mut stream, Http2FrameType::Settings)?;
    Ok(stream)
}

/// Returns the HEADERS frame of a POST, encoded with the static table of RFC 7541.
fn post(stream: u32) -> anyhow::Result<Vec<u8>> {
    let fields = b"\x83\x87\x01\x01x\x04\x0a/dns-query\x0f\x10\x17application/dns-message";
    frame(Http2FrameType::Headers, 4, stream, fields)
}

/// Sends the body of a POST and checks the DNS answer.
fn finish(connection: &mut TlsClientStream, stream: u32) -> anyhow::Result<()> {
    connection.write_all(&frame(
        Http2FrameType::Data,
        1,
        stream,
        &query(WEB).encode()?,
    )?)?;
    ensure_contains(
        &Message::from_vec(&next(connection, Http2FrameType::Data)?)?.to_string(),
        ADDRESS,
    )
}

/// Encodes an HTTP/2 frame.
fn frame(kind: Http2FrameType, flags: u8, stream: u32, payload: &[u8]) -> anyhow::Result<Vec<u8>> {
    let head = [0, 0, u8::try_from(payload.len())?, kind as u8, flags];
    Ok([&head[..], &stream.to_be_bytes(), payload].concat())
}

/// Skips to the next frame of type `kind` and returns its payload.
fn next(connection: &mut TlsClientStream, kind: Http2FrameType) -> anyhow::Result<Vec<u8>> {
    loop {
        let mut head = [0; 9];
        connection.read_exact(&mut head)?;
        let [_, high, low, found, ..] = head;
        let mut payload = vec![0; u16::from_be_bytes([high, low]).into()];
        connection.read_exact(&mut payload)?;
        if found == kind as u8 {
            return Ok(payload);
        }
    }
}
