//! Zone files: the task that follows those of one `file` or `auto` directive.
//!
//! A zone file is taken whole or not at all, and what it includes is followed as well.
//! What a change leads to is decided by its content: the serial of the file counts if it
//! rose, and is raised if it did not.

mod config;
mod examine;
mod read;
mod report;
mod task;
mod version;

pub use config::ZoneFileConfig;
pub use config::ZoneForFileName;
pub use config::ZoneNaming;
pub use examine::ZoneFileFinding;
pub use examine::examine;
pub use task::ZoneFileTask;

/// Zone files that one directory stands for at most; the first by name.
pub const MAX_FILES: usize = 10_000;
