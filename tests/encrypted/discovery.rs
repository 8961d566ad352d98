//! Tests of how plain DNS clients discover the encrypted listeners (DDR, RFC 9462).

use anyhow::ensure;
use portolan_testkit::program::require;
use portolan_testkit::tls::TestAuthority;
use portolan_testkit::upstream::FakeUpstream;
use tokio::runtime::Runtime;

use super::fixture::{EncryptedFixture, NAME, TLS, WEB, ensure_contains};
use crate::support::dig;

/// The section counts that dig prints for NODATA.
const NODATA: &str = "ANSWER: 0, AUTHORITY: 1";

#[test]
#[ignore = "needs dig"]
fn listeners_are_advertised_if_the_certificate_covers_the_address() -> anyhow::Result<()> {
    require(&["dig"])?;
    let fixture = EncryptedFixture::start("")?;
    let EncryptedFixture { https, tls, .. } = fixture;
    for owner in ["_dns.resolver.arpa", "_dns.dns.example.org"] {
        let output = svcb(&fixture, 1, owner)?.replace("key7", "dohpath");
        for service in [
            format!("1 {NAME}. alpn=\"h2\" port={https} dohpath=\"/dns-query{{?dns}}\""),
            format!("2 {NAME}. alpn=\"dot\" port={tls}"),
            format!("3 {NAME}. alpn=\"doq\" port={tls}"),
        ] {
            ensure_contains(&output, &format!("{owner}. 300 IN SVCB {service}"))?;
        }
        ensure_contains(
            &output,
            &format!("ADDITIONAL SECTION: {NAME}. 300 IN A 127.0.0.1 ;;"),
        )?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn all_else_is_nodata_and_nothing_goes_upstream() -> anyhow::Result<()> {
    require(&["dig"])?;
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::answering())?;
    // Without discovery, the fast path would return NXDOMAIN.
    let more = format!(
        "hosts {{\n 192.0.2.1 a.example\n unknown_action nxdomain\n}}\nforward . {}",
        upstream.addr()
    );
    let fixture = EncryptedFixture::start(&more)?;
    let server = fixture.site.ports.server();
    for output in [
        svcb(&fixture, 2, "_dns.resolver.arpa")?,
        svcb(&fixture, 1, "x.resolver.arpa")?,
        dig(server, &["+noedns", "_dns.resolver.arpa", "A"])?,
        dig(server, &[&format!("_8123._https.{WEB}"), "HTTPS"])?,
    ] {
        ensure_contains(&output, "status: NOERROR")?;
        ensure_contains(&output, NODATA)?;
    }
    ensure!(upstream.count_without_probes() == 0);
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn designated_controls_what_is_advertised() -> anyhow::Result<()> {
    require(&["dig"])?;
    for (words, asked, expected) in [
        ("off", 1, NODATA),
        ("always", 2, "dns.example.org. 300 IN A 127.0.0.2"),
        (
            "dns.example.org 127.0.0.1",
            2,
            "ANSWER: 3, AUTHORITY: 0, ADDITIONAL: 1",
        ),
        ("dns.example.org 192.0.2.10", 2, NODATA),
        (
            "always other.example 2001:db8::1",
            1,
            "other.example. 300 IN AAAA 2001:db8::1",
        ),
    ] {
        let directive = format!("{TLS} {{\n designated {words}\n}}");
        let fixture =
            EncryptedFixture::start_with(TestAuthority::new()?, &directive, |launch| launch)?;
        ensure_contains(&svcb(&fixture, asked, "_dns.resolver.arpa")?, expected)?;
    }
    Ok(())
}

/// Returns dig's output for an SVCB query to 127.0.0.`last`. The query has no EDNS, so it is
/// eligible for the fast path.
fn svcb(fixture: &EncryptedFixture, last: u8, name: &str) -> anyhow::Result<String> {
    dig(
        ([127, 0, 0, last], fixture.site.ports.dns).into(),
        &["+noedns", name, "SVCB"],
    )
}
