//! What a directive asks for.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Name;
use portolan_zone::MAX_OCTETS;

use crate::paths::DirectoryMode;
use crate::paths::FileSelection;
use crate::target::MonitorConfig;
use crate::zones::MAX_FILES;

/// The zone files of one directive.
#[derive(Clone, Debug)]
pub struct ZoneFileConfig {
    /// The directive, for logs.
    pub plugin: &'static str,
    /// The file or the directory.
    pub path: String,
    /// Which zones are in it.
    pub naming: ZoneNaming,
    /// How often to look even if no change is reported. `None` looks once.
    pub reload: Option<Duration>,
}

/// Which zones are in the files that a path stands for.
#[derive(Clone)]
pub enum ZoneNaming {
    /// The path is that of a file, which has these.
    Fixed(Vec<Name>),
    /// The path is that of a directory. The name of a file tells its zone, if it has one.
    ByFile(Arc<ZoneForFileName>),
}

/// Tells the zone of a file by its name.
pub type ZoneForFileName = dyn Fn(&str) -> Option<Name> + Send + Sync;

// === impl Config ===

impl ZoneFileConfig {
    /// What is followed.
    pub(super) fn target(&self) -> MonitorConfig {
        MonitorConfig {
            plugin: self.plugin,
            kind: "zone file",
            missing: "Zone file does not exist",
            paths: vec![self.path.clone()],
            optional: &[],
            selection: FileSelection {
                extensions: &[],
                excluded: &[],
                max_files: MAX_FILES,
                directories: match self.naming {
                    ZoneNaming::Fixed(_) => DirectoryMode::Refused,
                    ZoneNaming::ByFile(_) => DirectoryMode::Tree,
                },
            },
            max_size: MAX_OCTETS as u64,
            size_remedy: "Split the zone into several zones.",
            reload: self.reload,
            notify: true,
            accepts_partial: false,
        }
    }

    /// The zones of a file that is followed. One that others include has none.
    pub(super) fn zones_of(&self, file: &str) -> Vec<Name> {
        match &self.naming {
            ZoneNaming::Fixed(zones) if file == self.path => zones.clone(),
            ZoneNaming::Fixed(_) => Vec::new(),
            ZoneNaming::ByFile(zone_of) => {
                let path = Path::new(file);
                let name = path.file_name().and_then(|name| name.to_str());
                let name = name.filter(|_| path.starts_with(&self.path));
                name.and_then(|name| zone_of(name)).into_iter().collect()
            }
        }
    }
}

// === impl Naming ===

impl fmt::Debug for ZoneNaming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(zones) => f.debug_tuple("Fixed").field(zones).finish(),
            Self::ByFile(_) => f.write_str("ByFile"),
        }
    }
}
