//! Logs and metrics.
//!
//! This crate provides log lines on standard output ([`log`]), the query log ([`query_log`]),
//! consolidated errors ([`errors`]) and Prometheus metrics ([`metrics`]).
//!
//! Nothing here may delay a query: log lines go through a bounded queue and are dropped when the
//! reader stalls. The crate has no DNS logic.

#![forbid(unsafe_code)]

mod append;
pub mod errors;
pub mod escape;
pub mod log;
pub mod metrics;
pub mod query_log;
