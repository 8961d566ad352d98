//! Tests of the `hosts` directive, with names from files and inline entries.

use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::wait::{eventually, pause};

use super::answer::{addresses, ips, rcode, soa, types};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// Returns a Corefile that reads the file `hosts`, with `properties` inside the directive and
/// `rest` after it.
fn corefile(properties: &str, rest: &str) -> String {
    format!(".:@dns {{\n hosts hosts {{\n{properties}\n }}\n{rest}\n}}\n")
}

/// A hosts file with IPv4, IPv6 and wildcard entries.
const HOSTS: &str = "\
192.0.2.1    a.test Second.test # first
192.0.2.2    a.test
2001:db8::1  a.test
192.0.2.3    v4.test
192.0.2.9    *.wild.test
192.0.2.10   exact.wild.test
";

#[test]
fn inline_entries_are_served_if_the_file_is_missing() -> anyhow::Result<()> {
    let server = TestServer::start(".:@dns {\n hosts nowhere {\n 10.0.0.1 example.org\n }\n}\n")?;
    for client in server.both() {
        let response = client.query("example.org", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["10.0.0.1"]));
        assert_eq!(response.answers[0].ttl, 3600);
    }
    server
        .process
        .wait_for_line("File does not exist: nowhere")?;
    Ok(())
}

#[test]
fn a_name_has_the_addresses_of_each_family() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("ttl 77", ""), HOSTS)?;
    for client in server.both() {
        for (name, qtype, expected) in [
            ("a.test", RecordType::A, &["192.0.2.1", "192.0.2.2"][..]),
            ("A.TEST", RecordType::AAAA, &["2001:db8::1"]),
            ("second.test", RecordType::A, &["192.0.2.1"]),
        ] {
            let response = client.query(name, qtype)?;
            let mut found = addresses(&response);
            found.sort_unstable();
            assert_eq!(found, ips(expected), "{name} {qtype}");
            assert!(response.metadata.authoritative && !response.metadata.recursion_available);
            assert!(response.answers.iter().all(|record| record.ttl == 77));
            assert!(response.authorities.is_empty());
        }
    }
    Ok(())
}

#[test]
fn addresses_rotate() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("", ""), HOSTS)?;
    for client in server.both() {
        let mut first = Vec::new();
        for _ in 0..8 {
            // Alternate between A and AAAA, as a stub resolver does.
            first.push(addresses(&client.query("a.test", RecordType::A)?)[0]);
            client.query("a.test", RecordType::AAAA)?;
        }
        let before = first.clone();
        first.dedup();
        assert_eq!(first, before);
    }
    Ok(())
}

#[test]
fn other_types_of_a_known_name_get_nodata_with_a_soa() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let forward = format!(" forward . {}", upstream.addr());
    let server = TestServer::with_hosts(&corefile("negative_ttl 7\nfallthrough", &forward), HOSTS)?;
    for client in server.both() {
        for qtype in [
            RecordType::AAAA,
            RecordType::TXT,
            RecordType::HTTPS,
            RecordType::CNAME,
            RecordType::SOA,
            RecordType::Unknown(65280),
        ] {
            let response = client.query("v4.test", qtype)?;
            assert_eq!(rcode(&response), ResponseCode::NoError, "{qtype}");
            assert!(response.answers.is_empty() && response.metadata.authoritative);
            assert_eq!(
                soa(&response),
                Some(("v4.test.".to_owned(), 7, 7)),
                "{qtype}"
            );
        }
    }
    assert_eq!(upstream.count(), 0);
    Ok(())
}

#[test]
fn unsupported_types_fall_through_if_configured() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let forward = format!(" forward . {}", upstream.addr());
    let properties = "fallthrough test\nfallthrough_unsupported";
    let hosts = format!("{HOSTS}192.0.2.4 v4.example\n");
    let server = TestServer::with_hosts(&corefile(properties, &forward), &hosts)?;
    for (name, qtype, asked) in [
        ("v4.test", RecordType::A, 0),
        ("v4.test", RecordType::AAAA, 0),
        ("v4.test", RecordType::TXT, 1),
        ("v4.example", RecordType::TXT, 1),
        ("x.test", RecordType::A, 2),
        ("x.example", RecordType::A, 2),
    ] {
        server.udp().query(name, qtype)?;
        assert_eq!(upstream.count(), asked, "{name} {qtype}");
    }
    Ok(())
}

#[test]
fn addresses_have_ptr_records() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let forward = format!(" forward . {}", upstream.addr());
    let server = TestServer::with_hosts(&corefile("", &forward), HOSTS)?;
    for client in server.both() {
        let response = client.query("1.2.0.192.in-addr.arpa", RecordType::PTR)?;
        let mut names: Vec<String> = response
            .answers
            .iter()
            .filter_map(|record| match &record.data {
                RData::PTR(ptr) => Some(ptr.0.to_ascii()),
                _ => None,
            })
            .collect();
        names.sort_unstable();
        assert_eq!(names, ["a.test.", "second.test."]);
        assert!(response.metadata.authoritative);
        let v6 = format!("1.{}8.b.d.0.1.0.0.2.ip6.arpa", "0.".repeat(23));
        let response = client.query(&v6, RecordType::PTR)?;
        assert_eq!(types(&response.answers), [RecordType::PTR]);
        // A known reverse name gives NODATA for other types.
        let response = client.query("1.2.0.192.in-addr.arpa", RecordType::A)?;
        assert_eq!(
            (rcode(&response), response.answers.len()),
            (ResponseCode::NoError, 0)
        );
    }
    assert_eq!(upstream.count(), 0);
    // Unknown PTR names are forwarded even without `fallthrough`.
    server
        .udp()
        .query("99.2.0.192.in-addr.arpa", RecordType::PTR)?;
    assert_eq!(upstream.count(), 1);
    assert_eq!(
        rcode(&server.udp().query("x.test", RecordType::A)?),
        ResponseCode::ServFail
    );
    assert_eq!(upstream.count(), 1);
    Ok(())
}

#[test]
fn ptr_records_are_served_regardless_of_zones() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n hosts hosts test {{\n fallthrough\n }}\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = TestServer::with_hosts(&corefile, HOSTS)?;
    let response = server
        .udp()
        .query("3.2.0.192.in-addr.arpa", RecordType::PTR)?;
    assert_eq!(types(&response.answers), [RecordType::PTR]);
    assert_eq!(upstream.count(), 0);
    Ok(())
}

#[test]
fn no_reverse_disables_ptr_records() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("no_reverse", ""), HOSTS)?;
    let response = server
        .udp()
        .query("1.2.0.192.in-addr.arpa", RecordType::PTR)?;
    assert_eq!(rcode(&response), ResponseCode::ServFail);
    Ok(())
}

#[test]
fn wildcard_matches_one_label() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("unknown_action nxdomain", ""), HOSTS)?;
    for client in server.both() {
        for (name, expected) in [
            ("x.wild.test", Some("192.0.2.9")),
            ("X.Wild.Test", Some("192.0.2.9")),
            ("exact.wild.test", Some("192.0.2.10")),
            ("*.wild.test", Some("192.0.2.9")),
            ("x.y.wild.test", None),
            ("x.exact.wild.test", None),
            ("wild.test", None),
        ] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(addresses(&response), ips(expected.as_slice()), "{name}");
            if expected.is_some() {
                // The owner is the query name.
                assert_eq!(response.answers[0].name.to_ascii(), format!("{name}."));
            }
        }
        // A name that matches the wildcard exists for every type.
        let response = client.query("x.wild.test", RecordType::AAAA)?;
        assert_eq!(
            (rcode(&response), soa(&response).is_some()),
            (ResponseCode::NoError, true)
        );
        let response = client.query("x.y.wild.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NXDomain);
        // Names exist below this one, and NXDOMAIN would deny them (RFC 8020).
        let response = client.query("wild.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NoError);
    }
    Ok(())
}

#[test]
fn unknown_names_fail_or_fall_through() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let forward = format!(" forward . {}", upstream.addr());
    for (properties, within, outside) in [
        ("", false, false),
        ("fallthrough", true, true),
        ("fallthrough test", true, false),
    ] {
        let server = TestServer::with_hosts(&corefile(properties, &forward), HOSTS)?;
        for (name, passes) in [("x.test", within), ("x.example", outside)] {
            let response = server.udp().query(name, RecordType::A)?;
            let expected = if passes {
                ResponseCode::NoError
            } else {
                ResponseCode::ServFail
            };
            assert_eq!(rcode(&response), expected, "{properties} {name}");
        }
    }
    Ok(())
}

#[test]
fn a_changed_file_is_served_soon() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("unknown_action nxdomain", ""), HOSTS)?;
    let file = server.process.directory().join("hosts");
    std::fs::write(&file, "192.0.2.77 v4.test\n")?;
    eventually(|| {
        let found = addresses(&server.udp().query("v4.test", RecordType::A)?);
        let gone = rcode(&server.udp().query("a.test", RecordType::A)?) == ResponseCode::NXDomain;
        anyhow::ensure!(found == ips(&["192.0.2.77"]) && gone, "{found:?}, {gone}");
        Ok(())
    })
}

#[test]
fn a_file_is_not_served_until_its_writer_closes_it() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("", ""), "192.0.2.1 a.test\n192.0.2.1 b.test\n")?;
    let is_served = |address: &str| {
        let response = server.udp().query("b.test", RecordType::A);
        response.is_ok_and(|response| addresses(&response) == ips(&[address]))
    };
    let path = server.process.directory().join("hosts");
    // The first change shows that the file is being watched.
    std::fs::write(&path, "192.0.2.2 a.test\n192.0.2.2 b.test\n")?;
    assert!(eventually(|| is_served("192.0.2.2")));

    let mut file = File::create(&path)?;
    file.write_all(b"192.0.2.3 a.test\n")?;
    for _ in 0..20 {
        assert!(is_served("192.0.2.2"), "{}", server.output());
        pause(Duration::from_millis(50));
    }
    file.write_all(b"192.0.2.3 b.test\n")?;
    drop(file);
    assert!(eventually(|| is_served("192.0.2.3")));
    Ok(())
}

#[test]
fn a_file_that_is_never_closed_is_served_in_the_end() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(&corefile("", ""), "192.0.2.1 a.test\n")?;
    let path = server.process.directory().join("hosts");
    let mut file = File::options().append(true).open(path)?;
    file.write_all(b"192.0.2.2 b.test\n")?;
    let is_served = || {
        let response = server.udp().query("b.test", RecordType::A).ok()?;
        (addresses(&response) == ips(&["192.0.2.2"])).then_some(())
    };
    // The server waits ten seconds for the writer.
    let served = eventually(is_served);
    assert!(served.is_some(), "{}", server.output());
    Ok(())
}

#[test]
fn a_reverse_lookup_always_starts_with_the_first_name_of_the_file() -> anyhow::Result<()> {
    let aliases = (0..200)
        .map(|number| format!("a{number}.test"))
        .collect::<Vec<_>>()
        .join(" ");
    let hosts = format!("192.0.2.1 server.test git.test\n192.0.2.2 server.test {aliases}\n");
    let server = TestServer::with_hosts(&corefile("", ""), &hosts)?;
    for (client, host, count) in [(server.udp(), 1, 2), (server.tcp(), 2, 128)] {
        for _ in 0..3 {
            let answers = client
                .query(&format!("{host}.2.0.192.in-addr.arpa"), RecordType::PTR)?
                .answers;
            assert_eq!(
                (&*answers[0].data.to_string(), answers.len()),
                ("server.test.", count)
            );
        }
    }
    Ok(())
}
