//! Tests the recipe in `deploy/keepalived` with a real keepalived on two hosts.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::RecordType;
use portolan_runtime::clock::now;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program::require;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause, time_limit};

use super::fixture::on_hosts;
use crate::cli::fixture::run;
use crate::support::portolan;

const RECIPE: &str = include_str!("../../deploy/keepalived/keepalived.conf");

const FLOATING: Ipv4Addr = Ipv4Addr::new(10, 99, 0, 53);

/// The hosts besides the two servers.
const UPSTREAM: usize = 2;
const CLIENT: usize = 3;

const PUBLIC_NAME: &str = "www.example.org";

const QUERY_INTERVAL: Duration = Duration::from_millis(100);

struct FailoverSite {
    cluster: TestCluster,
    _processes: Vec<TestProcess>,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerLoss,
    Upgrade,
    LostUpstream,
}

impl FailoverSite {
    fn start() -> anyhow::Result<Self> {
        require(&["keepalived", "curl"])?;
        let mut cluster = on_hosts(4)?;
        let upstream = portolan().corefile(".:53 {\n erratic {\n drop 0\n }\n}\n");
        let upstream = cluster.node(UPSTREAM).host().enter(|| upstream.start())?;
        upstream.wait_for_line("Portolan-")?;
        let mut processes = vec![upstream];

        let upstream = cluster.network()?.address(UPSTREAM);
        let seeds = vec![cluster.node(0).seed(), cluster.node(1).seed()];
        // An encrypted upstream fails as one over TCP does.
        for (number, priority, transport) in [
            (0, "priority 200", "force_tcp"),
            (1, "priority 190", "prefer_udp"),
        ] {
            let node = cluster.node_mut(number);
            node.settings.seeds.clone_from(&seeds);
            node.settings.set("CLUSTER_SECRET", "0123456789abcdef");
            node.settings.property("fallthrough example.org");
            node.settings
                .directives
                .push(format!("forward . {upstream} {{\n{transport}\n}}\ncache"));
            node.start()?;
            let recipe = RECIPE
                .replace("priority 200", priority)
                .replace("192.168.1.53", &FLOATING.to_string());
            let arguments = "--dont-fork --log-console --no-syslog --vrrp --use-file recipe --pid parent --vrrp_pid child";
            let keepalived = ProcessBuilder::program("keepalived")?
                .file("recipe", &recipe)
                .args(arguments.split(' '));
            processes.push(node.host().enter(|| keepalived.start())?);
        }
        Ok(Self {
            cluster,
            _processes: processes,
        })
    }

    fn has_address(&mut self, host: usize) -> anyhow::Result<bool> {
        let addresses = self
            .cluster
            .network()?
            .namespace(host)
            .run(&["ip", "-brief", "address"], "")?;
        Ok(addresses.contains(&format!("{FLOATING}/")))
    }

    /// Sends one query to the floating address. The client's network has no route out.
    fn is_answered(&self, name: &str) -> anyhow::Result<bool> {
        let socket = self
            .cluster
            .node(CLIENT)
            .host()
            .enter(|| Ok(UdpSocket::bind("0.0.0.0:0")?))?;
        socket.set_read_timeout(Some(QUERY_INTERVAL))?;
        let mut query = Message::query();
        query.metadata.recursion_desired = true;
        query.add_query(Query::query(name.parse()?, RecordType::A));
        socket.send_to(&query.to_vec()?, (FLOATING, 53))?;
        let mut response = [0; 512];
        let Ok(length) = socket.recv(&mut response) else {
            return Ok(false);
        };
        Ok(!Message::from_vec(&response[..length])?.answers.is_empty())
    }

    /// Keeps asking for `name` until only `owner` has the address and has answered for two seconds.
    /// Returns the longest time without an answer.
    fn ask_until_owned_by(&mut self, owner: usize, name: &str) -> anyhow::Result<Duration> {
        let started = now();
        let mut answered = started;
        let mut longest = Duration::ZERO;
        let mut in_a_row = 0;
        while in_a_row < 20 {
            ensure!(
                now() < started + TEST_TIMEOUT,
                "host {owner} does not take over:\n{}",
                self.cluster.node(owner).output()
            );
            if self.is_answered(name)? {
                longest = longest.max(now() - std::mem::replace(&mut answered, now()));
                let is_owned = self.has_address(owner)? && !self.has_address(1 - owner)?;
                in_a_row = if is_owned { in_a_row + 1 } else { 0 };
            }
            pause(QUERY_INTERVAL);
        }
        Ok(longest)
    }

    fn cause(&mut self, fault: Fault, host: usize) -> anyhow::Result<()> {
        match fault {
            Fault::PowerLoss => {
                self.cluster.network()?.unplug(host)?;
                self.cluster.node_mut(host).kill()
            }
            Fault::Upgrade => self.cluster.node_mut(host).stop(),
            Fault::LostUpstream => self.cluster.network()?.block(UPSTREAM, host),
        }
    }

    fn repair(&mut self, fault: Fault, host: usize) -> anyhow::Result<()> {
        self.cluster.network()?.heal()?;
        self.cluster.network()?.plug(host)?;
        match fault {
            Fault::LostUpstream => Ok(()),
            Fault::PowerLoss | Fault::Upgrade => self.cluster.node_mut(host).start(),
        }
    }

    /// Waits until both servers pass their check and have each other's reports.
    fn await_both_serving(&self) -> anyhow::Result<()> {
        eventually(|| {
            for node in &self.cluster.nodes()[..2] {
                let page = node.get("/cluster")?.1;
                ensure!(
                    page.contains("2 members are in sync") && !page.contains("not reporting"),
                    "{page}"
                );
                ensure!(node.get("/serving")?.0 == 200);
            }
            Ok(())
        })
    }
}

#[test]
#[ignore = "needs namespaces, curl, ip, iptables, keepalived"]
fn timing_a_fault_on_either_host_costs_clients_at_most_five_seconds() -> anyhow::Result<()> {
    let mut site = FailoverSite::start()?;
    site.ask_until_owned_by(0, PUBLIC_NAME)?;
    for host in [0, 1] {
        for fault in [Fault::PowerLoss, Fault::Upgrade, Fault::LostUpstream] {
            site.await_both_serving()?;
            let started = now();
            site.cause(fault, host)?;
            let causing = now() - started;
            let outage = causing
                + site
                    .ask_until_owned_by(1 - host, PUBLIC_NAME)
                    .with_context(|| format!("{fault:?}"))?;
            site.repair(fault, host)?;
            let on_return = site
                .ask_until_owned_by(0, PUBLIC_NAME)
                .with_context(|| format!("after {fault:?}"))?;
            eprintln!("{fault:?} on host {host}: {outage:.1?}, and {on_return:.1?} on its return");
            ensure!(
                outage.max(on_return) <= time_limit(Duration::from_secs(5)),
                "{fault:?} on host {host}"
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, curl, ip, iptables, keepalived"]
fn the_last_host_that_runs_keeps_the_address_without_an_upstream() -> anyhow::Result<()> {
    let mut site = FailoverSite::start()?;
    site.await_both_serving()?;
    site.cause(Fault::LostUpstream, 1)?;
    // A standby finds that out without any client.
    eventually(|| {
        let check = site
            .cluster
            .node(1)
            .host()
            .enter(|| run(&["health", "--serving", "127.0.0.1:8080"], &[]))?;
        ensure!(
            check.stderr.contains("its upstreams do not work"),
            "{check:?}"
        );
        check.ensure_code(1)
    })?;
    site.cause(Fault::Upgrade, 0)?;
    site.ask_until_owned_by(1, &TestCluster::own_name(1))?;
    eventually(|| (site.cluster.node(1).get("/serving").ok()?.0 == 200).then_some(()))
        .context("/serving still fails on the last running host")
}
