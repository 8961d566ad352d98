//! Tests of logs, metrics and the admin endpoints.

mod endpoints;
mod error_log;
pub(crate) mod explain;
mod exposition;
mod families;
mod first_start;
mod labels;
mod odd_input;
mod pages;
mod query_log;
mod query_rules;
pub(crate) mod reference;
mod start;
mod stdout;
mod version;

pub(crate) use portolan_testkit::http;
