//! Detection of arrived responses in an inline forwarder.
//!
//! An otherwise idle thread waits on an epoll instance. That has a cost, because the epoll is also
//! woken by every send on a watched socket. A busy thread instead reads the sockets in the order of
//! sending, since an upstream responds nearly in order. A query that a later one overtakes, or that
//! has no response after [`WATCH_DELAY`], is added to the epoll anyway.

use std::hint::black_box;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::epoll::{EpollEvent, EpollFlags, EpollTimeout};
use tokio::time::Instant;

use super::upstream::SentQueryRef;
use super::{InlineForwardOutcome, InlineForwardRequest, InlineUdpForwarder, SocketReadOutcome};

impl<T: InlineForwardRequest> InlineUdpForwarder<T> {
    /// Blocks until `socket` or an upstream socket is readable, or a response is late.
    pub(super) fn wait(
        &mut self,
        socket: BorrowedFd<'_>,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        self.watch_all(each);
        let Some(epoll) = &self.epoll else {
            return;
        };
        let mut fds = [socket, epoll.0.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // An interruption by a signal is treated like a timeout.
        let _: Result<_, _> = poll(&mut fds, self.poll_timeout());
        self.busy_polls = 0;
    }

    /// Reads all responses that have arrived.
    pub(super) fn read_all(
        &mut self,
        now: Instant,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        self.busy_polls = self.busy_polls.saturating_add(1);
        for index in 0..self.upstreams.len() {
            self.read_unwatched(index, now, each);
        }
        let unwatched: usize = self
            .upstreams
            .iter()
            .map(|state| state.unwatched.len())
            .sum();
        if self.pending.len() > unwatched {
            self.read_watched(now, each);
        }
    }

    /// Removes a socket from the epoll if the thread is busy and the response arrived quickly,
    /// after `elapsed`.
    pub(super) fn unwatch(&mut self, key: usize, elapsed: Duration) {
        if self.busy_polls <= BUSY_POLLS || elapsed >= WATCH_DELAY / 2 {
            return;
        }
        if let Some(socket) = self.sockets.get_mut(key)
            && socket.is_watched
            && let Some(epoll) = &self.epoll
        {
            socket.is_watched = epoll.delete(&socket.connected.io).is_err();
        }
    }

    /// Returns how long `poll(2)` may block if no datagram arrives.
    fn poll_timeout(&self) -> PollTimeout {
        let now = Instant::now();
        let until_late = self
            .upstreams
            .iter()
            .filter_map(|state| state.sent.front())
            .map(|sent| sent.due.saturating_duration_since(now))
            .min()
            .map_or(MAX_WAIT, |until_late| until_late.min(MAX_WAIT));
        // Round up, so as not to wake before the response is late.
        u16::try_from(until_late.as_millis() + 1).map_or(PollTimeout::ZERO, PollTimeout::from)
    }

    /// Adds all sockets with a pending query to the epoll.
    fn watch_all(&mut self, each: &mut impl FnMut(T, InlineForwardOutcome)) {
        for index in 0..self.upstreams.len() {
            while let Some(sent) = self.take_unwatched(index, 0) {
                self.watch(sent.key, each);
            }
        }
    }

    /// Adds a socket with a pending query to the epoll set. If that fails, passes the query to
    /// `each` so that an async task can continue it.
    fn watch(&mut self, key: usize, each: &mut impl FnMut(T, InlineForwardOutcome)) {
        let Some(socket) = self.sockets.get_mut(key) else {
            return;
        };
        debug_assert!(!socket.is_watched);
        let data = u64::try_from(key).unwrap_or(u64::MAX);
        let event = EpollEvent::new(EpollFlags::EPOLLIN, data);
        socket.is_watched = self
            .epoll
            .as_ref()
            .is_some_and(|epoll| epoll.add(&socket.connected.io, event).is_ok());
        if !socket.is_watched {
            self.hand_over(key, None, each);
        }
    }

    /// Removes the query at position `skip` from an upstream's queue of queries whose sockets are
    /// not in the epoll set.
    fn take_unwatched(&mut self, index: usize, skip: usize) -> Option<SentQueryRef> {
        self.upstreams.get_mut(index)?.unwatched.remove(skip)
    }

    /// Reads those sockets of an upstream that are not in the epoll set, in order, until several in
    /// a row are empty.
    fn read_unwatched(
        &mut self,
        index: usize,
        now: Instant,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        // Queries without a response stay at the front of the queue, so their count is also the
        // position of the next one.
        let mut empty_reads = 0;
        while empty_reads < MAX_EMPTY_READS
            && let Some(sent) = self.take_unwatched(index, empty_reads)
        {
            let has_ended = !sent.is_pending(&self.sockets)
                || self.read(sent.key, now, each) == SocketReadOutcome::Done;
            if has_ended {
                self.watch_overtaken(index, empty_reads, now, each);
                empty_reads = 0;
            } else if self.is_slow(sent.key, now) {
                self.watch(sent.key, each);
            } else if let Some(state) = self.upstreams.get_mut(index) {
                state.unwatched.insert(empty_reads, sent);
                empty_reads += 1;
            }
        }
    }

    /// Adds the sockets of an upstream's first `count` unwatched queries to the epoll, because a
    /// later query has overtaken them. Each is read first, in case its response has just arrived.
    #[inline]
    fn watch_overtaken(
        &mut self,
        index: usize,
        count: usize,
        now: Instant,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        for _ in 0..count {
            if let Some(sent) = self.take_unwatched(index, 0)
                && self.read(sent.key, now, each) == SocketReadOutcome::StillWaiting
            {
                self.watch(sent.key, each);
            }
        }
    }

    /// Returns whether a socket's query has been waiting for at least [`WATCH_DELAY`].
    fn is_slow(&self, key: usize, now: Instant) -> bool {
        self.sockets
            .get(key)
            .and_then(|socket| socket.pending)
            .and_then(|index| self.pending.get(index))
            .is_some_and(|pending| now.saturating_duration_since(pending.started) >= WATCH_DELAY)
    }

    /// Reads the watched sockets that the epoll reports as readable.
    fn read_watched(&mut self, now: Instant, each: &mut impl FnMut(T, InlineForwardOutcome)) {
        let count = match &self.epoll {
            Some(epoll) => epoll
                .wait(&mut *self.events, EpollTimeout::ZERO)
                .unwrap_or(0),
            None => 0,
        };
        self.prefetch(count);
        for index in 0..count {
            if let Some(event) = self.events.get(index) {
                self.read(socket_key(event), now, each);
            }
        }
    }

    /// Prefetches the sockets of the first `count` events and their queries into the CPU cache, so
    /// that the memory loads overlap.
    fn prefetch(&self, count: usize) {
        let folded = self
            .events
            .iter()
            .take(count)
            .filter_map(|event| self.sockets.get(socket_key(event)))
            .filter_map(|socket| self.pending.get(socket.pending?))
            .fold(0, |folded, pending| folded ^ pending.item.octets().len());
        black_box(folded);
    }
}

fn socket_key(event: &EpollEvent) -> usize {
    usize::try_from(event.data()).unwrap_or(usize::MAX)
}

/// The time without a response after which a socket is added to the epoll.
const WATCH_DELAY: Duration = Duration::from_millis(2);

/// The number of reads that find no datagram after which an upstream's remaining sockets are left
/// for the next poll.
const MAX_EMPTY_READS: usize = 4;

/// The number of consecutive non-blocking calls to [`InlineUdpForwarder::poll`] after which sockets
/// are removed from the epoll.
const BUSY_POLLS: u32 = 16;

/// The longest time that one poll blocks.
const MAX_WAIT: Duration = Duration::from_millis(100);
