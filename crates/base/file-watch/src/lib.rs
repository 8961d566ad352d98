//! Detects and reads changed files.
//!
//! A [`FileMonitor`] follows the files, directories and patterns of a directive. It reads a file
//! when its content has changed, and reports the paths that cannot be read. A [`FileWriteWatch`]
//! follows one file for a caller that reads it itself.
//!
//! The code is split into decisions and I/O:
//!
//! - `paths` lists the files that a path currently refers to: a file, the files of a directory, or
//!   the matches of a pattern; `watch_paths` determines what to watch for changes.
//! - `state` decides, without a clock or a disk, which files to read, which vanished files to keep,
//!   and when to scan again.
//! - `read` reads one file within size limits and detects whether it is still being written.
//! - `retry` decides when a file that did not fit into the memory is tried again.
//! - `watch` wakes the task when the operating system reports a change. All tasks share the one
//!   instance in `inotify`.
//! - `follow` drives all of these for a task.
//! - `problems` describes errors of paths for the problem registry.

#![forbid(unsafe_code)]

mod blocking;
mod follow;
mod inotify;
mod mounts;
pub mod paths;
pub mod problems;
mod read;
mod retry;
mod stamp;
mod state;
mod stopped;
mod target;
mod watch;
mod watch_paths;
mod write_watch;

pub use blocking::blocking;
pub use follow::{FileMonitor, FileScanResult, LoadedFile};
pub use mounts::{Mount, is_stale_mount, read_mount_table};
pub use read::FileVersion;
pub use retry::MemoryRetry;
pub use stamp::FileStamp;
pub use state::{PathError, PathErrorKind};
pub use stopped::FileTaskError;
pub use target::{FileMonitorConfig, path_texts};
pub use write_watch::FileWriteWatch;
