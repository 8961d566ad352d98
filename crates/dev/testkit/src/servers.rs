//! Launchers for the outside servers that tests talk to.
//!
//! A launcher chooses a free port, writes the settings that keep the server in the foreground and
//! inside its temporary directory, and waits until it serves. The caller gives only what differs:
//!
//! ```no_run
//! # use portolan_testkit::servers;
//! let named = servers::bind()
//!     .options("allow-transfer { none; };")
//!     .config(r#"zone "example.org" { type primary; file "zone.db"; };"#)
//!     .file("zone.db", "@ 300 SOA ns admin 1 3600 600 86400 60\n@ NS ns.test.\n")
//!     .start()?;
//! let router = servers::dnsmasq()
//!     .config(&format!("server=127.0.0.1#{}", named.addr.port()))
//!     .start()?;
//! # anyhow::Ok(())
//! ```

mod settings;

use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use anyhow::ensure;

use crate::process::{ProcessBuilder, TestProcess, free_port};
use crate::wait::eventually;

/// The name of the configuration file in a server's working directory.
pub const CONFIG_FILE: &str = "server.conf";

/// Prepares BIND. Options go into the `options` statement, and the configuration follows it.
/// Recursion, validation and NOTIFY are off unless the options set them.
pub fn bind() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Bind)
}

/// Prepares Knot DNS. Options go into the `server` section, and the configuration follows it. Zone
/// files are relative to the working directory.
pub fn knot() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Knot)
}

/// Prepares NSD. Options go into the `server` clause, and the configuration follows it.
pub fn nsd() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Nsd)
}

/// Prepares Unbound. Options go into the `server` clause, and the configuration follows it. It
/// validates only if the options set `module-config`.
pub fn unbound() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Unbound)
}

/// Prepares dnsmasq, without the machine's upstreams and hosts file. Each line of the configuration
/// is one of its long options, with or without the leading `--`. At an unspecified address it
/// listens on all interfaces.
pub fn dnsmasq() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Dnsmasq)
}

/// Prepares HAProxy. Options go at the end of the `bind` line, and the configuration is the rest of
/// that `listen` section.
pub fn haproxy() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Haproxy)
}

/// Prepares nginx. Options go into the `http` block, and the configuration into the `server` block
/// that listens on the address.
pub fn nginx() -> ServerBuilder {
    ServerBuilder::new(ServerKind::Nginx)
}

/// A running outside server. It is killed when dropped.
#[derive(Debug)]
pub struct OutsideServer {
    /// The address on which it listens.
    pub addr: SocketAddr,
    /// The process, with its output and working directory.
    pub process: TestProcess,
}

impl OutsideServer {
    /// Returns all output so far.
    pub fn output(&self) -> String {
        self.process.lines().join("\n")
    }
}

/// The settings of an outside server that has not been started.
#[derive(Clone, Debug)]
#[must_use]
pub struct ServerBuilder {
    kind: ServerKind,
    addr: Option<SocketAddr>,
    options: Vec<String>,
    config: Vec<String>,
    files: Vec<(String, String)>,
}

impl ServerBuilder {
    fn new(kind: ServerKind) -> Self {
        Self {
            kind,
            addr: None,
            options: Vec::new(),
            config: Vec::new(),
            files: Vec::new(),
        }
    }

    /// Listens on the IPv4 address `addr` instead of a free port of 127.0.0.1.
    pub fn at(mut self, addr: SocketAddr) -> Self {
        self.addr = Some(addr);
        self
    }

    /// Adds lines to the server's general options. Their indentation does not matter.
    pub fn options(mut self, text: &str) -> Self {
        self.options
            .extend(text.lines().map(|line| line.trim().to_owned()));
        self
    }

    /// Adds lines to the rest of the configuration.
    pub fn config(mut self, text: &str) -> Self {
        self.config.extend(text.lines().map(str::to_owned));
        self
    }

    /// Adds a file to the working directory.
    pub fn file(mut self, name: &str, text: &str) -> Self {
        self.files.push((name.to_owned(), text.to_owned()));
        self
    }

    /// Starts the server and waits until it serves.
    ///
    /// # Errors
    ///
    /// Fails if the program is missing, or with its output if it does not serve within a minute.
    pub fn start(&self) -> anyhow::Result<OutsideServer> {
        let (program, arguments) = self.kind.command();
        let addr = self.addr.unwrap_or_else(free_address);
        let mut launch = ProcessBuilder::program(program)?
            .unconfined()
            .args(arguments.iter().copied().chain([CONFIG_FILE]))
            .file(CONFIG_FILE, &settings::render(self, addr));
        for (name, text) in &self.files {
            launch = launch.file(name, text);
        }
        let process = launch.start()?;
        let server = OutsideServer { addr, process };
        ensure!(
            eventually(|| self.kind.is_serving(&server)),
            "{program} does not start:\n{}",
            server.output()
        );
        Ok(server)
    }
}

/// Returns a free loopback address, for a server whose peers are configured before it starts. A
/// server can also stop there and start again, because no other test takes the port.
pub fn free_address() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()))
}

#[derive(Clone, Copy, Debug)]
enum ServerKind {
    Bind,
    Knot,
    Nsd,
    Unbound,
    Dnsmasq,
    Haproxy,
    Nginx,
}

impl ServerKind {
    /// Returns the program, and the arguments that precede the name of the configuration file.
    fn command(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Self::Bind => ("named", &["-g", "-n", "1", "-c"]),
            Self::Knot => ("knotd", &["-c"]),
            Self::Nsd => ("nsd", &["-d", "-c"]),
            Self::Unbound => ("unbound", &["-d", "-c"]),
            Self::Dnsmasq => ("dnsmasq", &["-k", "--pid-file", "-C"]),
            Self::Haproxy => ("haproxy", &["-db", "-f"]),
            Self::Nginx => ("nginx", &["-e", "stderr", "-p", ".", "-c"]),
        }
    }

    fn is_serving(self, server: &OutsideServer) -> bool {
        let lines = server.process.lines();
        let has_logged = |text: &str| lines.iter().any(|line| line.contains(text));
        match self {
            // One of its first lines begins with "running on".
            Self::Bind => lines.iter().any(|line| line.ends_with(" running")),
            Self::Knot => has_logged("server started"),
            Self::Nsd => has_logged("nsd started"),
            Self::Unbound => has_logged("start of service"),
            Self::Dnsmasq => has_logged("started, version"),
            Self::Haproxy | Self::Nginx => TcpStream::connect(server.addr).is_ok(),
        }
    }
}
