//! The configuration of a `hosts` directive.

use std::time::Duration;

use portolan_proto::Name;
use portolan_table::LayerId;

/// The configuration of one `hosts` directive.
#[derive(Clone, Debug)]
pub struct HostsConfig {
    /// The layer of the record table that receives the rows.
    pub layer: LayerId,
    /// The files, directories and patterns to read, absolute or relative to the working directory.
    /// May be empty if there are only inline lines.
    pub paths: Vec<String>,
    /// The lines in hosts format that are written in the configuration itself.
    pub inline: Vec<InlineLine>,
    /// The zones to which names are restricted. An empty list allows every name.
    pub zones: Vec<Name>,
    /// The TTL of every row, in seconds. The default is [`DEFAULT_TTL`].
    pub ttl: u32,
    /// Whether PTR records are generated for the addresses. The default is `true`.
    pub reverse: bool,
    /// The polling interval, which applies even without change notifications. The default is
    /// [`DEFAULT_RELOAD`]. With `None`, the files are loaded only once.
    pub reload: Option<Duration>,
    /// Whether to use inotify. The default is `true`. Without it, changes are found only by
    /// polling.
    pub notify: bool,
}

/// A line in hosts format within a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlineLine {
    /// The text of the line.
    pub text: String,
    /// The line's position for messages, such as `Corefile:12`.
    pub position: String,
}

impl HostsConfig {
    /// Creates a configuration with default settings and no files, lines or zones.
    pub fn new(layer: LayerId) -> Self {
        Self {
            layer,
            paths: Vec::new(),
            inline: Vec::new(),
            zones: Vec::new(),
            ttl: DEFAULT_TTL,
            reverse: true,
            reload: Some(DEFAULT_RELOAD),
            notify: true,
        }
    }
}

/// The default TTL of hosts records, in seconds.
pub const DEFAULT_TTL: u32 = 3600;

/// The default polling interval for hosts files.
pub const DEFAULT_RELOAD: Duration = Duration::from_secs(5);
