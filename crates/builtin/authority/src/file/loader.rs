//! Zone files: the task that monitors the files of one `file` or `auto` directive.
//!
//! A zone file is accepted as a whole or not at all, and its included files are monitored too. A
//! change is detected by content: the serial in the file is used if it has increased, and is raised
//! otherwise.

mod config;
mod examine;
mod read;
mod report;
mod task;
mod version;

pub(super) use self::config::{ZoneFileConfig, ZoneFileMapping};
pub use self::examine::ZoneFileDiagnostic;
pub(super) use self::examine::examine;
pub(super) use self::task::ZoneFileTask;

/// The maximum number of zone files read from one directory. The first ones by name are used.
const MAX_FILES: usize = 10_000;
