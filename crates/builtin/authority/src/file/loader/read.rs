//! Reads one zone from its files. Blocks.

use std::io;
use std::path::Path;
use std::sync::Arc;

use portolan_memory::NotEnoughMemory;
use portolan_proto::Name;
use portolan_text::DecodeError;
use portolan_zone::{InputFile, LoadedZone, ParseError, ParseErrorKind, Zone, disk};

/// The result of reading one zone from its files.
#[derive(Debug)]
pub(super) struct ZoneReadResult {
    /// The zone and a digest of its content, or the parse error.
    pub(super) result: Result<(LoadedZone, u64), ParseError>,
    /// The main file and all files that it tried to include, even missing ones.
    pub(super) files: Vec<Arc<str>>,
}

/// Reads a zone, or returns `None` if its main file cannot be read. Files whose text `known` returns are not
/// read from disk again. The zone shares its unchanged names with an `earlier` version. Any lack of memory
/// is returned as [`ParseErrorKind::Memory`].
pub(super) fn read(
    apex: &Name,
    file: &Arc<str>,
    earlier: Option<&Zone>,
    mut known: impl FnMut(&str) -> Option<Vec<u8>>,
) -> Option<ZoneReadResult> {
    let mut source = |name: &str| match known(name) {
        Some(octets) => Ok(InputFile {
            name: name.into(),
            octets,
        }),
        None => disk::open(Path::new(name)),
    };
    let mut files = vec![Arc::clone(file)];
    let main = match source(file) {
        Ok(main) => main,
        Err(error) => {
            let result = Err(ParseError {
                file: Arc::clone(file),
                position: None,
                kind: ParseErrorKind::Memory(memory_refusal(&error)?),
            });
            return Some(ZoneReadResult { result, files });
        }
    };
    let mut include_refusal = None;
    let mut include = |from: &str, path: &str| {
        let path = disk::include_path(from, path)
            .to_string_lossy()
            .into_owned();
        files.push(path.as_str().into());
        source(&path).map_err(|error| {
            include_refusal = memory_refusal(&error);
            format!("{path}: {error}")
        })
    };
    let loaded = match earlier {
        Some(earlier) => earlier.read_again(main, &mut include),
        None => Zone::read(apex, main, &mut include),
    };
    let result = match loaded {
        Ok(loaded) => {
            let digest = loaded.zone.digest();
            Ok((loaded, digest))
        }
        Err(mut error) => {
            let refusal = match error.kind {
                ParseErrorKind::Encoding(DecodeError::Memory(refusal)) => Some(refusal),
                _ => include_refusal,
            };
            if let Some(refusal) = refusal {
                error.kind = ParseErrorKind::Memory(refusal);
            }
            Err(error)
        }
    };
    Some(ZoneReadResult { result, files })
}

fn memory_refusal(error: &io::Error) -> Option<NotEnoughMemory> {
    error.get_ref()?.downcast_ref().copied()
}
