//! Reads one file within bounds, and tells whether it is worth taking.

use std::hash::DefaultHasher;
use std::hash::Hasher as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;

use crate::paths::FileStamp;

/// A file to read, and what is known of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadRequest {
    /// Its path.
    pub(crate) path: Arc<str>,
    /// Digest of the content in effect.
    pub(crate) digest: Option<u64>,
    /// Whether the file has kept its size for so long that nobody can be in
    /// the middle of writing it.
    pub(crate) settled: bool,
    /// Whether no content at all is to be believed.
    pub(crate) may_be_empty: bool,
}

/// What reading a file gave.
#[derive(Debug)]
pub(crate) enum ReadResult {
    /// Somebody is writing it: look again soon.
    Unsettled,
    /// The content in effect.
    Unchanged(FileVersion),
    /// Another content.
    Changed {
        /// What was read.
        seen: FileVersion,
        /// The content.
        text: Vec<u8>,
    },
}

/// A content that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileVersion {
    /// Stamp of the file when it was opened.
    pub(crate) stamp: FileStamp,
    /// Digest of the content.
    pub(crate) digest: u64,
    /// Whether there is any content.
    pub(crate) has_content: bool,
    /// Whether the file was modified so recently that one more change could
    /// leave the stamp as it is.
    pub(crate) recent: bool,
}

/// Why a file was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileReadError {
    /// It cannot be opened or read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// It is longer than this many octets.
    #[error("larger than {} MiB", .0 >> 20)]
    TooLarge(u64),
}

/// Reads a file of at most `max_size` octets. `takes_parts` says whether one that ends
/// with a line is taken while more may follow. Blocks.
pub(crate) fn read(
    request: &ReadRequest,
    max_size: u64,
    accepts_partial: bool,
) -> Result<ReadResult, FileReadError> {
    let file = portolan_text::file::open(&*request.path)?;
    let stamp = FileStamp::from_metadata(&file.metadata()?)?;
    if stamp.size > max_size {
        return Err(FileReadError::TooLarge(max_size));
    }
    let text = match portolan_text::file::read_to_limit(&file, max_size) {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
            return Err(FileReadError::TooLarge(max_size));
        }
        text => text?,
    };
    // A writer may have come and gone during the read.
    let is_short =
        (text.len() as u64) < stamp.size || FileStamp::from_metadata(&file.metadata()?)? != stamp;
    let text = portolan_text::decode(text);
    if is_half_written(&text, is_short || !accepts_partial, request) {
        return Ok(ReadResult::Unsettled);
    }
    let seen = FileVersion {
        stamp,
        digest: digest(&text),
        has_content: !text.is_empty(),
        recent: is_recent(stamp.modified),
    };
    if request.digest == Some(seen.digest) {
        return Ok(ReadResult::Unchanged(seen));
    }
    Ok(ReadResult::Changed { seen, text })
}

/// Whether a file looks as though its writer is not done. Writers fill a
/// buffer and write it out, so that what is there ends within a line.
fn is_half_written(text: &[u8], has_more: bool, request: &ReadRequest) -> bool {
    match text.last() {
        Some(&last) => !request.settled && (last != b'\n' || has_more),
        None => !request.may_be_empty,
    }
}

/// Digest that tells one content from another.
fn digest(text: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text);
    hasher.finish()
}

/// Whether a modification is as recent as the clock of a file system is
/// coarse.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
fn is_recent(modified: SystemTime) -> bool {
    let now = SystemTime::now();
    let distance = now
        .duration_since(modified)
        .unwrap_or_else(|error| error.duration());
    distance < TIMESTAMP_GRANULARITY
}

/// File systems stamp with the kernel's tick, 10 ms at worst; some round.
const TIMESTAMP_GRANULARITY: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    #[test]
    fn a_file_that_ends_within_a_line_is_accepted_once_it_has_settled() {
        let dir = TempDir::new().unwrap();
        let request = request(&dir, b"192.0.2.1 a.exam");
        assert!(matches!(
            read(&request, MAX_SIZE, true).unwrap(),
            ReadResult::Unsettled
        ));
        let settled = ReadRequest {
            settled: true,
            ..request
        };
        assert!(matches!(
            read(&settled, MAX_SIZE, true).unwrap(),
            ReadResult::Changed { .. }
        ));
    }

    #[test]
    fn a_file_that_ends_with_a_line_is_accepted_at_once() {
        let dir = TempDir::new().unwrap();
        let request = request(&dir, b"192.0.2.1 a.example.org\n");
        let ReadResult::Changed { seen, text } = read(&request, MAX_SIZE, true).unwrap() else {
            panic!("there is new content");
        };
        assert_eq!(text, b"192.0.2.1 a.example.org\n");
        assert!(seen.has_content);
        assert!(seen.recent, "it was written just now");
    }

    #[test]
    fn text_is_read_as_editors_save_it() {
        let dir = TempDir::new().unwrap();
        let utf16: Vec<u8> = "\u{feff}192.0.2.1 a\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for (saved, expected) in [
            (&utf16[..], &b"192.0.2.1 a\r\n"[..]),
            (b"\xef\xbb\xbf192.0.2.1 a\n", b"192.0.2.1 a\n"),
            (b"192.0.2.1 a\r192.0.2.2 b\r", b"192.0.2.1 a\n192.0.2.2 b\n"),
        ] {
            let ReadResult::Changed { text, .. } =
                read(&request(&dir, saved), MAX_SIZE, true).unwrap()
            else {
                panic!("it is whole");
            };
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn the_same_content_is_no_change() {
        let dir = TempDir::new().unwrap();
        let request = request(&dir, b"192.0.2.1 a.example.org\n");
        let ReadResult::Changed { seen, .. } = read(&request, MAX_SIZE, true).unwrap() else {
            panic!("there is new content");
        };
        let again = ReadRequest {
            digest: Some(seen.digest),
            ..request
        };
        assert!(matches!(
            read(&again, MAX_SIZE, true).unwrap(),
            ReadResult::Unchanged(_)
        ));
    }

    #[test]
    fn an_empty_file_is_accepted_only_if_it_may_be_empty() {
        let dir = TempDir::new().unwrap();
        let mut request = request(&dir, b"");
        request.settled = true;
        assert!(matches!(
            read(&request, MAX_SIZE, true).unwrap(),
            ReadResult::Unsettled
        ));
        request.may_be_empty = true;
        assert!(matches!(
            read(&request, MAX_SIZE, true).unwrap(),
            ReadResult::Changed { .. }
        ));
    }

    #[test]
    fn a_file_beyond_the_bound_is_refused() {
        let dir = TempDir::new().unwrap();
        let request = request(&dir, b"");
        let file = fs::OpenOptions::new()
            .write(true)
            .open(&*request.path)
            .unwrap();
        file.set_len(MAX_SIZE + 1).unwrap();
        let error = read(&request, MAX_SIZE, true).unwrap_err();
        assert_eq!(error.to_string(), "larger than 1 MiB");
    }

    #[test]
    fn an_old_file_is_not_recent() {
        let dir = TempDir::new().unwrap();
        let request = request(&dir, b"\n");
        let file = fs::OpenOptions::new()
            .write(true)
            .open(&*request.path)
            .unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let ReadResult::Changed { seen, .. } = read(&request, MAX_SIZE, true).unwrap() else {
            panic!("there is new content");
        };
        assert!(!seen.recent);
    }

    /// Writes a file and orders it read, as one that has just changed.
    fn request(dir: &TempDir, text: &[u8]) -> ReadRequest {
        let path = dir.path().join("hosts");
        fs::write(&path, text).unwrap();
        ReadRequest {
            path: path.to_str().unwrap().into(),
            digest: None,
            settled: false,
            may_be_empty: false,
        }
    }

    /// The bound in these tests.
    const MAX_SIZE: u64 = 1 << 20;
}
