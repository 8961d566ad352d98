//! The last copies of zones on disk. docs/reference/directives/secondary.md has the format.

use std::fs;
use std::fs::File;
use std::io;
use std::io::BufWriter;
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::PoisonError;

use portolan_proto::Name;
use portolan_zone::InputFile;
use portolan_zone::LoadedZone;
use portolan_zone::MAX_OCTETS;
use portolan_zone::ParseError;
use portolan_zone::Zone;

/// A directory of copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneStore {
    /// The directory.
    directory: PathBuf,
}

/// A copy as it was stored.
#[derive(Debug)]
pub(crate) struct StoredZone {
    /// The zone.
    pub(crate) zone: Zone,
    /// When a primary confirmed it last, in seconds since 1970.
    pub(crate) confirmed: u64,
}

/// Why a copy cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// The system says no.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// It is none, or one of a later version.
    #[error(
        "the file is not a zone copy in format version {VERSION}: remove it, or run the release \
         that wrote it"
    )]
    UnknownFormat,
    /// Records are missing.
    #[error("the file is truncated: remove it")]
    Incomplete,
    /// A record is wrong.
    #[error("{0}")]
    Parse(#[from] ParseError),
}

// === impl Store ===

impl ZoneStore {
    /// The copies in a directory.
    pub fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    /// The file of a zone.
    pub(crate) fn path(&self, apex: &Name) -> PathBuf {
        self.directory.join(format!("{}.zone", file_name(apex)))
    }

    /// Keeps a copy in the place of the one before. Either of them is there whole, whatever
    /// happens.
    pub(crate) fn save(&self, zone: &Zone, confirmed: u64) -> io::Result<()> {
        let path = self.path(zone.apex());
        fs::create_dir_all(&self.directory)?;
        with_temporary_file(&path, |temporary| {
            write(temporary, zone, confirmed, MAX_BYTES)?;
            fs::rename(temporary, &path)
        })?;
        // The new name has to last as well.
        File::open(&self.directory)?.sync_all()
    }

    /// Notes that a primary has confirmed a copy.
    pub(crate) fn confirm(&self, apex: &Name, confirmed: u64) -> io::Result<()> {
        let file = File::options().write(true).open(self.path(apex))?;
        let at = VERSION_PREFIX.len() + VERSION.to_string().len() + 1 + CONFIRMED_PREFIX.len();
        file.write_all_at(format!("{confirmed:020}").as_bytes(), at as u64)
    }

    /// Reads the copy of a zone, if there is one.
    pub(crate) fn load(&self, apex: &Name) -> Result<Option<StoredZone>, StoreError> {
        let path = self.path(apex);
        // This removes what a crash has left behind.
        with_temporary_file(&path, |_| ());
        match portolan_text::file::read(&path, MAX_BYTES) {
            Ok(octets) => read(apex, &path, octets).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// Runs `work` with the path of the temporary file for `path`. That file exists neither before nor
/// afterwards, so a failed write does not keep the disk full.
fn with_temporary_file<T>(path: &Path, work: impl FnOnce(&Path) -> T) -> T {
    // During a reload, the old and the new configuration may save the same zone.
    static IN_USE: Mutex<()> = Mutex::new(());
    let _guard = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
    let temporary = path.with_extension("tmp");
    drop(fs::remove_file(&temporary));
    let result = work(&temporary);
    drop(fs::remove_file(&temporary));
    result
}

/// Writes a copy to a new file. One of more than `limit` bytes is an error, because it could not
/// be read again.
fn write(path: &Path, zone: &Zone, confirmed: u64, limit: u64) -> io::Result<()> {
    let mut out = BufWriter::new(File::create_new(path)?);
    write!(
        out,
        "{VERSION_PREFIX}{VERSION}\n{CONFIRMED_PREFIX}{confirmed:020}\n"
    )?;
    writeln!(out, "{RECORDS_PREFIX}{}", zone.record_count())?;
    zone.write_text(&mut out)?;
    let file = out.into_inner()?;
    if file.metadata()?.len() > limit {
        let message = format!("file too large: the limit is {} MiB", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    file.sync_all()
}

/// Reads a copy.
fn read(apex: &Name, path: &Path, octets: Vec<u8>) -> Result<StoredZone, StoreError> {
    let ((confirmed, records), record_lines) = {
        let mut lines = octets.split(|octet| *octet == b'\n');
        let mut number = |before: &str| -> Option<u64> {
            let line = std::str::from_utf8(lines.next()?).ok()?;
            line.strip_prefix(before)?.parse().ok()
        };
        let version = number(VERSION_PREFIX).filter(|version| *version == VERSION);
        version.ok_or(StoreError::UnknownFormat)?;
        let (confirmed, records) = (number(CONFIRMED_PREFIX), number(RECORDS_PREFIX));
        let header = confirmed.zip(records).ok_or(StoreError::Incomplete)?;
        (header, lines.filter(|line| !line.is_empty()).count())
    };
    // The count of records detects a cut between two lines, and this one within a line.
    if !octets.ends_with(b"\n") {
        return Err(StoreError::Incomplete);
    }
    let source = InputFile {
        name: path.to_string_lossy().into(),
        octets,
    };
    let LoadedZone { zone, warnings, .. } = Zone::read(apex, source, &mut |_, _| {
        Err("a stored copy cannot include other files".to_owned())
    })?;
    // An earlier release may have stored a record that is now left out with a warning.
    let has_all_lines = !warnings.is_empty() && record_lines as u64 == records;
    if zone.record_count() as u64 != records && !has_all_lines {
        return Err(StoreError::Incomplete);
    }
    Ok(StoredZone { zone, confirmed })
}

/// The name of a zone as one of a file: octets that are no letter, digit, hyphen or
/// underscore are written as `%` and two digits, and the root as `%2e`.
fn file_name(apex: &Name) -> String {
    let label = |label: &[u8]| -> String {
        let octets = label.iter().map(|octet| match octet {
            b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' => char::from(*octet).to_string(),
            _ => format!("%{octet:02x}"),
        });
        octets.collect()
    };
    let labels: Vec<String> = apex.labels().map(label).collect();
    match labels.is_empty() {
        true => "%2e".to_owned(),
        false => labels.join("."),
    }
}

/// The size limit of a copy, which is that of any zone file.
const MAX_BYTES: u64 = MAX_OCTETS as u64;

/// The version of the format that is written. Older ones are read for ever.
const VERSION: u64 = 1;

/// What a copy begins with.
const VERSION_PREFIX: &str = "; portolan zone copy, version ";

/// What stands before the time at which a primary confirmed it, which has 20 digits.
const CONFIRMED_PREFIX: &str = "; confirmed ";

/// What stands before the number of records.
const RECORDS_PREFIX: &str = "; records ";

#[cfg(any(test, fuzzing))]
mod fuzz;
#[cfg(test)]
mod tests;
