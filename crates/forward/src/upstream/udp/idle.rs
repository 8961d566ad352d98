//! Which UDP sockets to an upstream are used again.
//!
//! A socket of its own for each query is the best there is against forgers,
//! who have to guess its port (RFC 5452 §9.2), and costs more than the query
//! itself. Where many queries go to one upstream, a socket that has had its
//! answer is therefore kept for another query, in a way that leaves the port
//! hard to guess:
//!
//! - one of at least [`MIN_IDLE`] idle sockets is drawn by chance, but none of the
//!   [`RECENT`] that were used last; with fewer, a new one is opened. So as many
//!   queries are answered before a port comes back;
//! - no socket is used more than [`MAX_USES`] times or longer than [`MAX_AGE`];
//! - a socket has one query at a time, under an id of its own;
//! - a socket that anything has reached while it was idle is closed, so that
//!   nobody can lay in guesses; so is one that had no answer or an error.
//!
//! The price: hundreds of ports are open for up to ten seconds instead of for a
//! round trip. Whoever can find out which has to guess one of 576 instead of 28,000, or
//! one of 128 if he knows in which order they were used. The sockets are connected, so
//! only packets that bear the address of the upstream tell an open port from a closed
//! one. On a host that tracks connections, each new socket costs an entry as well.
//!
//! A socket is bound to the route that there was when it was opened. When one
//! fails, all that are older than the failure are closed.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::sockets::MIN_IDLE;

/// Idle sockets that were used last, of which none is chosen.
const RECENTLY_USED: usize = 448;

/// Most queries on one socket.
pub(crate) const MAX_USES: u32 = 256;

/// Longest that a socket is used.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(10);

/// The idle sockets to one upstream.
#[derive(Debug)]
pub(crate) struct IdleSockets<S> {
    /// The sockets, in the order in which they became idle.
    queue: VecDeque<S>,
    /// Sockets opened no later than this are not used again.
    invalidated: Option<Instant>,
    /// Fewest sockets that one is chosen from.
    min_idle: usize,
    /// Sockets that were used last, of which none is chosen.
    recent: usize,
    /// Index of the socket that is chosen next, drawn in advance.
    next: usize,
}

/// A socket that may be used again.
pub(crate) trait ReusableSocket {
    /// When the socket was opened.
    fn opened(&self) -> Instant;

    /// Queries that it was used for.
    fn uses(&self) -> u32;
}

// === impl IdleSockets ===

impl<S: ReusableSocket> IdleSockets<S> {
    /// No sockets yet, with other bounds.
    #[cfg(test)]
    pub(crate) fn with_bounds(min_idle: usize, recent: usize) -> Self {
        Self {
            min_idle,
            recent,
            ..Self::default()
        }
    }

    /// Removes one of the sockets used longest ago, if there are enough. The error
    /// is a socket that is not to be used again.
    pub(crate) fn choose(&mut self, now: Instant) -> Option<Result<S, S>> {
        let count = self.queue.len();
        if count < self.min_idle {
            return None;
        }
        let among = count - self.recent;
        // There may have been more sockets when it was drawn.
        let chosen = if self.next < among {
            self.next
        } else {
            rand::random_range(..among)
        };
        let chosen = self.queue.swap_remove_front(chosen)?;
        self.next = rand::random_range(..among);
        Some(if self.is_valid(&chosen, now) {
            Ok(chosen)
        } else {
            Err(chosen)
        })
    }

    /// The socket that is chosen next, if none is removed before.
    pub(crate) fn next(&self) -> Option<&S> {
        self.queue.get(self.next)
    }

    /// Takes back a socket that has had its answer. Returns one to be closed:
    /// this one if it is not to be used again or there is no room, or another
    /// that is not to be used again.
    pub(crate) fn put_back(&mut self, socket: S, now: Instant, has_room: bool) -> Option<S> {
        let is_kept = socket.uses() < MAX_USES
            && self.queue.len() < 2 * self.min_idle
            && self.is_valid(&socket, now)
            && has_room;
        if !is_kept {
            return Some(socket);
        }
        self.queue.push_back(socket);
        self.pop_invalid(now)
    }

    /// Makes all sockets invalid that were opened up to now.
    pub(crate) fn invalidate(&mut self, now: Instant) {
        self.invalidated = Some(now);
    }

    /// Removes the first socket if it is not to be used again.
    pub(crate) fn pop_invalid(&mut self, now: Instant) -> Option<S> {
        let first = self.queue.front()?;
        if self.is_valid(first, now) {
            return None;
        }
        self.queue.pop_front()
    }

    /// Whether there is no idle socket.
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// All idle sockets.
    #[cfg(test)]
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut S> {
        self.queue.iter_mut()
    }

    /// Whether a socket may be used again.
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

    /// A socket, by its number.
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
            while let Some(Ok(FakeSocket(number, _))) = idle.choose(now) {
                assert!(number < 2 * MIN_IDLE - RECENT, "{number}");
                chosen += 1;
            }
            assert_eq!(chosen, MIN_IDLE + 1);
        }
    }
}
