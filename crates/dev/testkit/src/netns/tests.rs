//! Tests of virtual networks, using datagrams between their hosts.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use super::{NetworkNamespace, VirtualNetwork};
use crate::program;

const PORT: u16 = 4000;

/// Creates a network of `count` hosts with a UDP socket on each.
fn network(count: usize) -> (VirtualNetwork, Vec<UdpSocket>) {
    let network = VirtualNetwork::start(count).unwrap();
    let open = |host| {
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT));
        let socket = network
            .namespace(host)
            .enter(|| Ok(UdpSocket::bind(any)?))
            .unwrap();
        let timeout = Some(Duration::from_millis(200));
        socket.set_read_timeout(timeout).unwrap();
        socket.set_broadcast(true).unwrap();
        socket
    };
    let sockets = (0..count).map(open).collect();
    (network, sockets)
}

/// Returns whether one of three datagrams gets from one host to another.
fn reaches(network: &VirtualNetwork, sockets: &[UdpSocket], from: usize, to: usize) -> bool {
    let target = SocketAddr::from((network.address(to), PORT));
    let mut try_once = |word: u8| {
        let _ = sockets[from].send_to(&[word], target);
        let mut buffer = [0; 1];
        loop {
            match sockets[to].recv_from(&mut buffer) {
                Ok((_, source)) if source.ip() == network.address(from) && buffer[0] == word => {
                    return true;
                }
                Ok(_) => {}
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}");
                    return false;
                }
            }
        }
    };
    (0..3).any(&mut try_once)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn hosts_reach_each_other_and_nothing_of_the_machine() {
    let (network, sockets) = network(3);
    assert_eq!(network.len(), 3);
    assert!(reaches(&network, &sockets, 0, 2));
    assert!(reaches(&network, &sockets, 2, 1));
    let interfaces = network
        .namespace(0)
        .run(&["ip", "-br", "link"], "")
        .unwrap();
    assert_eq!(interfaces.lines().count(), 2, "{interfaces}");
    let links = program::command("ip")
        .args(["-br", "link"])
        .output()
        .unwrap();
    let links = String::from_utf8_lossy(&links.stdout).into_owned();
    let is_ours = |line: &str| line.starts_with("br0 ") || line.starts_with("p0@");
    assert!(!links.lines().any(is_ours), "{links}");
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_broadcast_reaches_every_host() {
    let (_network, sockets) = network(3);
    let broadcast = SocketAddr::from((Ipv4Addr::BROADCAST, PORT));
    sockets[0].send_to(b"all", broadcast).unwrap();
    for socket in &sockets[1..] {
        let mut buffer = [0; 3];
        socket.recv_from(&mut buffer).unwrap();
        assert_eq!(&buffer, b"all");
    }
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn cables_can_be_pulled_and_plugged_in_again() {
    let (network, sockets) = network(3);
    network.unplug(1).unwrap();
    assert!(!reaches(&network, &sockets, 0, 1));
    assert!(!reaches(&network, &sockets, 1, 2));
    assert!(reaches(&network, &sockets, 0, 2));
    network.plug(1).unwrap();
    assert!(reaches(&network, &sockets, 0, 1));
    assert!(reaches(&network, &sockets, 1, 2));
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_direction_a_pair_and_a_side_can_be_cut() {
    let (mut network, sockets) = network(4);
    network.block(0, 1).unwrap();
    assert!(!reaches(&network, &sockets, 0, 1));
    assert!(reaches(&network, &sockets, 1, 0));
    network.cut(1, 2).unwrap();
    assert!(!reaches(&network, &sockets, 1, 2));
    assert!(!reaches(&network, &sockets, 2, 1));
    assert!(reaches(&network, &sockets, 0, 2));
    network.heal().unwrap();
    assert!(reaches(&network, &sockets, 0, 1));
    network.split(2).unwrap();
    for (from, to, is_open) in [(0, 1, true), (2, 3, true), (0, 2, false), (3, 1, false)] {
        assert_eq!(
            reaches(&network, &sockets, from, to),
            is_open,
            "{from} {to}"
        );
    }
    network.heal().unwrap();
    assert!(reaches(&network, &sockets, 0, 3));
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn packets_are_lost_at_about_the_configured_rate() {
    let (mut network, sockets) = network(2);
    network.lose(0.2).unwrap();
    let target = SocketAddr::from((network.address(1), PORT));
    sockets[1]
        .set_read_timeout(Some(Duration::from_millis(20)))
        .unwrap();
    let mut arrived = 0;
    let mut buffer = [0; 1];
    for _ in 0..40 {
        for _ in 0..50 {
            sockets[0].send_to(&[0], target).unwrap();
        }
        while sockets[1].recv(&mut buffer).is_ok() {
            arrived += 1;
        }
    }
    // Of 2,000 packets, 1,600 are expected, with a standard deviation of 18.
    assert!((1_500..1_700).contains(&arrived), "{arrived}");
    network.lose(0.0).unwrap();
    assert!(reaches(&network, &sockets, 0, 1));
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn the_namespace_of_a_process_can_be_opened() {
    let (network, _sockets) = network(1);
    let mut child = network
        .namespace(0)
        .enter(|| Ok(Command::new("sleep").arg("60").spawn()?))
        .unwrap();
    let seen = NetworkNamespace::of_process(child.id()).unwrap();
    let addresses = seen.run(&["ip", "-br", "addr"], "").unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(addresses.contains("10.99.0.1/24"), "{addresses}");
}
