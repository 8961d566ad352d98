//! Names from the files of reverse proxies: the directives `proxy-names` and `traefik-externals`.
//!
//! ```text
//! container --> layout, includes --> reader --> nginx, caddy, traefik --> decision --> items --> task
//! (the engine)  (list the files)     (parses)   (find the sites)          (the rules)  (for the inventory)
//! ```
//!
//! The search for sites does not use the disk. It works on the parsed files in a `tree::ConfigTree`, and
//! tells the reader which includes to list next.

#![forbid(unsafe_code)]

mod backend;
mod caddy;
mod container;
mod decision;
mod directive;
mod env_file;
mod environment;
mod expansion;
mod findings;
#[cfg(test)]
mod fixture;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod includes;
mod items;
mod layout;
mod listing;
mod mounts;
mod moved_mount;
mod nginx;
mod problems;
mod reader;
mod report;
mod site;
mod source;
mod store;
mod syntax_error;
mod task;
pub mod traefik;
mod tree;
mod words;

pub use directive::ProxyNames;
pub use words::PROXY_PATH;

/// The maximum number of distinct names of a directive.
const MAX_NAMES: usize = 100_000;

/// The maximum number of files that `proxy-names` reads below one path.
const MAX_FILES: usize = 25_000;

/// The maximum number of variables for which the container of a proxy is asked.
const MAX_VARIABLES: usize = 256;

/// The maximum depth of blocks and includes.
const MAX_DEPTH: usize = 32;
