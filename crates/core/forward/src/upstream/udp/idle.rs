//! The rules for reusing UDP sockets to an upstream.
//!
//! A new socket for each query is the best defense against spoofing, since an attacker has to guess
//! its port (RFC 5452 §9.2), but it costs more than the query itself. When many queries go to one
//! upstream, a socket that has received its answer is therefore kept for another query, in a way
//! that keeps the port hard to guess:
//!
//! - a socket is drawn at random from at least [`MIN_IDLE`] idle ones, excluding the
//!   [`RECENTLY_USED`] that were used last; with fewer, a new one is opened. At least that many
//!   queries are therefore answered before a port is used again;
//! - no socket is used more than [`MAX_USES`] times or for longer than [`MAX_AGE`];
//! - a socket carries one query at a time, each with a new id;
//! - a socket that received anything while idle is closed, so that guesses cannot be planted in
//!   advance; so is one that timed out or had an error.
//!
//! The cost is that hundreds of ports stay open for up to ten seconds instead of one round trip. An
//! attacker who can find out which has to guess one of 576 instead of 28,000, or one of 128 if the
//! order of use is known too. The sockets are connected, so only packets with the upstream's source
//! address can distinguish an open port from a closed one. On a host with connection tracking, each
//! new socket also costs an entry.
//!
//! A socket is bound to the route that existed when it was opened. When one fails, all sockets
//! opened before the failure are closed.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::sockets::MIN_IDLE;

/// The number of most recently used idle sockets that are excluded when one is drawn at random for
/// reuse.
const RECENTLY_USED: usize = 448;

/// Maximum number of queries per socket.
pub(crate) const MAX_USES: u32 = 256;

/// Maximum age at which a socket is reused.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(10);

/// The queue of idle UDP sockets to one upstream, from which one is drawn at random for reuse.
#[derive(Debug)]
pub(crate) struct IdleSockets<S> {
    /// The sockets, in the order in which they became idle.
    queue: VecDeque<S>,
    /// Sockets opened at or before this time are not reused.
    invalidated: Option<Instant>,
    /// Minimum number of idle sockets required before one is reused.
    min_idle: usize,
    /// The number of most recently used sockets that are excluded when one is drawn at random for
    /// reuse.
    recent: usize,
    /// The index of the next socket to choose, drawn in advance.
    next: usize,
}

/// A socket that was taken from the idle queue.
pub(crate) enum ChosenSocket<S> {
    /// It may carry another query.
    Reusable(S),
    /// It is too old or has been invalidated, and must be closed.
    Invalid(S),
}

/// A UDP socket whose age and use count decide whether it may be reused.
pub(crate) trait ReusableSocket {
    /// Returns the time at which the socket was opened.
    fn opened(&self) -> Instant;

    /// Returns the number of queries sent on the socket.
    fn uses(&self) -> u32;
}

impl<S: ReusableSocket> IdleSockets<S> {
    /// Creates an empty queue with custom limits.
    #[cfg(test)]
    pub(crate) fn with_bounds(min_idle: usize, recent: usize) -> Self {
        Self {
            min_idle,
            recent,
            ..Self::default()
        }
    }

    /// Removes a random socket from the least recently used ones, or returns `None` if there are
    /// too few.
    pub(crate) fn choose(&mut self, now: Instant) -> Option<ChosenSocket<S>> {
        let count = self.queue.len();
        if count < self.min_idle {
            return None;
        }
        let eligible = count - self.recent;
        // The index may have been drawn when there were more sockets.
        let chosen = if self.next < eligible {
            self.next
        } else {
            rand::random_range(..eligible)
        };
        let chosen = self.queue.swap_remove_front(chosen)?;
        self.next = rand::random_range(..eligible);
        Some(if self.is_valid(&chosen, now) {
            ChosenSocket::Reusable(chosen)
        } else {
            ChosenSocket::Invalid(chosen)
        })
    }

    /// Returns the socket that will be chosen next, unless one is removed first.
    pub(crate) fn peek_next(&self) -> Option<&S> {
        self.queue.get(self.next)
    }

    /// Puts a socket back into the idle queue after its query was answered. Returns a socket to
    /// close, if any: this one if it must not be reused or there is no room, or else an expired
    /// one.
    pub(crate) fn put_back(&mut self, socket: S, now: Instant, has_room: bool) -> Option<S> {
        if !has_room || !self.may_keep(&socket, now) {
            return Some(socket);
        }
        self.queue.push_back(socket);
        self.pop_invalid(now)
    }

    /// Marks all sockets opened up to `now` as not reusable.
    pub(crate) fn invalidate(&mut self, now: Instant) {
        self.invalidated = Some(now);
    }

    /// Removes the first socket if it must not be reused.
    pub(crate) fn pop_invalid(&mut self, now: Instant) -> Option<S> {
        let first = self.queue.front()?;
        if self.is_valid(first, now) {
            return None;
        }
        self.queue.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut S> {
        self.queue.iter_mut()
    }

    /// Returns whether a socket may be used again, and the queue is not full.
    #[inline]
    fn may_keep(&self, socket: &S, now: Instant) -> bool {
        socket.uses() < MAX_USES
            && self.queue.len() < 2 * self.min_idle
            && self.is_valid(socket, now)
    }

    /// Returns whether a socket is young enough to be reused and has not been invalidated.
    fn is_valid(&self, socket: &S, now: Instant) -> bool {
        now.saturating_duration_since(socket.opened()) < MAX_AGE
            && self.invalidated.is_none_or(|at| socket.opened() > at)
    }
}

impl<S: ReusableSocket> Default for IdleSockets<S> {
    fn default() -> Self {
        Self {
            queue: VecDeque::new(),
            invalidated: None,
            min_idle: MIN_IDLE,
            recent: RECENTLY_USED,
            next: usize::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake socket that is identified by a number.
    struct FakeSocket(u32, Instant);

    impl ReusableSocket for FakeSocket {
        fn opened(&self) -> Instant {
            self.1
        }

        fn uses(&self) -> u32 {
            0
        }
    }

    #[test]
    fn recently_used_sockets_are_not_chosen_as_the_queue_shrinks() {
        const MIN_IDLE: u32 = 32;
        const RECENT: u32 = 16;
        let now = Instant::now();
        for _ in 0..100 {
            let mut idle = IdleSockets::with_bounds(MIN_IDLE as usize, RECENT as usize);
            for number in 0..2 * MIN_IDLE {
                assert!(idle.put_back(FakeSocket(number, now), now, true).is_none());
            }
            let mut chosen = 0;
            while let Some(ChosenSocket::Reusable(FakeSocket(number, _))) = idle.choose(now) {
                assert!(number < 2 * MIN_IDLE - RECENT, "{number}");
                chosen += 1;
            }
            assert_eq!(chosen, MIN_IDLE + 1);
        }
    }
}
