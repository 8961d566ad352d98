//! The small directives, each with its parser, its handler and its tests in one module.
//!
//! To add one, write its module and its manual page, and add its `pub mod` line and its entry in
//! the list below. The module provides four items:
//!
//! - `FORM` describes the syntax, for error messages and for TOML.
//! - `setup` parses all occurrences in a server block into the directive's settings. It records
//!   errors in the scope and continues; its result is used only if there were none.
//! - `note` describes the effect of the settings in one line, for `portolan check`.
//! - `install` creates filters or stages from the settings and adds them to the [`ServerBlockHandlers`]. It is
//!   called at start and on each reload, for each block that contains the directive.

#![forbid(unsafe_code)]
#![expect(
    clippy::unnecessary_wraps,
    reason = "all `install` functions have the same return type"
)]

pub mod acl;
pub mod any;
pub mod bufsize;
pub mod chaos;
pub mod dns64;
pub mod erratic;
pub mod header;
pub mod loadbalance;
pub mod local;
pub mod minimal;
pub mod nsid;
pub mod rewrite;
pub mod template;
pub mod whoami;

mod install;
mod list;
mod pattern;
#[cfg(test)]
mod testing;

pub use install::{
    CounterRegistry, DirectiveInstallContext, ResponseFilterPhase, ServerBlockHandlers,
};
pub use pattern::ComparableRegex;

// The directives are parsed, listed and installed in this order. `Vec` marks one that may be
// repeated.
list::directives! {
    /// The directives that filter a query before any directive can answer it.
    QueryFilters {
        /// The maximum size of a UDP response, in octets.
        bufsize: Option<u16>,
        /// The header flags to set or clear.
        header: Option<header::HeaderFlagChanges>,
        /// The rules that rewrite queries and answers, applied in this order.
        rewrite: Vec<rewrite::RewriteRule>,
        /// The access control rules. The first one that matches decides.
        acl: Vec<acl::AclRule>,
    }
    /// The directives that change a response before it is sent.
    ResponseFilters {
        /// The order of addresses in an answer.
        loadbalance: Option<loadbalance::LoadBalanceSettings>,
        /// Set if the `minimal` directive is present, which strips the authority and additional
        /// sections from answers.
        minimal: Option<()>,
        /// The synthesis of IPv6 addresses from IPv4 addresses.
        dns64: Option<dns64::Dns64Settings>,
        /// The server identifier returned to clients that request it.
        nsid: Option<nsid::ServerId>,
    }
    /// The directives that may answer before any local name is looked up.
    EarlyStages {
        /// The answers for `localhost` and related names.
        local: Option<local::LocalhostSettings>,
        /// `any`: answers queries of type ANY with one small record.
        any: Option<()>,
        /// The version and authors returned for CHAOS queries.
        chaos: Option<chaos::ChaosSettings>,
        /// The templates that generate answers from the query, tried in this order.
        template: Vec<template::Template>,
    }
    /// The directives that answer the queries that nothing else has answered.
    LateStages {
        /// Deliberately faulty responses, for testing clients.
        erratic: Option<erratic::ErraticSettings>,
        /// `whoami`: answers with the client's address.
        whoami: Option<()>,
    }
}
