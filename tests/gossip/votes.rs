//! Tests of health-check voting when members see targets differently.

use std::net::Ipv4Addr;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;

use super::fixture::on_hosts;
use crate::pools::service::FakeHttpService;

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn one_member_of_three_cannot_mark_a_target_down() -> anyhow::Result<()> {
    let mut cluster = on_hosts(3)?;
    let far = cluster.network()?.namespace(2);
    let address = cluster.node(2).host().ip;
    let _services: Vec<FakeHttpService> = far.enter(|| {
        (81..=85)
            .map(|port| FakeHttpService::start("0.0.0.0", port))
            .collect()
    })?;
    for node in cluster.nodes_mut() {
        let pools = (81..=85).map(|port| {
            format!(
                "pool p{port}.test {{\ntarget {address}\ncheck tcp {port}\n\
                 interval 500ms\nall_down nodata\n}}"
            )
        });
        node.settings.directives.extend(pools);
    }
    cluster.start()?;
    let cut = |member, ports| {
        let rule = format!(
            "iptables -A INPUT -s {} -p tcp --dport {ports} -j DROP",
            cluster.node(member).host().ip
        );
        far.run(&rule.split(' ').collect::<Vec<_>>(), "")
    };
    let await_votes = |member, votes: &str| {
        let node_host = cluster.node(member).host();
        let line = ["pools", "--at", &node_host.admin.to_string()];
        eventually(|| {
            let output = node_host.enter(|| crate::cli::fixture::run(&line, &[]))?;
            ensure!(
                output
                    .stdout
                    .lines()
                    .any(|it| it.contains("p81.test") && it.contains(votes)),
                "{output:?}"
            );
            Ok(())
        })
    };
    (0..3).try_for_each(|member| await_votes(member, "3/3"))?;

    cut(0, "81")?;
    await_votes(0, "2/3")?;
    cut(0, "82:85")?;
    cluster.node(0).await_line(&["this member abstains"])?;
    let await_abstention = |expected: bool| {
        eventually(|| {
            let (_, status) = cluster.node(0).get("/api/v1/status")?;
            ensure!(status.contains("\"pool_abstains\"") == expected, "{status}");
            Ok(())
        })
    };
    await_abstention(true)?;
    await_votes(1, "2/2")?;
    await_everywhere(&cluster, "p81.test", &[address])?;
    for node in cluster.nodes() {
        ensure!(
            !node.lines().iter().any(|it| it.contains("target is down")),
            "{}",
            node.output()
        );
    }

    far.run(&["iptables", "-F"], "")?;
    await_abstention(false)?;
    cut(0, "81")?;
    cut(1, "81")?;
    await_everywhere(&cluster, "p81.test", &[])?;
    await_everywhere(&cluster, "p82.test", &[address])
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn name_on_two_hosts_drops_a_dead_host_and_keeps_both_if_both_are_dead() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    let service = cluster
        .node(0)
        .host()
        .enter(|| FakeHttpService::start("0.0.0.0", 80))?;
    let hosts = [0, 1].map(|number| cluster.node(number).host().ip);
    cluster.start()?;
    for (node, host) in cluster.nodes().iter().zip(hosts) {
        let container = FakeContainer::new("app", "joyride.host.name", "app.test")
            .with("portolan.target", &host.to_string());
        node.control()
            .run(container.with("portolan.check", "tcp:80 interval=1s fall=1"));
    }

    cluster.node(1).await_line(&["target is down"])?;
    await_everywhere(&cluster, "app.test", &hosts[..1])?;
    drop(service);
    await_everywhere(&cluster, "app.test", &hosts)
}

/// Waits until all members resolve `name` to `wanted`.
fn await_everywhere(cluster: &TestCluster, name: &str, wanted: &[Ipv4Addr]) -> anyhow::Result<()> {
    eventually(|| {
        for node in cluster.nodes() {
            let reply = node.query(name)?;
            ensure!(
                reply.rcode == ResponseCode::NoError && reply.addresses.iter().eq(wanted),
                "{reply:?}\n{}",
                node.output()
            );
        }
        Ok(())
    })
}
