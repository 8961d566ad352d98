//! A UDP load generator that tracks the outcome of every query.
//!
//! One thread sends a fixed number of queries at a steady rate from several ports in turn, and one
//! thread per port receives. Each ID is used once per port, so even a late response maps to exactly
//! one query. A query is lost if no response arrives within the plan's timeout. It is never resent.
//!
//! A stall of the machine loses no query. The sender waits while the server is behind, so that no
//! socket buffer overflows, and the default timeout is much longer than a stall. If a stall uses up
//! the time that the server gives its upstreams, the resulting SERVFAIL does not count as wrong.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, mpsc};
use std::thread;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use parking_lot::{Condvar, Mutex};

use super::{Query, connected_udp_socket, decode, now};

/// The names, rate and duration of a load run.
#[derive(Clone, Debug)]
pub struct LoadPlan {
    /// The names to query, in round-robin order.
    pub names: Vec<String>,
    /// The query type.
    pub qtype: RecordType,
    /// The rate in queries per second.
    pub rate: u32,
    /// The length of the run, unless it is stopped earlier or has to wait for the server.
    pub duration: Duration,
    /// The time after which an unanswered query counts as lost.
    pub timeout: Duration,
    /// Whether to keep up the rate even if the server falls behind, in order to overload it.
    pub is_flood: bool,
}

/// A load generator that sends queries from background threads.
#[derive(Debug)]
pub struct LoadGenerator {
    /// Stops the sender thread when dropped.
    stop: Option<mpsc::SyncSender<()>>,
    sender: Option<JoinHandle<()>>,
    receivers: Vec<JoinHandle<()>>,
    shared: Arc<LoadState>,
}

/// The results of a load run.
#[derive(Clone, Debug)]
pub struct LoadReport {
    /// The number of queries sent.
    pub sent: usize,
    /// The number of queries answered in time, whether correctly or not.
    pub answered: usize,
    /// The number of queries not answered in time.
    pub lost: usize,
    /// The responses that the validator rejected or that match no query.
    pub wrong: Vec<WrongResponse>,
    /// The median latency.
    pub p50: Duration,
    /// The 99th percentile latency.
    pub p99: Duration,
    /// The maximum latency.
    pub max: Duration,
    /// Every query, in the order sent.
    pub samples: Vec<QuerySample>,
}

/// One query of a load run and its outcome.
#[derive(Clone, Debug)]
pub struct QuerySample {
    /// The query name.
    pub name: String,
    /// The time at which the query was sent.
    pub sent_at: Instant,
    /// The response, or `None` if the query was lost.
    pub answer: Option<LoadResponse>,
}

/// A summary of a response received during a load run.
#[derive(Clone, Debug)]
pub struct LoadResponse {
    /// The response code.
    pub rcode: ResponseCode,
    /// The addresses in the answer section, in order.
    pub addresses: Vec<IpAddr>,
    /// The time from sending the query to receiving the response.
    pub latency: Duration,
}

/// An incorrect or unexpected response received during a load run.
#[derive(Clone, Debug)]
pub struct WrongResponse {
    /// The query name, or an empty string if the response matches no query.
    pub name: String,
    /// The time at which the response arrived.
    pub at: Instant,
    /// The reason why the response is wrong.
    pub reason: String,
}

/// The state shared by the sender and receiver threads of a load run.
struct LoadState {
    log: Mutex<LoadLog>,
    /// Notified after each response.
    progress: Condvar,
    validator: Box<ResponseValidator>,
    names: Vec<String>,
    timeout: Duration,
    is_flood: bool,
}

/// A callback that checks the response for a name and returns the reason if it is wrong.
type ResponseValidator = dyn Fn(&str, &LoadResponse) -> Result<(), String> + Send + Sync;

/// The queries sent and responses received so far in a load run.
#[derive(Debug, Default)]
struct LoadLog {
    /// The send time of each query, in order.
    sent: Vec<Instant>,
    /// The responses, by query index.
    answers: BTreeMap<usize, LoadResponse>,
    /// The wrong responses, at most [`MAX_WRONG`].
    wrong: Vec<WrongResponse>,
    /// For each port, the ID after the highest that has been answered. The server has read all
    /// earlier queries of that port from its socket.
    read_up_to: [usize; SOURCE_PORT_COUNT],
    /// Whether the receiver threads should exit.
    done: bool,
}

impl LoadPlan {
    /// Creates a plan that queries the A records of one name, with a timeout of half a minute.
    pub fn new(name: &str, rate: u32, duration: Duration) -> Self {
        Self {
            names: vec![name.to_owned()],
            qtype: RecordType::A,
            rate,
            duration,
            timeout: DEFAULT_TIMEOUT,
            is_flood: false,
        }
    }

    /// Returns the number of queries in the plan. Fails if there are too many, or no names.
    fn count(&self) -> anyhow::Result<usize> {
        let count = self.duration.as_millis() * u128::from(self.rate) / 1000;
        let count = usize::try_from(count).context("too many queries")?;
        ensure!(count <= MAX_QUERIES, "{count} queries are too many");
        ensure!(!self.names.is_empty(), "there is no name to ask for");
        Ok(count)
    }

    /// Encodes one query for each name. The ID is filled in when it is sent.
    fn templates(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        self.names
            .iter()
            .map(|name| Query::new(name, self.qtype).encode())
            .collect()
    }
}

impl LoadGenerator {
    /// Starts sending queries. `validator` is called with the name and each response, and returns
    /// the reason if the response is wrong.
    ///
    /// # Errors
    ///
    /// Fails if the server is not on a loopback address, the plan is too large, or a socket or
    /// thread cannot be created.
    pub fn start(
        server: SocketAddr,
        plan: &LoadPlan,
        validator: impl Fn(&str, &LoadResponse) -> Result<(), String> + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let count = plan.count()?;
        let templates = plan.templates()?;
        let rate = plan.rate.max(1);
        let shared = Arc::new(LoadState {
            log: Mutex::default(),
            progress: Condvar::new(),
            validator: Box::new(validator),
            names: plan.names.clone(),
            timeout: plan.timeout,
            is_flood: plan.is_flood,
        });
        let mut receivers = Vec::new();
        let mut sockets = Vec::new();
        for port in 0..SOURCE_PORT_COUNT {
            let socket = connected_udp_socket(server.ip(), server)?;
            socket.set_read_timeout(Some(POLL_INTERVAL))?;
            let receiving = socket.try_clone()?;
            sockets.push(socket);
            let shared = Arc::clone(&shared);
            receivers.push(thread::Builder::new().spawn(move || shared.receive(port, &receiving))?);
        }
        let (stop, stopped) = mpsc::sync_channel(1);
        let sending = Arc::clone(&shared);
        let sender = thread::Builder::new()
            .spawn(move || sending.send(&sockets, &templates, rate, count, &stopped))?;
        Ok(Self {
            stop: Some(stop),
            sender: Some(sender),
            receivers,
            shared,
        })
    }

    /// Returns the number of queries sent so far.
    pub fn sent(&self) -> usize {
        self.shared.log.lock().sent.len()
    }

    /// Stops sending, waits for outstanding responses until their timeout, and returns the report.
    pub fn stop(mut self) -> LoadReport {
        self.stop = None;
        self.finish()
    }

    /// Waits for the plan to complete and returns the report.
    pub fn wait(self) -> LoadReport {
        self.finish()
    }

    fn finish(mut self) -> LoadReport {
        if let Some(sender) = self.sender.take() {
            let _ = sender.join();
        }
        self.shared.drain();
        for receiver in self.receivers.drain(..) {
            let _ = receiver.join();
        }
        self.shared.report()
    }
}

impl Drop for LoadGenerator {
    fn drop(&mut self) {
        // Do not block a failed test: the sender exits when its channel closes, and the receivers
        // within one poll interval.
        self.shared.log.lock().done = true;
        self.shared.progress.notify_all();
    }
}

impl LoadResponse {
    /// Returns whether the server gave up on its upstreams because the machine stalled.
    pub(super) fn timed_out_in_stall(&self, sent_at: Instant, last_stall: Option<Instant>) -> bool {
        self.rcode == ResponseCode::ServFail
            && self.latency >= UPSTREAM_TIMEOUT
            && last_stall.is_some_and(|end| end > sent_at)
    }
}

impl LoadReport {
    /// Checks that at least `sent` queries were sent and that all were answered correctly.
    ///
    /// # Errors
    ///
    /// The error gives the number of lost and wrong responses and the first few wrong ones.
    pub fn ensure_all_correct(&self, sent: usize) -> anyhow::Result<()> {
        let first = &self.wrong[..self.wrong.len().min(3)];
        ensure!(
            self.sent >= sent && self.lost == 0 && self.wrong.is_empty(),
            "of {} queries {} lost, {} wrong, such as {first:?}",
            self.sent,
            self.lost,
            self.wrong.len(),
        );
        Ok(())
    }
}

impl LoadState {
    /// Sends `count` queries at `rate` per second, unless stopped earlier.
    fn send(
        &self,
        sockets: &[UdpSocket],
        templates: &[Vec<u8>],
        rate: u32,
        count: usize,
        stopped: &mpsc::Receiver<()>,
    ) {
        let start = now();
        let socket_cycle = sockets.iter().zip(0u16..).cycle();
        let mut id = 0u16;
        let mut is_throttled = !self.is_flood;
        for ((index, template), (socket, port)) in
            (0..count).zip(templates.iter().cycle()).zip(socket_cycle)
        {
            if index > 0 && port == 0 {
                id = id.wrapping_add(1);
            }
            let nanos = u128::try_from(index).unwrap_or(0) * 1_000_000_000 / u128::from(rate);
            let due = start + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
            let wait = due.saturating_duration_since(now());
            // A closed channel also means stop.
            if stopped.recv_timeout(wait) != Err(mpsc::RecvTimeoutError::Timeout) {
                return;
            }
            // Once a query is lost, waiting for each of the others would only prolong the run.
            is_throttled = is_throttled && self.wait_for_room(usize::from(port), usize::from(id));
            let mut query = template.clone();
            if let Some(octets) = query.first_chunk_mut::<2>() {
                *octets = id.to_be_bytes();
            }
            // Record the time first, because the response may arrive before `send` returns.
            self.log.lock().sent.push(now());
            // Sending fails if the server is down, and the query then counts as lost.
            let _ = socket.send(&query);
        }
    }

    /// Waits until the query with this ID is within the port's [`WINDOW`]. Returns `false` if that
    /// takes longer than the timeout.
    fn wait_for_room(&self, port: usize, id: usize) -> bool {
        let is_full = |log: &mut LoadLog| !log.done && id >= log.read_up_to[port] + WINDOW;
        let wait = self
            .progress
            .wait_while_for(&mut self.log.lock(), is_full, self.timeout);
        !wait.timed_out()
    }

    /// Receives and records the responses on one port until the run ends.
    fn receive(&self, port: usize, socket: &UdpSocket) {
        let mut buffer = vec![0; 65_536];
        let mut previous = now();
        let mut last_stall = None;
        while !self.log.lock().done {
            let received = socket.recv(&mut buffer);
            let at = now();
            if at - previous > MIN_STALL {
                last_stall = Some(at);
            }
            previous = at;
            // Ignore timeouts and refused connections.
            let Ok(length) = received else {
                continue;
            };
            let octets = buffer.get(..length).unwrap_or_default();
            if let Err((name, reason)) = self.record_response(port, octets, at, last_stall) {
                self.log
                    .lock()
                    .note_wrong(WrongResponse { name, at, reason });
            }
            self.progress.notify_all();
        }
    }

    /// Records one datagram. If it is wrong, returns the query name and the reason. `last_stall` is
    /// the time at which the latest stall of this process ended.
    fn record_response(
        &self,
        port: usize,
        octets: &[u8],
        at: Instant,
        last_stall: Option<Instant>,
    ) -> Result<(), (String, String)> {
        let unmatched = |reason: String| (String::new(), reason);
        let response = decode(octets).map_err(|error| unmatched(format!("{error:#}")))?;
        let id = usize::from(response.metadata.id);
        let index = id * SOURCE_PORT_COUNT + port;
        let Some(sent_at) = self.log.lock().sent.get(index).copied() else {
            return Err(unmatched(format!("nobody asked for {response:?}")));
        };
        self.log.lock().note_read(port, id);
        let name = self.name(index).to_owned();
        let has_same_name = response.queries.first().is_some_and(|query| {
            query.name.to_ascii().trim_end_matches('.') == name.trim_end_matches('.')
        });
        if !has_same_name {
            return Err((name, format!("another question: {response:?}")));
        }
        let answer = LoadResponse {
            rcode: response.metadata.response_code,
            addresses: addresses(&response),
            latency: at.saturating_duration_since(sent_at),
        };
        let verdict = if answer.timed_out_in_stall(sent_at, last_stall) {
            Ok(())
        } else {
            (self.validator)(&name, &answer)
        };
        if answer.latency <= self.timeout && self.log.lock().answers.insert(index, answer).is_some()
        {
            return Err((name, "answered twice".to_owned()));
        }
        verdict.map_err(|reason| (name, reason))
    }

    /// Returns the name of the query with this index.
    fn name(&self, index: usize) -> &str {
        self.names
            .get(index % self.names.len().max(1))
            .map_or("", String::as_str)
    }

    /// Waits until every query is answered or has timed out, then stops the receivers.
    fn drain(&self) {
        let mut log = self.log.lock();
        while let Some(&last) = log.sent.last() {
            let left = (last + self.timeout).saturating_duration_since(now());
            if left.is_zero() || log.answers.len() >= log.sent.len() {
                break;
            }
            self.progress.wait_for(&mut log, left);
        }
        log.done = true;
    }

    fn report(&self) -> LoadReport {
        let log = self.log.lock();
        let samples: Vec<QuerySample> = log
            .sent
            .iter()
            .enumerate()
            .map(|(index, &sent_at)| QuerySample {
                name: self.name(index).to_owned(),
                sent_at,
                answer: log.answers.get(&index).cloned(),
            })
            .collect();
        let mut latencies: Vec<Duration> =
            log.answers.values().map(|answer| answer.latency).collect();
        latencies.sort_unstable();
        LoadReport {
            sent: samples.len(),
            answered: latencies.len(),
            lost: samples.len() - latencies.len(),
            wrong: log.wrong.clone(),
            p50: percentile(&latencies, 50),
            p99: percentile(&latencies, 99),
            max: latencies.last().copied().unwrap_or_default(),
            samples,
        }
    }
}

impl std::fmt::Debug for LoadState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoadState")
            .field("log", &self.log)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

impl LoadLog {
    /// Records that the server has read the queries of a port up to this ID.
    fn note_read(&mut self, port: usize, id: usize) {
        self.read_up_to[port] = self.read_up_to[port].max(id + 1);
    }

    /// Records a wrong response unless the limit is reached.
    fn note_wrong(&mut self, wrong: WrongResponse) {
        if self.wrong.len() < MAX_WRONG {
            self.wrong.push(wrong);
        }
    }
}

fn addresses(response: &Message) -> Vec<IpAddr> {
    response
        .answers
        .iter()
        .filter_map(|record| match &record.data {
            RData::A(address) => Some(IpAddr::V4(address.0)),
            RData::AAAA(address) => Some(IpAddr::V6(address.0)),
            _ => None,
        })
        .collect()
}

/// Returns a percentile of sorted values by the nearest-rank method.
fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted
        .get(rank.saturating_sub(1))
        .copied()
        .unwrap_or_default()
}

const SOURCE_PORT_COUNT: usize = 8;

/// The number of queries that a port may send after its latest answered one. Those of all ports fit
/// into a socket buffer of Linux's default size.
const WINDOW: usize = 16;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The time for which a receiver must have been kept from running to call it a stall.
const MIN_STALL: Duration = Duration::from_secs(1);

/// The time for which the server waits for an upstream's response by default.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of queries in one run: every ID on every port.
const MAX_QUERIES: usize = SOURCE_PORT_COUNT * 65_536;

/// The maximum number of wrong responses that are recorded.
const MAX_WRONG: usize = 1000;

/// The interval at which a receiver checks whether it should exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
