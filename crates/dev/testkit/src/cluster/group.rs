//! A test cluster of several nodes.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};

use super::host::next_cluster;
use super::hosts_file::HostsFile;
use super::{AnswerDiff, ExpectedRecords, NodeHost, NodeSettings, TestNode};
use crate::netns::VirtualNetwork;
use crate::program::{require, require_root};
use crate::wait::{TEST_TIMEOUT, clock, eventually, pause};

/// A group of test nodes, numbered from 0, which all use the first two as seeds. Each node starts
/// with one container, `self`, whose DNS name is [`TestCluster::own_name`].
#[derive(Debug)]
pub struct TestCluster {
    /// The nodes. Declared first, so that they are dropped before their network.
    nodes: Vec<TestNode>,
    /// The virtual network between the nodes, or `None` if they run on loopback.
    network: Option<VirtualNetwork>,
}

impl TestCluster {
    /// Creates `count` nodes on loopback addresses, without starting them.
    ///
    /// # Errors
    ///
    /// Fails if a socket cannot be created.
    pub fn on_loopback(binary: &Path, count: usize) -> anyhow::Result<Self> {
        let cluster = next_cluster();
        let hosts = (0..count).map(|number| NodeHost::on_loopback(cluster, number));
        Self::new(binary, hosts.collect(), None)
    }

    /// Creates `count` nodes, each in its own network namespace, without starting them. Each has the
    /// `/etc/hosts` of a Debian host, which also lists the other nodes.
    ///
    /// # Errors
    ///
    /// Fails if this process is not root, or if `ip` or `iptables` is missing.
    pub fn on_hosts(binary: &Path, count: usize) -> anyhow::Result<Self> {
        require(&["ip", "iptables-restore"])?;
        require_root()?;
        let network = VirtualNetwork::start(count)?;
        let hosts = (0..count)
            .map(|host| NodeHost::on_host(network.namespace(host), network.address(host)))
            .collect();
        let mut cluster = Self::new(binary, hosts, Some(network))?;
        let addresses: Vec<_> = cluster
            .nodes
            .iter()
            .map(|node| (node.settings.name.clone(), node.host().ip))
            .collect();
        for node in &mut cluster.nodes {
            node.hosts_file = Some(HostsFile::as_on_debian(&node.settings.name, &addresses)?);
        }
        Ok(cluster)
    }

    /// Returns the DNS name of the container that node `number` starts with.
    pub fn own_name(number: usize) -> String {
        format!("self{number}.cluster.test")
    }

    /// Returns the numbers of all nodes.
    pub fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Returns the numbers of all nodes except `number`.
    pub fn all_but(&self, number: usize) -> Vec<usize> {
        let mut all = self.all();
        all.retain(|other| *other != number);
        all
    }

    /// Returns all nodes.
    pub fn nodes(&self) -> &[TestNode] {
        &self.nodes
    }

    /// Returns all nodes mutably.
    pub fn nodes_mut(&mut self) -> &mut [TestNode] {
        &mut self.nodes
    }

    /// Returns the node with this number.
    ///
    /// # Panics
    ///
    /// If there is no such node.
    pub fn node(&self, number: usize) -> &TestNode {
        &self.nodes[number]
    }

    /// Returns the node with this number mutably.
    ///
    /// # Panics
    ///
    /// If there is no such node.
    pub fn node_mut(&mut self, number: usize) -> &mut TestNode {
        &mut self.nodes[number]
    }

    /// Returns the virtual network between the nodes.
    ///
    /// # Errors
    ///
    /// Fails if the nodes run on loopback.
    pub fn network(&mut self) -> anyhow::Result<&mut VirtualNetwork> {
        self.network.as_mut().context("there is no network")
    }

    /// Starts all nodes and waits until each serves the names of all. Returns the time that took
    /// after they were ready.
    ///
    /// # Errors
    ///
    /// Fails if a node does not start or the cluster does not converge.
    pub fn start(&mut self) -> anyhow::Result<Duration> {
        self.nodes.iter_mut().try_for_each(TestNode::start)?;
        self.nodes.iter().try_for_each(TestNode::await_ready)?;
        let all = self.all();
        self.settle(&all, &self.expected(&all), TEST_TIMEOUT)
    }

    /// Returns the records that should be served while only the nodes in `alive` are running.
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

    /// Queries the nodes in `at` once for every name and compares the responses with `expected`.
    ///
    /// # Errors
    ///
    /// Fails if a response cannot be decoded.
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

    /// Waits until the nodes in `at` answer every name as expected, and returns the time taken.
    ///
    /// # Errors
    ///
    /// Fails if that takes longer than `timeout`.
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

    /// Like [`Self::settle`], but on a timeout returns the remaining differences instead of an
    /// error.
    ///
    /// # Errors
    ///
    /// Fails if a response cannot be decoded.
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
            pause(poll_interval(elapsed));
        }
    }

    /// Waits until the nodes in `at` answer `name` with exactly `addresses`. Returns each node's
    /// propagation delay, shortest first.
    ///
    /// # Errors
    ///
    /// Fails if that takes longer than `timeout`.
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
                // Fails with a description of the actual answers.
                self.settle(&waiting, &expected, Duration::ZERO)?;
            }
            pause(poll_interval(start.elapsed()));
        }
        Ok(times)
    }

    /// Waits until all nodes serve the records of the current process of node `number`. After a
    /// restart, right answers may still come from the records of the previous process.
    ///
    /// # Errors
    ///
    /// Fails on a timeout.
    pub fn await_known(&self, number: usize) -> anyhow::Result<()> {
        eventually(|| {
            let members = self.node(number).members()?;
            let id = &members.first().context("no members")?.id;
            for node in &self.nodes {
                let members = node.members()?;
                let mut served = members.iter().filter(|it| it.served && it.complete);
                ensure!(served.any(|it| it.id == *id), "no {id} in {members:?}");
            }
            Ok(())
        })
    }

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

/// Returns the pause between two checks. It is short enough to measure the time that has `elapsed`
/// to within 2%, and long enough that a long wait does not occupy a core.
fn poll_interval(elapsed: Duration) -> Duration {
    (elapsed / 50).clamp(Duration::from_millis(1), Duration::from_millis(100))
}

/// The maximum number of nodes whose output is included in an error.
const MAX_NODES_IN_ERROR: usize = 3;

/// The time allowed for a node to answer the outstanding queries of a sweep.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(5);
