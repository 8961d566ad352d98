//! The stores that need no other service: a database file, or only memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use portolan_memory::cgroup_limit;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_state::{DatabaseError, StateDirectory, UnusableDirectory, set_aside};
use tokio::time::{Instant, sleep};

use super::database::RecordDatabase;
use super::known::KnownDatabases;
use super::{
    CommitOutcome, StoreChanges, StoreError, StoreErrorKind, StoreFuture, StoreHistory,
    StoreProperties, StoredContent, ZoneCommit, ZoneStore, blocking,
};
use crate::records::ZoneRecords;
use crate::shared::{SharedZone, StoreLocation};
use crate::{PLUGIN, problems};

/// The store of a zone in a database file, or in memory if the server has no state directory.
pub(crate) struct EmbeddedStore {
    zone: Arc<SharedZone>,
    /// Whether the file is in the state directory because the directive names no `database`.
    is_default: bool,
    state_directory: StateDirectory,
    files: DatabaseFiles,
    /// The file, once it is open. It stays `None` for a zone in memory.
    file: Option<Arc<DatabaseFile>>,
    /// The reason why the file cannot be created yet. The zone is served, and refuses updates.
    obstacle: Option<UnusableDirectory>,
    /// The content of the seed file, if it was read before the file could be created.
    unstored_seed: Option<StoredContent>,
    /// The [number of openings](DatabaseFile::openings) of the file when the zone was last read.
    /// After another one, the file may be a restored backup, or contain a commit that failed.
    openings_at_last_read: Option<u64>,
    problems: ProblemReporter,
}

/// The database files that are in use. Zones that name the same file share it.
#[derive(Clone, Debug)]
pub(crate) struct DatabaseFiles {
    open: Arc<Mutex<BTreeMap<PathBuf, Arc<DatabaseFile>>>>,
    known: Arc<KnownDatabases>,
}

#[derive(Debug)]
struct DatabaseFile {
    path: PathBuf,
    /// The open database. An error closes it, and the next use opens it again.
    database: Mutex<Option<RecordDatabase>>,
    /// The number of times that the file has been opened again.
    openings: AtomicU64,
}

/// The interval at which a file is checked for having been deleted or replaced.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The maximum length of the part of a default file name that names the zone. Zones whose names
/// start with the same characters share a file.
const MAX_FILE_STEM: usize = 200;

/// Returns the database of a zone whose directive names none.
pub(crate) fn default_path(state_directory: &Path, apex: &Name) -> PathBuf {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    let mut stem = String::new();
    for label in apex.labels() {
        stem.extend(percent_encode(label, ESCAPED));
        stem.push('.');
    }
    stem.make_ascii_lowercase();
    stem.truncate(MAX_FILE_STEM);
    let stem = stem.trim_suffix('.');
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
            obstacle: None,
            unstored_seed: None,
            openings_at_last_read: None,
            problems: ProblemReporter::new(),
        }
    }

    /// Opens the file at `path`, unless an unusable state directory keeps it from being created.
    async fn connect(&mut self, path: PathBuf) -> Result<(), StoreError> {
        if self.is_default {
            let directory = self.state_directory.clone();
            let path = path.clone();
            if let Some(obstacle) = blocking(move || obstacle(&directory, &path)).await? {
                self.obstacle = Some(obstacle);
                return Ok(());
            }
        }
        let files = self.files.clone();
        let apex = self.zone.apex.clone();
        let seed = self.unstored_seed.clone();
        let open = move || {
            let file = files.open(path)?;
            // Reading a new file without the seed would withdraw its names for a moment.
            if let Some(seed) = seed {
                file.with("write", |database| match database.read(&apex)?.serial {
                    None => database.commit(&apex, &seed),
                    Some(_) => Ok(()),
                })?;
            }
            Ok::<_, StoreError>(file)
        };
        self.file = Some(blocking(open).await??);
        self.obstacle = None;
        self.unstored_seed = None;
        Ok(())
    }

    /// Creates the file if the state directory has been repaired, and then [reads](Self::read) it.
    async fn refresh(&mut self) -> Result<Option<StoreChanges>, StoreError> {
        if self.obstacle.is_some()
            && let StoreLocation::Database(path) = self.zone.location()
        {
            self.connect(path).await?;
        }
        self.read().await
    }

    /// Checks that the file can be used, and reads the zone if the file has been opened since.
    async fn read(&mut self) -> Result<Option<StoreChanges>, StoreError> {
        let Some(file) = self.file.clone() else {
            return Ok(None);
        };
        let apex = self.zone.apex.clone();
        let openings_at_last_read = self.openings_at_last_read;
        // A zone that is served already has been measured, and may only be read again after an error.
        let is_new = !*self.zone.is_loaded.borrow();
        let read = move || {
            if is_new && openings_at_last_read.is_none() {
                file.ensure_room_for(&apex)?;
            }
            file.with("open", |database| {
                database.check()?;
                let openings = Some(file.openings.load(Ordering::Relaxed));
                let records = (openings != openings_at_last_read).then(|| database.read(&apex));
                Ok((records.transpose()?, openings))
            })
        };
        let (records, openings) = blocking(read).await??;
        self.openings_at_last_read = openings;
        Ok(records.map(whole))
    }

    /// Reads the zone from a file that cannot be opened for writing, as on a read-only disk.
    async fn read_copy(&self, path: PathBuf) -> Option<StoreChanges> {
        let apex = self.zone.apex.clone();
        let read = move || match File::options().write(true).open(&path) {
            Ok(_) => None,
            Err(_) => RecordDatabase::open_copy(&path).ok()?.read(&apex).ok(),
        };
        blocking(read).await.ok()?.map(whole)
    }
}

impl ZoneStore for EmbeddedStore {
    fn properties(&self) -> StoreProperties {
        StoreProperties::LOCAL
    }

    fn open(&mut self) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(async move {
            self.state_directory.wait_for_final_user().await;
            let StoreLocation::Database(path) = self.zone.location() else {
                self.problems.raise(problems::not_stored(&self.zone.apex));
                return Ok(None);
            };
            self.connect(path.clone()).await?;
            match self.read().await {
                // `changed` reports the error.
                Err(error) => self.read_copy(path).await.map(Some).ok_or(error),
                update => update,
            }
        })
    }

    fn catch_up(&mut self, _: Instant) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(self.refresh())
    }

    fn commit(&mut self, commit: ZoneCommit) -> StoreFuture<'_, CommitOutcome> {
        Box::pin(async move {
            if let Some(UnusableDirectory { cause, remedy }) = &self.obstacle {
                let is_seed =
                    matches!(commit.content, StoredContent::Whole(_)) && !commit.is_recovery;
                if !is_seed {
                    return Err(StoreError::new(cause, remedy).with_kind(StoreErrorKind::Write));
                }
                self.unstored_seed = Some(commit.content);
            } else if let Some(file) = self.file.clone() {
                let apex = self.zone.apex.clone();
                blocking(move || file.with("write", |it| it.commit(&apex, &commit.content)))
                    .await?
                    .map_err(|error| error.with_kind(StoreErrorKind::Write))?;
            }
            Ok(CommitOutcome::Done)
        })
    }

    fn replace_damaged(&mut self) -> StoreFuture<'_, ()> {
        let file = self.file.clone();
        Box::pin(async {
            blocking(move || file.map_or(Ok(()), |file| file.replace_damaged())).await?
        })
    }

    fn changed(&mut self) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(async move {
            if self.file.is_none() && self.obstacle.is_none() {
                return std::future::pending().await;
            }
            if self.openings_at_last_read.is_some() || self.obstacle.is_some() {
                sleep(CHECK_INTERVAL).await;
            }
            self.refresh().await
        })
    }
}

/// Returns why the default database at `path` cannot be created, if it does not exist. This blocks.
fn obstacle(directory: &StateDirectory, path: &Path) -> Option<UnusableDirectory> {
    let unusable = directory.prepare(Some(PLUGIN)).err()?;
    // If there may be records in an unusable directory, starting without them would deny their names.
    let may_exist = path
        .try_exists()
        .unwrap_or_else(|error| error.kind() != ErrorKind::NotADirectory);
    (!may_exist).then_some(unusable)
}

fn whole(records: ZoneRecords) -> StoreChanges {
    StoreChanges {
        content: StoredContent::Whole(Box::new(records)),
        history: StoreHistory::Continued,
    }
}

impl DatabaseFiles {
    /// Creates the set, without opening a database. This blocks.
    pub(crate) fn new(directory: &StateDirectory) -> Self {
        Self {
            open: Arc::default(),
            known: Arc::new(KnownDatabases::new(directory)),
        }
    }

    /// Closes the files that no zone uses. This blocks.
    pub(crate) fn close_unused(&self) {
        let mut files = self.open.lock();
        files.retain(|_, file| Arc::strong_count(file) > 1);
    }

    /// Returns the shared handle of a file, which is opened on first use. Only a new handle
    /// creates a missing file, because someone may be about to put a backup in its place. This
    /// blocks.
    fn open(&self, path: PathBuf) -> Result<Arc<DatabaseFile>, StoreError> {
        let mut files = self.open.lock();
        if let Some(file) = files.get(&path) {
            return Ok(Arc::clone(file));
        }
        let is_new = matches!(path.try_exists(), Ok(false));
        if is_new {
            self.known.report_if_deleted(&path);
        }
        let database = is_new
            .then(|| RecordDatabase::open_or_create(&path))
            .transpose()
            .map_err(|error| store_error("open", &path, &error))?;
        let file = Arc::new(DatabaseFile {
            path: path.clone(),
            database: Mutex::new(database),
            openings: AtomicU64::default(),
        });
        self.known.add(&path);
        files.insert(path, Arc::clone(&file));
        Ok(file)
    }
}

impl DatabaseFile {
    /// Fails if a zone of the file does not fit into the memory limit. This blocks.
    fn ensure_room_for(&self, apex: &Name) -> Result<(), StoreError> {
        // Measuring takes nearly as long as reading.
        if cgroup_limit().is_none() {
            return Ok(());
        }
        let Some(refusal) = self.with("open", |database| database.memory_refusal(apex))? else {
            return Ok(());
        };
        let cause = format!(
            "there is not enough memory for the records in {}",
            self.path.display()
        );
        let remedy = format!(
            "The file is intact. Raise the memory limit of {} MiB. After that, you can delete records and lower it again.",
            refusal.limit_mib
        );
        Err(StoreError::new(cause, remedy))
    }

    /// Sets the file aside if it is damaged, and creates an empty one. This blocks.
    fn replace_damaged(&self) -> Result<(), StoreError> {
        let mut slot = self.database.lock();
        if slot.is_none()
            && matches!(
                RecordDatabase::open(&self.path),
                Err(DatabaseError::Damaged(_))
            )
        {
            let created = set_aside(&self.path)
                .map_err(DatabaseError::from)
                .and_then(|_| RecordDatabase::open_or_create(&self.path));
            *slot = Some(created.map_err(|error| store_error("replace", &self.path, &error))?);
            self.openings.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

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
            None => {
                self.openings.fetch_add(1, Ordering::Relaxed);
                RecordDatabase::open(&self.path).map_err(failed)?
            }
        };
        let result = work(&database).map_err(failed)?;
        *slot = Some(database);
        Ok(result)
    }
}

fn store_error(verb: &str, path: &Path, error: &DatabaseError) -> StoreError {
    let remedy = match error {
        DatabaseError::Damaged(_) => {
            "Restore a backup, with portolan restore or in the console. To go on without one, run \
             'portolan record recover ZONE --accept-loss'. Both set the file aside."
        }
        DatabaseError::UnknownFormat { .. } => {
            "Run the release that wrote the file, or a later one."
        }
        DatabaseError::InUse => "Stop the other process, or give each server its own database.",
        DatabaseError::Detached => {
            "Put the original file back. To keep the records that are served now, save them with \
             'portolan record export ZONE', name that file in the 'file' property of dynupdate, \
             move any other database away, and restart the server. Otherwise a restart serves the \
             records of the file that is there."
        }
        DatabaseError::Io(_) => {
            "Check that the disk has free space, that the directory exists, and that the server's \
             user may write to it and to the file."
        }
    };
    let kind = match error {
        DatabaseError::Damaged(_) => StoreErrorKind::Damaged,
        _ => StoreErrorKind::Other,
    };
    let cause = format!("cannot {verb} the database {}: {error}", path.display());
    StoreError::new(cause, remedy).with_kind(kind)
}
