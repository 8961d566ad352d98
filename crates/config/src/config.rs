//! The whole configuration, typed and checked.

use crate::address::ListenAddress;
use crate::directive::ServerBlock;
use crate::directive::console::Console;
use crate::directive::reload::Reload;
use crate::directive::wan_address::WanAddress;
use crate::position::Located;

/// A configuration that has no mistakes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The server blocks, in the order of the text. Never empty.
    pub blocks: Vec<Located<ServerBlock>>,
    /// Whether and how often the file is read again. From whichever block
    /// has it; it is for the process.
    pub reload: Option<Located<Reload>>,
    /// Where the pages and the API are, and who may read them. From the last block that has
    /// it; it is for the process.
    pub console: Option<Located<Console>>,
    /// How the public address is found. From the first block that has it; it is for the process.
    pub wan_address: Option<Located<WanAddress>>,
    /// Where the version is told over HTTP. Default `:8081`; from
    /// `COREDNS_VERSION_PORT`.
    pub version: ListenAddress,
    /// SHA-512 in hexadecimal of every word, imports and environment put in,
    /// without its place: a comment or an empty line changes nothing. The
    /// secrets of clusters change it; with one, it is another in each process.
    pub digest: String,
}
