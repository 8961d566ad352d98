//! Files on disk to record changes, and to zones.
//!
//! A [hosts file](hosts) and a [file of Traefik's](traefik) become rows of the
//! record table: a task loads the files of one directive, follows them for as
//! long as it runs, and sends what changed as
//! [`Batch`](portolan_table::Batch)es. It does not know the table's lookup, the
//! Corefile or who asks. A [zone file](zones) becomes a zone instead, which queries
//! are answered from as it is.
//!
//! What the formats have in common is apart from them, and the decisions are
//! apart from the work:
//!
//! - `paths` lists what a path stands for now: a file, a directory's files, a
//!   pattern's matches; `points` says which places to watch to hear of a change.
//! - `state` decides, without a clock or a disk, which file to read, what to
//!   keep although it is gone, and when to look again.
//! - `read` reads one file within bounds and tells a finished file from one
//!   that is still being written.
//! - `watch` wakes the task when the operating system reports a change. All tasks share the
//!   one instance in `inotify`.
//! - `follow` drives all of it for a task.
//! - `problems` describes what is wrong with a path, for the problem registry.

#![forbid(unsafe_code)]

mod blocking;
#[cfg(test)]
mod fixture;
mod follow;
pub mod hosts;
mod inotify;
mod mounts;
mod paths;
mod problems;
mod read;
mod sink;
mod state;
mod stopped;
mod target;
pub mod traefik;
mod watch;
mod watch_paths;
mod write_watch;
pub mod zones;

pub use hosts::HostsConfig;
pub use hosts::HostsMetrics;
pub use hosts::HostsTask;
pub use hosts::InlineLine;
pub use mounts::is_stale_mount;
pub use problems::{STALE_MOUNT, stale_mount};
pub use sink::FileTaskHandle;
pub use write_watch::WriteWatch;
