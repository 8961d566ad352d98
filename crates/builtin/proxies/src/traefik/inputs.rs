//! The run-time inputs of a `traefik-externals` task.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_table::TableLayerId;
use tokio::sync::watch;

/// Environment variables by name.
pub type EnvVariables = BTreeMap<String, String>;

/// The inputs of a `traefik-externals` task that do not come from the configuration.
#[derive(Clone, Debug)]
pub struct TraefikTaskInputs {
    /// The layer of the record table that receives the rows.
    pub layer: TableLayerId,
    /// The environment variables of the process, which override those of the files.
    pub variables: Arc<EnvVariables>,
    /// The addresses of Traefik's host, to which all names resolve. They may change at run time.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
}

/// Returns the process's environment variables that are valid UTF-8.
pub fn process_variables() -> EnvVariables {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}
