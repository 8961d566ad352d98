//! Counts the datagrams that a listener cannot send, and reports failures that last.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use prometheus::IntCounter;

use crate::ListenAddr;
use crate::listen::problems;

/// The reason why a datagram was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendFailure {
    /// The send buffer had no room, which affects every client.
    BufferFull,
    /// This next hop did not answer.
    Unresolved(IpAddr),
    /// The kernel refused the datagram, for example because it has no route.
    Rejected(Errno),
}

/// The failures of all UDP sockets of one listener.
pub(super) struct SendFailures {
    addr: ListenAddr,
    counter: IntCounter,
    buffer_full: Mutex<FailureStreak>,
    unreachable: Mutex<FailureStreak>,
    reporter: ProblemReporter,
}

/// Failures that follow each other closely.
#[derive(Default)]
struct FailureStreak {
    last: Option<Instant>,
    next_report: Option<Instant>,
}

/// The time for which failures must go on before they are reported, and between two reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The longest pause within a streak. An unreachable client causes failures in waves, three seconds apart.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The time for which a problem stays after its last report.
const PROBLEM_LIFETIME: Duration = Duration::from_secs(30);

impl SendFailures {
    pub(super) fn new(addr: ListenAddr, counter: IntCounter) -> Self {
        Self {
            addr,
            counter,
            buffer_full: Mutex::default(),
            unreachable: Mutex::default(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Counts `count` datagrams, of which the last was for `client`.
    pub(super) fn record(&self, count: u64, client: IpAddr, failure: SendFailure, now: Instant) {
        self.counter.inc_by(count);
        let streak = match failure {
            SendFailure::BufferFull => &self.buffer_full,
            SendFailure::Unresolved(_) | SendFailure::Rejected(_) => &self.unreachable,
        };
        if !streak.lock().extend(now) {
            return;
        }

        let client = client.to_canonical();
        let problem = match failure {
            SendFailure::BufferFull => problems::send_buffer_full(self.addr),
            SendFailure::Unresolved(hop) => {
                let cause = silent_neighbor(client, hop);
                problems::client_unreachable(self.addr, client, &cause)
            }
            SendFailure::Rejected(error) => {
                problems::client_unreachable(self.addr, client, error.desc())
            }
        };
        self.reporter.raise(problem.with_lifetime(PROBLEM_LIFETIME));
    }
}

impl FailureStreak {
    /// Adds a failure, and returns whether a report is due.
    fn extend(&mut self, now: Instant) -> bool {
        let is_continued = self.last.is_some_and(|last| now <= last + MAX_PAUSE);
        let is_due = is_continued && self.next_report.is_some_and(|report| now >= report);
        self.last = Some(now);
        if is_due || !is_continued {
            self.next_report = Some(now + REPORT_INTERVAL);
        }
        is_due
    }
}

fn silent_neighbor(client: IpAddr, hop: IpAddr) -> String {
    let protocol = match hop {
        IpAddr::V4(_) => "ARP",
        IpAddr::V6(_) => "Neighbor Discovery",
    };
    if hop == client {
        format!("It does not answer {protocol}")
    } else {
        format!("Its router {hop} does not answer {protocol}")
    }
}

#[cfg(test)]
mod tests {
    use portolan_corefile::key::ServerBlockScheme;

    use super::*;
    use crate::clock::now;

    #[test]
    fn failures_that_last_are_reported() {
        let seconds = [0, 3, 6, 9, 12];
        let router = SendFailure::Unresolved([192, 0, 2, 1].into());
        let no_route = SendFailure::Rejected(Errno::ENETUNREACH);

        assert_eq!(
            codes(SendFailure::BufferFull, &seconds),
            ["send_buffer_full"]
        );
        assert_eq!(codes(router, &seconds), ["client_unreachable"]);
        assert_eq!(codes(no_route, &seconds), ["client_unreachable"]);
    }

    #[test]
    fn brief_and_occasional_failures_are_only_counted() {
        for seconds in [[0, 3, 6, 9], [0, 6, 12, 18]] {
            assert_eq!(codes(SendFailure::BufferFull, &seconds), [""; 0]);
        }
    }

    /// Returns the problems after one failure at each of these times.
    fn codes(failure: SendFailure, seconds: &[u64]) -> Vec<&'static str> {
        let addr = ListenAddr {
            ip: None,
            scope: 0,
            port: 53,
            scheme: ServerBlockScheme::Dns,
        };
        let failures = SendFailures::new(addr, IntCounter::new("errors", "help").unwrap());
        let start = now();
        for second in seconds {
            let at = start + Duration::from_secs(*second);
            failures.record(1, [198, 51, 100, 7].into(), failure, at);
        }
        assert_eq!(failures.counter.get(), seconds.len() as u64);
        failures
            .reporter
            .active()
            .iter()
            .map(|active| active.problem.kind.code)
            .collect()
    }
}
