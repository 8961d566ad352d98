//! Tests of how names from containers and hosts files are merged into zones, RRset by RRset, and
//! how that changes the serial.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::{ZONE_HEADER, await_addresses, summarize};
use crate::dns::answer::{addresses, ips};
use crate::dns::docker_names::container;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;
use crate::support::portolan;

/// Queries the SOA serial of `zone`.
fn serial(server: &TestServer, zone: &str) -> anyhow::Result<u32> {
    let response = server.udp().query(zone, RecordType::SOA)?;
    let soa = response.answers.first().context("a SOA")?.data.to_string();
    let serial = soa.split(' ').nth(2).context("a serial")?;
    Ok(serial.parse()?)
}

/// Starts a server that combines a zone directive, a hosts file and the containers of `engine`.
fn server(engine: &FakeEngine, file: &str, hosts: &str, zone: &str) -> anyhow::Result<TestServer> {
    let corefile = format!(
        "example.org:@dns 168.192.in-addr.arpa:@dns other.test:@dns {{\n {zone}\n hosts hosts\n \
         docker-cluster {{\n {}\n host_ip 192.168.16.61\n }}\n}}\n",
        engine.property()
    );
    let file = format!("{ZONE_HEADER}{file}");
    TestServer::launch(portolan().file("db", &file).file("hosts", hosts), &corefile)
}

#[test]
fn each_rrset_comes_from_either_the_operator_or_a_container() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let file = "@ MX 1 mail\nwww A 192.0.2.1\ntext TXT x\nsub NS ns.sub\nns.sub A 192.0.2.54\n\
                *.dev A 192.0.2.2\nto CNAME new\ndown CNAME x.sub\n";
    let hosts = "192.0.2.7 www.example.org\n192.0.2.8 nas.example.org\n";
    let server = server(&engine, file, hosts, "file db example.org")?;
    let names = "example.org, www.example.org, text.example.org, x.sub.example.org, a.dev.example.org, \
                 new.example.org, a.b.example.org, nas.example.org";
    engine.control().run(container("c1", names));
    await_addresses(&server, "new.example.org", &["192.168.16.61"])?;
    for (name, qtype, expected) in [
        // A container labeled with the apex name hides no records.
        ("example.org", RecordType::A, "NoError aa, A, NS, "),
        ("example.org", RecordType::MX, "NoError aa, MX, NS, "),
        ("example.org", RecordType::NS, "NoError aa, NS, , A"),
        ("text.example.org", RecordType::TXT, "NoError aa, TXT, NS, "),
        ("text.example.org", RecordType::A, "NoError aa, A, NS, "),
        ("www.example.org", RecordType::AAAA, "NoError aa, , SOA, "),
        // An empty non-terminal exists.
        ("b.example.org", RecordType::A, "NoError aa, , SOA, "),
        ("c.b.example.org", RecordType::A, "NXDomain aa, , SOA, "),
        ("x.sub.example.org", RecordType::A, "NoError, , NS, A"),
        ("sub.example.org", RecordType::SOA, "NoError, , NS, A"),
        (
            "down.example.org",
            RecordType::A,
            "NoError aa, CNAME, NS, A",
        ),
        ("to.example.org", RecordType::A, "NoError aa, CNAME A, NS, "),
    ] {
        for client in server.both() {
            let response = client.query(name, qtype)?;
            assert_eq!(summarize(&response), expected, "{name} {qtype}");
        }
    }
    for (name, expected) in [
        ("www.example.org", "192.0.2.7"),
        ("nas.example.org", "192.0.2.8"),
        ("a.dev.example.org", "192.168.16.61"),
        ("b.dev.example.org", "192.0.2.2"),
    ] {
        let response = server.udp().query(name, RecordType::A)?;
        assert_eq!(addresses(&response), ips(&[expected]), "{name}");
    }
    let hidden = server.process.wait_for_line("name is hidden by the zone")?;
    ensure!(hidden.contains("x.sub.example.org"), "{hidden}");
    // Removing the container removes its names and uncovers the file's records.
    engine.control().destroy("c1");
    eventually(|| {
        let response = server.udp().query("new.example.org", RecordType::A).ok()?;
        (summarize(&response) == "NXDomain aa, , SOA, ").then_some(())
    })
    .context("the name stays")?;
    await_addresses(&server, "a.dev.example.org", &["192.0.2.2"])?;
    assert_eq!(
        server
            .output()
            .matches("name is hidden by the zone")
            .count(),
        1
    );
    Ok(())
}

#[test]
fn an_address_of_the_file_hides_both_families_of_a_container() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let both = container("c1", "example.org, www.example.org, new.example.org");
    engine
        .control()
        .run(both.with("portolan.target", "192.0.2.9,2001:db8::9"));
    let file = "@ A 192.0.2.1\n@ TXT x\nwww A 192.0.2.1\n";
    let server = server(&engine, file, "", "file db example.org")?;
    await_addresses(&server, "new.example.org", &["192.0.2.9"])?;
    let ask = |name, qtype| server.udp().query(name, qtype);
    assert_eq!(
        addresses(&ask("new.example.org", RecordType::AAAA)?),
        ips(&["2001:db8::9"])
    );
    for name in ["example.org", "www.example.org"] {
        assert_eq!(addresses(&ask(name, RecordType::A)?), ips(&["192.0.2.1"]));
        assert_eq!(
            summarize(&ask(name, RecordType::AAAA)?),
            "NoError aa, , SOA, "
        );
    }
    for qtype in [RecordType::TXT, RecordType::SOA] {
        assert_eq!(
            summarize(&ask("example.org", qtype)?),
            format!("NoError aa, {qtype}, NS, ")
        );
    }
    Ok(())
}

#[test]
fn zone_is_synthesized_from_local_names() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    engine
        .control()
        .run(container("c1", "app.example.org, *.apps.example.org"));
    let zone = "zone example.org {\n alias other.test\n }\n zone 168.192.in-addr.arpa {\n \
                ns ns.example.org\n mbox me.example.org\n times 60 30 1h 5\n }";
    let hosts = "192.168.16.7 nas.example.org\n";
    let server = server(&engine, "", hosts, zone)?;
    for (name, qtype, expected) in [
        ("app.example.org", RecordType::A, "NoError aa, A, , "),
        ("app.other.test", RecordType::A, "NoError aa, A, , "),
        ("x.apps.other.test", RecordType::A, "NoError aa, A, , "),
        ("nas.other.test", RecordType::A, "NoError aa, A, , "),
        ("example.org", RecordType::NS, "NoError aa, NS, , A"),
        ("other.test", RecordType::NS, "NoError aa, NS, , A"),
        ("none.example.org", RecordType::A, "NXDomain aa, , SOA, "),
        (
            "7.16.168.192.in-addr.arpa",
            RecordType::PTR,
            "NoError aa, PTR, , ",
        ),
        (
            "61.16.168.192.in-addr.arpa",
            RecordType::PTR,
            "NoError aa, PTR, , ",
        ),
        ("168.192.in-addr.arpa", RecordType::NS, "NoError aa, NS, , "),
    ] {
        let response = server.udp().query(name, qtype)?;
        assert_eq!(summarize(&response), expected, "{name} {qtype}");
    }
    // The first version is created once all containers are known.
    eventually(|| {
        serial(&server, "example.org")
            .ok()
            .filter(|serial| *serial > 0)
    })
    .context("no version")?;
    let soa = |zone| -> anyhow::Result<String> {
        let response = server.udp().query(zone, RecordType::SOA)?;
        let soa = response.answers.first().context("a SOA")?.data.to_string();
        let serial = serial(&server, zone)?.to_string();
        Ok(soa.replace(&serial, "SERIAL"))
    };
    let own = "ns.example.org. hostmaster.example.org. SERIAL 300 60 604800 30";
    assert_eq!(soa("example.org")?, own);
    let reverse = "ns.example.org. me.example.org. SERIAL 60 30 3600 5";
    assert_eq!(soa("168.192.in-addr.arpa")?, reverse);
    let server_of_zone = server.udp().query("ns.example.org", RecordType::A)?;
    assert_eq!(addresses(&server_of_zone), ips(&["192.168.16.61"]));
    Ok(())
}

#[test]
fn timing_many_changes_are_coalesced_into_few_versions() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let server = server(&engine, "", "", "file db example.org")?;
    let first = serial(&server, "example.org")?;
    let begin = clock();
    let mut serials = BTreeSet::from([first]);
    let mut slowest = Duration::ZERO;
    for number in 0..100 {
        let name = format!("n{number}.example.org");
        let started = clock();
        engine
            .control()
            .run(container(&format!("c{number}"), &name));
        await_addresses(&server, &name, &["192.168.16.61"])?;
        slowest = slowest.max(started.elapsed());
        serials.insert(serial(&server, "example.org")?);
        pause(Duration::from_millis(50));
    }
    let seconds = begin.elapsed().as_secs();
    // The last version follows within a second.
    let last = *serials.last().context("one")?;
    pause(Duration::from_millis(1_100));
    serials.insert(serial(&server, "example.org")?);
    ensure!(
        serials.len() as u64 <= seconds + 3,
        "{serials:?} in {seconds} s"
    );
    ensure!(serials.len() > 3, "{serials:?}");
    ensure!(serial(&server, "example.org")? >= last);
    ensure!(slowest < time_limit(Duration::from_secs(1)), "{slowest:?}");
    // A reload keeps the serial because the contents are unchanged.
    let before = serial(&server, "example.org")?;
    server.process.signal(nix::sys::signal::Signal::SIGHUP)?;
    server.process.wait_for_line("eload")?;
    pause(Duration::from_millis(500));
    assert_eq!(serial(&server, "example.org")?, before);
    Ok(())
}
