//! Tells a database that was deleted from one that never existed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock::unix_time;
use portolan_state::{RecoveryFile, StateDirectory, StoredNotice};

use crate::PLUGIN;

/// The paths of the databases that this server has opened in any run. All methods block.
#[derive(Debug)]
pub(super) struct KnownDatabases {
    file: RecoveryFile<BTreeSet<PathBuf>>,
    notice: StoredNotice,
}

const DATABASE_DELETED: ProblemKind = ProblemKind::warning("dynupdate_database_deleted");

impl KnownDatabases {
    pub(super) fn new(directory: &StateDirectory) -> Self {
        Self {
            file: RecoveryFile::new(directory, "databases"),
            notice: StoredNotice::new(directory, "database-deleted", |date| {
                let title = format!("The database of a dynamic zone was missing at {date}.");
                let remedy = "Restore a backup before you make a new one. If you deleted the file, \
                              run portolan dismiss.";
                Problem::new(DATABASE_DELETED, "", title)
                    .with_plugin(PLUGIN)
                    .with_detail("The zone has started again, empty or from its seed file.")
                    .with_remedy(remedy)
            }),
        }
    }

    /// Raises the notice if a database that does not exist has been opened before.
    pub(super) fn report_if_deleted(&self, path: &Path) {
        if self.file.read().is_some_and(|known| known.contains(path)) {
            self.notice.raise(unix_time());
        }
    }

    pub(super) fn add(&self, path: &Path) {
        let mut known = self.file.read().unwrap_or_default();
        if known.insert(path.to_owned()) {
            // Without the file, a deletion only goes unreported.
            drop(self.file.write(&known));
        }
    }
}
