//! Tests of detecting the host's address, which may be assigned late and may change.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::{clock, eventually, time_limit};
use tempfile::TempDir;

use super::engine::DockerEngine;
use super::fake::{FakeEngine, container};
use super::server::{addresses, launch_server};
use crate::support::portolan;

/// A Corefile without `host_ip`, whose upstream is a closed port.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        label NAMES_LABEL
        unknown_action nxdomain
    }
    forward . 127.0.0.1:9
}
";

/// The longest time that names may keep an old address.
const UPDATE_DEADLINE: Duration = Duration::from_secs(5);

/// Creates a network namespace with one unconfigured interface.
fn bare_host() -> anyhow::Result<NetworkNamespace> {
    require_root()?;
    require(&["ip"])?;
    let host = NetworkNamespace::new()?;
    let links = "link set lo up\nlink add eth0 type veth peer name router\n\
                 link set router up\nlink set eth0 up\n";
    host.run(&["ip", "-batch", "-"], links)?;
    Ok(host)
}

/// Replaces the host's addresses and default routes.
fn set_addresses(host: &NetworkNamespace, addresses: &[&str]) -> anyhow::Result<()> {
    let mut batch = String::from("addr flush dev eth0 scope global\n");
    for address in addresses {
        let family = if address.contains(':') { "-6" } else { "-4" };
        let _ = writeln!(batch, "addr add {address} dev eth0 nodad");
        host.run(&["ip", "-batch", "-"], &batch)?;
        batch.clear();
        host.run(
            &["ip", family, "route", "replace", "default", "dev", "eth0"],
            "",
        )?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn names_follow_a_network_that_comes_late_and_changes_timing() -> anyhow::Result<()> {
    let host = bare_host()?;
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    engine.control().put(container("c1", "app.example.org"));
    let corefile = COREFILE.replace("SOCKET", &engine.host());
    let launch = portolan()
        .env("JOYRIDE_HOSTNAME", "host.example.org")
        .env("JOYRIDE_HOSTNAME_DNS_ENTRY", "true");
    let server = host.enter(|| launch_server(launch, &corefile))?;
    let ask = |name: &str, qtype| {
        let response = host.enter(|| server.udp().query(name, qtype))?;
        anyhow::Ok(addresses(&response))
    };
    ensure!(ask("app.example.org", RecordType::A)?.is_empty());
    for (v4, v6) in [
        ("10.92.0.10", "2001:db8:1::10"),
        ("10.92.0.11", "2001:db8:2::10"),
        ("10.93.0.10", "2001:db8:3::10"),
    ] {
        set_addresses(&host, &[&format!("{v4}/24"), &format!("{v6}/64")])?;
        let expected: [Vec<IpAddr>; 2] = [vec![v4.parse()?], vec![v6.parse()?]];
        let start = clock();
        for name in ["app.example.org", "host.example.org"] {
            let mut found = Vec::new();
            let is_right = || {
                let ipv4 = ask(name, RecordType::A);
                let ipv6 = ask(name, RecordType::AAAA);
                found = vec![ipv4.ok()?, ipv6.ok()?];
                (found == expected).then_some(())
            };
            eventually(is_right)
                .with_context(|| format!("{name}: {found:?}\n{}", server.output()))?;
        }
        ensure!(
            start.elapsed() < time_limit(UPDATE_DEADLINE),
            "{v4}: {:?}",
            start.elapsed()
        );
    }
    // A VPN that takes over the default route does not change the answer.
    let vpn = "link add tun0 type veth peer name far\nlink set far up\n\
               link set tun0 up\naddr add 10.8.0.2/24 dev tun0\n\
               route replace default dev tun0\n";
    host.run(&["ip", "-batch", "-"], vpn)?;
    portolan_testkit::wait::pause(Duration::from_millis(2_500));
    let found = ask("app.example.org", RecordType::A)?;
    ensure!(found == [IpAddr::from([10, 93, 0, 10])], "{found:?}");
    Ok(())
}

#[test]
#[ignore = "needs docker, namespaces, busybox"]
fn the_address_of_a_container_is_served_with_a_warning() -> anyhow::Result<()> {
    require_root()?;
    let engine = DockerEngine::connect()?;
    let container = engine.create(&[])?;
    for change in [["disconnect", "none"], ["connect", "bridge"]] {
        let [what, network] = change;
        engine.docker(&["network", what, network, container.name()])?;
    }
    container.start()?;
    let inside = NetworkNamespace::of_process(container.pid()?)?;
    let corefile = COREFILE.replace("SOCKET", engine.host());
    let server = inside.enter(|| launch_server(portolan(), &corefile))?;
    let line = server
        .process
        .wait_for_line("it looks like the address of this container")?;
    ensure!(line.contains(container.name()), "{line}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn only_local_networks_may_recurse_and_refusals_are_logged_once() -> anyhow::Result<()> {
    let host = bare_host()?;
    let server = host.enter(|| {
        let corefile = ".:@dns {\n forward . 127.0.0.1:9 {\n max_fails 0\n }\n}\n";
        launch_server(portolan(), corefile)
    })?;
    set_addresses(&host, &["10.92.0.10/24", "2001:db8:1::10/64"])?;
    // Both the local and the remote client address are on this host. The upstream is a closed port,
    // so permitted clients get SERVFAIL.
    for address in ["2001:db8:1::20/128", "2001:db8:9::20/128"] {
        host.run(
            &["ip", "addr", "add", address, "dev", "router", "nodad"],
            "",
        )?;
    }
    let ask = |source: &str| {
        let query = portolan_testkit::client::Query::new("www.example.org", RecordType::A);
        let octets = host.enter(|| {
            let socket = std::net::UdpSocket::bind((source, 0))?;
            socket.set_read_timeout(Some(Duration::from_secs(5)))?;
            socket.send_to(&query.encode()?, ("::1", server.addr().port()))?;
            let mut response = vec![0; 512];
            let length = socket.recv(&mut response)?;
            response.truncate(length);
            Ok(response)
        })?;
        let response = hickory_proto::op::Message::from_vec(&octets)?;
        anyhow::Ok(response.metadata.response_code)
    };
    let is_let_in = || (ask("2001:db8:1::20").ok()? == ResponseCode::ServFail).then_some(());
    eventually(is_let_in).with_context(|| server.output())?;
    for _ in 0..3 {
        ensure!(ask("2001:db8:9::20")? == ResponseCode::Refused);
    }
    let line = "`allow_from local 2001:db8:9::/64`";
    server.process.wait_for_line(line)?;
    ensure!(server.count(line) == 1, "{}", server.output());
    Ok(())
}
