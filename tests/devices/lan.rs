//! A network with up to two members and two devices, each in its own network namespace.

use std::net::SocketAddr;

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::{require, require_root};

use crate::clients::lan::exchange;
use crate::docker::fake::FakeEngine;
use crate::proxmox::fixture::LabServer;

/// A device of the network. With N as its number plus one, it has the MAC address
/// `02:00:00:00:00:0N`, and at first the address `10.99.0.N`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Device {
    Nas = 2,
    Laptop = 3,
}

pub(super) const NAS: &str = "10.99.0.3";
pub(super) const NAS_MAC: &str = "02:00:00:00:00:03";
pub(super) const LAPTOP: &str = "10.99.0.4";
pub(super) const LAPTOP_MAC: &str = "02:00:00:00:00:04";

/// The network, with the members that have been started. They are numbered from 0.
pub(super) struct DeviceLan {
    members: Vec<LabServer>,
    /// The engine of the first member.
    pub(super) engine: FakeEngine,
    network: VirtualNetwork,
}

impl DeviceLan {
    /// Creates the network, without members.
    pub(super) fn new() -> anyhow::Result<Self> {
        require_root()?;
        require(&["ip"])?;
        let lan = Self {
            members: Vec::new(),
            engine: FakeEngine::in_temp_dir()?,
            network: VirtualNetwork::start(4)?,
        };
        lan.ip(Device::Nas, &format!("link set eth0 address {NAS_MAC}"))?;
        lan.ip(
            Device::Laptop,
            &format!("link set eth0 address {LAPTOP_MAC}"),
        )?;
        Ok(lan)
    }

    /// Starts the next member with `directives`, in which a semicolon ends a line.
    pub(super) fn add_member(
        &mut self,
        command: ProcessBuilder,
        directives: &str,
    ) -> anyhow::Result<()> {
        let number = self.members.len();
        let socket = match number {
            0 => self.engine.host(),
            _ => "off".to_owned(),
        };
        let directives = format!(
            "blocklist;querylog;{directives};docker-cluster {{;docker_socket {socket};\
             host_ip {};names {{container}}.home.arpa;node_name member{number};\
             cluster_enabled true;cluster_secret_file token;cluster_seeds {};fallthrough;}}",
            self.network.address(number),
            self.network.address(0),
        );
        let member = self.on_host(number, || {
            LabServer::start_on("0.0.0.0", command, &directives)
        })?;
        self.members.push(member);
        Ok(())
    }

    /// Runs `work` in the namespace of a member, which need not have been started.
    pub(super) fn on_host<T: Send>(
        &self,
        number: usize,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.network.namespace(number).enter(work)
    }

    /// Runs `work` with a member, in its namespace.
    pub(super) fn on<T: Send>(
        &self,
        number: usize,
        work: impl FnOnce(&LabServer) -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        let member = &self.members[number];
        self.on_host(number, || work(member))
            .with_context(|| format!("on member {number}"))
    }

    /// Restarts a member. Its neighbor table is empty afterwards, as it is after a boot.
    pub(super) fn reboot(&mut self, number: usize) -> anyhow::Result<()> {
        self.members[number].server.end()?;
        self.flush_neighbors(number)?;
        let member = &mut self.members[number];
        self.network
            .namespace(number)
            .enter(|| member.start_again())
    }

    /// Empties the neighbor table of a member.
    pub(super) fn flush_neighbors(&self, number: usize) -> anyhow::Result<()> {
        self.network
            .namespace(number)
            .run(&["ip", "neighbor", "flush", "dev", "eth0"], "")
            .map(drop)
    }

    /// Runs `client set` on the first member, and returns its confirmation.
    pub(super) fn name_client(&self, arguments: &str) -> anyhow::Result<String> {
        self.on(0, |member| {
            member.output(&format!("client set {arguments}"))
        })
    }

    /// Waits until every member gives each name its addresses, and each address its reverse names.
    pub(super) fn await_answers(&self, expected: &[(&str, &str)]) -> anyhow::Result<()> {
        (0..self.members.len())
            .try_for_each(|number| self.on(number, |member| member.await_answers(expected)))
    }

    /// Sends a query for `name` from an address of a device to a member.
    pub(super) fn query(
        &self,
        device: Device,
        source: &str,
        number: usize,
        name: &str,
    ) -> anyhow::Result<()> {
        let port = self.members[number].server.ports.dns;
        let server = SocketAddr::from((self.network.address(number), port));
        let query = Query::new(name, RecordType::A);
        self.on_host(device as usize, || exchange(source, server, &query))
            .map(drop)
    }

    /// Makes a device talk to a member from the address `source`.
    pub(super) fn talk(&self, device: Device, source: &str, number: usize) -> anyhow::Result<()> {
        self.query(device, source, number, "unknown.home.arpa")
    }

    /// Replaces the addresses of a device.
    pub(super) fn set_addresses(&self, device: Device, addresses: &[&str]) -> anyhow::Result<()> {
        self.ip(device, "addr flush dev eth0")?;
        addresses
            .iter()
            .try_for_each(|address| self.ip(device, &format!("addr add {address}/24 dev eth0")))
    }

    fn ip(&self, device: Device, command: &str) -> anyhow::Result<()> {
        let namespace = self.network.namespace(device as usize);
        namespace
            .run(&["ip", "-batch", "-"], &format!("{command}\n"))
            .map(drop)
    }
}
