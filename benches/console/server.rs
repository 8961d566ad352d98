//! A server that watches a fake engine, for the console benchmark.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, eventually_within};
use tempfile::TempDir;

/// A running server with its fake Docker Engine and its console address.
pub(crate) struct ConsoleBenchServer {
    pub(crate) process: TestProcess,
    pub(crate) dns: SocketAddr,
    /// The address of the console.
    pub(crate) pages: SocketAddr,
    engine: FakeDocker,
    /// The directory of the engine's socket.
    _directory: TempDir,
}

const LABEL: &str = "joyride.host.name";

impl ConsoleBenchServer {
    /// Starts a server whose `containers` have ten names each. `properties` is added to
    /// `docker-cluster`.
    pub(crate) fn start(
        binary: &Path,
        containers: Range<u32>,
        properties: &str,
    ) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
        for number in containers {
            let names: Vec<_> = (0..10)
                .map(|at| format!("app{number}-{at}.example.org"))
                .collect();
            engine.control().put(FakeContainer::new(
                &format!("{number:012x}"),
                LABEL,
                &names.join(","),
            ));
        }
        let [dns, pages] = [(); 2].map(|()| SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())));
        let corefile = format!(
            ".:{} {{\nbind 127.0.0.1\nhealth {pages}\nprometheus {pages}\ndocker-cluster {{\n\
             docker_socket unix://{}\nhost_ip 192.0.2.7\nlinger 0s\nunknown_action nxdomain\n\
             {properties}\n}}\n}}\n",
            dns.port(),
            engine.path().display()
        );
        let process = ProcessBuilder::new(binary).corefile(&corefile).start()?;
        process.wait_for_line("Portolan-")?;
        Ok(Self {
            process,
            dns,
            pages,
            engine,
            _directory: directory,
        })
    }

    /// Waits until the server reports `names` names.
    pub(crate) fn await_names(&self, names: u32) -> anyhow::Result<()> {
        let wanted = format!("\"names\":{names},");
        let has_all = || {
            self.get("/api/v1/status")
                .ok()
                .filter(|it| it.contains(&wanted))
        };
        let found = eventually_within(2 * TEST_TIMEOUT, has_all).map(drop);
        found.with_context(|| format!("{:?}", self.get("/api/v1/status")))
    }

    /// Waits until `name` resolves or, if `is_known` is false, no longer does.
    pub(crate) fn await_name(&self, name: &str, is_known: bool) -> anyhow::Result<()> {
        let ask = || DnsClient::udp(self.dns).query(name, RecordType::A).ok();
        let found = eventually(|| ask().filter(|it| it.answers.is_empty() != is_known));
        found
            .map(drop)
            .with_context(|| format!("{name} does not change"))
    }

    /// Starts and removes a container, which invalidates the server's cached counts.
    pub(crate) fn change(&self, number: u32) -> anyhow::Result<()> {
        let (id, name) = (format!("f{number}"), "new.example.org");
        self.engine
            .control()
            .run(FakeContainer::new(&id, LABEL, name));
        self.await_name(name, true)?;
        self.engine.control().destroy(&id);
        self.await_name(name, false)
    }

    /// Fetches `path` and returns the response, including its headers.
    pub(crate) fn get(&self, path: &str) -> anyhow::Result<String> {
        get(TcpStream::connect(self.pages)?, path)
    }

    /// Returns the time that fetching `path` takes, in milliseconds.
    pub(crate) fn time(&self, path: &str) -> anyhow::Result<f64> {
        let begin = clock();
        self.get(path)?;
        Ok(begin.elapsed().as_secs_f64() * 1e3)
    }
}

/// Fetches `path` over `stream` and checks for status 200.
pub(crate) fn get(mut stream: impl Read + Write, path: &str) -> anyhow::Result<String> {
    stream.write_all(request(path).as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
    Ok(response)
}

/// Returns an HTTP GET request for `path`.
pub(crate) fn request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
}
