//! What a `traefik-externals` directive asks for.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_table::LayerId;
use tokio::sync::watch;

/// Environment variables by name.
pub type EnvVariables = BTreeMap<String, String>;

/// One `traefik-externals` directive.
#[derive(Clone, Debug)]
pub struct TraefikConfig {
    /// Layer that the rows go to.
    pub layer: LayerId,
    /// Directory of the files. It need not exist yet.
    pub directory: String,
    /// Files of variables for templates, or patterns of such; later ones beat
    /// earlier ones. They need not exist yet.
    pub env_files: Vec<String>,
    /// Variables of the process. They beat those of the files.
    pub variables: Arc<EnvVariables>,
    /// Where the names point: the addresses of Traefik's host, which may change.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
    /// Whether they are the public ones: then names exist before they are known.
    pub host_is_public: bool,
    /// TTL of every row in seconds; [`DEFAULT_TTL`].
    pub ttl: u32,
    /// How often to look at the files even if no change is reported;
    /// [`DEFAULT_RELOAD`].
    pub reload: Duration,
}

// === impl Config ===

impl TraefikConfig {
    /// A directive without variables, with addresses that do not change and the
    /// defaults otherwise.
    pub fn new(layer: LayerId, directory: String, host_ips: Vec<IpAddr>) -> Self {
        Self {
            layer,
            directory,
            env_files: Vec::new(),
            variables: Arc::default(),
            host_ips: watch::channel(host_ips).1,
            host_is_public: false,
            ttl: DEFAULT_TTL,
            reload: DEFAULT_RELOAD,
        }
    }
}

/// TTL in seconds unless the directive says another.
pub const DEFAULT_TTL: u32 = 60;

/// Interval of looking at the files.
pub const DEFAULT_RELOAD: Duration = Duration::from_secs(5);
