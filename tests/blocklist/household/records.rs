//! Tests of `custom-records`.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::upstream::ReplyBuilder;

use crate::blocklist::fixture::FilteringServer;
use crate::dns::upstream::ScriptedUpstream;

fn values(site: &FilteringServer, name: &str, qtype: RecordType) -> anyhow::Result<String> {
    let values: Vec<_> = site
        .query(name, qtype)?
        .answers
        .iter()
        .map(|record| record.data.to_string())
        .collect();
    Ok(values.join(" "))
}

#[test]
fn a_custom_record_overrides_only_its_own_name_and_ranks_after_hosts() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "hosts {;192.0.2.9 tv.example.org;fallthrough;};custom-records;rewrite name old.lan new.lan",
        &[],
    )?;
    site.change(&[
        "record set nas.example.org A 192.0.2.20",
        "record add nas.example.org A 192.0.2.21",
        "record set files.example.org CNAME nas.example.org.",
        "record set *.example.net A 192.0.2.30",
    ])?;
    site.ensure_output(
        "record set tv.example.org A 192.0.2.40",
        0,
        "The hosts directive answers first.",
    )?;
    let rewritten = "Queries for this name are rewritten to new.lan.";
    site.ensure_output("record set old.lan A 192.0.2.41", 0, rewritten)?;
    site.ensure_output("record set old.lan A 192.0.2.42 --json", 0, "not_asked")?;
    for (name, qtype, expected) in [
        (
            "files.example.org",
            RecordType::A,
            "nas.example.org. 192.0.2.20 192.0.2.21",
        ),
        (
            "20.2.0.192.in-addr.arpa",
            RecordType::PTR,
            "nas.example.org.",
        ),
        ("a.b.example.net", RecordType::A, "192.0.2.30"),
        ("tv.example.org", RecordType::A, "192.0.2.9"),
        ("example.org", RecordType::A, "192.0.2.1"),
        ("www.nas.example.org", RecordType::A, "192.0.2.1"),
    ] {
        let found = values(&site, name, qtype)?;
        ensure!(found == expected, "{name}: {found}");
    }
    site.ensure_output("explain nas.example.org", 0, "custom")?;

    site.ensure_output("record set nas.lan CNAME 192.0.2.20", 1, "use the type A")?;
    site.change(&["record set a.lan CNAME b.lan"])?;
    site.ensure_output("record set b.lan CNAME a.lan", 1, "leads back to itself")?;
    site.change(&["record delete nas.example.org A"])?;
    ensure!(values(&site, "nas.example.org", RecordType::A)? == "192.0.2.1");
    site.ensure_output(
        "record set nas.example.org TXT hello",
        1,
        "follow the manual's recipe",
    )
}

#[test]
fn other_types_reach_the_upstream_only_for_a_name_in_a_public_domain() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "custom-records;forward example.net @upstream {;local_zones home.example.net;}",
        &[],
    )?;
    let names = [
        "example.org",
        "*.example.org",
        "nas.lan",
        "nas.home.arpa",
        "nas",
        "nas.home.example.net",
    ];
    for name in names {
        site.change(&[&format!("record set {name}. A 192.0.2.20")])?;
    }
    for (name, qtype, is_forwarded) in [
        ("example.org", RecordType::MX, true),
        ("_acme-challenge.example.org", RecordType::TXT, true),
        ("example.org", RecordType::AAAA, false),
        ("www.example.org", RecordType::HTTPS, false),
        ("nas.lan", RecordType::TXT, false),
        ("nas.home.arpa", RecordType::TXT, false),
        ("nas", RecordType::TXT, false),
        ("nas.home.example.net", RecordType::TXT, false),
    ] {
        let before = site.upstream.count();
        let response = site.query(name, qtype)?;
        ensure!(
            response.metadata.response_code == ResponseCode::NoError,
            "{response}"
        );
        ensure!(
            (site.upstream.count() > before) == is_forwarded,
            "{name} {qtype}"
        );
    }
    site.ensure_output(
        "explain example.org MX",
        5,
        "Only the addresses of this name are local.",
    )
}

#[test]
fn another_type_of_a_custom_name_never_gets_nxdomain() -> anyhow::Result<()> {
    let denying = ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send()
    })?;
    let directives = format!(
        "custom-records;blocklist {{;block_response nxdomain;deny example.com;}};forward example.net {}",
        denying.addr()
    );
    let site = FilteringServer::start(&directives, &[])?;
    site.change(&[
        "record set nas.example.net A 192.0.2.20",
        "record set tv.example.net A 192.0.2.21",
        "record set nas.example.com A 192.0.2.22",
        "record set media.example.org CNAME tv.example.net.",
    ])?;
    for (name, expected) in [
        ("nas.example.net", ResponseCode::NoError),
        ("media.example.org", ResponseCode::NoError),
        ("nas.example.com", ResponseCode::NoError),
        ("other.example.net", ResponseCode::NXDomain),
        ("other.example.com", ResponseCode::NXDomain),
    ] {
        // The second response comes from the cache.
        for _ in 0..2 {
            let response = site.query(name, RecordType::TXT)?;
            ensure!(response.metadata.response_code == expected, "{response}");
        }
    }
    let queries = denying.received_queries();
    let has_followed_alias = queries
        .iter()
        .any(|query| query.qname.to_string() == "tv.example.net.");
    ensure!(has_followed_alias);
    Ok(())
}

#[test]
fn a_wildcard_leaves_out_a_longer_forwarded_zone_and_its_own_target() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "custom-records;forward vpn.example.org @upstream {;except www.vpn.example.org;};forward example.org @upstream",
        &[],
    )?;
    site.change(&[
        "record set *.example.org A 192.0.2.30",
        "record set *.lab.vpn.example.org A 192.0.2.31",
        "record set printer.vpn.example.org A 192.0.2.32",
        "record set remote.example.com CNAME vpn.example.org.",
        "record set *.example.net CNAME proxy.example.net.",
    ])?;
    for (name, expected) in [
        ("photos.example.org", "192.0.2.30"),
        ("vpn.example.org", "192.0.2.1"),
        ("a.b.vpn.example.org", "192.0.2.1"),
        ("www.vpn.example.org", "192.0.2.30"),
        ("a.lab.vpn.example.org", "192.0.2.31"),
        ("printer.vpn.example.org", "192.0.2.32"),
        ("remote.example.com", "vpn.example.org. 192.0.2.1"),
        ("photos.example.net", "proxy.example.net. 192.0.2.1"),
        ("proxy.example.net", "192.0.2.1"),
    ] {
        let found = values(&site, name, RecordType::A)?;
        ensure!(found == expected, "{name}: {found}");
    }
    site.reload("custom-records")?;
    ensure!(values(&site, "vpn.example.org", RecordType::A)? == "192.0.2.30");
    Ok(())
}

#[test]
fn a_client_gets_the_address_in_its_own_network() -> anyhow::Result<()> {
    let site = FilteringServer::start("custom-records {;localise_queries;}", &[])?;
    site.change(&[
        "record set nas.lan A 192.0.2.20",
        "record add nas.lan A 127.0.0.20",
    ])?;
    ensure!(values(&site, "nas.lan", RecordType::A)? == "127.0.0.20");
    Ok(())
}

#[test]
fn a_name_in_a_dynamic_zone_is_stored_there() -> anyhow::Result<()> {
    let state = tempfile::TempDir::new()?;
    let site = FilteringServer::with_state(&state, "custom-records;dynupdate dyn.example.org")?;
    site.change(&[
        "record set a.dyn.example.org TXT hello",
        "record set a.example.org A 192.0.2.20",
    ])?;
    ensure!(values(&site, "a.dyn.example.org", RecordType::TXT)? == "hello");
    ensure!(values(&site, "a.example.org", RecordType::A)? == "192.0.2.20");
    Ok(())
}
