//! Tests of NOTIFY frequency and of serials after a restart.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::RData;
use portolan_testkit::program::{self, require};
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause};

use super::peer::PeerKind;
use super::serve;
use crate::dns::docker_names::container;
use crate::docker::fake::FakeEngine;
use crate::support::{dig, portolan};

#[test]
#[ignore = "needs dig"]
fn timing_hundred_containers_in_ten_seconds_cause_at_most_four_notifies() -> anyhow::Result<()> {
    require(&["dig"])?;
    let engine = FakeEngine::in_temp_dir()?;
    let sockets = [
        UdpSocket::bind("127.0.0.1:0")?,
        UdpSocket::bind("127.0.0.1:0")?,
    ];
    let lines = format!(
        "docker-cluster {{\n {}\n host_ip 192.0.2.10\n }}\n transfer {{\n to {} {}\n }}",
        engine.property(),
        sockets[0].local_addr()?,
        sockets[1].local_addr()?
    );
    let secondaries = sockets.map(|socket| {
        let (sender, serials) = mpsc::sync_channel(100);
        thread::spawn(move || acknowledge(&socket, &sender));
        serials
    });
    let started = clock();
    let (server, _) = serve("", &lines)?;
    let serial_with = |names: &[String]| {
        eventually(|| {
            let zone = dig(server.addr(), &["example.org", "axfr", "+noall", "+answer"])?;
            ensure!(names.iter().all(|name| zone.contains(name)), "{zone}");
            Ok(zone
                .split_whitespace()
                .nth(6)
                .context("no serial")?
                .parse::<u32>()?)
        })
    };
    let first = serial_with(&["ns.example.org".to_owned()])?;

    let begin = clock();
    let mut names = Vec::new();
    for number in 0..100 {
        pause((Duration::from_millis(100) * number).saturating_sub(begin.elapsed()));
        let name = format!("n{number}.example.org");
        engine
            .control()
            .run(container(&format!("c{number}"), &name));
        names.push(name);
    }

    // There is at most one version per second, and the serial follows the clock.
    let last = serial_with(&names)?;
    ensure!(
        (2..=started.elapsed().as_secs() + 2).contains(&u64::from(last - first)),
        "{first} to {last} in {:?}",
        started.elapsed()
    );
    for secondary in secondaries {
        // A message that is acknowledged late is sent again, with the same serial.
        let mut serials = BTreeSet::new();
        while !serials.contains(&last) {
            let serial = secondary.recv_timeout(TEST_TIMEOUT);
            serials.insert(serial.with_context(|| format!("{serials:?} of {last}"))?);
        }
        serials.retain(|serial| *serial > first);
        // One NOTIFY in four seconds makes four in all, unless the machine stalls.
        let time = begin.elapsed();
        ensure!(
            serials.len() as u64 <= time.as_secs() / 4 + 1,
            "{serials:?} in {time:?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs dig, faketime, knot"]
fn timing_a_secondary_follows_a_restart_with_the_clock_an_hour_back() -> anyhow::Result<()> {
    let library = program::faketime_library()?;
    let primary = free_address();
    let at = free_address();
    let corefile = format!(
        "example.org:{} {{\n zone\n hosts hosts\n transfer {{\n to {at}\n }}\n}}\n",
        primary.port()
    );
    let secondary = PeerKind::Knot.secondary(at, primary, false)?;
    for (offset, address) in [("+0h", "192.0.2.1"), ("-1h", "192.0.2.2")] {
        let _server = portolan()
            .corefile(&corefile)
            .file("hosts", &format!("{address} ns.example.org\n"))
            .env("LD_PRELOAD", &library.to_string_lossy())
            .env("FAKETIME", offset)
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .start()?;
        eventually(|| {
            let found = dig(at, &["ns.example.org", "+short"])?;
            ensure!(
                found.trim() == address,
                "{offset}: {found}{}",
                secondary.output()
            );
            Ok(())
        })?;
    }
    Ok(())
}

/// Acknowledges each message, and passes on the serial of each NOTIFY.
fn acknowledge(socket: &UdpSocket, serials: &SyncSender<u32>) -> anyhow::Result<()> {
    let mut buffer = [0; 512];
    loop {
        let (length, server) = socket.recv_from(&mut buffer)?;
        let message = Message::from_vec(&buffer[..length])?;
        if message.metadata.op_code == OpCode::Notify
            && let RData::SOA(soa) = &message.answers.first().context("no SOA")?.data
        {
            serials.send(soa.serial)?;
        }
        // The QR flag makes it a response.
        buffer[2] |= 0x80;
        socket.send_to(&buffer[..length], server)?;
    }
}
