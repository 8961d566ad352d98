//! Forwarding against fake upstreams on the loopback interface.

#![expect(clippy::unwrap_used, reason = "helpers of tests may panic as tests do")]

mod caching;
mod edns;
mod encrypted;
mod exchange;
mod failover;
mod hedging;
mod https;
mod inline;
mod special_use;
mod support;
