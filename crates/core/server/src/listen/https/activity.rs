//! Timeout tracking for HTTP connections.

use std::time::Instant;

use crate::ClientLimits;

/// The activity on an HTTP connection, from which its next timeout is computed.
#[derive(Debug)]
pub(super) struct HttpActivity {
    /// The time at which the connection was opened or the last request finished.
    last: Instant,
    /// The time at which an incomplete HTTP/1.1 request head started to arrive.
    head_started: Option<Instant>,
    /// The number of requests in progress.
    open: usize,
    /// Whether the client uses HTTP/2, which sends frames between requests; `None` until the first
    /// bytes arrive.
    is_h2: Option<bool>,
}

impl HttpActivity {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last: now,
            head_started: None,
            open: 0,
            is_h2: None,
        }
    }

    /// Records that `octets` were read from the client.
    pub(super) fn read(&mut self, octets: &[u8], now: Instant) {
        // RFC 9113 §3.4: the preface.
        let is_h2 = *self.is_h2.get_or_insert_with(|| octets.starts_with(b"PRI"));
        if !is_h2 && !self.is_answering() {
            self.head_started.get_or_insert(now);
        }
    }

    /// Records that the head of a request is complete.
    pub(super) fn begin(&mut self) {
        self.head_started = None;
        self.open += 1;
    }

    /// Records that a request was answered or abandoned.
    pub(super) fn end(&mut self, now: Instant) {
        self.last = now;
        self.open -= 1;
    }

    /// Returns whether the client has sent only part of a request head.
    pub(super) fn has_partial_head(&self) -> bool {
        self.head_started.is_some()
    }

    pub(super) fn is_answering(&self) -> bool {
        self.open > 0
    }

    /// Returns the time at which the connection is closed unless there is more activity.
    pub(super) fn deadline(
        &self,
        limits: &ClientLimits,
        has_unsent: bool,
        now: Instant,
    ) -> Instant {
        match self.head_started {
            Some(head_started) => head_started + limits.read,
            None if self.is_answering() => now + limits.idle,
            None if has_unsent => self.last + limits.write,
            None => self.last + limits.idle,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clock::now;

    #[test]
    fn bytes_without_a_complete_request_do_not_extend_the_deadline() {
        let limits = ClientLimits::default();
        let start = now();
        let later = start + Duration::from_secs(2);
        for (first, limit) in [(b"GET", limits.read), (b"PRI", limits.idle)] {
            let mut activity = HttpActivity::new(start);
            activity.read(first, start);
            activity.read(b" ", later);
            assert_eq!(activity.deadline(&limits, false, later), start + limit);
            activity.begin();
            activity.end(later);
            assert_eq!(
                activity.deadline(&limits, true, later),
                later + limits.write
            );
            assert_eq!(
                activity.deadline(&limits, false, later),
                later + limits.idle
            );
        }
    }
}
