//! The server under test and its DNS clients.

use std::net::Ipv4Addr;
use std::net::SocketAddr;

use anyhow::Context as _;
use anyhow::bail;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::TestProcess;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;

use crate::support::portolan;

/// A running Portolan process and its DNS address.
#[derive(Debug)]
pub(super) struct DnsServer {
    process: TestProcess,
    /// The DNS address, on 127.0.0.1.
    addr: SocketAddr,
}

/// Text that the server logs once it is serving.
const SERVING: &str = "Portolan-";

/// The number of ports to try, since another process may bind a free port first.
const ATTEMPTS: usize = 3;

impl DnsServer {
    /// Starts a server and waits until it is serving. `PORT` in the Corefile is replaced with a
    /// free port.
    pub(super) fn start(corefile: &str) -> anyhow::Result<Self> {
        Self::launch(portolan, corefile)
    }

    /// Starts a server like [`Self::start`], with a hosts file named `hosts`.
    pub(super) fn with_hosts(corefile: &str, hosts: &str) -> anyhow::Result<Self> {
        Self::launch(|| portolan().file("hosts", hosts), corefile)
    }

    /// Starts a server like [`Self::start`], from the command that `launch` builds.
    pub(super) fn launch(
        launch: impl Fn() -> ProcessBuilder,
        corefile: &str,
    ) -> anyhow::Result<Self> {
        for _ in 0..ATTEMPTS {
            let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
            let corefile = corefile.replace("PORT", &addr.port().to_string());
            let mut process = launch().corefile(&corefile).start()?;
            let taken = |line: &String| line.contains("address already in use");
            let started = wait_for(|| {
                let lines = process.lines();
                let served = lines.iter().any(|line| line.contains(SERVING));
                (served || lines.iter().any(taken)).then_some(served)
            });
            match started {
                Some(true) => return Ok(Self { process, addr }),
                Some(false) => drop(process.wait()),
                None => bail!("does not start:\n{}", process.lines().join("\n")),
            }
        }
        bail!("no port stays free")
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the server's port combined with another local address.
    pub(super) fn at(&self, ip: &str) -> anyhow::Result<SocketAddr> {
        let ip = ip
            .parse()
            .with_context(|| format!("not an address: {ip}"))?;
        Ok(SocketAddr::new(ip, self.addr.port()))
    }

    /// Returns a UDP client.
    pub(super) fn udp(&self) -> DnsClient {
        DnsClient::udp(self.addr)
    }

    /// Returns a TCP client.
    pub(super) fn tcp(&self) -> DnsClient {
        DnsClient::tcp(self.addr)
    }

    /// Returns a UDP client and a TCP client.
    pub(super) fn both(&self) -> [DnsClient; 2] {
        [self.udp(), self.tcp()]
    }

    pub(super) fn process(&self) -> &TestProcess {
        &self.process
    }

    /// Returns the server's output so far.
    pub(super) fn output(&self) -> String {
        self.process.lines().join("\n")
    }

    /// Returns the CPU time that all threads of the server have used, in seconds.
    pub(super) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.pid()))?;
        // After the name in parentheses: state is field 3, utime 14, stime 15.
        let (_, rest) = stat.rsplit_once(')').context("no name in stat")?;
        let ticks: f64 = rest
            .split_whitespace()
            .skip(11)
            .take(2)
            .map(|field| field.parse::<f64>().unwrap_or_default())
            .sum();
        // `USER_HZ` is 100 on Linux.
        Ok(ticks / 100.0)
    }
}
