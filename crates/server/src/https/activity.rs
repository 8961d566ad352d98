//! When a connection of HTTP has taken too long.

use std::time::Instant;

use crate::ClientLimits;

/// What has happened on a connection.
#[derive(Debug)]
pub(super) struct HttpActivity {
    /// When it was opened, or a request was answered last.
    last: Instant,
    /// When the head of an HTTP/1.1 request began that is not whole yet.
    head_started: Option<Instant>,
    /// Requests that are being answered.
    open: usize,
    /// Whether it speaks HTTP/2, which has frames between requests; `None` before it speaks.
    is_h2: Option<bool>,
}

// === impl Activity ===

impl HttpActivity {
    /// Nothing so far.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last: now,
            head_started: None,
            open: 0,
            is_h2: None,
        }
    }

    /// Octets have been read.
    pub(super) fn read(&mut self, octets: &[u8], now: Instant) {
        // RFC 9113 §3.4: the preface.
        let is_h2 = *self.is_h2.get_or_insert_with(|| octets.starts_with(b"PRI"));
        if !is_h2 && !self.is_answering() {
            self.head_started.get_or_insert(now);
        }
    }

    /// The head of a request is whole.
    pub(super) fn begin(&mut self) {
        self.head_started = None;
        self.open += 1;
    }

    /// A request is answered, or given up.
    pub(super) fn end(&mut self, now: Instant) {
        self.last = now;
        self.open -= 1;
    }

    /// Whether the client is in the middle of a head.
    pub(super) fn has_partial_head(&self) -> bool {
        self.head_started.is_some()
    }

    /// Whether a request is being answered.
    pub(super) fn is_answering(&self) -> bool {
        self.open > 0
    }

    /// When the connection is closed unless something happens.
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
        let (limits, start) = (ClientLimits::default(), now());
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
