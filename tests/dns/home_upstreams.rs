//! Tests of the `forward` and `cache` lines of `deploy/home`, with local servers in place of its providers.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::eventually;
use tokio::runtime::Runtime;

use super::upstream::ScriptedUpstream;
use crate::problems::await_raised;
use crate::server::TestServer;
use crate::support::portolan;

const QUAD9: &str = "dns.quad9.net";
const CLOUDFLARE: &str = "security.cloudflare-dns.com";

#[test]
fn the_backup_sees_no_name_while_quad9_works() -> anyhow::Result<()> {
    let quad9 = |query: &ReceivedQuery| match &*query.qname.to_string() {
        "malware.example.net." => ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).send(),
        _ => ReplyBuilder::to(query).a([192, 0, 2, 9], 60).send(),
    };
    let home = Home::start(quad9, CertificateValidity::Current, None)?;
    for number in 0..40 {
        ensure!(home.resolves(&format!("www{number}.example.net"))?);
    }
    ensure!(home.resolves("pool.ntp.org")?);
    ensure!(!home.resolves("malware.example.net")?);
    ensure!(home.backup.count() + home.plain_backup.count() == 0);
    Ok(())
}

#[test]
fn a_house_that_quad9_refuses_is_answered_by_the_encrypted_backup() -> anyhow::Result<()> {
    let home = Home::start(refuse, CertificateValidity::Current, None)?;
    ensure!(
        home.resolves("www.example.net")?,
        "{}",
        home.server.output()
    );
    ensure!(home.resolves("pool.ntp.org")?, "{}", home.server.output());
    ensure!(home.plain_backup.count() == 0);
    await_raised(
        &home.server,
        "upstream_fails",
        "The backup answers in its place.",
    )?;
    Ok(())
}

#[test]
fn a_refused_house_can_set_its_clock_and_sends_no_other_name_in_the_clear() -> anyhow::Result<()> {
    let home = Home::start(refuse, CertificateValidity::Future, None)?;
    ensure!(!home.resolves("www.example.net")?);
    ensure!(home.resolves("pool.ntp.org")?, "{}", home.server.output());
    let seen = home.plain_backup.received_queries();
    let is_leaked = |query: &ReceivedQuery| query.qname.to_string() == "www.example.net.";
    ensure!(!seen.iter().any(is_leaked), "{seen:?}");
    Ok(())
}

#[test]
fn the_variable_upstreams_removes_the_backup() -> anyhow::Result<()> {
    let own = ScriptedUpstream::start(refuse)?;
    let upstreams = own.addr().to_string();
    let home = Home::start(refuse, CertificateValidity::Current, Some(&upstreams))?;
    ensure!(!home.resolves("www.example.net")? && !home.resolves("pool.ntp.org")?);
    ensure!(home.backup.count() + home.plain_backup.count() == 0);
    Ok(())
}

#[test]
fn an_expired_address_is_served_only_while_the_upstreams_fail() -> anyhow::Result<()> {
    // The last octet of the address, or zero for an outage.
    let host = Arc::new(AtomicU8::new(1));
    let current = Arc::clone(&host);
    let quad9 = move |query: &ReceivedQuery| match current.load(Ordering::Relaxed) {
        0 => ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send(),
        host => ReplyBuilder::to(query).a([192, 0, 2, host], 5).send(),
    };
    let upstream = ScriptedUpstream::start(quad9)?;
    let upstreams = upstream.addr().to_string();
    let home = Home::start(refuse, CertificateValidity::Current, Some(&upstreams))?;
    let address = |name| {
        let response = home.server.ports.client().query(name, RecordType::A)?;
        let address = response
            .answers
            .first()
            .map(|record| record.data.to_string());
        anyhow::Ok(address.and_then(|text| text.parse::<Ipv4Addr>().ok()))
    };
    let old = Some(Ipv4Addr::new(192, 0, 2, 1));
    for name in ["moved.example.net", "kept.example.net", "timer.example.net"] {
        ensure!(address(name)? == old);
    }

    host.store(2, Ordering::Relaxed);
    eventually(|| {
        ensure!(address("timer.example.net")? != old);
        Ok(())
    })?;
    ensure!(address("moved.example.net")? == Some(Ipv4Addr::new(192, 0, 2, 2)));
    host.store(0, Ordering::Relaxed);
    ensure!(address("kept.example.net")? == old);
    Ok(())
}

/// The home set-up, and the servers that stand for its providers.
struct Home {
    server: TestServer,
    /// The server behind the encrypted addresses of the backup.
    backup: ScriptedUpstream,
    plain_backup: ScriptedUpstream,
    _quad9: ScriptedUpstream,
    _fronts: Vec<TlsFront>,
    _runtime: Runtime,
}

impl Home {
    /// Starts it with certificates of this `validity`, and perhaps with the variable `UPSTREAMS`.
    fn start(
        quad9: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
        validity: CertificateValidity,
        upstreams: Option<&str>,
    ) -> anyhow::Result<Self> {
        let runtime = Runtime::new()?;
        let quad9 = ScriptedUpstream::start(quad9)?;
        let backup = ScriptedUpstream::answering(60)?;
        let plain_backup = ScriptedUpstream::answering(60)?;
        let authority = TestAuthority::new()?;

        let mut corefile = include_str!("../../deploy/home/Corefile")
            .replace("} 9.9.9.9 {", &format!("}} {} {{", quad9.addr()))
            .replace("=1.1.1.2}", &format!("={}}}", plain_backup.addr()));
        let mut fronts = Vec::new();
        for (address, name, backend) in [
            ("9.9.9.9", QUAD9, &quad9),
            ("149.112.112.112", QUAD9, &quad9),
            ("1.1.1.2", CLOUDFLARE, &backup),
            ("1.0.0.2", CLOUDFLARE, &backup),
        ] {
            let identity = authority.issue(&[name], validity)?;
            let front = runtime.block_on(TlsFront::start(&identity, backend.addr()))?;
            let local = format!("127.0.0.1%{name}:{}", front.addr().port());
            corefile = corefile.replace(&format!("{address}%{name}"), &local);
            fronts.push(front);
        }
        let is_public = |word: &str| {
            word.parse().is_ok_and(|address: Ipv4Addr| {
                !address.is_loopback() && !address.is_private() && !address.is_unspecified()
            })
        };
        let mut words = corefile.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
        ensure!(!words.any(is_public), "an upstream is left: {corefile}");

        let server = TestServer::start_with(&corefile, |_, ports| {
            portolan()
                .file("authority.pem", authority.pem())
                .env("SSL_CERT_FILE", "authority.pem")
                .env("UPSTREAMS", upstreams.unwrap_or_default())
                .env("BIND", "127.0.0.1")
                .env("DOCKER_SOCKET", "off")
                .env("DNS_PORT", &ports.dns.to_string())
                .env("CONSOLE_PORT", &ports.health.to_string())
        })?;
        Ok(Self {
            server,
            backup,
            plain_backup,
            _quad9: quad9,
            _fronts: fronts,
            _runtime: runtime,
        })
    }

    fn resolves(&self, name: &str) -> anyhow::Result<bool> {
        Ok(self.server.ports.address(name)?.is_some())
    }
}

fn refuse(query: &ReceivedQuery) -> UpstreamAction {
    ReplyBuilder::to(query).rcode(Rcode::REFUSED).send()
}
