//! Tests of NOTIFY frequency and of serials after a restart.

use std::net::UdpSocket;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::RData;
use portolan_testkit::program::require;
use portolan_testkit::wait::{clock, eventually, pause};

use super::peer::{PeerKind, free_address};
use super::serve;
use crate::dns::clock::find_libfaketime;
use crate::dns::docker_names::container;
use crate::docker::fake::FakeEngine;
use crate::support::{dig, portolan};

#[test]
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
    let secondaries = sockets.map(|socket| thread::spawn(move || collect_notifies(&socket)));
    let (server, _) = serve("", &lines)?;
    let serial_with = |name: &str| {
        eventually(|| {
            let zone = dig(server.addr(), &["example.org", "axfr", "+noall", "+answer"])?;
            ensure!(zone.contains(name), "{zone}");
            Ok(zone
                .split_whitespace()
                .nth(6)
                .context("no serial")?
                .parse::<u32>()?)
        })
    };
    let first = serial_with("ns.example.org")?;

    let begin = clock();
    for number in 0..100 {
        pause((Duration::from_millis(100) * number).saturating_sub(begin.elapsed()));
        let name = format!("n{number}.example.org");
        engine
            .control()
            .run(container(&format!("c{number}"), &name));
    }

    // There is at most one version per second, and the serial follows the clock.
    let last = serial_with("n99.example.org")?;
    ensure!(
        (2..=begin.elapsed().as_secs() + 2).contains(&u64::from(last - first)),
        "{first} to {last} in {:?}",
        begin.elapsed()
    );
    for secondary in secondaries {
        let mut serials = secondary.join().ok().context("it panicked")??;
        serials.retain(|serial| *serial > first);
        println!("{} seconds, {} notices", last - first, serials.len());
        ensure!(
            serials.len() <= 4 && serials.last() == Some(&last),
            "{serials:?} of {last}"
        );
    }
    Ok(())
}

#[test]
fn timing_a_secondary_follows_a_restart_with_the_clock_an_hour_back() -> anyhow::Result<()> {
    let Some(library) = find_libfaketime().filter(|_| PeerKind::Knot.is_installed()) else {
        return Ok(());
    };
    let (primary, at) = (free_address(), free_address());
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

/// Acknowledges messages until the socket times out, and returns the serial of each NOTIFY.
fn collect_notifies(socket: &UdpSocket) -> anyhow::Result<Vec<u32>> {
    // This is longer than the interval between two messages.
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    let (mut serials, mut buffer) = (Vec::new(), [0; 512]);
    while let Ok((length, server)) = socket.recv_from(&mut buffer) {
        let message = Message::from_vec(&buffer[..length])?;
        if message.metadata.op_code == OpCode::Notify
            && let RData::SOA(soa) = &message.answers.first().context("no SOA")?.data
        {
            serials.push(soa.serial);
        }
        // The QR flag makes it a response.
        buffer[2] |= 0x80;
        socket.send_to(&buffer[..length], server)?;
    }
    Ok(serials)
}
