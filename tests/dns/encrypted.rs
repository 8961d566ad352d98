//! Tests of forwarding over TLS and HTTPS to a real Unbound, including invalid certificates.

use std::path::PathBuf;
use std::time::Duration;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Record, RecordType};
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, time_limit};
use tempfile::TempDir;

use super::answer::{NETWORK_ERROR, ede, rcode};
use super::knot::Knot;
use super::unbound::Unbound;
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// The host name in the upstream's certificate.
pub(super) const NAME: &str = "dns.example";

/// Existing and nonexistent names and types in the zones that the upstream resolves.
const QUESTIONS: &[(&str, RecordType)] = &[
    ("ilude.com", RecordType::SOA),
    ("ilude.com", RecordType::MX),
    ("wWw.IlUdE.cOm", RecordType::A),
    ("www.ilude.com", RecordType::AAAA),
    ("www.ilude.com", RecordType::TXT),
    ("alias.ilude.com", RecordType::A),
    ("nowhere.ilude.com", RecordType::A),
    ("text.ilude.com", RecordType::TXT),
    ("large.ilude.com", RecordType::TXT),
    ("svc.ilude.com", RecordType::HTTPS),
    ("_sip._tcp.ilude.com", RecordType::SRV),
    ("odd.ilude.com", RecordType::Unknown(65280)),
    ("x.wild.ilude.com", RecordType::A),
    ("gone.ilude.com", RecordType::A),
    ("caa.ilude.com", RecordType::CAA),
    ("www.signed.test", RecordType::A),
    ("signed.test", RecordType::DNSKEY),
    ("gone.signed.test", RecordType::A),
];

#[test]
#[ignore = "needs knot, unbound"]
fn a_response_passes_unchanged_over_tls_and_https() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let knot = Knot::start()?;
    let unbound = Unbound::start(
        &trust.identity(NAME, CertificateValidity::Current)?,
        knot.addr(),
    )?;
    let direct = DnsClient::tcp(unbound.addr());
    for corefile in [
        unbound.ports().over_tls(NAME, &trust.path()),
        unbound.ports().over_https(NAME, &trust.path()),
    ] {
        let server = TestServer::start(&corefile)?;
        for (name, qtype) in QUESTIONS {
            let plain = Query::new(name, *qtype);
            for query in [
                plain.clone(),
                plain.clone().edns(1232),
                plain.clone().dnssec_ok(true),
                plain.dnssec_ok(true).checking_disabled(true),
            ] {
                let ours = server.tcp().send_query(&query)?;
                let theirs = direct.send_query(&query)?;
                assert_eq!(
                    comparable_parts(&ours),
                    comparable_parts(&theirs),
                    "{query:?}\n{corefile}"
                );
                let ours = server.udp().send_query(&query)?;
                if !ours.metadata.truncation {
                    assert_eq!(
                        comparable_parts(&ours),
                        comparable_parts(&theirs),
                        "{query:?}\n{corefile}"
                    );
                }
            }
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs unbound"]
fn an_upstream_is_queried_at_the_path_of_its_url() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let unbound = Unbound::with_path(&identity, upstream.addr(), "/abc123/Living%20room")?;
    let url = unbound.ports().https_upstream(NAME);
    let corefile = unbound.ports().over_https(NAME, &trust.path());
    for (path, expected) in [
        ("/abc123/Living%20room", ResponseCode::NoError),
        ("", ResponseCode::ServFail),
    ] {
        let server = TestServer::start(&corefile.replace(&url, &format!("{url}{path}")))?;
        let response = server
            .udp()
            .send_query(&Query::new("www.example.org", RecordType::A))?;
        assert_eq!(rcode(&response), expected, "{path}");
    }
    Ok(())
}

#[test]
#[ignore = "needs unbound"]
fn timing_upstream_with_an_invalid_certificate_gets_no_queries() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    for identity in [
        trust.identity("other.example", CertificateValidity::Current)?,
        trust.identity(NAME, CertificateValidity::Expired)?,
        PemIdentity::self_signed(&[NAME])?,
    ] {
        let behind = ScriptedUpstream::answering(60)?;
        let unbound = Unbound::start(&identity, behind.addr())?;
        for corefile in [
            unbound.ports().over_tls(NAME, &trust.path()),
            unbound.ports().over_https(NAME, &trust.path()),
        ] {
            let server = TestServer::start(&corefile)?;
            let start = clock();
            let query = Query::new("secret.example", RecordType::A).edns(1232);
            let response = server.udp().timeout(TEST_TIMEOUT).send_query(&query)?;
            assert_eq!(rcode(&response), ResponseCode::ServFail);
            assert_eq!(ede(&response), Some(NETWORK_ERROR));
            assert!(start.elapsed() < time_limit(Duration::from_millis(1500)));
            server
                .process
                .wait_for_line("tls: invalid peer certificate")?;
        }
        assert_eq!(behind.count(), 0);
    }
    Ok(())
}

#[test]
#[ignore = "needs unbound"]
fn timing_an_upstream_that_restarts_is_used_again() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let behind = ScriptedUpstream::answering(0)?;
    let mut unbound = Unbound::start(&identity, behind.addr())?;
    let ports = unbound.ports();
    let servers = [
        TestServer::start(&ports.over_tls(NAME, &trust.path()))?,
        TestServer::start(&ports.over_https(NAME, &trust.path()))?,
    ];
    for round in 0..3 {
        for server in &servers {
            let start = clock();
            let response = server
                .udp()
                .timeout(TEST_TIMEOUT)
                .query(&format!("n{round}.test"), RecordType::A)?;
            assert_eq!(
                rcode(&response),
                ResponseCode::NoError,
                "{}",
                server.output()
            );
            assert!(start.elapsed() < time_limit(Duration::from_millis(1500)));
        }
        drop(unbound);
        unbound = Unbound::start_at(ports, &identity, behind.addr())?;
    }
    Ok(())
}

/// Returns the response code, the TC bit and the sorted records of each section. TTLs are omitted
/// because Unbound's cache decrements them.
fn comparable_parts(message: &Message) -> (ResponseCode, bool, [Vec<String>; 3]) {
    let texts = |records: &[Record]| {
        let mut texts: Vec<String> = records
            .iter()
            .map(|record| format!("{} {:?} {:?}", record.name, record.dns_class, record.data))
            .collect();
        texts.sort();
        texts
    };
    (
        rcode(message),
        message.metadata.truncation,
        [
            texts(&message.answers),
            texts(&message.authorities),
            texts(&message.additionals),
        ],
    )
}

/// A test certificate authority whose certificate is saved in a temporary file.
pub(super) struct TestCa {
    authority: TestAuthority,
    /// The directory that contains `ca.pem`.
    directory: TempDir,
}

impl TestCa {
    pub(super) fn new() -> anyhow::Result<Self> {
        let authority = TestAuthority::new()?;
        let directory = TempDir::new()?;
        std::fs::write(directory.path().join("ca.pem"), authority.pem())?;
        Ok(Self {
            authority,
            directory,
        })
    }

    /// Returns the path of the CA certificate.
    pub(super) fn path(&self) -> PathBuf {
        self.directory.path().join("ca.pem")
    }

    /// Issues a server certificate for `name`.
    pub(super) fn identity(
        &self,
        name: &str,
        validity: CertificateValidity,
    ) -> anyhow::Result<PemIdentity> {
        self.authority.issue(&[name], validity)
    }
}
