//! Tests that container names reach secondary servers.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Flags, Rtype};
use portolan_testkit::process::free_port;
use portolan_testkit::servers::free_address;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::peer::{PeerKind, SECRET};
use super::{IXFR, OK, PROPAGATION_DEADLINE, TRANSFERS, await_sum};
use crate::dns::answer::rcode;
use crate::dns::docker_names::container;
use crate::dns::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;
use crate::support::{dig, portolan};

/// The number of containers started in a row. Two thirds are removed again, which makes 1,000
/// changes.
const CONTAINER_COUNT: u32 = 600;

#[test]
#[ignore = "needs idle-cores, bind, dig, knot, nsd"]
fn timing_secondaries_have_the_names_of_containers() -> anyhow::Result<()> {
    let kinds = PeerKind::ALL.map(|kind| (kind, free_address()));
    let engine = FakeEngine::in_temp_dir()?;
    let metrics = free_port();
    let to: String = kinds.iter().map(|(_, at)| format!(" {at}")).collect();
    let corefile = format!(
        "example.org:@dns {{\n zone\n docker-cluster {{\n {}\n host_ip 192.168.16.61\n linger 0s\n }}\n \
         transfer {{\n to{to}\n }}\n tsig {{\n secret xfr {SECRET}\n }}\n prometheus 127.0.0.1:{metrics}\n}}\n",
        engine.property()
    );
    let server = TestServer::launch(portolan(), &corefile)?;
    let secondaries = kinds
        .into_iter()
        .map(|(kind, at)| {
            let peer = kind.secondary(at, server.addr(), false)?;
            peer.await_copy(server.addr())?;
            Ok((kind, peer))
        })
        .collect::<anyhow::Result<Vec<_>>>()?;
    for is_there in [true, false] {
        let begin = clock();
        if is_there {
            engine.control().run(container("c1", "app.example.org"));
        } else {
            engine.control().destroy("c1");
        }
        let wanted = if is_there { "192.168.16.61\n" } else { "" };
        for (kind, peer) in &secondaries {
            let found = || dig(peer.addr(), &["app.example.org", "+short"]).ok();
            eventually(|| found().filter(|found| found == wanted))
                .with_context(|| format!("{kind:?}: {}", peer.output()))?;
            ensure!(
                begin.elapsed() < time_limit(PROPAGATION_DEADLINE),
                "{kind:?} {:?}",
                begin.elapsed()
            );
        }
    }
    // Each of the three secondaries has fetched two changes.
    await_sum(metrics, TRANSFERS, &[IXFR, OK], 6.0)?;
    for number in 0..CONTAINER_COUNT {
        // Every third container keeps running.
        let id = format!("n{number}");
        engine
            .control()
            .run(container(&id, &format!("{id}.example.org")));
        pause(Duration::from_millis(5));
        if !number.is_multiple_of(3) {
            engine.control().destroy(&id);
        }
    }
    let last = clock();
    for (kind, peer) in &secondaries {
        // The transferred zone may be a second old, so first wait for the last name.
        let found = || dig(peer.addr(), &["n597.example.org", "+short"]).ok();
        eventually(|| found().filter(|found| found == "192.168.16.61\n"))
            .with_context(|| format!("{kind:?}: {}", peer.output()))?;
        peer.await_copy(server.addr())?;
        println!("{kind:?} has all changes after {:.1?}", last.elapsed());
        ensure!(
            last.elapsed() < time_limit(PROPAGATION_DEADLINE),
            "{kind:?} {:?}",
            last.elapsed()
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn timing_a_transfer_over_tcp_waits_for_the_first_version() -> anyhow::Result<()> {
    // This secondary never answers the initial query for its serial.
    let silent = UdpSocket::bind("127.0.0.1:0")?;
    let corefile = format!(
        "example.org:@dns {{\n zone\n hosts hosts\n transfer {{\n to {}\n }}\n}}\n",
        silent.local_addr()?
    );
    let hosts = "192.0.2.1 x.example.org\n";
    let begin = clock();
    let server = TestServer::launch(portolan().file("hosts", hosts), &corefile)?;
    let transfer = || dig(server.addr(), &["example.org", "axfr"]);
    let early = server.udp().query("example.org", RecordType::AXFR)?;
    // The server waits for the secondary for a second.
    let is_late = begin.elapsed() >= Duration::from_secs(1);
    ensure!(
        rcode(&early) == ResponseCode::ServFail || is_late,
        "{early}"
    );
    let zone = transfer()?;
    assert!(zone.contains("192.0.2.1"), "{zone}");
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn timing_serial_after_a_restart_exceeds_those_of_secondaries() -> anyhow::Result<()> {
    // The serial that the secondary reached before the restart.
    let copy = u32::try_from(std::time::UNIX_EPOCH.elapsed()?.as_secs())? + 100_000_000;
    let numbers = [copy, 2, 3, 4, 5].map(u32::to_be_bytes);
    let soa = [&[0, 0], numbers.as_flattened()].concat();
    let secondary = ScriptedUpstream::start(move |query| {
        ReplyBuilder::to(query)
            .flags(Flags::AUTHORITATIVE)
            .answer(Rtype::SOA, 60, &soa)
            .send()
    })?;
    let corefile = format!(
        "example.org:@dns a.test:@dns {{\n zone example.org {{\n ns ns.example.org 192.0.2.53\n }}\n \
         file db a.test\n hosts hosts\n transfer {{\n to {}\n }}\n}}\n",
        secondary.addr()
    );
    let db = "$TTL 60\n@ SOA a b 1 2 3 4 5\n@ NS ns.example.org.\n";
    let launch = || {
        let hosts = "192.0.2.1 x.example.org x.a.test\n";
        portolan().file("db", db).file("hosts", hosts)
    };
    let server = TestServer::launch(launch(), &corefile)?;
    for zone in ["example.org", "a.test"] {
        let soa = || dig(server.addr(), &[zone, "soa", "+short"]).ok();
        let serial = || soa()?.split(' ').nth(2)?.parse::<u32>().ok();
        eventually(|| serial().filter(|serial| *serial == copy + 1))
            .with_context(|| format!("{zone}: {:?}", soa()))?;
    }
    Ok(())
}
