//! Tests that follow "Replace a cluster" in `docs/migrate/joyride.md`, in the host's network.
//!
//! Joyride is not run. Its stand-in occupies the same ports, announces itself as Joyride does, and hangs up
//! on whoever connects to its cluster port. So these tests do not show that Joyride keeps the names of the
//! hosts that have left.

use std::io::Read as _;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{NodeSettings, TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause};
use serde_json::json;

use super::fixture::{command, on_hosts};
use crate::docker::joyride::COREFILE_CLUSTER;

/// The host that the router queries, and that is replaced last.
const LAST: usize = 2;

const DNS_PORT: u16 = 54;
const CLUSTER_PORT: u16 = 7946;
const DISCOVERY_PORT: u16 = 8889;

/// The interval at which a stand-in announces itself and looks for connections.
const TICK: Duration = Duration::from_millis(100);

/// A time in which a member probes a host whose names it holds several times.
const SEVERAL_PROBES: Duration = Duration::from_secs(4);

/// A stand-in for Joyride on one host.
struct JoyrideStandIn {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<anyhow::Result<()>>,
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn hosts_that_find_each_other_by_broadcast_are_replaced_in_turn_and_restored() -> anyhow::Result<()>
{
    follow_the_guide("")
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn hosts_with_seeds_are_replaced_in_turn_and_restored() -> anyhow::Result<()> {
    follow_the_guide("node1:7946,node2:7946,node3:7946")
}

fn follow_the_guide(seeds: &str) -> anyhow::Result<()> {
    let mut cluster = with_joyrides_settings(seeds)?;
    let all = cluster.all();
    let others = cluster.all_but(LAST);
    let last_joyride = JoyrideStandIn::start(cluster.node(LAST))?;
    let other_joyrides = start_joyrides(&cluster, &others)?;

    for (&number, joyride) in others.iter().zip(other_joyrides) {
        joyride.stop()?;
        let node = cluster.node_mut(number);
        node.start()?;
        await_joyride_in(node, "status")?;
        await_joyride_in(node, &format!("explain {}", TestCluster::own_name(LAST)))?;
    }

    last_joyride.stop()?;
    cluster.node_mut(LAST).start()?;
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    for node in cluster.nodes() {
        eventually(|| command(node, "status")?.ensure_code(0))?;
    }

    // On the way back, the last host holds the names of the others.
    for &number in &others {
        cluster.node_mut(number).stop()?;
    }
    let restored = start_joyrides(&cluster, &others)?;
    pause(SEVERAL_PROBES);
    cluster.settle(&[LAST], &cluster.expected(&all), TEST_TIMEOUT)?;
    restored.into_iter().try_for_each(JoyrideStandIn::stop)
}

/// Creates three hosts with the Corefile and the variables of a Joyride cluster.
fn with_joyrides_settings(seeds: &str) -> anyhow::Result<TestCluster> {
    let mut cluster = on_hosts(3)?;
    let corefile =
        COREFILE_CLUSTER.replace("unix:///var/run/docker.sock", NodeSettings::DOCKER_SOCKET);
    for node in cluster.nodes_mut() {
        node.move_to(DNS_PORT)?;
        let address = node.host().ip;
        let name = node.settings.name.clone();
        let settings = &mut node.settings;
        settings.corefile = Some(corefile.clone());
        settings.host_ip = address;
        settings.set("HOSTIP", &address.to_string());
        settings.set("NODE_NAME", &name);
        settings.set("CLUSTER_ENABLED", "true");
        settings.set("CLUSTER_SEEDS", seeds);
    }
    Ok(cluster)
}

fn start_joyrides(cluster: &TestCluster, at: &[usize]) -> anyhow::Result<Vec<JoyrideStandIn>> {
    at.iter()
        .map(|&number| JoyrideStandIn::start(cluster.node(number)))
        .collect()
}

/// Waits until the output of a command names Joyride, and not the firewall.
fn await_joyride_in(node: &TestNode, line: &str) -> anyhow::Result<()> {
    eventually(|| {
        let text = command(node, line)?.stdout;
        ensure!(text.contains("Joyride"), "{line}: {text}");
        ensure!(!text.contains("firewall"), "{line}: {text}");
        Ok(())
    })
    .with_context(|| node.output())
}

impl JoyrideStandIn {
    fn start(node: &TestNode) -> anyhow::Result<Self> {
        let any = Ipv4Addr::UNSPECIFIED;
        let (dns, discovery, listener) = node.host().enter(|| {
            Ok((
                UdpSocket::bind((any, DNS_PORT))?,
                UdpSocket::bind((any, DISCOVERY_PORT))?,
                TcpListener::bind((any, CLUSTER_PORT))?,
            ))
        })?;
        discovery.set_broadcast(true)?;
        listener.set_nonblocking(true)?;
        let announcement =
            json!({"m": "COREDNS-CLUSTER", "n": node.settings.name, "p": CLUSTER_PORT});
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let _occupied = dns;
            while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                let everyone = (Ipv4Addr::BROADCAST, DISCOVERY_PORT);
                discovery.send_to(announcement.to_string().as_bytes(), everyone)?;
                while let Ok((mut connection, _)) = listener.accept() {
                    connection.set_read_timeout(Some(TICK))?;
                    // A probe connects without sending anything.
                    drop(connection.read(&mut [0; 4096]));
                }
            }
            Ok(())
        });
        Ok(Self { stop, thread })
    }

    /// Stops the stand-in, and waits until its ports are free.
    fn stop(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.thread
            .join()
            .ok()
            .context("the stand-in has panicked")?
    }
}
