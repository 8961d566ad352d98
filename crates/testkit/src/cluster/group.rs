//! Several nodes.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::bail;

use super::AnswerDiff;
use super::ExpectedRecords;
use super::NodeHost;
use super::NodeSettings;
use super::TestNode;
use super::host::next_cluster;
use crate::netns::VirtualNetwork;
use crate::process::clock;
use crate::process::pause;

/// Several nodes, numbered from 0, of which the first two are the seeds of
/// all. Each has one container from the start, `self`, which is named
/// [`Cluster::own_name`].
#[derive(Debug)]
pub struct TestCluster {
    /// The nodes. They end before their network does.
    nodes: Vec<TestNode>,
    /// What joins them; none on loopback.
    network: Option<VirtualNetwork>,
}

// === impl Cluster ===

impl TestCluster {
    /// Nodes on loopback addresses, none of them started.
    ///
    /// # Errors
    ///
    /// If there are no sockets to be had.
    pub fn on_loopback(binary: &Path, count: usize) -> anyhow::Result<Self> {
        let cluster = next_cluster();
        let hosts = (0..count).map(|number| NodeHost::on_loopback(cluster, number));
        Self::new(binary, hosts.collect(), None)
    }

    /// Nodes that have a host each, none of them started.
    ///
    /// # Errors
    ///
    /// If this process may not make networks; see [`crate::netns::check`].
    pub fn on_hosts(binary: &Path, count: usize) -> anyhow::Result<Self> {
        let network = VirtualNetwork::start(count)?;
        let node_host = |host| NodeHost::on_host(network.namespace(host), network.address(host));
        let hosts = (0..count).map(node_host).collect();
        Self::new(binary, hosts, Some(network))
    }

    /// The name of the container that a node has from the start.
    pub fn own_name(number: usize) -> String {
        format!("self{number}.cluster.test")
    }

    /// Numbers of all nodes.
    pub fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Numbers of all nodes but one.
    pub fn all_but(&self, number: usize) -> Vec<usize> {
        let mut all = self.all();
        all.retain(|other| *other != number);
        all
    }

    /// The nodes.
    pub fn nodes(&self) -> &[TestNode] {
        &self.nodes
    }

    /// The nodes, to do something to each.
    pub fn nodes_mut(&mut self) -> &mut [TestNode] {
        &mut self.nodes
    }

    /// A node.
    ///
    /// # Panics
    ///
    /// If there is no such node.
    pub fn node(&self, number: usize) -> &TestNode {
        &self.nodes[number]
    }

    /// A node, to do something to it.
    ///
    /// # Panics
    ///
    /// If there is no such node.
    pub fn node_mut(&mut self, number: usize) -> &mut TestNode {
        &mut self.nodes[number]
    }

    /// What joins the hosts.
    ///
    /// # Errors
    ///
    /// If the nodes are on loopback.
    pub fn network(&mut self) -> anyhow::Result<&mut VirtualNetwork> {
        self.network.as_mut().context("there is no network")
    }

    /// Starts all nodes at once, and waits until each knows the names of all.
    ///
    /// # Errors
    ///
    /// If a node does not start, or they do not find each other.
    pub fn start(&mut self) -> anyhow::Result<Duration> {
        self.nodes.iter_mut().try_for_each(TestNode::start)?;
        self.nodes.iter().try_for_each(TestNode::await_ready)?;
        let all = self.all();
        self.settle(&all, &self.expected(&all), JOIN_TIMEOUT)
    }

    /// What ought to be answered while these nodes are there, and no others.
    pub fn expected(&self, alive: &[usize]) -> ExpectedRecords {
        let mut expected = ExpectedRecords::default();
        for (number, node) in self.nodes.iter().enumerate() {
            for name in node.known_names() {
                expected.track(name);
            }
            if alive.contains(&number) {
                for name in node.containers().values().flatten() {
                    expected.add(name, node.settings.host_ip);
                }
            }
        }
        expected
    }

    /// Asks these nodes for every name, once.
    ///
    /// # Errors
    ///
    /// If an answer cannot be read.
    pub fn answer_diff(
        &self,
        at: &[usize],
        expected: &ExpectedRecords,
    ) -> anyhow::Result<AnswerDiff> {
        let mut verdict = AnswerDiff::default();
        for number in at {
            let replies = self
                .node(*number)
                .probe()
                .sweep(&expected.names(), SWEEP_TIMEOUT)?;
            expected.compare(*number, &replies, &mut verdict);
        }
        Ok(verdict)
    }

    /// Waits until these nodes answer every name as they ought to; tells how
    /// long it took.
    ///
    /// # Errors
    ///
    /// If it takes longer than `patience`.
    pub fn settle(
        &self,
        at: &[usize],
        expected: &ExpectedRecords,
        timeout: Duration,
    ) -> anyhow::Result<Duration> {
        let (elapsed, verdict) = self.try_settle(at, expected, timeout)?;
        if verdict.is_match() {
            return Ok(elapsed);
        }
        let show = |number: &usize| {
            let node = self.node(*number);
            format!("{}\n{}", node.output(), node.show_members())
        };
        let outputs: Vec<String> = at.iter().take(MAX_NODES_IN_ERROR).map(show).collect();
        bail!("after {elapsed:?}: {verdict}\n{}", outputs.join("\n"));
    }

    /// As [`Self::settle`], but what is wrong in the end is no error.
    ///
    /// # Errors
    ///
    /// If an answer cannot be read.
    pub fn try_settle(
        &self,
        at: &[usize],
        expected: &ExpectedRecords,
        timeout: Duration,
    ) -> anyhow::Result<(Duration, AnswerDiff)> {
        let start = clock();
        loop {
            let verdict = self.answer_diff(at, expected)?;
            let elapsed = start.elapsed();
            if verdict.is_match() || elapsed > timeout {
                return Ok((elapsed, verdict));
            }
            pause(Duration::from_millis(2));
        }
    }

    /// Waits until these nodes answer a name with these addresses; tells for
    /// each how long after the call it first did.
    ///
    /// # Errors
    ///
    /// If it takes longer than `patience`.
    pub fn await_propagation(
        &self,
        at: &[usize],
        name: &str,
        addresses: &[Ipv4Addr],
        timeout: Duration,
    ) -> anyhow::Result<Vec<Duration>> {
        let start = clock();
        let mut expected = ExpectedRecords::default();
        expected.track(name);
        addresses.iter().for_each(|ip| expected.add(name, *ip));
        let mut waiting = at.to_vec();
        let mut times = Vec::new();
        while !waiting.is_empty() {
            let mut still = Vec::new();
            for number in waiting {
                if self.answer_diff(&[number], &expected)?.is_match() {
                    times.push(start.elapsed());
                } else {
                    still.push(number);
                }
            }
            waiting = still;
            if start.elapsed() > timeout {
                // Says what is answered instead.
                self.settle(&waiting, &expected, Duration::ZERO)?;
            }
            pause(Duration::from_millis(1));
        }
        Ok(times)
    }

    /// Nodes at places.
    fn new(
        binary: &Path,
        hosts: Vec<NodeHost>,
        network: Option<VirtualNetwork>,
    ) -> anyhow::Result<Self> {
        let mut nodes = Vec::new();
        for (number, host) in hosts.into_iter().enumerate() {
            let mut node = TestNode::new(binary, host, NodeSettings::new(number))?;
            node.put("self", &[&Self::own_name(number)]);
            nodes.push(node);
        }
        let seeds: Vec<String> = nodes.iter().take(2).map(TestNode::seed).collect();
        for node in &mut nodes {
            node.settings.seeds.clone_from(&seeds);
        }
        Ok(Self { nodes, network })
    }
}

/// So many nodes are shown when something is wrong.
const MAX_NODES_IN_ERROR: usize = 3;

/// How long nodes may take to find each other.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a node may take to answer all questions of a sweep.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(5);
