//! Logs, metrics and the admin HTTP server.
//!
//! This crate provides everything that an operator sees besides DNS answers: log lines on standard
//! output ([`log`]), the query log ([`query_log`]), consolidated errors ([`errors`]), Prometheus
//! metrics ([`metrics`]) and the HTTP endpoints ([`admin`]).
//!
//! Nothing here may delay a query: log lines go through a bounded queue and are dropped when the
//! reader stalls, and the HTTP endpoints run on their own thread. The crate has no DNS logic, and
//! depends on no other workspace crate except the problem registry.

#![forbid(unsafe_code)]

pub mod admin;
mod append;
pub mod errors;
pub mod escape;
pub mod log;
pub mod metrics;
pub mod query_log;
pub mod readiness;
mod readiness_gate;
