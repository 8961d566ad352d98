//! Writing of a dnstap frame stream to a file.

use std::fs::File;
use std::io::{BufReader, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::frame::ControlFrame;

/// A dnstap output file that frames are appended to.
#[derive(Debug)]
pub(crate) struct DnstapFile {
    path: PathBuf,
    file: File,
    /// The offset just past the last complete frame, or `None` until the file has been scanned.
    end: Option<u64>,
}

impl DnstapFile {
    /// Opens or creates the file and locks it. Fails if it contains anything other than dnstap.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path)?;
        let start = ControlFrame::Start.encode();
        let mut found = Vec::new();
        let is_file = file.metadata()?.is_file();
        if is_file {
            (&file).take(start.len() as u64).read_to_end(&mut found)?;
        }
        if !is_file || !start.starts_with(&found) {
            return Err(io::Error::other(
                "the file is not a dnstap file: choose another path",
            ));
        }
        // Two writers would cut off each other's frames. Not every file system has locks.
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            return Err(io::Error::other(
                "another dnstap output is writing to the file: choose another path",
            ));
        }
        Ok(Self {
            path: path.to_owned(),
            file,
            end: None,
        })
    }

    /// Appends frames. If the file was moved away or truncated, as logrotate does, a new stream is
    /// started.
    pub(crate) fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        let is_moved = match fs::metadata(&self.path) {
            Ok(named) => named.ino() != self.file.metadata()?.ino(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        if is_moved {
            *self = Self::open(&self.path)?;
        }
        let length = self.file.metadata()?.len();
        let mut end = match self.end {
            Some(end) if end <= length => end,
            _ => self.find_end(length)?,
        };
        // Remove a trailing STOP or partial frame, because readers would stop there.
        if end < length {
            self.file.set_len(end)?;
        }
        self.end = Some(end);
        let start = if end == 0 {
            ControlFrame::Start.encode()
        } else {
            Vec::new()
        };
        for octets in [&start, frames] {
            self.file.write_all(octets)?;
            end += octets.len() as u64;
        }
        self.end = Some(end);
        Ok(())
    }

    /// Returns the offset just past the last complete data frame.
    fn find_end(&self, length: u64) -> io::Result<u64> {
        let mut end = ControlFrame::Start.encode().len() as u64;
        if length < end {
            return Ok(0);
        }
        let mut reader = BufReader::new(&self.file);
        io::Seek::seek(&mut reader, io::SeekFrom::Start(end))?;
        while end + 4 <= length {
            let mut size = [0; 4];
            reader.read_exact(&mut size)?;
            let size = u32::from_be_bytes(size);
            let next = end + 4 + u64::from(size);
            if size == 0 || next > length {
                break;
            }
            reader.seek_relative(size.into())?;
            end = next;
        }
        Ok(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A data frame.
    const FRAME: &[u8] = b"\0\0\0\x02hi";

    #[test]
    fn appending_resumes_after_the_last_complete_frame() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for tail in [&[][..], &ControlFrame::Stop.encode(), b"\0\0", &FRAME[..5]] {
            fs::write(&file, [&stream(1), tail].concat()).unwrap();
            DnstapFile::open(file.path()).unwrap().write(FRAME).unwrap();
            assert_eq!(fs::read(&file).unwrap(), stream(2), "{tail:?}");
        }
    }

    #[test]
    fn a_rotated_file_starts_a_new_stream() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tap");
        let mut file = DnstapFile::open(&path).unwrap();
        file.write(FRAME).unwrap();
        DnstapFile::open(&path).expect_err("one writer at a time");
        fs::rename(&path, directory.path().join("tap.1")).unwrap();
        file.write(FRAME).unwrap();
        assert_eq!(fs::read(&path).unwrap(), stream(1));
        fs::write(&path, "").unwrap();
        file.write(FRAME).unwrap();
        assert_eq!(fs::read(&path).unwrap(), stream(1));
    }

    #[test]
    fn a_file_of_another_kind_is_left_alone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "notes").unwrap();
        DnstapFile::open(file.path()).unwrap_err();
        assert_eq!(fs::read(&file).unwrap(), b"notes");
    }

    /// Builds an unterminated stream with the given number of data frames.
    fn stream(frames: usize) -> Vec<u8> {
        [ControlFrame::Start.encode(), FRAME.repeat(frames)].concat()
    }
}
