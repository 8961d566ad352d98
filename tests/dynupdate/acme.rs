//! Tests of the guide to DNS-01, with certbot and lego against the test authority Pebble.

use std::fs;

use anyhow::ensure;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::tls::{CertificateValidity, TestAuthority};

use super::fixture::await_line;
use super::guide::{GuideHost, GuideNetwork, block, shell};
use crate::server::TestServer;

const GUIDE: &str = "dns-01.md";
const CHALLENGE: &str = "_acme-challenge.example.org.";
const DIRECTORY: &str = "https://127.0.0.1:14000/dir";

const PEBBLE_CONFIGURATION: &str = r#"{"pebble": {
    "listenAddress": "127.0.0.1:14000", "certificate": "cert.pem", "privateKey": "key.pem",
    "httpPort": 5002, "tlsPort": 5001
}}"#;

/// Two hosts: one runs Portolan, and the other an ACME server that queries it for challenges.
struct AcmeFixture {
    dns: GuideHost,
    server: TestServer,
    client: GuideHost,
    pebble: TestProcess,
    /// The issuer of the certificate of Pebble's HTTPS endpoint.
    authority: TestAuthority,
    _network: GuideNetwork,
}

#[test]
#[ignore = "needs namespaces, ipv6, certbot, ip, openssl, pebble"]
fn certbot_gets_a_certificate_for_the_apex_and_a_wildcard() -> anyhow::Result<()> {
    for rule in ["allow acme _acme-challenge", "allow acme @"] {
        let fixture = AcmeFixture::start("certbot", rule)?;
        let credentials = block(GUIDE, "dns_rfc2136_server")?;
        let certbot = fixture.client.run(fixture.certbot(&credentials)?)?;
        fixture.ensure_issued(&certbot, "certbot/live/example.org/cert.pem")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ipv6, certbot, ip, openssl, pebble"]
fn certbot_without_an_algorithm_fails_and_the_log_names_the_setting() -> anyhow::Result<()> {
    let fixture = AcmeFixture::start("certbot", "allow acme _acme-challenge")?;
    let credentials = block(GUIDE, "dns_rfc2136_server")?.replace("dns_rfc2136_algorithm", "# ");
    let mut certbot = fixture.client.start(fixture.certbot(&credentials)?)?;
    ensure!(!certbot.wait()?.success());
    // This is dnspython's text for BADKEY.
    certbot.wait_for_line("didn't know the key")?;
    await_line(&fixture.server.process, &["dns_rfc2136_algorithm"])
}

#[test]
#[ignore = "needs namespaces, mounts, ip, lego, openssl, pebble"]
fn lego_gets_a_certificate_with_the_variables_that_traefik_uses() -> anyhow::Result<()> {
    let fixture = AcmeFixture::start("lego", "allow acme _acme-challenge")?;
    let options = format!("lego --server {DIRECTORY} --accept-tos --key-type ec256 ");
    // lego finds the zone's name servers through the system's resolver.
    let script = format!(
        "mount --bind resolv.conf /etc/resolv.conf\nset -a\n{}\nexec {}",
        block(GUIDE, "RFC2136_NAMESERVER")?,
        block(GUIDE, "lego --email")?.replace("lego ", &options)
    );
    let command = ProcessBuilder::program("unshare")?
        .args(["--mount", "sh", "-ec", &script])
        .file("resolv.conf", "nameserver 192.0.2.53\n")
        .file("ca.pem", fixture.authority.pem())
        .env("LEGO_CA_CERTIFICATES", "ca.pem")
        .env("RFC2136_SEQUENCE_INTERVAL", "0")
        .env("RFC2136_POLLING_INTERVAL", "1");
    let lego = fixture.client.run(command)?;
    fixture.ensure_issued(&lego, ".lego/certificates/example.org.crt")
}

impl AcmeFixture {
    /// Starts Pebble, and Portolan with the guide's Corefile that contains `rule`.
    fn start(program: &str, rule: &str) -> anyhow::Result<Self> {
        let network = GuideNetwork::start(2, &[program, "pebble", "openssl", "unshare"])?;
        let dns = network.host(0, Some("192.0.2.53"))?;
        let client = network.host(1, Some("192.0.2.2"))?;
        let authority = TestAuthority::new()?;
        let identity = authority.issue(&["127.0.0.1"], CertificateValidity::Current)?;
        let pebble = ProcessBuilder::program("pebble")?
            .args(["-config", "pebble.json", "-dnsserver", "192.0.2.53:53"])
            .file("pebble.json", PEBBLE_CONFIGURATION)
            .file("cert.pem", &identity.certificate)
            .file("key.pem", &identity.key)
            .env("PEBBLE_VA_NOSLEEP", "1")
            .env("PEBBLE_WFE_NONCEREJECT", "0");
        let pebble = client.start(pebble)?;
        let server = dns.serve(&block(GUIDE, rule)?)?;
        dns.await_values(CHALLENGE, "TXT", &[])?;
        pebble.wait_for_line("ACME directory available")?;
        Ok(Self {
            dns,
            server,
            client,
            pebble,
            authority,
            _network: network,
        })
    }

    /// Returns the guide's certbot command, changed to use Pebble and its working directory.
    fn certbot(&self, credentials: &str) -> anyhow::Result<ProcessBuilder> {
        let command = block(GUIDE, "certbot certonly")?.replace("/etc/letsencrypt/", "");
        let script = format!(
            "exec {} --server {DIRECTORY} --non-interactive --agree-tos \
             --register-unsafely-without-email --config-dir certbot --work-dir certbot/work \
             --logs-dir certbot/logs",
            command.trim()
        );
        Ok(shell(&script)
            .file("rfc2136.ini", credentials)
            .file("ca.pem", self.authority.pem())
            .env("REQUESTS_CA_BUNDLE", "ca.pem"))
    }

    /// Checks that a client has stored a certificate for both names and removed its challenges.
    fn ensure_issued(&self, client: &TestProcess, file: &str) -> anyhow::Result<()> {
        let certificate = fs::read_to_string(client.directory().join(file))?;
        let print = ["openssl", "x509", "-noout", "-ext", "subjectAltName"];
        let names = self.client.namespace.run(&print, &certificate)?;
        ensure!(
            names.contains("DNS:example.org") && names.contains("DNS:*.example.org"),
            "{names}\n{:#?}",
            self.pebble.lines()
        );
        ensure!(self.dns.values(CHALLENGE, "TXT")?.is_empty());
        Ok(())
    }
}
