//! The list of the plugins that the program contains. No other crate depends on them.
//!
//! The tests of the configuration language are here too, because they cover all directives.

#![forbid(unsafe_code)]

use portolan_cli::PluginDefinition;

/// The plugins. Where several act at the same point, such as in an explanation, they do so in this
/// order.
pub static PLUGINS: &[PluginDefinition] = &[
    portolan_dnstap::DEFINITION,
    portolan_querylog::DEFINITION,
    portolan_etcd::DEFINITION,
    portolan_dynupdate::DEFINITION,
    portolan_blocklist::DEFINITION,
    portolan_import::DEFINITION,
    portolan_publish::DEFINITION,
    portolan_adguard_api::DEFINITION,
];
