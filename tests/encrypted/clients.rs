//! Tests in which real encrypted-DNS clients resolve a container's name.

use std::fs;
use std::net::TcpListener;

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::servers;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually_within};
use serde_json::{Value, json};

use super::fixture::{ADDRESS, EncryptedFixture, NAME, WEB, ensure_contains};
use crate::support::dig;

#[test]
#[ignore = "needs knot"]
fn kdig_queries_over_each_transport_and_the_log_names_it() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let fixture = EncryptedFixture::start("log . {proto}-query")?;
    for way in ["+tls", "+https", "+https-get"] {
        ensure_contains(
            &fixture.kdig(&format!("{way} +tls-ca=ca.pem +tls-hostname={NAME} {WEB}"))?,
            ADDRESS,
        )?;
    }
    // kdig 3.2 crashes when it verifies a certificate over QUIC.
    ensure_contains(&fixture.kdig(&format!("+quic {WEB}"))?, ADDRESS)?;
    for proto in ["tls", "https", "quic"] {
        fixture
            .site
            .process
            .wait_for_line(&format!("{proto}-query"))?;
        ensure_contains(
            &fixture.site.metrics()?,
            &format!("proto=\"{proto}\",server=\"{proto}://"),
        )?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dnsperf"]
fn timing_dnsperf_has_all_its_queries_answered() -> anyhow::Result<()> {
    require(&["dnsperf"])?;
    let fixture = EncryptedFixture::start("")?;
    // dnsperf 2.10 loses HTTP/2 responses that share a TLS record.
    for (mode, port, load, count) in [
        ("dot", fixture.tls, "-c 10 -q 20", 1000),
        ("doh", fixture.https, "-q 1", 100),
    ] {
        fs::write(fixture.path("queries"), format!("{WEB} A\n").repeat(count))?;
        let line = format!(
            "dnsperf -s 127.0.0.1 -p {port} -m {mode} -O doh-uri={} {load} -t 30 -n 1 -d queries",
            fixture.url()
        );
        ensure_contains(&fixture.run(&line)?, &format!("NOERROR {count} (100.00%)"))?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dig, unbound"]
fn unbound_forwards_over_tls() -> anyhow::Result<()> {
    require(&["dig"])?;
    let fixture = EncryptedFixture::start("")?;
    let unbound = servers::unbound()
        .options("tls-cert-bundle: ca.pem")
        .config("forward-zone:\n name: .\n forward-tls-upstream: yes")
        .config(&format!(" forward-addr: 127.0.0.1@{}#{NAME}", fixture.tls))
        .file("ca.pem", fixture.authority.pem())
        .start()?;
    ensure_contains(&dig(unbound.addr, &[WEB])?, ADDRESS)
}

#[test]
#[ignore = "needs namespaces, curl, ip"]
fn curl_finds_a_container() -> anyhow::Result<()> {
    require(&["curl", "ip"])?;
    require_root()?;
    ensure_client_connects(|fixture, page| {
        Ok(format!(
            "exec curl -sS --cacert ca.pem --doh-url {} {page}",
            fixture.url()
        ))
    })
}

#[test]
#[ignore = "needs namespaces, chromium, ip"]
fn timing_chromium_finds_a_container() -> anyhow::Result<()> {
    require(&["chromium", "certutil", "ip"])?;
    require_root()?;
    let policy: Value = serde_json::from_str(include_str!("../../deploy/clients/chromium.json"))?;
    let shipped = policy["DnsOverHttpsTemplates"]
        .as_str()
        .and_then(|it| it.strip_prefix("https://dns.example.org/dns-query"))
        .context("the policy has no template for /dns-query")?;
    // Chromium uses POST if the template has no variable.
    for template in ["", shipped] {
        ensure_client_connects(|fixture, page| {
            trust(fixture, ".pki/nssdb")?;
            // Chromium reads policies only from `/etc`, so write the equivalent settings.
            let mode = &policy["DnsOverHttpsMode"];
            let templates = fixture.url() + template;
            let state = json!({"dns_over_https": {"mode": mode, "templates": templates}});
            fs::write(fixture.path("Local State"), state.to_string())?;
            // Chromium gives up a lookup after some seconds, or if it is still reading its network
            // settings. So this page keeps requesting the container's.
            let script =
                format!("<script>setInterval(() => new Image().src = '{page}', 1000)</script>");
            fs::write(fixture.path("start.html"), script)?;
            let command = "exec chromium --headless --no-sandbox --disable-gpu \
                           --user-data-dir=$PWD --remote-debugging-port=0 file://$PWD/start.html";
            Ok(command.to_owned())
        })?;
    }
    Ok(())
}

/// Checks that a client resolves and connects to the container in an isolated network. `line`
/// receives the container's URL and returns the client's shell command.
fn ensure_client_connects(
    line: impl Fn(&EncryptedFixture, &str) -> anyhow::Result<String> + Sync,
) -> anyhow::Result<()> {
    let network = NetworkNamespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let fixture = EncryptedFixture::start(
            "log\nhosts {\n 192.0.2.1 www.gstatic.com\n unknown_action nxdomain\n}",
        )?;
        let page = TcpListener::bind((ADDRESS, 8123))?;
        page.set_nonblocking(true)?;
        let line = line(&fixture, &format!("http://{WEB}:8123/"))?;
        let directory = fixture.path("").display().to_string();
        let client = ProcessBuilder::new("sh")
            .args(["-c", &format!("cd; {line}")])
            .env("HOME", &directory)
            .start()?;
        // A browser is slow to start on a busy machine.
        let visited = eventually_within(2 * TEST_TIMEOUT, || page.accept().ok());
        visited
            .map(drop)
            .with_context(|| format!("{}\n{}", client.lines().join("\n"), fixture.site.output()))
    })
}

/// Creates an NSS database that trusts the server's CA.
fn trust(fixture: &EncryptedFixture, directory: &str) -> anyhow::Result<()> {
    let output = fixture.run(&format!(
        "mkdir -p {directory}; certutil -d sql:{directory} -A -t C,, -n home -i ca.pem"
    ))?;
    ensure!(output.is_empty(), "{output}");
    Ok(())
}
