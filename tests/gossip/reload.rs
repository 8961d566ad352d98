//! Tests of which cluster settings a reload can change.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, LoadGenerator};
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause};
use tempfile::TempDir;

use super::fixture::{LONG_HOLD, await_held, finish_load, on_loopback, start_load, with_dead_hold};

const OLD_KEY: &str = "0123456789abcdef";

const NEW_KEY: &str = "a passphrase that came later";

/// Starts a query load on node `number` for the initial names of `owners`, which must always
/// resolve.
fn query_own_names(
    cluster: &TestCluster,
    number: usize,
    owners: &[usize],
) -> anyhow::Result<LoadGenerator> {
    let bounds = AnswerBounds::exactly(cluster.expected(owners));
    let names = owners.iter().map(|owner| TestCluster::own_name(*owner));
    start_load(cluster.node(number), names.collect(), bounds)
}

/// Reloads a node and checks that the new configuration was accepted.
fn reload(cluster: &TestCluster, number: usize) -> anyhow::Result<()> {
    let node = cluster.node(number);
    ensure!(node.reload()?, "{}", node.output());
    Ok(())
}

/// Reloads a node and checks that it rejects the change because it requires a restart.
fn ensure_refused(cluster: &TestCluster, number: usize) -> anyhow::Result<()> {
    let node = cluster.node(number);
    ensure!(!node.reload()?, "{}", node.output());
    node.await_line(&["requires a restart"]).map(drop)
}

/// Returns the TTL with which a node answers `name`.
fn ttl(cluster: &TestCluster, number: usize, name: &str) -> anyhow::Result<u32> {
    let client = DnsClient::udp(cluster.node(number).host().dns);
    let response = client.query(name, RecordType::A)?;
    let record = response.answers.first().context("no answer")?;
    Ok(record.ttl)
}

/// Returns the first node's member ID as the second node lists it.
fn first_id(cluster: &TestCluster) -> anyhow::Result<String> {
    let name = &cluster.node(0).settings.name;
    // The member list may be up to 100 ms old.
    let only = || {
        let mut members = cluster.node(1).members().ok()?;
        members.retain(|member| member.name == *name);
        let member = members.pop()?;
        members.is_empty().then_some(member.id)
    };
    eventually(only).with_context(|| cluster.node(1).show_members())
}

#[test]
fn keys_are_changed_without_losing_a_name() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let file = |number: usize| directory.path().join(format!("secret{number}"));
    let write = |path: &Path, keys: &[&str]| fs::write(path, keys.join("\n"));
    let mut cluster = with_dead_hold(on_loopback(4)?, LONG_HOLD);
    for number in cluster.all() {
        write(&file(number), &[OLD_KEY])?;
        let line = format!("cluster_secret_file {}", file(number).display());
        cluster.node_mut(number).settings.property(&line);
    }
    let friends = [0, 1, 2];
    for number in friends {
        cluster.node_mut(number).start()?;
    }
    cluster.settle(&friends, &cluster.expected(&friends), TEST_TIMEOUT)?;
    let load = query_own_names(&cluster, 2, &friends)?;
    for (step, keys) in [&[OLD_KEY, NEW_KEY][..], &[NEW_KEY, OLD_KEY], &[NEW_KEY]]
        .into_iter()
        .enumerate()
    {
        for number in friends {
            write(&file(number), keys)?;
            reload(&cluster, number)?;
            // Names replicate while the nodes are at different steps of the rotation.
            let name = format!("step{step}-{number}.cluster.test");
            cluster.node_mut(number).run(&name, &[&name]);
            cluster.settle(&friends, &cluster.expected(&friends), TEST_TIMEOUT)?;
        }
    }
    finish_load(load)?;
    // A node that starts with the new key joins; one with the old key does not.
    cluster.node_mut(1).stop()?;
    await_held(cluster.node(0), "node2")?;
    // This name can only come from the new process.
    cluster.node_mut(1).put("late", &["late.cluster.test"]);
    cluster.node_mut(1).start()?;
    cluster.node_mut(3).start()?;
    cluster.settle(&friends, &cluster.expected(&friends), TEST_TIMEOUT)?;
    pause(Duration::from_secs(4));
    cluster.settle(&friends, &cluster.expected(&friends), Duration::ZERO)?;
    cluster.settle(&[3], &cluster.expected(&[3]), Duration::ZERO)?;
    Ok(())
}

#[test]
fn reload_that_requires_a_restart_is_refused_and_changes_nothing() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(2)?, LONG_HOLD);
    cluster.start()?;
    let all = cluster.all();
    let id = first_id(&cluster)?;
    let kept = cluster.node(0).settings.clone();
    let load = query_own_names(&cluster, 1, &all)?;
    for (change, line) in [
        "node_name other",
        "cluster_label other",
        "cluster_advertise_addr 127.0.0.1:7950",
        "cluster_networks 127.0.0.0/8",
    ]
    .into_iter()
    .enumerate()
    {
        let settings = &mut cluster.node_mut(0).settings;
        settings.property("ttl 7");
        settings.property(line);
        ensure_refused(&cluster, 0)?;
        cluster.node_mut(0).settings = kept.clone();
        let name = format!("after{change}.cluster.test");
        cluster.node_mut(0).run(&name, &[&name]);
        cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
        ensure!(ttl(&cluster, 0, &name)? == 60, "a part was taken");
        ensure!(first_id(&cluster)? == id, "{}", cluster.node(1).output());
    }
    finish_load(load)
}

#[test]
fn a_reload_keeps_the_member_and_shares_what_it_changes() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(2)?, LONG_HOLD);
    cluster.start()?;
    let all = cluster.all();
    let id = first_id(&cluster)?;
    let load = query_own_names(&cluster, 1, &all)?;
    let name = TestCluster::own_name(0);
    ensure!(ttl(&cluster, 1, &name)? == 60, "another TTL at first");

    cluster.node_mut(0).settings.property("ttl 7");
    reload(&cluster, 0)?;
    eventually(|| (ttl(&cluster, 1, &name).ok()? == 7).then_some(()))
        .with_context(|| cluster.node(1).show_members())?;
    finish_load(load)?;

    // Changing the label changes which names are shared.
    let other = FakeContainer::new("other", "test.name", "other.cluster.test");
    cluster.node(0).control().run(other);
    cluster.node_mut(0).settings.property("label test.name");
    reload(&cluster, 0)?;
    let host_ip = cluster.node(0).settings.host_ip;
    cluster.await_propagation(&all, "other.cluster.test", &[host_ip], TEST_TIMEOUT)?;
    cluster.await_propagation(&all, &name, &[], TEST_TIMEOUT)?;
    ensure!(first_id(&cluster)? == id, "{}", cluster.node(1).output());
    let withdrawn = cluster
        .node(1)
        .metric("portolan_cluster_withdrawals_total", &[])?;
    ensure!(withdrawn == 0.0, "{}", cluster.node(1).output());
    Ok(())
}
