//! The complete configuration, typed and validated.

use std::time::Duration;

use portolan_clients::ClientSettings;
use portolan_corefile::address::ListenAddress;
use portolan_corefile::position::Located;
use portolan_dynupdate::directive::StoreSettings;
use portolan_querylog::directive::{HistorySettings, HistoryStorage};
use portolan_wan::directive::WanAddressConfig;

use crate::directive::ServerBlock;
use crate::directive::console::ConsoleSettings;
use crate::directive::errors::ConfiguredLogLevel;
use crate::directive::reload::ReloadSettings;

/// A complete configuration that has passed validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedConfig {
    /// The server blocks, in file order. Never empty.
    pub blocks: Vec<Located<ServerBlock>>,
    /// The settings for reloading the configuration file automatically, or `None` without a
    /// `reload` directive. They apply to the whole process, whichever block has the directive.
    pub reload: Option<Located<ReloadSettings>>,
    /// The names of clients. Process-wide, from the first block that has the directive.
    pub clients: Option<Located<ClientSettings>>,
    /// The address and access rules of the console and the API. Process-wide, from the last block
    /// that has the directive.
    pub console: Option<Located<ConsoleSettings>>,
    /// The settings of public address discovery. Process-wide, from the first block that has the
    /// directive.
    pub wan_address: Option<Located<WanAddressConfig>>,
    /// The settings of the query log, which all blocks share; `None` if no block has `querylog`.
    pub query_history: Option<HistorySettings>,
    /// The address of the `/version` endpoint, from `COREDNS_VERSION_PORT`. Default `:8081`.
    pub version: ListenAddress,
    /// The least severe level that is logged, from `EXTERNAL_DNS_LOG_LEVEL`.
    pub log_level: Option<ConfiguredLogLevel>,
    /// The time limit for a graceful shutdown, from `EXTERNAL_DNS_SHUTDOWN_TIMEOUT`.
    pub shutdown_timeout: Option<Duration>,
    /// The hexadecimal SHA-512 of all words after expanding imports and variables. Comments and
    /// blank lines do not affect it. Secrets do, and a configuration with secrets has a different
    /// digest in each process.
    pub digest: String,
}

impl ValidatedConfig {
    /// Returns whether any directive keeps data in the state directory.
    pub fn uses_state_directory(&self) -> bool {
        let history = self.query_history.as_ref();
        let mut dynupdates = self.blocks.iter().flat_map(|block| &block.dynupdate);
        history.is_some_and(|it| it.store == HistoryStorage::StateDirectory)
            || self.blocks.iter().any(|block| !block.blocklist.is_empty())
            || dynupdates.any(|it| it.store == StoreSettings::StateDirectory)
    }
}
