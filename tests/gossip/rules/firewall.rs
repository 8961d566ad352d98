//! Tests of members of which one has a stateful firewall.

use anyhow::ensure;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use super::fixture::BlockingCluster;
use super::{ADS, GAMES};
use crate::backup::fixture::{file_with, rules};
use crate::gossip::fixture::on_hosts;

/// Replaces the rules for the incoming packets of a node.
pub(super) fn set_firewall(
    site: &mut BlockingCluster,
    number: usize,
    rules: &str,
) -> anyhow::Result<()> {
    let rules = format!("*filter\n-A INPUT -i lo -j ACCEPT\n{rules}COMMIT\n");
    site.cluster
        .network()?
        .namespace(number)
        .run(&["iptables-restore"], &rules)
        .map(drop)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn names_and_rules_are_shared_when_one_host_accepts_only_replies() -> anyhow::Result<()> {
    for verdict in ["DROP", "REJECT"] {
        let mut site = BlockingCluster::new(on_hosts(2)?)?;
        let rules = format!(
            "-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT\n-A INPUT -j {verdict}\n"
        );
        set_firewall(&mut site, 1, &rules)?;
        // The names need many datagrams.
        for number in 0..200 {
            site.node(0)
                .put(&format!("c{number}"), &[&format!("c{number}.test")]);
        }
        site.cluster.start()?;
        site.block(0, &format!("deny {ADS}"))?;
        site.block(1, &format!("deny {GAMES}"))?;
        for number in [0, 1] {
            site.await_rules(number, &[ADS, GAMES], &[], TEST_TIMEOUT)?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn many_rules_reach_a_host_that_accepts_only_replies_despite_loss() -> anyhow::Result<()> {
    let mut site = BlockingCluster::new(on_hosts(2)?)?;
    let firewall = "-A INPUT -m statistic --mode random --probability 0.05 -j DROP\n\
                    -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT\n-A INPUT -j DROP\n";
    set_firewall(&mut site, 1, firewall)?;
    site.start(0)?;
    let backup = tempfile::NamedTempFile::new()?;
    std::fs::write(&backup, file_with(rules(3_000, "example.org")).to_string())?;
    site.command(0, &format!("restore {}", backup.path().display()))?;
    site.start(1)?;
    eventually(|| {
        let backup: serde_json::Value = serde_json::from_str(&site.command(1, "backup -")?)?;
        let settings = backup["settings"].as_array().map_or(0, Vec::len);
        ensure!(settings == 3_000, "{settings} settings");
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn data_that_does_not_arrive_is_reported_with_the_port_to_open() -> anyhow::Result<()> {
    let mut site = BlockingCluster::new(on_hosts(2)?)?;
    // Probes and checksums are short enough to pass, but fragments are not.
    let rules =
        "-A INPUT -p tcp --syn -j REJECT\n-A INPUT -p udp -m length --length 1200: -j DROP\n";
    set_firewall(&mut site, 1, rules)?;
    for number in 0..100 {
        site.node(0)
            .put(&format!("c{number}"), &[&format!("c{number}.test")]);
    }
    site.start(0)?;
    let label = "x".repeat(60);
    for number in 0..4 {
        site.block(
            0,
            &format!("deny {label}.{label}.{label}.{number}.example.org"),
        )?;
    }
    site.start(1)?;
    let port = site.node(1).gossip().port();
    let here = format!("On this host, allow incoming TCP and UDP on port {port}");
    for code in ["member_out_of_sync", "settings_differ"] {
        let problem = site.await_problem(1, code)?;
        ensure!(problem["remedy"].to_string().contains(&here), "{problem}");
    }
    let problem = site.await_problem(0, "settings_differ")?;
    ensure!(
        problem["text"].to_string().contains("cannot connect to"),
        "{problem}"
    );
    ensure!(site.node(1).get("/members")?.1.contains("\"behind\":true"));

    set_firewall(&mut site, 1, "")?;
    eventually(|| {
        for node in site.cluster.nodes() {
            let status = node.get("/api/v1/status")?.1;
            ensure!(
                !status.contains("out_of_sync") && !status.contains("settings_differ"),
                "{status}"
            );
        }
        Ok(())
    })
}
