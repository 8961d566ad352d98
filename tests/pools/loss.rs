//! Tests of the default check timing on a network with packet loss.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::fixture::{addresses, await_addresses, corefile};
use super::service::FakeHttpService;
use crate::publish::fixture::soak_time;
use crate::server::TestServer;

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_dead_targets_go_in_time() -> anyhow::Result<()> {
    let network = start_network()?;
    let far = network.namespace(1);
    let address = network.address(1).to_string();
    let [refusing, _silent] = far.enter(|| {
        Ok([
            FakeHttpService::start(&address, 81)?,
            FakeHttpService::start(&address, 82)?,
        ])
    })?;
    network.namespace(0).enter(|| {
        let site = start_pools(&address, [("refused", "tcp 81"), ("silent", "tcp 82")])?;
        // A failure right after a probe takes longest to detect.
        eventually(|| {
            ensure!(site.metric("portolan_checks_total")? >= 2.0);
            Ok(())
        })?;
        far.run(
            &[
                "iptables", "-A", "INPUT", "-p", "tcp", "--dport", "82", "-j", "DROP",
            ],
            "",
        )?;
        drop(refusing);
        let died = clock();
        for (name, most) in [("refused", 14), ("silent", 20)] {
            await_addresses(&site, name, "")?;
            eprintln!("{name}: out after {:.2?}", died.elapsed());
            ensure!(died.elapsed() < time_limit(Duration::from_secs(most)));
        }
        Ok(())
    })
}

#[test]
#[ignore = "takes five minutes: just test-long"]
fn live_targets_stay_despite_loss() -> anyhow::Result<()> {
    let mut network = start_network()?;
    let address = network.address(1).to_string();
    let _live = network
        .namespace(1)
        .enter(|| FakeHttpService::start(&address, 80))?;
    network.namespace(0).enter(|| {
        let site = start_pools(&address, [("tcp", "tcp 80"), ("http", "http 80")])?;
        await_addresses(&site, "tcp", &address)?;
        await_addresses(&site, "http", &address)?;
        network.lose(0.05)?;
        let end = clock() + soak_time(300);
        while clock() < end {
            ensure!(
                addresses(&site, "tcp")? == address && addresses(&site, "http")? == address,
                "{}",
                site.output()
            );
            pause(Duration::from_millis(500));
        }
        eprintln!("{} checks", site.metric("portolan_checks_total")?);
        Ok(())
    })
}

fn start_network() -> anyhow::Result<VirtualNetwork> {
    require(&["ip", "iptables-restore"])?;
    require_root()?;
    VirtualNetwork::start(2)
}

/// Starts a server with a pool for each pair of a label and a check, whose target is `address`.
fn start_pools(address: &str, pools: [(&str, &str); 2]) -> anyhow::Result<TestServer> {
    let pools = pools.map(|(name, check)| {
        format!("pool {name}.example.org {{; target {address}; check {check}; all_down nodata; }};")
    });
    TestServer::start(&corefile(&pools.concat()))
}
