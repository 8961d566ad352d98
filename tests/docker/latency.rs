//! Measures the latency from a Docker event to the changed DNS answer.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, median_limit, pause};

use super::engine::{DockerEngine, names_label, wall_clock};
use super::names;
use super::network::DockerNetwork;
use super::server::{HOST_IP, addresses, start_server};

/// A Corefile with no linger time and NXDOMAIN for unknown names, so that every query is answered
/// immediately.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 0s
        unknown_action nxdomain
    }
}
";

const POLL_INTERVAL: Duration = Duration::from_millis(1);

const CONTAINERS: usize = 7;

/// The highest acceptable median latency.
const MAX_MEDIAN_LATENCY: Duration = Duration::from_millis(10);

/// Settings for querying a name repeatedly until its answer changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct NamePoller {
    interval: Duration,
}

/// A handle to a background thread that polls a name.
#[derive(Debug)]
pub(super) struct PollHandle(thread::JoinHandle<anyhow::Result<TimedResponse>>);

/// The response that ended a poll, with its arrival time.
#[derive(Clone, Debug)]
pub(super) struct TimedResponse {
    pub(super) response: Message,
    /// The arrival time, relative to the Unix epoch.
    pub(super) at: Duration,
}

#[test]
#[ignore = "needs docker, idle-cores, busybox"]
fn a_start_is_answered_at_once_timing() -> anyhow::Result<()> {
    answers_at_once(COREFILE)
}

#[test]
#[ignore = "needs docker, idle-cores, busybox"]
fn a_start_is_answered_at_once_in_a_zone_timing() -> anyhow::Result<()> {
    answers_at_once(&COREFILE.replace(
        "    docker-cluster",
        "    zone example.org\n    docker-cluster",
    ))
}

#[test]
#[ignore = "needs docker, idle-cores, busybox"]
fn the_own_address_is_followed_at_once_timing() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let first = DockerNetwork::new(&engine, "x")?;
    let second = DockerNetwork::new(&engine, "y")?;
    let server = names::start(&format!(
        "{{container}}.lan\ntarget container {}",
        second.name
    ))?;
    let guest = first.run("moving", &[])?;
    server.await_host(&guest.host())?;
    let mut times = Vec::new();
    for _ in 0..5 {
        let since = wall_clock();
        let moved = NamePoller::every(POLL_INTERVAL).moved(server.addr(), &guest.host())?;
        let address = guest.enter(&second)?;
        let seen = moved.wait()?;
        ensure!(addresses(&seen.response) == [address.parse::<IpAddr>()?]);
        times.push(seen.at.saturating_sub(second.event("connect", since)?));
        let back = NamePoller::every(POLL_INTERVAL).returned(server.addr(), &guest.host())?;
        engine.docker(&["network", "disconnect", &second.name, &guest.name])?;
        let returned = back.wait()?.at;
        times.push(returned.saturating_sub(second.event("disconnect", since)?));
    }
    times.sort_unstable();
    eprintln!("network event to answer: {times:?}");
    let median = times.get(times.len() / 2).copied().unwrap_or(TEST_TIMEOUT);
    ensure!(
        median < median_limit(Duration::from_millis(100)),
        "{times:?}"
    );
    Ok(())
}

/// Starts and stops containers, and measures the time until each name resolves and until it is
/// denied.
fn answers_at_once(corefile: &str) -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start_server(corefile)?;
    server.process.wait_for_line("connected to Docker daemon")?;
    let mut started = Vec::new();
    let mut died = Vec::new();
    for number in 0..CONTAINERS {
        let name = format!("n{number}.example.org");
        let label = format!("--label={}={name}", names_label());
        let container = engine.create(&[&label])?;
        let since = wall_clock();
        let poll = NamePoller::every(POLL_INTERVAL);
        let answer = poll.answered(server.addr(), &name)?;
        container.start()?;
        let answered = answer.wait()?.at;
        started.push(answered.saturating_sub(container.event("start", since)?));
        let denial = poll.denied(server.addr(), &name)?;
        container.stop()?;
        let denied = denial.wait()?.at;
        died.push(denied.saturating_sub(container.event("die", since)?));
    }
    for (what, times) in [
        ("start to answer", &mut started),
        ("die to NXDOMAIN", &mut died),
    ] {
        times.sort_unstable();
        let median = times[CONTAINERS / 2];
        let max = times[CONTAINERS - 1];
        eprintln!("{what}: median {median:?}, max {max:?}");
        ensure!(
            median < median_limit(MAX_MEDIAN_LATENCY),
            "{what}: median {median:?}, all {times:?}"
        );
    }
    Ok(())
}

impl NamePoller {
    /// Creates a poller that waits `interval` between queries.
    pub(super) fn every(interval: Duration) -> Self {
        Self { interval }
    }

    /// Polls until the name has an answer.
    pub(super) fn answered(self, server: SocketAddr, name: &str) -> anyhow::Result<PollHandle> {
        self.until(server, name, |response| !response.answers.is_empty())
    }

    /// Polls until the name has no answer.
    pub(super) fn denied(self, server: SocketAddr, name: &str) -> anyhow::Result<PollHandle> {
        self.until(server, name, |response| response.answers.is_empty())
    }

    /// Polls until the name no longer resolves to the host.
    fn moved(self, server: SocketAddr, name: &str) -> anyhow::Result<PollHandle> {
        self.until(server, name, |response| addresses(response) != [HOST_IP])
    }

    /// Polls until the name resolves to the host.
    fn returned(self, server: SocketAddr, name: &str) -> anyhow::Result<PollHandle> {
        self.until(server, name, |response| addresses(response) == [HOST_IP])
    }

    /// Polls until the server responds at all.
    pub(super) fn responded(self, server: SocketAddr, name: &str) -> anyhow::Result<PollHandle> {
        self.until(server, name, |_| true)
    }

    /// Polls in a background thread until `is_wanted` accepts a response.
    fn until(
        self,
        server: SocketAddr,
        name: &str,
        is_wanted: fn(&Message) -> bool,
    ) -> anyhow::Result<PollHandle> {
        let query = Query::new(name, RecordType::A).encode()?;
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        socket.connect(server)?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        Ok(PollHandle(thread::spawn(move || {
            let start = clock();
            let mut buffer = [0; 512];
            while start.elapsed() < TEST_TIMEOUT {
                let received = socket.send(&query).and_then(|_| socket.recv(&mut buffer));
                match received {
                    Ok(length) => {
                        let at = wall_clock();
                        let octets = buffer.get(..length).unwrap_or_default();
                        let response = Message::from_vec(octets)?;
                        if is_wanted(&response) {
                            return Ok(TimedResponse { response, at });
                        }
                    }
                    // The server is not listening yet.
                    Err(error) if error.kind() == ErrorKind::ConnectionRefused => {}
                    Err(error) => return Err(error).context("a query is lost"),
                }
                pause(self.interval);
            }
            anyhow::bail!("nothing changes")
        })))
    }
}

impl PollHandle {
    /// Waits for the response.
    pub(super) fn wait(self) -> anyhow::Result<TimedResponse> {
        self.0.join().ok().context("the poll panicked")?
    }
}
