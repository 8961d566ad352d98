//! Reads one zone from its files. Blocks.

use std::path::Path;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_zone::{InputFile, LoadedZone, ParseError, Zone, disk};

/// The result of reading one zone from its files.
#[derive(Debug)]
pub(super) struct ZoneReadResult {
    /// The zone and a digest of its content, or the parse error.
    pub(super) result: Result<(LoadedZone, u64), ParseError>,
    /// The main file and all files that it tried to include, even missing ones.
    pub(super) files: Vec<Arc<str>>,
}

/// Reads a zone, or returns `None` if its main file cannot be read. Files whose text `known` returns are not
/// read from disk again. The zone shares its unchanged names with an `earlier` version.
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
    let main = source(file).ok()?;
    let mut files = vec![Arc::clone(file)];
    let mut include = |from: &str, path: &str| {
        let path = disk::include_path(from, path)
            .to_string_lossy()
            .into_owned();
        files.push(path.as_str().into());
        source(&path).map_err(|error| format!("{path}: {error}"))
    };
    let loaded = match earlier {
        Some(earlier) => earlier.read_again(main, &mut include),
        None => Zone::read(apex, main, &mut include),
    };
    let result = loaded.map(|loaded| {
        let digest = loaded.zone.digest();
        (loaded, digest)
    });
    Some(ZoneReadResult { result, files })
}
