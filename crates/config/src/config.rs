//! The whole configuration, typed and checked.

use std::time::Duration;

use crate::address::ListenAddress;
use crate::directive::ServerBlock;
use crate::directive::console::ConsoleSettings;
use crate::directive::errors::ReportLevel;
use crate::directive::reload::Reload;
use crate::directive::wan_address::WanAddress;
use crate::position::Located;

/// A configuration that has no mistakes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedConfig {
    /// The server blocks, in the order of the text. Never empty.
    pub blocks: Vec<Located<ServerBlock>>,
    /// Whether and how often the file is read again. From whichever block
    /// has it; it is for the process.
    pub reload: Option<Located<Reload>>,
    /// Where the pages and the API are, and who may read them. From the last block that has
    /// it; it is for the process.
    pub console: Option<Located<ConsoleSettings>>,
    /// How the public address is found. From the first block that has it; it is for the process.
    pub wan_address: Option<Located<WanAddress>>,
    /// Where the version is told over HTTP. Default `:8081`; from
    /// `COREDNS_VERSION_PORT`.
    pub version: ListenAddress,
    /// The least severe level that is logged, from `EXTERNAL_DNS_LOG_LEVEL`.
    pub log_level: Option<ReportLevel>,
    /// How long a graceful stop may take, from `EXTERNAL_DNS_SHUTDOWN_TIMEOUT`.
    pub shutdown_timeout: Option<Duration>,
    /// SHA-512 in hexadecimal of every word, imports and environment put in,
    /// without its place: a comment or an empty line changes nothing. The
    /// secrets of clusters change it; with one, it is another in each process.
    pub digest: String,
}
