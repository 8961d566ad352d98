//! The file in which dynamic records are stored.
//!
//! It is a `redb` database with three tables. `format` holds the version of the format under the
//! key `version`, `serials` holds the serial of each zone, and `names` holds the RRsets of each
//! zone and name in the form of [`super::format`]. Names in keys are in wire form.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use portolan_proto::Name;
use redb::{Builder, Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};

use super::format::{decode_rrsets, encode_rrsets};
use crate::records::ZoneChange;

/// An open database. Other processes cannot open the file meanwhile.
#[derive(Debug)]
pub(super) struct RecordDatabase(Database);

/// The reason why the database cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum DatabaseError {
    #[error("the file is damaged ({0})")]
    Damaged(String),
    #[error(
        "the file has format version {0}, and this release reads only version {FORMAT_VERSION}"
    )]
    UnknownFormat(u64),
    #[error("another process has opened the file")]
    InUse,
    #[error("{0}")]
    Io(String),
}

const FORMAT_VERSION: u64 = 1;

const FORMAT: TableDefinition<'_, &str, u64> = TableDefinition::new("format");

const SERIALS: TableDefinition<'_, &[u8], u32> = TableDefinition::new("serials");

const NAMES: TableDefinition<'_, (&[u8], &[u8]), &[u8]> = TableDefinition::new("names");

/// The size of the page cache. All records are in memory anyway.
const CACHE_BYTES: usize = 512 << 10;

impl RecordDatabase {
    /// Opens the database, or creates it if there is no file. An existing file is never replaced.
    pub(super) fn open_or_create(path: &Path) -> Result<Self, DatabaseError> {
        match path.try_exists()? {
            true => Self::open(path),
            false => Self::create(path),
        }
    }

    /// Opens an existing database and verifies its checksums.
    pub(super) fn open(path: &Path) -> Result<Self, DatabaseError> {
        guarded(|| {
            let database = builder().open(path)?;
            let transaction = database.begin_read()?;
            let format = transaction.open_table(FORMAT)?;
            let version = format.get("version")?;
            match version.map(|version| version.value()) {
                Some(FORMAT_VERSION) => Ok(Self(database)),
                Some(other) => Err(DatabaseError::UnknownFormat(other)),
                None => Err(damaged("it has no format version")),
            }
        })
    }

    /// Reads a whole zone.
    pub(super) fn read(&self, apex: &Name) -> Result<ZoneChange, DatabaseError> {
        guarded(|| {
            let transaction = self.0.begin_read()?;
            let serials = transaction.open_table(SERIALS)?;
            let serial = serials.get(apex.as_wire())?;
            let mut zone = ZoneChange {
                replaces_all: true,
                serial: serial.map(|serial| serial.value()),
                ..ZoneChange::default()
            };
            // No name in wire form starts with the byte 255.
            let keys = (apex.as_wire(), &[0_u8][..])..(apex.as_wire(), &[255_u8][..]);
            let table = transaction.open_table(NAMES)?;
            for row in table.range(keys)? {
                let (key, json) = row?;
                let name = Name::from_wire(key.value().1).map_err(damaged)?;
                let sets = decode_rrsets(json.value());
                let sets = sets.map_err(|cause| damaged(format!("{name}: {cause}")))?;
                zone.names.insert(name, sets);
            }
            Ok(zone)
        })
    }

    /// Writes the listed names and the serial atomically, and returns once they are on the disk.
    /// After an error, the database must be opened again.
    pub(super) fn commit(&self, apex: &Name, change: &ZoneChange) -> Result<(), DatabaseError> {
        guarded(|| {
            let mut transaction = self.0.begin_write()?;
            // Otherwise, recovery would mistake a damaged last commit for an interrupted write,
            // and silently roll back to the previous commit.
            transaction.set_two_phase_commit(true);
            let mut names = transaction.open_table(NAMES)?;
            for (name, sets) in &change.names {
                let key = (apex.as_wire(), name.as_wire());
                if sets.is_empty() {
                    names.remove(key)?;
                } else {
                    names.insert(key, encode_rrsets(sets).as_slice())?;
                }
            }
            drop(names);
            if let Some(serial) = change.serial {
                let mut serials = transaction.open_table(SERIALS)?;
                serials.insert(apex.as_wire(), serial)?;
            }
            Ok(transaction.commit()?)
        })
    }

    /// Creates an empty database under a temporary name and then renames it, so that a crash or a
    /// full disk cannot leave a file that looks damaged.
    fn create(path: &Path) -> Result<Self, DatabaseError> {
        let temporary = path.with_added_extension("new");
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        options.open(&temporary)?;
        let database = builder().create(&temporary)?;
        let mut transaction = database.begin_write()?;
        transaction.set_two_phase_commit(true);
        transaction.open_table(SERIALS)?;
        transaction.open_table(NAMES)?;
        transaction
            .open_table(FORMAT)?
            .insert("version", FORMAT_VERSION)?;
        transaction.commit()?;
        fs::rename(&temporary, path)?;
        if let Some(directory) = path.parent() {
            File::open(directory)?.sync_all()?;
        }
        Ok(Self(database))
    }
}

impl<E: Into<redb::Error>> From<E> for DatabaseError {
    fn from(error: E) -> Self {
        use io::ErrorKind::{InvalidData, UnexpectedEof};
        match error.into() {
            redb::Error::DatabaseAlreadyOpen => Self::InUse,
            redb::Error::Io(error) if matches!(error.kind(), InvalidData | UnexpectedEof) => {
                damaged(error)
            }
            redb::Error::Io(error) => Self::Io(error.to_string()),
            redb::Error::Corrupted(cause) => Self::Damaged(cause),
            error @ (redb::Error::TableDoesNotExist(_) | redb::Error::TableTypeMismatch(_)) => {
                damaged(error)
            }
            error => Self::Io(error.to_string()),
        }
    }
}

/// Runs `work` and reports a panic as damage. redb verifies checksums, but does not promise to
/// reject every damaged file gracefully.
fn guarded<T>(work: impl FnOnce() -> Result<T, DatabaseError>) -> Result<T, DatabaseError> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(damaged("its structure is invalid")))
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true);
    builder
}

fn damaged(cause: impl ToString) -> DatabaseError {
    DatabaseError::Damaged(cause.to_string())
}
