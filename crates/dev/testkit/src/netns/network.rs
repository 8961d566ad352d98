//! A virtual network of hosts connected by a bridge.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context as _, ensure};

use super::{NetworkNamespace, filter};
use crate::wait::eventually;

/// A virtual /24 network of hosts connected by a switch.
///
/// Hosts are numbered from 0, and the last octet of each [`VirtualNetwork::address`] is its number
/// plus 1. Every host's default route points to the switch, which forwards nothing.
#[derive(Debug)]
pub struct VirtualNetwork {
    switch: NetworkNamespace,
    hosts: Vec<VirtualHost>,
}

/// One host of a virtual network, with its packet filter settings.
#[derive(Debug)]
struct VirtualHost {
    namespace: Arc<NetworkNamespace>,
    /// The numbers of the hosts whose packets this host drops.
    blocked_sources: BTreeSet<usize>,
    /// The fraction of incoming packets that are dropped at random.
    loss: f64,
}

impl VirtualNetwork {
    /// Creates a network of `count` hosts, at most 200.
    ///
    /// # Errors
    ///
    /// Fails if the process lacks the privilege or `ip` is missing.
    pub fn start(count: usize) -> anyhow::Result<Self> {
        let switch = NetworkNamespace::new()?;
        let gateway = address(GATEWAY);
        switch.run(
            &["ip", "-batch", "-"],
            &format!(
                "link set lo up\nlink add br0 type bridge\n\
                 addr add {gateway}/24 dev br0\nlink set br0 up\n"
            ),
        )?;
        let mut network = Self {
            switch,
            hosts: Vec::new(),
        };
        for _ in 0..count.min(GATEWAY) {
            network.add_host()?;
        }
        // The kernel opens the bridge and its ports in the background, and drops packets until then.
        eventually(|| {
            let links = network.switch.run(&["ip", "-brief", "link"], "")?;
            let up = links.lines().filter(|link| link.contains(" UP "));
            ensure!(network.is_empty() || up.count() > network.len(), "{links}");
            Ok(())
        })?;
        Ok(network)
    }

    /// Returns the number of hosts.
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns whether the network has no hosts.
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Returns the namespace of a host.
    ///
    /// # Panics
    ///
    /// If there is no such host.
    pub fn namespace(&self, host: usize) -> Arc<NetworkNamespace> {
        Arc::clone(&self.hosts[host].namespace)
    }

    /// Returns the IPv4 address of a host.
    #[expect(clippy::unused_self, reason = "every network has the same addresses")]
    pub fn address(&self, host: usize) -> Ipv4Addr {
        address(host)
    }

    /// Disconnects a host by taking its switch port down.
    ///
    /// # Errors
    ///
    /// If `ip` fails.
    pub fn unplug(&self, host: usize) -> anyhow::Result<()> {
        self.set_port(host, "down")
    }

    /// Reconnects a host by bringing its switch port up.
    ///
    /// # Errors
    ///
    /// If `ip` fails.
    pub fn plug(&self, host: usize) -> anyhow::Result<()> {
        self.set_port(host, "up")
    }

    /// Drops all packets from host `from` to host `to`. The opposite direction is unaffected.
    ///
    /// # Errors
    ///
    /// If `iptables` fails.
    pub fn block(&mut self, from: usize, to: usize) -> anyhow::Result<()> {
        self.host_mut(to)?.blocked_sources.insert(from);
        self.apply(to)
    }

    /// Drops all packets between two hosts, in both directions.
    ///
    /// # Errors
    ///
    /// If `iptables` fails.
    pub fn cut(&mut self, one: usize, other: usize) -> anyhow::Result<()> {
        self.block(one, other)?;
        self.block(other, one)
    }

    /// Partitions the network into the first `count` hosts and the rest.
    ///
    /// # Errors
    ///
    /// If `iptables` fails.
    pub fn split(&mut self, count: usize) -> anyhow::Result<()> {
        let all = 0..self.hosts.len();
        for (number, host) in self.hosts.iter_mut().enumerate() {
            let is_far = |other: &usize| (*other < count) != (number < count);
            host.blocked_sources.extend(all.clone().filter(is_far));
        }
        all.into_iter().try_for_each(|host| self.apply(host))
    }

    /// Removes all blocks and partitions. Unplugged hosts stay disconnected.
    ///
    /// # Errors
    ///
    /// If `iptables` fails.
    pub fn heal(&mut self) -> anyhow::Result<()> {
        for number in 0..self.hosts.len() {
            self.host_mut(number)?.blocked_sources.clear();
            self.apply(number)?;
        }
        Ok(())
    }

    /// Makes every host drop the fraction `share` of its incoming packets at random.
    ///
    /// # Errors
    ///
    /// If `iptables` fails.
    pub fn lose(&mut self, share: f64) -> anyhow::Result<()> {
        for number in 0..self.hosts.len() {
            self.host_mut(number)?.loss = share;
            self.apply(number)?;
        }
        Ok(())
    }

    fn add_host(&mut self) -> anyhow::Result<()> {
        let number = self.hosts.len();
        let namespace = NetworkNamespace::new()?;
        let path = namespace.path();
        let path = path.display();
        self.switch.run(
            &["ip", "-batch", "-"],
            &format!(
                "link add p{number} type veth peer name eth0 netns {path}\n\
                 link set p{number} master br0 up\n"
            ),
        )?;
        let mut batch = String::from("link set lo up\n");
        let _ = writeln!(batch, "addr add {}/24 brd + dev eth0", address(number));
        let _ = writeln!(batch, "link set eth0 up");
        let _ = writeln!(batch, "route add default via {}", address(GATEWAY));
        namespace.run(&["ip", "-batch", "-"], &batch)?;
        self.hosts.push(VirtualHost {
            namespace: Arc::new(namespace),
            blocked_sources: BTreeSet::new(),
            loss: 0.0,
        });
        Ok(())
    }

    /// Sets a host's switch port `up` or `down`.
    fn set_port(&self, host: usize, state: &str) -> anyhow::Result<()> {
        let port = format!("p{host}");
        self.switch
            .run(&["ip", "link", "set", &port, state], "")
            .map(drop)
    }

    fn host_mut(&mut self, number: usize) -> anyhow::Result<&mut VirtualHost> {
        self.hosts.get_mut(number).context("no such host")
    }

    /// Installs a host's current filter rules.
    fn apply(&self, number: usize) -> anyhow::Result<()> {
        let host = self.hosts.get(number).context("no such host")?;
        let blocked_sources: Vec<Ipv4Addr> = host
            .blocked_sources
            .iter()
            .map(|other| address(*other))
            .collect();
        let rules = filter::rules(&blocked_sources, host.loss);
        host.namespace.run(&["iptables-restore"], &rules).map(drop)
    }
}

fn address(host: usize) -> Ipv4Addr {
    let last = u8::try_from(host + 1).unwrap_or(u8::MAX);
    Ipv4Addr::new(10, 99, 0, last)
}

/// The host number that determines the switch's address, which is also the maximum number of hosts.
const GATEWAY: usize = 200;
