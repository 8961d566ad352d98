//! What clients of plain DNS are told of encrypted listeners.

use anyhow::ensure;
use portolan_testkit::tls::Authority;
use portolan_testkit::upstream::FakeUpstream;
use tokio::runtime::Runtime;

use super::home::Home;
use super::home::NAME;
use super::home::TLS;
use super::home::WEB;
use super::home::has;
use crate::support::dig;
use crate::support::needs;

/// What dig prints of NODATA.
const NODATA: &str = "ANSWER: 0, AUTHORITY: 1";

#[test]
fn listeners_are_told_where_the_certificate_has_the_address() -> anyhow::Result<()> {
    if !needs(&["dig"]) {
        return Ok(());
    }
    let home = Home::start("")?;
    let Home { https, tls, .. } = home;
    for owner in ["_dns.resolver.arpa", "_dns.dns.example.org"] {
        let told = svcb(&home, 1, owner)?.replace("key7", "dohpath");
        for service in [
            format!("1 {NAME}. alpn=\"h2\" port={https} dohpath=\"/dns-query{{?dns}}\""),
            format!("2 {NAME}. alpn=\"dot\" port={tls}"),
            format!("3 {NAME}. alpn=\"doq\" port={tls}"),
        ] {
            has(&told, &format!("{owner}. 300 IN SVCB {service}"))?;
        }
        has(
            &told,
            &format!("ADDITIONAL SECTION: {NAME}. 300 IN A 127.0.0.1 ;;"),
        )?;
    }
    Ok(())
}

#[test]
fn all_else_is_nodata_and_nothing_goes_upstream() -> anyhow::Result<()> {
    if !needs(&["dig"]) {
        return Ok(());
    }
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::answering())?;
    // Without discovery the short way would say NXDOMAIN.
    let more = format!(
        "hosts {{\n 192.0.2.1 a.example\n unknown_action nxdomain\n}}\nforward . {}",
        upstream.addr()
    );
    let home = Home::start(&more)?;
    let server = home.site.ports.server();
    for told in [
        svcb(&home, 2, "_dns.resolver.arpa")?,
        svcb(&home, 1, "x.resolver.arpa")?,
        dig(server, &["+noedns", "_dns.resolver.arpa", "A"])?,
        dig(server, &[&format!("_8123._https.{WEB}"), "HTTPS"])?,
    ] {
        has(&told, "status: NOERROR")?;
        has(&told, NODATA)?;
    }
    ensure!(upstream.count_without_probes() == 0);
    Ok(())
}

#[test]
fn designated_says_what_is_told() -> anyhow::Result<()> {
    if !needs(&["dig"]) {
        return Ok(());
    }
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
        let home = Home::start_with(Authority::new()?, &directive, |launch| launch)?;
        has(&svcb(&home, asked, "_dns.resolver.arpa")?, expected)?;
    }
    Ok(())
}

/// What dig prints that asks 127.0.0.`last` in a query that may take the short way.
fn svcb(home: &Home, last: u8, name: &str) -> anyhow::Result<String> {
    dig(
        ([127, 0, 0, last], home.site.ports.dns).into(),
        &["+noedns", name, "SVCB"],
    )
}
