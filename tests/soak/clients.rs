//! Clients that query continuously, compare the answers with the expected ones, and count failures.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use parking_lot::Mutex;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause};

use super::member::{NUMBERS, addr};
use crate::dns::answer::{addresses, rcode};

/// The address that the upstreams return for every name.
pub(super) const FORWARDED: &str = "192.0.2.99";

/// The answer for a name that does not exist.
pub(super) const GONE: &str = "NXDomain";

/// The answer for a name that does not exist in the signed zone, if the query has the DO bit
/// (RFC 9824).
pub(super) const COMPACT_DENIAL: &str = "NoError";

/// Names whose answers never change. `#` is replaced with another number in each query.
const STABLE_ANSWERS: [(&str, &str); 13] = [
    ("localhost", "127.0.0.1"),
    ("nas.example", "192.0.2.1"),
    ("nas.example.org", "192.0.2.1"),
    ("nas.plain.example", "192.0.2.1"),
    ("rewritten.example", "192.0.2.1"),
    ("n#.template.example", "192.0.2.4"),
    ("wan.example.org", "192.0.2.7"),
    ("tv.example.org", "192.0.2.9"),
    ("www.etcd.example", "192.0.2.8"),
    ("wiki.guests.example", "192.0.2.104"),
    ("erratic.example", "192.0.2.53"),
    ("blocked.example", "Refused"),
    ("n#.example.org", GONE),
];

/// The number of values that `#` takes in turn. No cache holds that many names.
const NAME_COUNT: usize = 10_000;

const QUERY_INTERVAL: Duration = Duration::from_millis(40);

/// The query load on both members, with its expected answers and failure counters.
pub(super) struct SoakClients {
    /// The expected answers. The lock is held during a query, so that they cannot change before the
    /// answer is checked.
    expected: Mutex<ExpectedAnswers>,
    begin: Instant,
    is_over: AtomicBool,
    /// The number of times that a name was numbered.
    numbered_names: AtomicUsize,
    queries: AtomicUsize,
    wrong: AtomicUsize,
    /// The number of queries without a response.
    lost: AtomicUsize,
    /// The total number of failures, including wrong and lost answers.
    faults: AtomicUsize,
}

/// The members to query and the answers that they must give.
struct ExpectedAnswers {
    /// The numbers of the running members.
    members: Vec<u16>,
    /// The acceptable answers for each name. There are two while a change propagates.
    answers: BTreeMap<String, Vec<String>>,
}

impl SoakClients {
    /// Creates clients with no expected names yet.
    pub(super) fn new() -> Self {
        Self {
            expected: Mutex::new(ExpectedAnswers {
                members: NUMBERS.to_vec(),
                answers: BTreeMap::new(),
            }),
            begin: clock(),
            is_over: AtomicBool::default(),
            numbered_names: AtomicUsize::default(),
            queries: AtomicUsize::default(),
            wrong: AtomicUsize::default(),
            lost: AtomicUsize::default(),
            faults: AtomicUsize::default(),
        }
    }

    /// Waits until all `STABLE_ANSWERS` are served.
    pub(super) fn await_stable_answers(&self) -> anyhow::Result<()> {
        self.settle(&STABLE_ANSWERS)
    }

    /// Runs `action`, which changes the answers of some names. The old answers stay acceptable
    /// until all members give the new ones.
    pub(super) fn change(
        &self,
        answers: &[(&str, &str)],
        action: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        for (name, answer) in answers {
            if let Some(right) = self.expected.lock().answers.get_mut(*name) {
                right.push((*answer).to_owned());
            }
        }
        action()?;
        self.settle(answers)
    }

    /// Waits until all members give `answers`, and then accepts only those.
    pub(super) fn settle(&self, answers: &[(&str, &str)]) -> anyhow::Result<()> {
        let members = self.expected.lock().members.clone();
        for (name, answer) in answers {
            for number in &members {
                await_answer(addr(*number), &self.numbered(name), answer)?;
            }
            self.expected
                .lock()
                .answers
                .insert((*name).to_owned(), vec![(*answer).to_owned()]);
        }
        Ok(())
    }

    /// Stops querying `name`.
    pub(super) fn forget(&self, name: &str) {
        self.expected.lock().answers.remove(name);
    }

    /// Sets the members to query.
    pub(super) fn set_members(&self, members: &[u16]) {
        self.expected.lock().members = members.to_vec();
    }

    /// Queries each member for each name in turn until the run is over.
    pub(super) fn run_queries(&self) {
        for turn in (0_usize..).take_while(|_| !self.is_over()) {
            pause(QUERY_INTERVAL);
            let expected = self.expected.lock();
            let member = expected.members[turn % expected.members.len()];
            let position = turn / expected.members.len() % expected.answers.len();
            if let Some((name, right)) = expected.answers.iter().nth(position) {
                self.query_and_check(member, name, right);
            }
        }
    }

    /// Sends one query, sometimes over TCP or with the DO bit, and records a failure unless the
    /// answer is in `right`.
    pub(super) fn query_and_check(&self, member: u16, name: &str, right: &[String]) {
        let count = self.queries.fetch_add(1, Relaxed);
        let name = self.numbered(name);
        // The periods are primes greater than the number of names, so that every name is queried in
        // every way.
        let client = if count % 37 < 4 {
            DnsClient::tcp
        } else {
            DnsClient::udp
        };
        let wants_signatures = count % 41 < 10;
        let query = Query::new(&name, RecordType::A).dnssec_ok(wants_signatures);
        let right: Vec<&str> = right
            .iter()
            .map(|answer| match answer.as_str() {
                GONE if wants_signatures => COMPACT_DENIAL,
                answer => answer,
            })
            .collect();
        let (counter, fault) = match client(addr(member))
            .timeout(TEST_TIMEOUT)
            .send_query(&query)
        {
            Ok(response) if right.contains(&summary(&response).as_str()) => return,
            Ok(response) => (
                &self.wrong,
                anyhow!("{}, not {right:?}", summary(&response)),
            ),
            Err(error) => (&self.lost, error),
        };
        counter.fetch_add(1, Relaxed);
        self.record(&format!("{name} at member {member}"), Err(fault));
    }

    /// Counts and prints a failure if `outcome` is an error.
    pub(super) fn record(&self, what: &str, outcome: anyhow::Result<()>) {
        if let Err(fault) = outcome {
            self.faults.fetch_add(1, Relaxed);
            println!(
                "{:6.1} s: FAULT: {what}: {fault:#}",
                self.begin.elapsed().as_secs_f64()
            );
        }
    }

    /// Returns whether enough queries were sent and no failure was recorded.
    pub(super) fn have_passed(&self) -> bool {
        self.queries.load(Relaxed) > 100 && self.faults.load(Relaxed) == 0
    }

    pub(super) fn stop(&self) {
        self.is_over.store(true, Relaxed);
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Relaxed)
    }

    /// Replaces `#` in `name` with the next number, so that the name is rarely cached.
    pub(super) fn numbered(&self, name: &str) -> String {
        let number = self.numbered_names.fetch_add(1, Relaxed) % NAME_COUNT;
        name.replace('#', &format!("{number:04}"))
    }
}

impl fmt::Display for SoakClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [queries, wrong, lost, faults] =
            [&self.queries, &self.wrong, &self.lost, &self.faults].map(|it| it.load(Relaxed));
        let seconds = self.begin.elapsed().as_secs_f64();
        write!(
            f,
            "{seconds:6.1} s: {queries} queries, {wrong} wrong, {lost} lost, {faults} faults"
        )
    }
}

/// Waits until `server` answers `name` with `answer`.
pub(super) fn await_answer(server: SocketAddr, name: &str, answer: &str) -> anyhow::Result<()> {
    eventually(|| {
        let found = summary(&DnsClient::udp(server).query(name, RecordType::A)?);
        ensure!(
            found == answer,
            "{name} at {server} stays {found}, not {answer}"
        );
        Ok(())
    })
}

/// Returns the sorted addresses of a response, or its rcode if there are none.
pub(super) fn summary(response: &Message) -> String {
    let mut found: Vec<_> = addresses(response)
        .iter()
        .map(ToString::to_string)
        .collect();
    found.sort();
    if found.is_empty() {
        format!("{:?}", rcode(response))
    } else {
        found.join(" ")
    }
}
