//! Forwarding against fake upstreams on the loopback interface.
//!
//! The sockets are real, but the clock is simulated: tests start with tokio's clock paused, and the
//! fixture advances it (see `support::advance_clock`). A stall of the process therefore takes no
//! time, causes no hedge or retransmission, and tests can count queries and assert latencies on a
//! busy machine. Everything that takes part must run on the test's thread.

#![expect(clippy::unwrap_used, reason = "helpers of tests may panic as tests do")]

mod backups;
mod bogus;
mod caching;
mod challenges;
mod conditions;
mod connections;
mod edns;
mod encrypted;
mod exchange;
mod failover;
mod hedging;
mod https;
mod inline;
mod next;
mod sequential;
mod silent_connections;
mod special_use;
mod support;
