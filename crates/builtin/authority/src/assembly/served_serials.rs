//! Stores the last serial of each transferred zone whose serials follow the clock, so that a wrong
//! clock cannot lower or repeat it after a restart.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use parking_lot::Mutex;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_zone::is_newer;

/// The highest serial of each zone, in all server blocks and all runs.
#[derive(Debug)]
pub(crate) struct ServedSerials {
    directory: StateDirectory,
    file: RecoveryFile<BTreeMap<String, u32>>,
    state: Mutex<SerialsState>,
    reporter: ProblemReporter,
}

#[derive(Debug)]
struct SerialsState {
    by_zone: BTreeMap<String, u32>,
    is_changed: bool,
    /// Whether the last write has failed.
    has_failed: bool,
}

const SERIALS_NOT_STORED: ProblemKind = ProblemKind::warning("serials_not_stored");

impl ServedSerials {
    /// Reads the serials of earlier runs. This blocks.
    pub(crate) fn load(directory: &StateDirectory) -> Self {
        let file = RecoveryFile::new(directory, "serials");
        Self {
            directory: directory.clone(),
            state: Mutex::new(SerialsState {
                by_zone: file.read().unwrap_or_default(),
                is_changed: false,
                has_failed: false,
            }),
            file,
            reporter: ProblemReporter::new(),
        }
    }

    pub(super) fn get(&self, apex: &Name) -> Option<u32> {
        self.state.lock().by_zone.get(&apex.to_string()).copied()
    }

    /// Notes a serial that is about to be served. Call [`Self::save`] before it is.
    pub(super) fn record(&self, apex: &Name, serial: u32) {
        let zone = apex.to_string();
        let mut state = self.state.lock();
        if state
            .by_zone
            .get(&zone)
            .is_none_or(|known| is_newer(serial, *known))
        {
            state.by_zone.insert(zone, serial);
            state.is_changed = true;
        }
    }

    /// Returns whether a restart will find the serials, as far as is known.
    pub(super) fn are_kept(&self) -> bool {
        self.directory.path().is_some() && !self.state.lock().has_failed
    }

    /// Writes the serials if they have changed. This blocks.
    pub(crate) fn save(&self) {
        let mut state = self.state.lock();
        // No query is answered while the directory is held.
        if state.is_changed && !self.directory.is_held() {
            let error = self.file.write(&state.by_zone).err();
            state.is_changed = error.is_some();
            state.has_failed = error.is_some();
            // A server that has never had a place for the file goes by the clock alone.
            let failure = self.file.path().filter(|path| path.exists()).zip(error);
            self.reporter.replace(
                SERIALS_NOT_STORED,
                failure.map(|(path, error)| not_stored(&path, &error)),
            );
        }
    }
}

fn not_stored(path: &Path, error: &io::Error) -> Problem {
    let path = path.display().to_string();
    let title = format!("Cannot store the serials of the zones in {path}: {error}.");
    Problem::new(SERIALS_NOT_STORED, path, title)
        .with_detail("If the clock is behind after a restart, secondaries may miss changes.")
        .with_remedy(
            "Free space on the disk, and check that it is not read-only. The problem clears with \
             the next change to a zone.",
        )
}
