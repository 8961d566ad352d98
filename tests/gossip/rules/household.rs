//! Tests of the groups, clients and records that the members of a cluster share.

use std::net::Ipv4Addr;

use anyhow::ensure;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use super::fixture::BlockingCluster;
use super::{ADS, GAMES, SHOP};
use crate::gossip::fixture::on_hosts;

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn changes_on_both_sides_of_a_partition_give_both_members_the_same_household() -> anyhow::Result<()>
{
    let mut site = BlockingCluster::new(on_hosts(2)?)?;
    for node in site.cluster.nodes_mut() {
        node.settings.directives.push("custom-records".to_owned());
    }
    site.cluster.start()?;
    site.command(0, "group set kids")?;
    site.block(0, &format!("deny {SHOP}"))?;
    site.await_rules(1, &[SHOP], &[], TEST_TIMEOUT)?;

    site.cluster.network()?.split(1)?;
    for (number, line) in [
        (0, "client set everyone 0.0.0.0/0 --group kids"),
        (0, "record set nas.example.org A 192.0.2.20"),
        (0, "block forget shop.example.org"),
        (1, "block deny /^ads/ --group kids"),
        (1, "block deny games.example.org"),
        (1, "record set nas.example.org A 192.0.2.21"),
        (1, "group set kids --safe-search on"),
    ] {
        site.command(number, line)?;
    }
    site.await_problem(0, "member_failed")?;
    site.cluster.network()?.heal()?;
    for number in [0, 1] {
        site.await_rules(number, &[ADS, GAMES], &[SHOP], TEST_TIMEOUT)?;
    }
    let state = |number| -> anyhow::Result<(String, Vec<Ipv4Addr>)> {
        let nas = site.cluster.node(number).query("nas.example.org")?;
        Ok((
            site.command(number, "group --json")?,
            nas.addresses.into_iter().collect(),
        ))
    };
    eventually(|| {
        let first = state(0)?;
        let second = state(1)?;
        ensure!(
            first == second && first.0.contains(r#""safe_search":true"#) && first.1.len() == 1,
            "{first:?} {second:?}"
        );
        Ok(())
    })?;
    site.node(0)
        .await_line(&["a change lost to a concurrent one"])
        .map(drop)
}
