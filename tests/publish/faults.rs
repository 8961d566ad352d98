//! Tests of truncated or altered zone transfers, and of an unreachable engine.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually;

use super::fixture::{PublisherFixture, container};
use super::peer::UpdateServerKind;
use crate::server::TestServer;

/// A TCP proxy that injects a fault into each zone transfer.
struct FaultyProxy {
    addr: SocketAddr,
    stats: Arc<ProxyStats>,
}

/// Counters of the traffic that a `FaultyProxy` has relayed.
#[derive(Default)]
struct ProxyStats {
    /// The number of faults injected.
    spoiled: AtomicUsize,
    /// The number of UPDATE messages.
    updates: AtomicUsize,
    /// The number of messages in the longest transfer.
    messages: AtomicUsize,
}

/// A fault to inject into one message of a zone transfer.
#[derive(Clone, Copy, Debug)]
enum TransferFault {
    None,
    /// Closes the connection before the message with this index.
    Cut(usize),
    /// Flips a bit in the message with this index.
    Alter(usize),
    /// Omits the message with this index.
    Omit(usize),
}

impl FaultyProxy {
    /// Starts a proxy in front of `server`.
    fn start(server: SocketAddr, fault: TransferFault) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let addr = listener.local_addr()?;
        let stats = Arc::<ProxyStats>::default();
        let shared = Arc::clone(&stats);
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let stats = Arc::clone(&shared);
                // A closed connection is not a test failure.
                thread::spawn(move || drop(pass(client, server, fault, &stats)));
            }
        });
        Ok(Self { addr, stats })
    }
}

/// Relays requests and responses on one connection, injecting `fault` into transfers.
fn pass(
    mut client: TcpStream,
    server: SocketAddr,
    fault: TransferFault,
    stats: &ProxyStats,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    loop {
        let question = receive(&mut client)?;
        if question.get(2).is_some_and(|octet| octet >> 3 & 15 == 5) {
            stats.updates.fetch_add(1, Ordering::Relaxed);
        }
        send(&mut server, &question)?;
        // The type follows the name `example.org`.
        let is_transfer = question.get(25..27) == Some(&[0, 252]);
        if !is_transfer {
            let answer = receive(&mut server)?;
            send(&mut client, &answer)?;
            continue;
        }
        for number in 0.. {
            let mut message = receive(&mut server)?;
            stats.messages.fetch_max(number + 1, Ordering::Relaxed);
            match fault {
                TransferFault::Cut(at) if at == number => {
                    stats.spoiled.fetch_add(1, Ordering::Relaxed);
                    return Ok(());
                }
                TransferFault::Alter(at) if at == number => {
                    stats.spoiled.fetch_add(1, Ordering::Relaxed);
                    let middle = message.len() / 2;
                    message[middle] ^= 1;
                }
                TransferFault::Omit(at) if at == number => {
                    stats.spoiled.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                _ => {}
            }
            send(&mut client, &message)?;
        }
    }
}

/// Reads one length-prefixed DNS message.
pub(super) fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(message)
}

/// Writes one length-prefixed DNS message.
pub(super) fn send(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat())
}

/// Returns a zone that needs several transfer messages, with an owned record `app` that is due for
/// deletion.
fn zone() -> String {
    let names: String = (0..60)
        .map(|n| format!("hand{n} A 198.51.100.{n}\n"))
        .collect();
    format!(
        "$ORIGIN example.org.\n$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\n\
         app A 198.51.100.7\n_portolan-a.app TXT \"heritage=external-dns,external-dns/owner=home\"\n\
         {names}"
    )
}

#[test]
#[ignore = "needs bind, dig"]
fn a_transfer_that_is_cut_or_altered_anywhere_changes_nothing() -> anyhow::Result<()> {
    let peer = UpdateServerKind::Bind.start_with(&zone())?;
    let serial = peer.look_up("example.org", "SOA")?;
    let run = |fault| {
        let proxy = FaultyProxy::start(peer.addr(), fault)?;
        let publisher = PublisherFixture::start(proxy.addr, "dry_run")?;
        let new = container("a", "new.example.org", "198.51.100.7");
        publisher.engine.control().run(new);
        Ok::<_, anyhow::Error>((proxy, publisher))
    };
    let (proxy, publisher) = run(TransferFault::None)?;
    eventually(|| publisher.site.line("would delete")).with_context(|| publisher.site.output())?;
    let messages = proxy.stats.messages.load(Ordering::Relaxed);
    ensure!(messages > 3, "{messages} messages");
    drop(publisher);
    for number in 0..messages {
        for fault in [
            TransferFault::Cut(number),
            TransferFault::Alter(number),
            TransferFault::Omit(number),
        ] {
            // Omitting the last message would only make the client wait.
            if matches!(fault, TransferFault::Omit(last) if last + 1 == messages) {
                continue;
            }
            let proxy = FaultyProxy::start(peer.addr(), fault)?;
            let publisher = PublisherFixture::start(proxy.addr, "timeout 1s")?;
            eventually(|| publisher.site.line("reconciliation failed"))
                .with_context(|| format!("{fault:?}: {}", publisher.site.output()))?;
            ensure!(proxy.stats.spoiled.load(Ordering::Relaxed) > 0, "{fault:?}");
            let updates = proxy.stats.updates.load(Ordering::Relaxed);
            ensure!(updates == 0, "{fault:?}: {updates} updates");
        }
    }
    ensure!(peer.look_up("example.org", "SOA")? == serial);
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn unreachable_engine_deletes_nothing() -> anyhow::Result<()> {
    let peer = UpdateServerKind::Bind.start_with(&zone())?;
    let serial = peer.look_up("example.org", "SOA")?;
    let proxy = FaultyProxy::start(peer.addr(), TransferFault::None)?;
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1\n docker-cluster {{\n docker_socket /nowhere/docker.sock\n \
         host_ip 192.0.2.5\n }}\n publish rfc2136 {} {{\n owner home\n zone example.org\n \
         key_file portolan.key\n linger 0s\n debounce 0s\n }}\n}}\n",
        proxy.addr
    );
    let site = TestServer::start_with(&corefile, |launch, _| super::fixture::with_key(launch))?;
    // Wait until the failed connection attempt has been logged.
    eventually(|| site.line("docker.sock")).with_context(|| site.output())?;
    portolan_testkit::wait::pause(std::time::Duration::from_secs(3));
    let updates = proxy.stats.updates.load(Ordering::Relaxed);
    ensure!(updates == 0, "{}", site.output());
    ensure!(peer.look_up("example.org", "SOA")? == serial);
    Ok(())
}
