//! The experiments that measure what a member with the Corefile of `deploy/home` costs while nothing
//! changes.

use std::fs::read_to_string;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, pause};

use super::Trial;
use super::report::ExperimentReport;

const COREFILE: &str = include_str!("../../deploy/home/Corefile");

const CONTAINERS: usize = 20;

/// The time in which the members finish joining, and then the time of the measurement.
const PERIOD: Duration = Duration::from_mins(1);

/// The size up to which the two targets apply.
const TARGET_MEMBERS: usize = 50;
const MAX_BYTES_PER_SECOND: u64 = 4_000;
const MAX_CONNECTIONS: u64 = 20;

pub(super) fn run(
    size: usize,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    // The last host is the upstream.
    let mut cluster = TestCluster::on_hosts(trial.binary, size + 1)?;
    let upstream = cluster.node_mut(size);
    upstream.settings.corefile = Some(".:53 {\nwhoami\n}\n".to_owned());
    upstream.start()?;
    let upstream = upstream.host().ip.to_string();
    let members = cluster.all_but(size);
    for &number in &members {
        start_member(cluster.node_mut(number), &upstream)?;
        let name = TestCluster::own_name(number);
        let address = cluster.node(number).settings.host_ip;
        cluster.await_propagation(&[0], &name, &[address], TEST_TIMEOUT)?;
    }
    pause(PERIOD);
    let before = counters(&cluster.nodes()[..size])?;
    pause(PERIOD);
    let after = counters(&cluster.nodes()[..size])?;
    let [bytes, connections, millis] = [0, 1, 2].map(|at| (after[at] - before[at]) / size as u64);
    let rate = bytes / PERIOD.as_secs();
    report.notes.push(format!(
        "Each member sends {rate} bytes a second. In a minute, it opens {connections} connections and \
         uses {millis} ms of processor time."
    ));
    if size <= TARGET_MEMBERS {
        let is_missed = rate > MAX_BYTES_PER_SECOND || connections > MAX_CONNECTIONS;
        report.count("missed targets", is_missed.into(), "");
    }
    for round in 0..trial.rounds {
        let node = cluster.node_mut(round % size);
        let name = format!("new{round}.cluster.test");
        node.run(&format!("new{round}"), &[&name]);
        let address = node.settings.host_ip;
        let mut times = cluster.await_propagation(&members, &name, &[address], TEST_TIMEOUT)?;
        report.extend("a new name is everywhere", times.pop(), None);
    }
    Ok(())
}

fn start_member(node: &mut TestNode, upstream: &str) -> anyhow::Result<()> {
    let name = node.settings.name.clone();
    let seeds = node.settings.seeds.join(",");
    for number in 1..CONTAINERS {
        node.put(
            &format!("{name}-{number}"),
            &[&format!("{name}-{number}.cluster.test")],
        );
    }
    let engine = "docker-cluster {\ndocker_socket DOCKER_SOCKET\nhost_ip HOST_IP";
    node.settings.corefile = Some(
        COREFILE
            .replace("} 9.9.9.9 {", "} {")
            .replace("docker-cluster {", engine),
    );
    for (variable, value) in [
        ("UPSTREAMS", upstream),
        ("STATE_DIRECTORY", "state"),
        ("NODE_NAME", &name),
        ("CLUSTER_ENABLED", "true"),
        ("CLUSTER_SECRET", "0123456789abcdef"),
        ("CLUSTER_SEEDS", &seeds),
    ] {
        node.settings.set(variable, value);
    }
    node.start()?;
    node.await_line(&["Portolan-"]).map(drop)
}

/// Returns the bytes that the hosts have sent, the connections that they have opened, and the processor
/// time of their servers in milliseconds.
fn counters(nodes: &[TestNode]) -> anyhow::Result<[u64; 3]> {
    let mut bytes = 0;
    let mut connections = 0;
    let mut millis = 0;
    for node in nodes {
        let read = |file: &str, row: &str, column: usize| -> anyhow::Result<u64> {
            let text = read_to_string(format!("/proc/{}/net/{file}", node.process()?.pid()))?;
            let (_, values) = text.rsplit_once(row).context("no such row")?;
            Ok(values
                .split_whitespace()
                .nth(column)
                .context("no such column")?
                .parse()?)
        };
        bytes += read("dev", "eth0:", 8)?;
        connections += read("snmp", "Tcp:", 4)?;
        millis += u64::try_from(node.cpu_time()?.as_millis())?;
    }
    Ok([bytes, connections, millis])
}
