//! `portolan members` where there is little to show.

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::cluster::Cluster;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;

use super::site::on_loopback;
use crate::cli::site::run;

/// What the first node is shown of the second: how many records, and whether they
/// are served.
fn await_second(cluster: &mut Cluster, expected: (u64, bool)) -> anyhow::Result<()> {
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    let node = cluster.node(0);
    let is_right = || {
        let members = node.members().ok()?;
        let second = members.iter().find(|member| member.name == "node2")?;
        let shown = (second.records, second.served);
        (second.complete && shown == expected).then_some(())
    };
    wait_for(is_right).with_context(|| node.show_members())
}

#[test]
fn names_that_point_to_whoever_asks_are_not_shared() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.node_mut(1).settings.host_ip = [127, 0, 0, 9].into();
    await_second(&mut cluster, (0, true))
}

#[test]
fn a_member_whose_records_are_all_ignored_is_not_served() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    let only = "cluster_allowed_zones elsewhere.test";
    cluster.node_mut(0).settings.property(only);
    await_second(&mut cluster, (2, false))
}

#[test]
fn whoever_asks_at_the_wrong_address_is_told_where_it_is_from() -> anyhow::Result<()> {
    // Nobody listens there.
    let address = format!("127.0.0.1:{}", free_port());
    let corefile = format!(".:0 {{\n health {address}\n}}\n");
    let files = [("Corefile", &*corefile), ("other", &*corefile)];
    let source = format!("{address} is the address of `health` in");
    for (arguments, expected) in [
        (
            &["members"][..],
            format!("{source} Corefile: add the `-conf FILE` that the server runs with"),
        ),
        (
            &["members", "-conf", "other"],
            format!("{source} other: pass the server's address"),
        ),
    ] {
        let ended = run(arguments, &files)?;
        let told = &ended.stderr;
        ensure!(ended.code == Some(1) && told.contains(&expected), "{told}");
        ensure!(
            told.contains(&format!("cannot connect to {address}")),
            "{told}"
        );
    }
    let ended = run(&["members", &address], &files)?;
    ensure!(ended.stderr.lines().count() == 1, "{}", ended.stderr);
    Ok(())
}
