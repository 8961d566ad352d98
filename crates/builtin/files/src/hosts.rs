//! Hosts files: the parser, and the task that monitors the files of one `hosts` directive.

pub mod directive;
mod entries;
mod lines;
mod memory;
mod metrics;
mod parse;
mod report;
mod source;
mod task;
mod words;

pub use directive::HostsFileConfig;
pub use lines::{HostsLineMatch, lines_with};
pub use metrics::HostsMetrics;
pub use parse::{MAX_NAMES_PER_LINE, MAX_NAMES_PER_POINTER};
pub use task::HostsTask;
pub use words::HOSTS_FILE;

/// The maximum size of a hosts file, in bytes.
pub const MAX_FILE_SIZE: u64 = 64 << 20;

/// The maximum number of files read from one directory or pattern. The first ones by name are used.
pub const MAX_FILES: usize = 4096;
