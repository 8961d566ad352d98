//! Tests of clusters that are larger than a pair: absent hosts, tunnels, a hub and a closed DNS port.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::cluster::TestNode;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::fixture::{
    advertised_address, await_held, await_status, await_stored_host, command, share_new_name,
    with_one_seed,
};

/// Gives a host a default route that leads to no member. Its `eth0` then stands for a tunnel.
const OTHER_UPLINK: &str = "link add uplink type veth peer name far\nlink set far up\nlink set uplink up\n\
    addr add 10.8.0.2/24 dev uplink\nroute replace default dev uplink\n";

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn five_hosts_outlive_restarts_a_power_cut_a_retirement_and_a_late_tunnel() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(5)?;
    cluster.start()?;
    for number in cluster.all() {
        cluster.node_mut(number).stop()?;
        cluster.node_mut(number).start()?;
        cluster.await_known(number)?;
    }
    await_status(&cluster, &cluster.all(), "All is well.")?;

    // A host that is switched off is a warning.
    cluster.node_mut(4).stop()?;
    cluster.network()?.unplug(4)?;
    await_status(&cluster, &[0, 1, 2, 3], "The host node5 is missing")?;
    eventually(|| command(cluster.node(1), "status --all")?.ensure_code(4))?;

    // The seed stays off after the power cut.
    (0..4).try_for_each(|number| cluster.node_mut(number).kill())?;
    (1..4).try_for_each(|number| cluster.node_mut(number).start())?;
    share_new_name(&mut cluster, &[1, 2, 3], "power-cut")?;
    await_status(&cluster, &[1, 2, 3], "The host node5 is missing")?;
    let table = command(cluster.node(1), "members")?.stdout;
    ensure!(table.contains("node5  10.99.0.5:7946  absent"), "{table}");
    ensure!(
        cluster
            .node(1)
            .get("/cluster")?
            .1
            .contains("<small>10.99.0.5:7946")
    );
    ensure!(cluster.node(1).members()?.len() == 3);

    let remaining = [0, 1, 2, 3];
    cluster.node_mut(0).start()?;
    share_new_name(&mut cluster, &remaining, "seed")?;
    for (name, code) in [("node3", 1), ("unknown", 1), ("node5", 0)] {
        command(cluster.node(1), &format!("members forget {name}"))?.ensure_code(code)?;
    }
    await_status(&cluster, &remaining, "All is well.")?;

    // The tunnel comes up after the server, and is later down for a while.
    cluster.node_mut(3).stop()?;
    let remote = cluster.network()?.namespace(3);
    let ip = |commands| remote.run(&["ip", "-batch", "-"], commands);
    ip(OTHER_UPLINK)?;
    for name in ["late", "interrupted"] {
        ip("addr flush dev eth0\n")?;
        if !cluster.node(3).is_running() {
            cluster.node_mut(3).start()?;
        }
        eventually(|| {
            ensure!(advertised_address(cluster.node(3))? != "10.99.0.4:7946");
            Ok(())
        })?;
        ip("addr add 10.99.0.4/24 dev eth0\n")?;
        share_new_name(&mut cluster, &remaining, name)?;
        await_status(&cluster, &remaining, "All is well.")?;
        eventually(|| {
            let table = command(cluster.node(0), "members")?.stdout;
            ensure!(table.matches("node4").count() == 1, "{table}");
            Ok(())
        })?;
    }

    // Forgetting also ends the alarm and the hold of a host that has crashed.
    cluster.node_mut(3).kill()?;
    // The quote rules out the report of another member, which may notice the failure sooner.
    await_status(
        &cluster,
        &[0, 1, 2],
        "\"The cluster member node4 is unreachable",
    )?;
    command(cluster.node(0), "members rm node4")?.ensure_code(0)?;
    share_new_name(&mut cluster, &[0, 1, 2], "crash")?;
    await_status(&cluster, &[0, 1, 2], "All is well.")
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_new_default_route_does_not_part_a_host_from_the_seed_on_its_link() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(2)?;
    cluster
        .node_mut(1)
        .settings
        .seeds
        .insert(0, "192.0.2.1:7946".to_owned());
    cluster.start()?;
    cluster.node_mut(0).kill()?;
    cluster
        .network()?
        .namespace(1)
        .run(&["ip", "-batch", "-"], OTHER_UPLINK)?;
    await_status(&cluster, &[1], "node1 is unreachable")?;
    pause(Duration::from_secs(3));
    cluster.node_mut(0).start()?;
    share_new_name(&mut cluster, &[0, 1], "vpn")?;
    ensure!(advertised_address(cluster.node(1))? == "10.99.0.2:7946");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_host_with_other_seeds_does_not_return_to_its_cluster() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(2)?;
    cluster.start()?;
    let node = cluster.node_mut(1);
    node.settings.seeds = vec![node.seed()];
    ensure!(node.reload()?);
    pause(Duration::from_secs(2));
    node.stop()?;
    node.start()?;
    await_status(&cluster, &[0, 1], "is alone in its cluster")?;
    pause(Duration::from_secs(5));
    let table = command(cluster.node(1), "members")?.stdout;
    ensure!(!table.contains("node1"), "{table}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_host_can_be_forgotten_after_it_is_taken_out_of_the_seeds() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(3)?;
    let retired = cluster.node(2).seed();
    for node in cluster.nodes_mut() {
        node.settings.seeds.push(retired.clone());
    }
    cluster.start()?;
    cluster.node_mut(2).stop()?;
    for number in [0, 1] {
        await_held(cluster.node(number), "node3")?;
        cluster.node_mut(number).settings.seeds.pop();
        ensure!(cluster.node(number).reload()?);
    }
    eventually(|| command(cluster.node(0), "status")?.ensure_code(0))?;

    command(cluster.node(0), "members forget node3")?.ensure_code(0)?;
    share_new_name(&mut cluster, &[0, 1], "forgotten")?;
    await_status(&cluster, &[0, 1], "All is well.")
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn forgetting_a_seed_asks_for_its_removal_and_not_for_its_reply() -> anyhow::Result<()> {
    let (mut cluster, state) = with_one_seed(2)?;
    cluster.start()?;
    await_stored_host(state.path(), cluster.node(1), "node1")?;
    cluster.node_mut(0).stop()?;
    // A member that starts tries its seed at once.
    cluster.node_mut(1).stop()?;
    cluster.node_mut(1).start()?;
    await_status(&cluster, &[1], "cannot be joined")?;

    let output = command(cluster.node(1), "members forget node1")?.stdout;
    ensure!(output.contains("take it out of cluster_seeds"), "{output}");
    ensure!(!output.contains("not confirmed"), "{output}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, idle-cores, ip, iptables"]
fn spokes_keep_each_others_names_and_report_the_missing_routes() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(7)?;
    cluster.start()?;
    for one in 1..7 {
        (1..one).try_for_each(|other| cluster.network()?.cut(one, other))?;
    }
    let all = cluster.all();
    await_status(&cluster, &all, "member_indirect")?;
    share_new_name(&mut cluster, &all, "spoke")?;
    for log in cluster.nodes().iter().map(TestNode::output) {
        ensure!(!log.contains("records of a member withdrawn"), "{log}");
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_a_deaf_host_among_seven_yields_within_25_seconds() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(7)?;
    for node in cluster.nodes_mut() {
        node.settings.property("fallthrough example.org");
        // The second block is the upstream.
        node.settings
            .directives
            .push("forward . 127.0.0.1:54\n}\n.:54 {\nwhoami".to_owned());
    }
    cluster.start()?;
    let host = cluster.network()?.namespace(6);
    let await_check = |words| {
        eventually(|| {
            let (_, text) = cluster.node(6).get("/serving")?;
            ensure!(text.contains(words), "{text}");
            Ok(())
        })
    };
    await_check("OK")?;
    let closed = "iptables -A INPUT -p udp --dport 53 -j DROP";
    host.run(&closed.split(' ').collect::<Vec<_>>(), "")?;
    let start = clock();
    await_check("cannot query this host")?;
    ensure!(start.elapsed() < time_limit(Duration::from_secs(25)));
    Ok(())
}
