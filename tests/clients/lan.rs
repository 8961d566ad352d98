//! A home network with a server, a router and two devices, each in its own network namespace.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::eventually;
use portolan_testkit::{http, servers};
use serde_json::Value;

use crate::cli::fixture::{CommandOutput, run};
use crate::server::TestServer;
use crate::support::portolan;

/// A host of the network. With N as its number plus one, its addresses are `10.99.0.N`, `fd99::N`
/// and `02:00:00:00:00:0N`.
#[derive(Clone, Copy, Debug)]
pub(super) enum LanHost {
    Server,
    Router,
    Phone,
    Laptop,
}

pub(super) const ROUTER: &str = "10.99.0.2";
pub(super) const PHONE: &str = "10.99.0.3";
pub(super) const PHONE_MAC: &str = "02:00:00:00:00:03";
pub(super) const LAPTOP: &str = "10.99.0.4";

/// A name that the server answers locally.
pub(super) const LOCAL_NAME: &str = "nas.example.org";

/// The console's token.
pub(super) const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// The network with its running server.
pub(super) struct HomeLan {
    pub(super) server: TestServer,
    network: VirtualNetwork,
}

/// Returns a Corefile with the console, [`LOCAL_NAME`] and the given directives.
pub(super) fn corefile(directives: &str) -> String {
    format!(
        ".:@dns {{
    health :@health
    console {{
        token_file token
    }}
    hosts hosts {{
        fallthrough
    }}
    {directives}
}}"
    )
}

impl HomeLan {
    /// Starts the network and a server with `directives`.
    pub(super) fn start(directives: &str) -> anyhow::Result<Self> {
        Self::launch(portolan(), directives)
    }

    /// Starts the network, and a server with `directives` through `command`.
    pub(super) fn launch(command: ProcessBuilder, directives: &str) -> anyhow::Result<Self> {
        require_root()?;
        require(&["ip"])?;
        let network = VirtualNetwork::start(4)?;
        for host in 0..network.len() {
            let number = host + 1;
            let commands = format!(
                "link set eth0 address 02:00:00:00:00:0{number}\n\
                 addr add fd99::{number}/64 dev eth0 nodad\n"
            );
            network
                .namespace(host)
                .run(&["ip", "-batch", "-"], &commands)?;
        }
        let command = command
            .file("token", TOKEN)
            .file("hosts", &format!("192.0.2.10 {LOCAL_NAME}\n"));
        let server = network
            .namespace(LanHost::Server as usize)
            .enter(|| TestServer::launch(command, &corefile(directives)))?;
        Ok(Self { server, network })
    }

    /// Runs `work` in a host's namespace.
    pub(super) fn on<T: Send>(
        &self,
        host: LanHost,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.network.namespace(host as usize).enter(work)
    }

    /// Runs lines of `ip` commands on a host.
    pub(super) fn ip(&self, host: LanHost, commands: &str) -> anyhow::Result<()> {
        self.run(host, &["ip", "-batch", "-"], commands)
    }

    /// Runs a program on a host, with `input` on its standard input.
    pub(super) fn run(&self, host: LanHost, program: &[&str], input: &str) -> anyhow::Result<()> {
        let namespace = self.network.namespace(host as usize);
        namespace.run(program, input).map(drop)
    }

    pub(super) fn start_router(&self, options: &[&str]) -> anyhow::Result<TestProcess> {
        self.start_dnsmasq(LanHost::Router, 53, options)
    }

    /// Starts dnsmasq on a host, with a log of its queries.
    pub(super) fn start_dnsmasq(
        &self,
        host: LanHost,
        port: u16,
        options: &[&str],
    ) -> anyhow::Result<TestProcess> {
        let dnsmasq = servers::dnsmasq()
            .at(([0, 0, 0, 0], port).into())
            .config("log-queries\nbogus-priv")
            .config(&options.join("\n"));
        Ok(self.on(host, || dnsmasq.start())?.process)
    }

    /// Returns the server's DNS address in the family of `source`.
    pub(super) fn server_address(&self, source: &str) -> anyhow::Result<SocketAddr> {
        let ip = if source.contains(':') {
            "fd99::1"
        } else {
            "10.99.0.1"
        };
        Ok(SocketAddr::new(ip.parse()?, self.server.ports.dns))
    }

    /// Queries the server for [`LOCAL_NAME`] from an address of `host`.
    pub(super) fn query(&self, host: LanHost, source: &str) -> anyhow::Result<Message> {
        let query = Query::new(LOCAL_NAME, RecordType::A);
        let server = self.server_address(source)?;
        self.on(host, || exchange(source, server, &query))
    }

    /// Sends a request with the token to the console, and returns the body.
    pub(super) fn get(&self, path: &str) -> anyhow::Result<String> {
        let port = self.server.ports.health;
        let header = format!("Authorization: Bearer {TOKEN}");
        let response = self.on(LanHost::Server, || {
            http::request(port, "GET", path, &[&header])
        })?;
        ensure!(response.status == 200, "{path}: {response:?}");
        Ok(String::from_utf8(response.body)?)
    }

    pub(super) fn api(&self, path: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(
            &self.get(&format!("/api/v1/{path}"))?,
        )?)
    }

    /// Runs a `portolan` command as root on the server's host.
    pub(super) fn command(&self, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
        self.on(LanHost::Server, || run(arguments, &[]))
    }

    /// Waits until the client with `address` is listed and satisfies `is_expected`.
    pub(super) fn await_client(
        &self,
        address: &str,
        is_expected: impl Fn(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let has_address = |client: &&Value| {
            client["addresses"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|listed| listed == address)
        };
        eventually(|| {
            let list = self.api("clients")?;
            list["items"]
                .as_array()
                .into_iter()
                .flatten()
                .find(has_address)
                .filter(|client| is_expected(client))
                .cloned()
                .with_context(|| format!("{address}: {list:#}"))
        })
        .with_context(|| self.server.output())
    }

    /// Waits until the client with `address` has a name from this source.
    pub(super) fn await_name(
        &self,
        address: &str,
        name: &str,
        source: &str,
    ) -> anyhow::Result<Value> {
        self.await_client(address, |it| it["name"] == name && it["source"] == source)
    }
}

/// Sends a query over UDP from the address `source`, and repeats it until it is answered.
pub(crate) fn exchange(source: &str, server: SocketAddr, query: &Query) -> anyhow::Result<Message> {
    let socket = UdpSocket::bind(SocketAddr::new(source.parse()?, 0))?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    let query = query.encode()?;
    let mut response = [0; 1232];
    let length = eventually(|| {
        socket.send_to(&query, server)?;
        anyhow::Ok(socket.recv(&mut response)?)
    })?;
    Ok(Message::from_vec(&response[..length])?)
}
