//! Keeps the last known items of a source across a restart, in the file `recovery/HASH.items`.
//!
//! After a power cut, a source may be away for longer than this server. Its names should not get their public
//! addresses meanwhile. `HASH` is the FNV-1a hash of the lines that identify the source, in 16 hexadecimal
//! digits. [`mod@format`] describes the content.
//!
//! The server works without the file, so a failure to read or write it raises no problem.

mod format;
#[cfg(test)]
mod tests;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hasher as _};
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io};

use fnv::FnvHasher;
use parking_lot::Mutex;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_runtime::clock::{self, TimeOfDay};
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::{SourceKind, TableLayerId};
use tokio::task::spawn_blocking;

pub(crate) use self::format::StoredItems;
use crate::Item;

/// The file with the items of one source.
#[derive(Debug)]
pub struct ItemStore {
    directory: StateDirectory,
    name: String,
    kinds: &'static [&'static SourceKind],
    layers: Vec<TableLayerId>,
    /// The hash of the content that was last written, and the modification time of the file.
    written: Option<(u64, SystemTime)>,
    opened_at: Instant,
}

/// The items from before a restart.
#[derive(Debug, Default)]
pub struct StoredCopy {
    /// The items, whose rows are not marked as held.
    pub items: Vec<Item>,
    /// The addresses that the host had, if the source has given them.
    pub host_addresses: Vec<IpAddr>,
    /// The last [day](Self::day_of) on which the items were known to be right.
    pub day: u64,
}

/// Limits the writes to a file whose content may change all the time.
#[derive(Debug, Default)]
pub struct WritePace {
    /// The time at which all quick writes are available again.
    refilled_at: Option<Instant>,
}

const EXTENSION: &str = "items";

/// The time without a write after which a file is removed.
const MAX_UNUSED_TIME: Duration = Duration::from_hours(30 * 24);

/// The time after its start for which a source removes no files.
const PRUNE_DELAY: Duration = Duration::from_hours(2);

/// The most memory that reading takes for each byte of the file.
const READ_FACTOR: usize = 8;

/// Held during a write, because a source and its successor have the same file.
static WRITING: Mutex<()> = Mutex::new(());

impl ItemStore {
    /// The age in days after which most sources no longer serve their copy.
    pub const USUAL_MAX_DAYS: u64 = 7;

    /// Creates the store of a source whose items have these `kinds` and `layers`. `identity` must
    /// distinguish the source from all others.
    pub fn new(
        directory: &StateDirectory,
        identity: &[&str],
        kinds: &'static [&'static SourceKind],
        layers: &[TableLayerId],
    ) -> Self {
        Self {
            directory: directory.clone(),
            name: hashed_file_name(&identity.join("\n"), EXTENSION),
            kinds,
            layers: layers.to_vec(),
            written: None,
            opened_at: clock::now(),
        }
    }

    /// Returns the copy, unless it is missing, damaged, older than `max_days` or too large for the memory.
    pub async fn read(&self, max_days: Option<u64>) -> Option<StoredCopy> {
        self.try_read(max_days).await.ok()?
    }

    /// Reads like [`read`](Self::read), but fails for a copy that is too large for the memory.
    pub(crate) async fn try_read(
        &self,
        max_days: Option<u64>,
    ) -> Result<Option<StoredCopy>, NotEnoughMemory> {
        let file = self.file();
        let kinds = self.kinds;
        let layers = self.layers.clone();
        let read = move || {
            let metadata = file.path().and_then(|path| path.metadata().ok());
            let size = metadata.map_or(0, |metadata| metadata.len());
            let size = usize::try_from(size).unwrap_or(usize::MAX);
            GrowthBudget::check(size.saturating_mul(READ_FACTOR))?;
            Ok(file.read().map(|stored| stored.decode(kinds, &layers)))
        };
        let copy: Option<StoredCopy> = spawn_blocking(read).await.unwrap_or(Ok(None))?;
        let today = StoredCopy::day_of(clock::time_of_day());
        Ok(copy.filter(|copy| max_days.is_none_or(|max| today.saturating_sub(copy.day) <= max)))
    }

    /// Stores the current `items`, unless the file has them already. Returns whether it had to be written.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written, or the memory is too short for that.
    pub async fn write(
        &mut self,
        items: impl Iterator<Item = Item>,
        host_addresses: &[IpAddr],
    ) -> io::Result<bool> {
        let today = StoredCopy::day_of(clock::time_of_day());
        let encoded = self.encode(items, host_addresses, today);
        self.write_encoded(encoded).await
    }

    pub(crate) fn encode(
        &self,
        items: impl Iterator<Item = Item>,
        host_addresses: &[IpAddr],
        day: u64,
    ) -> io::Result<StoredItems> {
        StoredItems::encode(items, &self.layers, host_addresses, day).map_err(io::Error::other)
    }

    pub(crate) async fn write_encoded(
        &mut self,
        items: io::Result<StoredItems>,
    ) -> io::Result<bool> {
        let file = self.file();
        let written = self.written;
        // By then, every source has read its file, and has written it again if it is in use.
        let may_prune = clock::now() >= self.opened_at + PRUNE_DELAY;
        let write = move || {
            let items = items?;
            let path = file.path().ok_or(io::ErrorKind::NotFound)?;
            let hash = hash_of(&items);
            let _writing = WRITING.lock();
            let modified = || path.metadata()?.modified();
            let is_stored = match written {
                // The time shows whether the file has been deleted or replaced since.
                Some(written) => modified().is_ok_and(|time| (hash, time) == written),
                None => file.read().is_some_and(|stored| hash_of(&stored) == hash),
            };
            if !is_stored {
                file.write(&items)?;
                if may_prune && let Some(directory) = path.parent() {
                    prune(directory, clock::time_of_day());
                }
            }
            io::Result::Ok((is_stored, (hash, modified()?)))
        };
        let (was_stored, written) = spawn_blocking(write)
            .await?
            .inspect_err(|error| tracing::debug!(%error, "cannot store the items of a source"))?;
        self.written = Some(written);
        Ok(!was_stored)
    }

    fn file(&self) -> RecoveryFile<StoredItems> {
        RecoveryFile::new(&self.directory, &self.name)
    }
}

/// Returns the name of a file in `recovery` that belongs to whatever `identity` describes.
pub fn hashed_file_name(identity: &str, extension: &str) -> String {
    let mut hasher = FnvHasher::default();
    hasher.write(identity.as_bytes());
    format!("{:016x}.{extension}", hasher.finish())
}

fn hash_of(items: &StoredItems) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(items)
}

/// Removes the files that no source has written for a long time, because the configuration has changed.
fn prune(directory: &Path, now: TimeOfDay) {
    let oldest = SystemTime::UNIX_EPOCH + now.earliest().saturating_sub(MAX_UNUSED_TIME);
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        if path.extension() == Some(EXTENSION.as_ref()) && modified.is_ok_and(|time| time < oldest)
        {
            drop(fs::remove_file(path));
        }
    }
}

impl StoredCopy {
    /// Returns the number of whole days since 1970. A clock in doubt gives the later one.
    pub fn day_of(time: TimeOfDay) -> u64 {
        time.latest().as_secs() / 86_400
    }
}

impl WritePace {
    /// The time between writes while the content keeps changing.
    pub const INTERVAL: Duration = Duration::from_mins(1);

    /// The number of writes that may follow each other more closely after a quiet time.
    const MAX_QUICK_WRITES: u32 = 10;

    /// Waits until the next write is allowed.
    pub async fn wait(&self) {
        let credit = Self::INTERVAL * Self::MAX_QUICK_WRITES;
        let debt = self.refilled_at.map_or(Duration::ZERO, |at| {
            at.saturating_duration_since(clock::now())
        });
        if debt > credit {
            tokio::time::sleep(debt - credit).await;
        }
    }

    /// Counts a write.
    pub fn note_write(&mut self) {
        let now = clock::now();
        self.refilled_at = Some(self.refilled_at.map_or(now, |at| at.max(now)) + Self::INTERVAL);
    }
}
