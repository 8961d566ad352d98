//! Tests of how lookups follow `/etc/hosts` and `/etc/resolv.conf`.

use std::net::{SocketAddr, SocketAddrV6, TcpStream};

use anyhow::ensure;
use nix::net::if_::if_nametoindex;
use portolan_proto::Rcode;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::fixture::{answer, command, isolated, name_server, replace, start};
use crate::dns::upstream::ScriptedUpstream;

/// A pool whose answer shows the result of the latest lookup of `web`.
const POOL: &str = "pool www.example.org {; target web; interval 1s; }";

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn changes_to_the_files_of_the_system_take_effect() -> anyhow::Result<()> {
    isolated("", || {
        let _first = name_server([127, 0, 0, 2], [192, 0, 2, 1])?;
        let zone = "corp.test".parse()?;
        let _second = ScriptedUpstream::start_at(([127, 0, 0, 3], 53).into(), move |query| {
            if query.qname.is_within(&zone) {
                answer(query, [192, 0, 2, 2])
            } else {
                ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).send()
            }
        })?;
        let site = start(
            command().file("etc/resolv.conf", "nameserver 127.0.0.2"),
            POOL,
        )?;
        site.ports
            .await_address("www.example.org", [192, 0, 2, 1])?;

        let conf = "nameserver 127.0.0.9\nnameserver 127.0.0.3\nsearch lan.test corp.test";
        replace(&site, "resolv.conf", conf)?;
        site.ports
            .await_address("www.example.org", [192, 0, 2, 2])?;
        replace(&site, "hosts", "192.0.2.3 web")?;
        site.ports.await_address("www.example.org", [192, 0, 2, 3])
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ipv6, ip"]
fn a_link_local_name_server_is_reached_over_udp_and_tcp() -> anyhow::Result<()> {
    let setup = "link add eth0.10 type veth peer name other\nlink set other up\n\
                 link set eth0.10 up\naddress add fe80::53/64 dev eth0.10 nodad";
    isolated(setup, || {
        let address = SocketAddrV6::new("fe80::53".parse()?, 53, 0, if_nametoindex("eth0.10")?);
        let server = ScriptedUpstream::start_at(address.into(), |query| {
            if query.tcp {
                answer(query, [192, 0, 2, 1])
            } else {
                ReplyBuilder::to(query).truncated().send()
            }
        })?;
        let command = command().file("etc/resolv.conf", "nameserver fe80::53%eth0.10");
        let site = start(command, POOL)?;
        site.ports
            .await_address("www.example.org", [192, 0, 2, 1])?;
        ensure!(server.queries().iter().any(|query| !query.tcp));
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn an_endpoint_listens_on_the_ipv4_address_of_a_host_name() -> anyhow::Result<()> {
    isolated("", || {
        let hosts = "::1 admin.test\n127.0.0.7 admin.test";
        let site = start(
            command().file("etc/hosts", hosts),
            "ready admin.test:@ready",
        )?;
        let address = SocketAddr::from(([127, 0, 0, 7], site.ports.ready));
        eventually(|| Ok(TcpStream::connect(address).map(drop)?))
    })
}
