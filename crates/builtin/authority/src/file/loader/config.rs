//! The configuration of a `file` or `auto` directive.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portolan_file_watch::FileMonitorConfig;
use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules};
use portolan_proto::Name;
use portolan_zone::MAX_OCTETS;

use super::MAX_FILES;

/// The configuration of the zone files of one `file` or `auto` directive.
#[derive(Clone, Debug)]
pub(crate) struct ZoneFileConfig {
    /// The name of the directive, for logs.
    pub(crate) plugin: &'static str,
    /// The path of the zone file or of the directory.
    pub(crate) path: String,
    /// The rule that maps files to zones.
    pub(crate) naming: ZoneFileMapping,
    /// The polling interval, which applies even without change notifications. With `None`, the
    /// files are read only once.
    pub(crate) reload: Option<Duration>,
}

/// The rule that determines which zones a zone file is loaded as.
#[derive(Clone)]
pub(crate) enum ZoneFileMapping {
    /// The path is a single file, which is loaded as each of these zones.
    Fixed(Vec<Name>),
    /// The path is a directory, and the zone of each file is derived from its name.
    ByFile(Arc<ZoneForFileName>),
}

/// A function that maps a file name to its zone, or to `None` if the file should be ignored.
pub(crate) type ZoneForFileName = dyn Fn(&str) -> Option<Name> + Send + Sync;

impl ZoneFileConfig {
    /// Returns the settings for the monitor of the zone files.
    pub(super) fn target(&self) -> FileMonitorConfig {
        FileMonitorConfig {
            plugin: self.plugin,
            kind: "zone file",
            missing: "Zone file does not exist",
            paths: vec![self.path.clone()],
            optional: &[],
            selection: FileSelectionRules {
                extensions: &[],
                excluded: &[],
                max_files: MAX_FILES,
                directories: match self.naming {
                    ZoneFileMapping::Fixed(_) => DirectoryScanMode::Refused,
                    ZoneFileMapping::ByFile(_) => DirectoryScanMode::Tree,
                },
            },
            max_size: MAX_OCTETS as u64,
            size_remedy: "Split the zone into several zones.",
            reload: self.reload,
            notify: true,
            accepts_partial: false,
        }
    }

    /// Returns the zones that a monitored file is loaded as. An included file has none.
    pub(super) fn zones_of(&self, file: &str) -> Vec<Name> {
        match &self.naming {
            ZoneFileMapping::Fixed(zones) if file == self.path => zones.clone(),
            ZoneFileMapping::Fixed(_) => Vec::new(),
            ZoneFileMapping::ByFile(zone_of) => {
                let path = Path::new(file);
                if !path.starts_with(&self.path) {
                    return Vec::new();
                }
                let name = path.file_name().and_then(|name| name.to_str());
                name.and_then(|name| zone_of(name)).into_iter().collect()
            }
        }
    }
}

impl fmt::Debug for ZoneFileMapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(zones) => f.debug_tuple("Fixed").field(zones).finish(),
            Self::ByFile(_) => f.write_str("ByFile"),
        }
    }
}
