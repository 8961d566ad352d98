//! The stores that need no other service: a database file, or only memory.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_state::{DatabaseError, StateDirectory};
use tokio::time::Instant;

use super::database::RecordDatabase;
use super::{
    CommitOutcome, StoreError, StoreFuture, StoreProperties, ZoneCommit, ZoneStore, blocking,
};
use crate::records::ZoneChange;
use crate::shared::{SharedZone, StoreLocation};
use crate::{PLUGIN, problems};

/// The store of a zone in a database file, or in memory if there is no place for a file.
pub(crate) struct EmbeddedStore {
    zone: Arc<SharedZone>,
    /// Whether the file is in the state directory because the directive names no `database`.
    is_default: bool,
    state_directory: StateDirectory,
    files: DatabaseFiles,
    /// The file, once it is open. It stays `None` for a zone in memory.
    file: Option<Arc<DatabaseFile>>,
    /// Whether the last commit failed. It may have reached the disk nevertheless.
    is_uncertain: bool,
    problems: ProblemReporter,
}

/// The database files that are in use. Zones that name the same file share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DatabaseFiles(Arc<Mutex<BTreeMap<PathBuf, Arc<DatabaseFile>>>>);

#[derive(Debug)]
struct DatabaseFile {
    path: PathBuf,
    /// The open database. An error closes it, and the next use opens it again.
    database: Mutex<Option<RecordDatabase>>,
}

/// The maximum length of the part of a default file name that names the zone. Zones whose names
/// start with the same characters share a file.
const MAX_FILE_STEM: usize = 200;

/// Returns the database of a zone whose directive names none.
pub(crate) fn default_path(state_directory: &Path, apex: &Name) -> PathBuf {
    let mut stem = String::new();
    for label in apex.labels() {
        for &byte in label {
            match byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_') {
                true => stem.push(char::from(byte)),
                false => write!(stem, "%{byte:02x}").expect("a string grows as needed"),
            }
        }
        stem.push('.');
    }
    stem.truncate(MAX_FILE_STEM);
    let stem = stem.strip_suffix('.').unwrap_or(&stem);
    let stem = if stem.is_empty() { "root" } else { stem };
    state_directory.join(PLUGIN).join(format!("{stem}.redb"))
}

impl EmbeddedStore {
    /// Creates the store for the location of `zone`, without opening it.
    pub(crate) fn new(
        zone: Arc<SharedZone>,
        is_default: bool,
        state_directory: StateDirectory,
        files: DatabaseFiles,
    ) -> Self {
        Self {
            zone,
            is_default,
            state_directory,
            files,
            file: None,
            is_uncertain: false,
            problems: ProblemReporter::new(),
        }
    }

    /// Returns the path of the database, or `None` if the records must stay in memory.
    async fn usable_path(&self) -> Option<PathBuf> {
        self.state_directory.wait_for_final_user().await;
        let StoreLocation::Database(path) = self.zone.location() else {
            return None;
        };
        if !self.is_default || self.state_directory.subdirectory(PLUGIN).await.is_some() {
            return Some(path);
        }
        // If there may be records in an unusable directory, starting without them would lose them.
        match tokio::fs::try_exists(&path).await {
            Ok(exists) => exists.then_some(path),
            Err(error) => (error.kind() != ErrorKind::NotADirectory).then_some(path),
        }
    }

    async fn read(&mut self, file: Arc<DatabaseFile>) -> Result<ZoneChange, StoreError> {
        let apex = self.zone.apex.clone();
        let zone = blocking(move || file.with("read", |it| it.read(&apex))).await??;
        self.is_uncertain = false;
        Ok(zone)
    }
}

impl ZoneStore for EmbeddedStore {
    fn properties(&self) -> StoreProperties {
        StoreProperties::LOCAL
    }

    fn open(&mut self) -> StoreFuture<'_, ZoneChange> {
        Box::pin(async move {
            let Some(path) = self.usable_path().await else {
                self.zone.set_location(StoreLocation::Memory);
                self.problems.raise(problems::not_stored(&self.zone.apex));
                return Ok(ZoneChange::default());
            };
            let files = self.files.clone();
            let file = blocking(move || files.open(path)).await??;
            self.file = Some(Arc::clone(&file));
            self.read(file).await
        })
    }

    fn catch_up(&mut self, _: Instant) -> StoreFuture<'_, Vec<ZoneChange>> {
        Box::pin(async move {
            match self.file.clone().filter(|_| self.is_uncertain) {
                Some(file) => Ok(vec![self.read(file).await?]),
                None => Ok(Vec::new()),
            }
        })
    }

    fn commit(&mut self, commit: ZoneCommit) -> StoreFuture<'_, CommitOutcome> {
        Box::pin(async move {
            if let Some(file) = self.file.clone() {
                let apex = self.zone.apex.clone();
                let write = move || file.with("write", |it| it.commit(&apex, &commit.change));
                self.is_uncertain = true;
                blocking(write).await??;
                self.is_uncertain = false;
            }
            Ok(CommitOutcome::Done)
        })
    }
}

impl DatabaseFiles {
    /// Closes the files that no zone uses. This blocks.
    pub(crate) fn close_unused(&self) {
        let mut files = self.0.lock();
        files.retain(|_, file| Arc::strong_count(file) > 1);
    }

    /// Opens or creates a file, unless it is open. This blocks.
    fn open(&self, path: PathBuf) -> Result<Arc<DatabaseFile>, StoreError> {
        let mut files = self.0.lock();
        if let Some(file) = files.get(&path) {
            return Ok(Arc::clone(file));
        }
        let database = RecordDatabase::open_or_create(&path);
        let database = database.map_err(|error| store_error("open", &path, &error))?;
        let file = Arc::new(DatabaseFile {
            path: path.clone(),
            database: Mutex::new(Some(database)),
        });
        files.insert(path, Arc::clone(&file));
        Ok(file)
    }
}

impl DatabaseFile {
    /// Runs `work` on the open database. `verb` describes it in errors. This blocks.
    fn with<T>(
        &self,
        verb: &str,
        work: impl FnOnce(&RecordDatabase) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        let failed = |error: DatabaseError| store_error(verb, &self.path, &error);
        let mut slot = self.database.lock();
        let database = match slot.take() {
            Some(database) => database,
            None if matches!(self.path.try_exists(), Ok(false)) => {
                return Err(failed(DatabaseError::Detached));
            }
            None => RecordDatabase::open(&self.path).map_err(failed)?,
        };
        let result = work(&database).map_err(failed)?;
        *slot = Some(database);
        Ok(result)
    }
}

fn store_error(verb: &str, path: &Path, error: &DatabaseError) -> StoreError {
    let remedy = match error {
        DatabaseError::Damaged(_) => {
            "Restore the file from a backup, or move it away to start without its records."
        }
        DatabaseError::UnknownFormat { .. } => {
            "Run the release that wrote the file, or a later one."
        }
        DatabaseError::InUse => "Stop the other process, or give each server its own database.",
        DatabaseError::Detached => {
            "Put the file back. Otherwise save the records with 'portolan record export ZONE', name \
             that file in the 'file' property of dynupdate, and restart the server."
        }
        DatabaseError::Io(_) => {
            "Check that the disk has free space, that the directory exists, and that the server's \
             user may write to it and to the file."
        }
    };
    let path = path.display();
    StoreError::new(
        format!("cannot {verb} the database {path}: {error}"),
        remedy,
    )
}
