//! The rules of block lists, and the decision whether a query is blocked.
//!
//! ```text
//! text of a list --> load --> rule_set --> list --+
//!                                                 +--> filter --> policy --> the server
//! shared settings --> household --> index --------+
//! ```
//!
//! Queries search immutable sets of rules without a lock. Every build for users optimizes this crate,
//! which takes long, so keep tasks, pages and commands in the plugin `blocklist`.

#![forbid(unsafe_code)]

pub mod filter;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod index;
pub mod lines;
pub mod list;
pub mod load;
pub mod metrics;
pub mod policy;
pub mod rule;
pub mod rule_set;
pub mod safe_search;
pub mod service_catalog;
pub mod subject;
pub mod upstreams;
