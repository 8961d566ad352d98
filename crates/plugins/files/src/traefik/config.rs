//! The configuration of a `traefik-externals` directive.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_table::LayerId;
use tokio::sync::watch;

/// Environment variables by name.
pub type EnvVariables = BTreeMap<String, String>;

/// The configuration of one `traefik-externals` directive.
#[derive(Clone, Debug)]
pub struct TraefikConfig {
    /// The layer of the record table that receives the rows.
    pub layer: LayerId,
    /// The directory of the Traefik files. It need not exist yet.
    pub directory: String,
    /// The paths or patterns of env files with variables for templates. Later files override
    /// earlier ones. They need not exist yet.
    pub env_files: Vec<String>,
    /// The environment variables of the process, which override those of the files.
    pub variables: Arc<EnvVariables>,
    /// The addresses of Traefik's host, to which all names resolve. They may change at run time.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
    /// Whether `host_ips` are the host's public addresses. If so, the names exist even before the
    /// addresses are known.
    pub host_is_public: bool,
    /// The TTL of every row, in seconds. The default is [`DEFAULT_TTL`].
    pub ttl: u32,
    /// The polling interval, which applies even without change notifications. The default is
    /// [`DEFAULT_RELOAD`].
    pub reload: Duration,
}

impl TraefikConfig {
    /// Creates a configuration with fixed addresses, no variables and default settings.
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

/// The default TTL of records from Traefik files, in seconds.
pub const DEFAULT_TTL: u32 = 60;

/// The default polling interval for Traefik files.
pub const DEFAULT_RELOAD: Duration = Duration::from_secs(5);
