//! Tests with devices that send queries, but answer neither ARP nor Neighbor Discovery.

use std::fs;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{Query, TIMEOUT};
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::wait::{eventually, pause};

use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::problems::await_raised;
use crate::server::TestServer;

const SERVER: usize = 0;
const DEVICES: usize = 1;

const IPV4: Family = Family {
    link: "10.1.0.",
    routed: "10.2.0.",
    length: 24,
    flags: "",
};

const IPV6: Family = Family {
    link: "fd01::",
    routed: "fd02::",
    length: 64,
    flags: "nodad",
};

const LOCAL_NAMES: &str = "hosts /dev/null {\n192.0.2.7 nas.test\n}";

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn ten_unreachable_devices_cost_another_client_no_answer() -> anyhow::Result<()> {
    on_lan(|lan| {
        for family in [IPV4, IPV6] {
            for prefix in [family.link, family.routed] {
                let site = start(LOCAL_NAMES)?;
                lan.flood_and_check(&site, family, prefix, |_| query("nas.test"))?;
            }
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn unreachable_devices_cost_no_answer_with_a_small_send_buffer() -> anyhow::Result<()> {
    on_lan(|lan| {
        let site = start_with(LOCAL_NAMES, "send_buffer 50000")?;
        lan.flood_and_check(&site, IPV4, IPV4.link, |_| query("nas.test"))
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn unreachable_devices_cost_no_forwarded_answer() -> anyhow::Result<()> {
    on_lan(|lan| {
        let upstream = ScriptedUpstream::answering(60)?;
        for property in ["prefer_udp", "force_tcp"] {
            let site = start(&format!("forward . {} {{\n{property}\n}}", upstream.addr()))?;
            let message = |number| query(&format!("{number}.example.org"));
            lan.flood_and_check(&site, IPV4, IPV4.link, message)?;
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn unreachable_devices_cost_no_packet_of_quic() -> anyhow::Result<()> {
    on_lan(|lan| {
        let identity = TestAuthority::new()?.issue(&["dns.test"], CertificateValidity::Current)?;
        let corefile = "quic://.:@dns {\ntls cert.pem key.pem\nwhoami\n}\n";
        let site = TestServer::start_with(corefile, |launch, _| {
            launch
                .file("cert.pem", &identity.certificate)
                .file("key.pem", &identity.key)
        })?;
        // RFC 9000 §6.1: a packet of an unknown version gets the list of the known ones.
        let mut packet = vec![0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 8];
        packet.resize(1200, 0);
        lan.flood_and_check(&site, IPV4, IPV4.link, |_| Ok(packet.clone()))
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip, idle-cores"]
fn a_device_that_comes_back_gets_the_answers_that_have_waited() -> anyhow::Result<()> {
    on_lan(|lan| {
        let site = start(LOCAL_NAMES)?;
        lan.flood_and_check(&site, IPV4, IPV4.link, |_| query("nas.test"))?;
        let device = lan.client(&site, IPV4, "10.1.0.20")?;
        let laptop = lan.client(&site, IPV4, "10.1.0.2")?;

        for _ in 0..20 {
            device.send(&query("nas.test")?)?;
        }
        exchange(&laptop, &query("nas.test")?)?;
        lan.ip(DEVICES, "address add 10.1.0.20/32 dev eth0")?;

        for number in 0..20 {
            device
                .recv(&mut [0; 512])
                .with_context(|| format!("answer {number}"))?;
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn answers_that_cannot_be_sent_are_counted_and_reported() -> anyhow::Result<()> {
    on_lan(|lan| {
        let corefile = format!(
            ".:@dns {{\nhealth 127.0.0.1:@health\nprometheus 127.0.0.1:@metrics\n\
             multisocket 1\n{LOCAL_NAMES}\n}}\n"
        );
        let beside_camera = TestServer::start(&corefile)?;
        let on_slow_link = TestServer::start(&corefile)?;
        let camera = lan.client(&beside_camera, IPV4, "10.1.0.10")?;
        let laptop = lan.client(&on_slow_link, IPV4, "10.1.0.2")?;
        let message = query("nas.test")?;
        eventually(|| exchange(&laptop, &message))?;
        let slow = "tc qdisc add dev eth0 root tbf rate 80kbit burst 2k limit 10m";
        let words: Vec<&str> = slow.split(' ').collect();
        lan.0.namespace(SERVER).run(&words, "")?;

        eventually(|| {
            for _ in 0..500 {
                camera.send(&message)?;
                laptop.send(&message)?;
                pause(Duration::from_millis(1));
            }
            ensure!(beside_camera.count("client_unreachable") > 0);
            ensure!(on_slow_link.count("send_buffer_full") > 0);
            Ok(())
        })?;

        await_raised(&on_slow_link, "send_buffer_full", "send buffer")?;
        await_raised(&beside_camera, "client_unreachable", "cannot be reached")?;
        let status = api_get(&beside_camera, "status")?;
        ensure!(status["state"] == "healthy", "{status}");
        for site in [beside_camera, on_slow_link] {
            ensure!(site.metric("portolan_send_errors_total")? > 0.0);
        }
        Ok(())
    })
}

/// The addresses of one family. On the link, the server has number 1, a laptop 2, and the unreachable
/// devices 10 to 20.
#[derive(Clone, Copy)]
struct Family {
    link: &'static str,
    /// A network whose router, number 3 on the link, does not answer either.
    routed: &'static str,
    length: u8,
    flags: &'static str,
}

struct Lan(VirtualNetwork);

/// Runs `test` on the server's host.
fn on_lan(test: impl FnOnce(&Lan) -> anyhow::Result<()> + Send) -> anyhow::Result<()> {
    let lan = Lan(VirtualNetwork::start(2)?);
    // A host then only answers for, and only reveals, the addresses of the interface itself.
    lan.0.namespace(DEVICES).enter(|| {
        fs::write("/proc/sys/net/ipv4/conf/all/arp_ignore", "1")?;
        fs::write("/proc/sys/net/ipv4/conf/all/arp_announce", "2")?;
        Ok(())
    })?;
    for family in [IPV4, IPV6] {
        lan.configure(family)?;
    }
    lan.0.namespace(SERVER).enter(|| test(&lan))
}

impl Lan {
    fn configure(&self, family: Family) -> anyhow::Result<()> {
        let Family {
            link,
            routed,
            length,
            flags,
        } = family;
        self.ip(
            SERVER,
            &format!("address add {link}1/{length} dev eth0 {flags}"),
        )?;
        self.ip(SERVER, &format!("route add {routed}0/{length} via {link}3"))?;

        let mut lines = vec![format!("address add {link}2/{length} dev eth0 {flags}")];
        for prefix in [link, routed] {
            for number in 10..=20 {
                lines.push(format!("address add {prefix}{number} dev lo {flags}"));
            }
        }
        self.ip(DEVICES, &lines.join("\n"))
    }

    fn ip(&self, host: usize, lines: &str) -> anyhow::Result<()> {
        self.0.namespace(host).run(&["ip", "-batch", "-"], lines)?;
        Ok(())
    }

    /// Lets ten devices in the network `prefix` send far more messages than the send buffer has room
    /// for responses. Fails unless the laptop gets every response in between.
    fn flood_and_check(
        &self,
        site: &TestServer,
        family: Family,
        prefix: &str,
        message: impl Fn(u32) -> anyhow::Result<Vec<u8>>,
    ) -> anyhow::Result<()> {
        let laptop = self.client(site, family, &format!("{}2", family.link))?;
        let devices: Vec<UdpSocket> = (10..20)
            .map(|number| self.client(site, family, &format!("{prefix}{number}")))
            .collect::<anyhow::Result<_>>()?;
        eventually(|| exchange(&laptop, &message(0)?))?;

        for round in 1..=100 {
            for (number, device) in (1..).zip(&devices) {
                device.send(&message(round * 100 + number)?)?;
            }
            exchange(&laptop, &message(round)?)
                .with_context(|| format!("round {round} beside {prefix}10"))?;
        }
        Ok(())
    }

    /// Returns a socket at `address` that is connected to the server.
    fn client(
        &self,
        site: &TestServer,
        family: Family,
        address: &str,
    ) -> anyhow::Result<UdpSocket> {
        let server: SocketAddr = site.at(&format!("{}1", family.link))?;
        let address: IpAddr = address.parse()?;
        self.0.namespace(DEVICES).enter(|| {
            let socket = eventually(|| Ok(UdpSocket::bind((address, 0))?))?;
            socket.connect(server)?;
            socket.set_read_timeout(Some(TIMEOUT))?;
            Ok(socket)
        })
    }
}

fn start(directives: &str) -> anyhow::Result<TestServer> {
    start_with(directives, "")
}

/// Starts a server with one UDP socket, which has `properties`.
fn start_with(directives: &str, properties: &str) -> anyhow::Result<TestServer> {
    TestServer::start(&format!(
        ".:@dns {{\nmultisocket 1 {{\n{properties}\n}}\n{directives}\n}}\n"
    ))
}

fn query(name: &str) -> anyhow::Result<Vec<u8>> {
    Query::new(name, RecordType::A).encode()
}

fn exchange(socket: &UdpSocket, message: &[u8]) -> anyhow::Result<()> {
    socket.send(message)?;
    socket.recv(&mut [0; 1500]).context("no response")?;
    Ok(())
}
