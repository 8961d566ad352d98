//! The copies of what restores have replaced.
//!
//! Each is a backup file, named `before-restore-NUMBER.json`. A later one has a higher number,
//! whatever the clock says. Only further restores remove one.

use std::fs;
use std::io::{self, BufWriter, Write as _};
use std::path::{self, Path, PathBuf};

use portolan_state::FileReplacement;
use portolan_text::shell_word;

use crate::Backup;

/// The copy that one restore has made. All methods block.
#[derive(Clone, Debug)]
pub(crate) struct RestoreCopy {
    directory: PathBuf,
    number: u64,
}

const MAX_COPIES: usize = 5;

const PREFIX: &str = "before-restore-";
const SUFFIX: &str = ".json";

impl RestoreCopy {
    /// Adds a copy to `directory`, and returns once it is on the disk.
    pub(crate) fn save(directory: &Path, backup: &Backup) -> io::Result<Self> {
        let newest = list(directory)?.last().map_or(0, |copy| copy.number);
        let copy = Self {
            directory: path::absolute(directory)?,
            number: newest.saturating_add(1),
        };
        let replacement = FileReplacement::create(directory.join("before-restore.new"), 0o600)?;
        let mut writer = BufWriter::new(replacement.file());
        serde_json::to_writer_pretty(&mut writer, backup)?;
        writer.write_all(b"\n")?;
        writer.flush()?;
        drop(writer);
        replacement.commit(&copy.path())?;
        Ok(copy)
    }

    /// Removes the oldest copies in this one's directory, so that [`MAX_COPIES`] remain.
    pub(crate) fn remove_oldest(&self) {
        let copies = list(&self.directory).unwrap_or_default();
        for copy in copies.iter().rev().skip(MAX_COPIES) {
            copy.remove();
        }
    }

    /// Removes the file, if that is possible.
    pub(crate) fn remove(&self) {
        drop(fs::remove_file(self.path()));
    }

    /// Returns the sentence that says how to go back. `host` is the name of this host.
    pub(crate) fn advice(&self, host: &str) -> String {
        let path = self.path().display().to_string();
        // Only the server's user can read the file in a container, whose root may lack capabilities.
        let uid = rustix::process::geteuid().as_raw();
        format!(
            "A copy of the previous state is kept. For a container, the command needs \"docker exec \
             --user {uid} CONTAINER\" before it. To go back, run this on {host}: portolan restore {}",
            shell_word(&path)
        )
    }

    fn path(&self) -> PathBuf {
        self.directory
            .join(format!("{PREFIX}{}{SUFFIX}", self.number))
    }
}

/// Returns the copies in `directory`, oldest first.
fn list(directory: &Path) -> io::Result<Vec<RestoreCopy>> {
    let mut copies = Vec::new();
    for entry in directory.read_dir()? {
        if let Some(number) = entry?.file_name().to_str().and_then(number_in) {
            let directory = directory.to_owned();
            copies.push(RestoreCopy { directory, number });
        }
    }
    copies.sort_unstable_by_key(|copy| copy.number);
    Ok(copies)
}

fn number_in(name: &str) -> Option<u64> {
    let number = name.strip_circumfix(PREFIX, SUFFIX)?;
    number.parse().ok()
}
