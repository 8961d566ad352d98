//! Reports the requests that keep failing for the same subject, such as a key or a client.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Problem, ProblemKind, ProblemReporter};

/// The number of failures in a row at which a subject is reported.
const MIN_FAILURES: u32 = 3;

/// The maximum number of subjects that are counted. A further one replaces the least recent.
const MAX_SUBJECTS: usize = 16;

/// The time after its last failure at which the next success makes the server forget a subject.
const RETENTION: Duration = Duration::from_hours(24);

/// The failures of each subject since its last success.
#[derive(Debug, Default)]
pub struct RepeatedFailures {
    failures: Mutex<BTreeMap<String, SubjectFailures>>,
    reporter: ProblemReporter,
}

#[derive(Debug)]
struct SubjectFailures {
    kind: ProblemKind,
    count: u32,
    last: Instant,
}

impl RepeatedFailures {
    /// Counts a failure of the problem's subject, and raises the problem once there are enough.
    pub fn on_failure(&self, problem: Problem, now: Instant) {
        let mut failures = self.failures.lock();
        let subject = failures
            .entry(problem.subject.clone())
            .or_insert(SubjectFailures {
                kind: problem.kind,
                count: 0,
                last: now,
            });
        subject.count = subject.count.saturating_add(1);
        subject.last = now;
        if subject.count == MIN_FAILURES {
            self.reporter.raise(problem);
        } else if subject.count > MIN_FAILURES {
            // A client that keeps failing must not be able to fill the log.
            self.reporter.raise_with(problem, |_| {});
        }
        let oldest = failures
            .iter()
            .min_by_key(|(_, counted)| counted.last)
            .map(|(subject, _)| subject.clone());
        if failures.len() > MAX_SUBJECTS
            && let Some((subject, it)) = oldest.and_then(|it| failures.remove_entry(&it))
        {
            self.reporter.clear(it.kind, &subject);
        }
    }

    /// Forgets the failures of a subject, and clears its problem.
    pub fn on_success(&self, subject: impl Display, now: Instant) {
        let mut failures = self.failures.lock();
        if failures.is_empty() {
            return;
        }
        let subject = subject.to_string();
        let ended = failures.extract_if(.., |other, it| {
            *other == subject || now >= it.last + RETENTION
        });
        for (subject, it) in ended {
            self.reporter.clear(it.kind, &subject);
        }
    }
}
