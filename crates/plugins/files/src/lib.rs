//! Loads files from disk as record changes and zones.
//!
//! A [hosts file](hosts) or a [Traefik file](traefik) becomes rows of the record table: a task
//! loads the files of one directive, monitors them, and sends the changes as
//! [`RecordChangeBatch`](portolan_table::RecordChangeBatch)es. The task knows nothing about lookups or
//! clients. A [zone file](zones) becomes a zone instead, from which queries are answered directly.
//!
//! The code that the formats share is split into decisions and I/O:
//!
//! - `paths` lists the files that a path currently refers to: a file, the files of a directory, or
//!   the matches of a pattern; `watch_paths` determines what to watch for changes.
//! - `state` decides, without a clock or a disk, which files to read, which vanished files to keep,
//!   and when to scan again.
//! - `read` reads one file within size limits and detects whether it is still being written.
//! - `watch` wakes the task when the operating system reports a change. All tasks share the one
//!   instance in `inotify`.
//! - `follow` drives all of these for a task.
//! - `problems` describes errors of paths for the problem registry.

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

pub use hosts::{HostsFileConfig, HostsMetrics, HostsTask};
pub use mounts::is_stale_mount;
pub use problems::{STALE_MOUNT, stale_mount};
pub use sink::FileTaskHandle;
pub use write_watch::FileWriteWatch;
