//! Tests of the names by which members know each other's hosts.

use std::net::UdpSocket;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_proto::Name;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::wait::eventually;

use super::fixture::{command, with_one_seed};

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn each_member_knows_the_own_names_of_all_hosts() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(2)?;
    for node in cluster.nodes_mut() {
        node.settings.property("host_name {node}.home.arpa");
    }
    cluster.start()?;
    let address = cluster.node(1).settings.host_ip;
    let reverse = Name::reverse(address.into()).to_string();
    for (name, qtype, expected) in [
        ("node2.home.arpa", RecordType::A, address.to_string()),
        (&reverse, RecordType::PTR, "node2.home.arpa.".to_owned()),
    ] {
        cluster.node(0).host().enter(|| {
            let client = DnsClient::udp(([127, 0, 0, 1], 53).into());
            eventually(|| {
                let response = client.query(name, qtype)?;
                let values: Vec<_> = response
                    .answers
                    .iter()
                    .map(|it| it.data.to_string())
                    .collect();
                ensure!(values == [expected.as_str()], "{response}");
                Ok(())
            })
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn the_query_log_calls_each_host_by_its_name_and_not_after_a_container() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(2)?;
    for node in cluster.nodes_mut() {
        node.settings.host_ip = node.host().ip;
        node.settings.directives.push("querylog".to_owned());
    }
    cluster.start()?;
    let server = cluster.node(0);
    let address = server.host().ip;
    for node in cluster.nodes() {
        let name = format!("from-{}.cluster.test", node.settings.name);
        eventually(|| {
            node.host().enter(|| {
                let query = Query::new(&name, RecordType::A).encode()?;
                UdpSocket::bind("0.0.0.0:0")?.send_to(&query, (address, 53))?;
                Ok(())
            })?;
            let log = command(server, &format!("queries {name}"))?.stdout;
            let client = format!(" {} ", node.settings.name);
            ensure!(log.contains(&client), "{log}");
            Ok(())
        })?;
    }
    Ok(())
}
