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
fn timing_dead_targets_go_in_time_and_in_a_soak_live_ones_stay_despite_loss() -> anyhow::Result<()>
{
    require(&["ip", "iptables-restore"])?;
    require_root()?;
    let mut network = VirtualNetwork::start(2)?;
    let (far, address) = (network.namespace(1), network.address(1).to_string());
    let [_live, refusing, _silent] = far.enter(|| {
        Ok([
            FakeHttpService::start(&address, 80)?,
            FakeHttpService::start(&address, 81)?,
            FakeHttpService::start(&address, 82)?,
        ])
    })?;
    let pools = [
        ("tcp", "tcp 80"),
        ("http", "http 80"),
        ("refused", "tcp 81"),
        ("silent", "tcp 82"),
    ];
    let pools = pools.map(|(name, check)| {
        format!("pool {name}.example.org {{; target {address}; check {check}; all_down nodata; }};")
    });
    network.namespace(0).enter(|| {
        let site = TestServer::start(&corefile(&pools.concat()))?;
        // A failure right after a probe takes longest to detect.
        eventually(|| {
            ensure!(site.metric("portolan_checks_total")? >= 4.0);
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

        // Loss shows only over many intervals: `just soak pools`.
        let soak = soak_time(0);
        if soak.is_zero() {
            return Ok(());
        }
        network.lose(0.05)?;
        let end = clock() + soak;
        while clock() < end {
            ensure!(
                addresses(&site, "tcp")? == address && addresses(&site, "http")? == address,
                "{}",
                site.output()
            );
            pause(Duration::from_millis(500));
        }
        for line in site
            .metrics()?
            .lines()
            .filter(|it| it.starts_with("portolan_checks_total"))
        {
            eprintln!("{line}");
        }
        Ok(())
    })
}
