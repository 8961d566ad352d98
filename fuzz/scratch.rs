//! A directory for the targets whose parsers read files.

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs, process};

/// A temporary directory for this process. `just fuzz` removes it together with its parent.
pub(crate) static DIRECTORY: LazyLock<PathBuf> = LazyLock::new(|| {
    let directory = env::temp_dir().join(format!("portolan-fuzz-{}", process::id()));
    fs::create_dir(&directory).expect("the temporary directory is writable");
    directory
});
