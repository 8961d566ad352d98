//! The built-in directives, and the list that orders them and the places of plugins.
//!
//! A module's `setup` receives every occurrence of its directive in a server block. It records
//! errors in the scope's diagnostics and continues; its result is used only if there were none. Its
//! `FORM` describes the syntax. If the directive affects queries, its `note` describes what it
//! does.

pub(crate) mod config;
pub(crate) mod console;
pub(crate) mod debug;
pub(crate) mod errors;
pub(crate) mod health;
pub(crate) mod log;
pub(crate) mod loop_detection;
pub(crate) mod metadata;
pub(crate) mod plugin;
pub(crate) mod prometheus;
pub(crate) mod ready;
pub(crate) mod reload;
pub(crate) mod root;
mod slot;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use console::ConsoleSettings;
use errors::ErrorLogSettings;
use health::HealthSettings;
use log::QueryLoggingRule;
use portolan_authority::auto::ZoneDirectory;
use portolan_authority::dnssec::DnssecSettings;
use portolan_authority::file::ZoneFile;
use portolan_authority::secondary::SecondaryZones;
use portolan_authority::transfer::TransferSettings;
use portolan_authority::zone::SynthesizedZone;
use portolan_authority::{auto, dnssec, file, secondary, transfer, zone};
use portolan_basic::{BasicDirectives, DirectiveGroup};
use portolan_clients::{ClientSettings, directive as clients};
use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::key::ServerBlockKey;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::scope::ServerBlockSetup;
use portolan_forward::{
    AllowFrom, CacheConfig, ForwardConfig, cache_setup as cache, forward_setup as forward,
};
use portolan_proto::Name;
use portolan_server::bind::BindDirective;
use portolan_server::https::HttpsLimits;
use portolan_server::multisocket::SocketOptions;
use portolan_server::proxyproto::TrustedProxies;
use portolan_server::quic::QuicLimits;
use portolan_server::rrl::RateLimits;
use portolan_server::timeouts::ConnectionTimeouts;
use portolan_server::tls::TlsDirective;
use portolan_server::tsig::TsigDirective;
use portolan_server::view::ViewDirective;
use portolan_server::{
    allow_private, bind, cancel, https, multisocket, proxyproto, quic, rrl, timeouts, tls, tsig,
    view,
};
use portolan_source::ConfiguredSource;
use portolan_wan::directive as wan_address;
use portolan_wan::directive::WanAddressConfig;
use prometheus::PrometheusSettings;
use ready::ReadinessSettings;
use reload::ReloadSettings;

use self::plugin::{DirectiveDefinition, DirectivePlace, PluginDirectives};
use self::slot::{DirectiveSlot, SourceSlot};

/// The part that a directive plays in handling queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirectiveRole {
    /// The directive configures the listener or the process, and never sees queries.
    Setting,
    /// The directive sees incoming queries or outgoing responses.
    Around,
    /// The directive may answer a query before the server looks it up in its own records.
    First,
    /// The directive answers from a table, a cache or upstreams. [`crate::reachability`] describes
    /// each of these.
    Fixed,
    /// The directive answers the queries that nothing else has answered.
    Last,
}

/// An occurrence of a directive in a server block.
pub(crate) struct DirectiveOccurrence<'b> {
    pub(crate) name: &'static str,
    pub(crate) role: DirectiveRole,
    pub(crate) position: &'b SourcePosition,
    /// A description of the directive's effect, or empty if that depends on other directives.
    pub(crate) note: String,
}

/// The directives that this process knows.
pub(crate) struct DirectiveCatalog {
    /// The syntax of every directive.
    pub(crate) forms: Vec<&'static DirectiveSyntax>,
    pub(crate) plugins: Vec<&'static DirectiveDefinition>,
}

static CATALOG: OnceLock<DirectiveCatalog> = OnceLock::new();

/// Adds the directives of plugins to the language, for the rest of the process. Only the first call
/// has an effect, and only if no configuration has been loaded before.
pub fn register_directives(plugins: impl IntoIterator<Item = &'static DirectiveDefinition>) {
    CATALOG.get_or_init(|| DirectiveCatalog::new(plugins.into_iter().collect()));
}

pub(crate) fn catalog() -> &'static DirectiveCatalog {
    CATALOG.get_or_init(|| DirectiveCatalog::new(Vec::new()))
}

/// Generates, from one list of directives, the fields of a server block, the list of syntax
/// descriptions, the call of each `setup`, and the block's description. An entry `..Group` stands
/// for a group of the small directives, which `portolan_basic` lists, and an entry `+Plugins(Place)` or
/// `+Sources(Place)` for the directives of those lists.
macro_rules! directives {
    ($(
        $(#[$doc:meta])* $module:ident: $value:ty => $role:ident,
        $(..$group:ident => $group_role:ident,)?
        $(+$list:ident($place:ident) => $place_role:ident,)*
    )+) => {
        /// A server block: a set of zones and the directives that handle their queries.
        ///
        /// All its zones share the same directives.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct ServerBlock {
            /// The server block's keys (the zones and ports before its opening brace), in file
            /// order. Never empty.
            pub keys: Vec<Located<ServerBlockKey>>,
            $($(#[$doc])* pub $module: $value,)+
            /// The small directives, such as `acl` and `rewrite`.
            pub basic: BasicDirectives,
            /// The sources of local names, in the order of their list.
            pub name_sources: Vec<ConfiguredSource>,
            /// The directives of plugins.
            pub plugins: PluginDirectives,
            /// The zones that this server block mentions but never receives queries for, each with
            /// the file position of the block that receives them instead.
            pub(crate) shadowed: BTreeMap<Name, Located<()>>,
        }

        impl DirectiveCatalog {
            fn new(plugins: Vec<&'static DirectiveDefinition>) -> Self {
                let mut forms = Vec::new();
                $(
                    forms.extend([&$module::FORM]);
                    $(forms.extend(DirectiveGroup::$group.forms());)?
                    $(
                        let slot = DirectiveSlot::$list(directives!(@place $list $place));
                        forms.extend(slot.forms(&plugins));
                    )*
                )+
                Self { forms, plugins }
            }
        }

        impl ServerBlock {
            /// Builds a block by running the `setup` of every directive.
            pub(crate) fn read(
                keys: Vec<Located<ServerBlockKey>>,
                setup: &mut ServerBlockSetup<'_>,
            ) -> Self {
                let mut block = Self { keys, ..Self::default() };
                $(
                    block.$module = setup.run(&$module::FORM, $module::setup);
                    $(block.basic.read(DirectiveGroup::$group, setup);)?
                    $(
                        let slot = DirectiveSlot::$list(directives!(@place $list $place));
                        slot.read(&mut block, setup);
                    )*
                )+
                block
            }

            /// Returns the directives written in the block, in the order of the directive list.
            pub(crate) fn occurrences(&self) -> Vec<DirectiveOccurrence<'_>> {
                let mut found = Vec::new();
                $(
                    found.extend(self.$module.iter().map(|written| DirectiveOccurrence {
                        name: $module::FORM.name(),
                        role: DirectiveRole::$role,
                        position: &written.position,
                        note: directives!(@note $role $module written),
                    }));
                    $(self.basic.for_each(DirectiveGroup::$group, |name, position, note| {
                        let role = DirectiveRole::$group_role;
                        found.push(DirectiveOccurrence { name, role, position, note });
                    });)?
                    $(
                        let slot = DirectiveSlot::$list(directives!(@place $list $place));
                        found.extend(slot.occurrences(self, DirectiveRole::$place_role));
                    )*
                )+
                found
            }
        }
    };
    (@place Plugins $place:ident) => { DirectivePlace::$place };
    (@place Sources $place:ident) => { SourceSlot::$place };
    (@note Setting $module:ident $written:ident) => { String::new() };
    (@note Fixed $module:ident $written:ident) => { String::new() };
    (@note $role:ident $module:ident $written:ident) => { $module::note(&$written.value) };
}

directives! {
    // The directives that every query passes through, in this order.
    /// The condition that selects the queries for this block.
    view: Option<Located<ViewDirective>> => Around,
    /// The maximum time that a client waits for a response.
    cancel: Option<Located<Duration>> => Around,
    /// The TSIG keys and the messages that must be signed.
    tsig: Option<Located<TsigDirective>> => Around,
    ..QueryFilters => Around,
    /// The zones that may be transferred, and the clients that may transfer them.
    transfer: Vec<Located<TransferSettings>> => Around,
    /// The zones to sign and their keys.
    dnssec: Option<Located<DnssecSettings>> => Around,
    ..ResponseFilters => Around,
    /// The rules for logging queries. The first one that matches the name applies.
    log: Vec<Located<QueryLoggingRule>> => Around,
    +Plugins(QueryLogs) => Around,
    /// Logging of failed queries.
    errors: Option<Located<ErrorLogSettings>> => Around,
    /// The metrics endpoint.
    prometheus: Option<Located<PrometheusSettings>> => Around,

    // The directives that answer queries, in this order.
    ..EarlyStages => First,
    +Plugins(BeforeLocalNames) => First,
    +Sources(BeforeZones) => Fixed,
    /// Zone files. If several provide the same zone, the first one wins.
    file: Vec<Located<ZoneFile>> => Fixed,
    /// Directories of zone files.
    auto: Vec<Located<ZoneDirectory>> => Fixed,
    /// The `zone` directives, which build authoritative zones from the names of containers, hosts
    /// files and other sources.
    zone: Vec<Located<SynthesizedZone>> => Fixed,
    /// Zones transferred from other servers.
    secondary: Vec<Located<SecondaryZones>> => Fixed,
    +Plugins(AfterZones) => Fixed,
    +Sources(AfterZones) => Fixed,
    +Plugins(AfterLocalNames) => Fixed,
    +Plugins(BeforeCache) => Fixed,
    /// The cache of forwarded answers.
    cache: Option<Located<CacheConfig>> => Fixed,
    /// The forwarding rules, tried in this order.
    forward: Vec<Located<ForwardConfig>> => Fixed,
    ..LateStages => Last,

    // The directives that configure the listener or the process.
    /// The clients that get private names, besides those that may use the forwarder.
    allow_private: Option<Located<AllowFrom>> => Setting,
    /// Addresses to listen on; empty for every local address.
    bind: Vec<Located<BindDirective>> => Setting,
    /// The names of clients, and the forwarders that identify their clients.
    clients: Option<Located<ClientSettings>> => Setting,
    /// The web console and the API.
    console: Option<Located<ConsoleSettings>> => Setting,
    /// `debug`: log messages of the debug level.
    debug: Option<Located<()>> => Setting,
    /// The health endpoint.
    health: Option<Located<HealthSettings>> => Setting,
    /// Set if the `loop` directive is present. It has no effect, because forwarding loops are
    /// always detected.
    loop_detection: Option<Located<()>> => Setting,
    /// Set if the `metadata` directive is present. It has no effect, because query metadata is
    /// always available.
    metadata: Option<Located<()>> => Setting,
    +Plugins(Settings) => Setting,
    /// The `multisocket` settings for the UDP sockets opened on each listen address.
    multisocket: Option<Located<SocketOptions>> => Setting,
    /// The readiness endpoint.
    ready: Option<Located<ReadinessSettings>> => Setting,
    /// The base directory of relative paths.
    root: Option<Located<PathBuf>> => Setting,
    /// Automatic reloading of the configuration.
    reload: Option<Located<ReloadSettings>> => Setting,
    /// The timeouts of TCP connections.
    timeouts: Option<Located<ConnectionTimeouts>> => Setting,
    /// Limits for DNS over HTTPS.
    https: Option<Located<HttpsLimits>> => Setting,
    /// Limits for DNS over QUIC.
    quic: Option<Located<QuicLimits>> => Setting,
    /// The proxies whose PROXY protocol headers are trusted.
    proxyproto: Option<Located<TrustedProxies>> => Setting,
    /// Response rate limits; the one with the closest zone applies.
    rrl: Vec<Located<RateLimits>> => Setting,
    /// The certificates of encrypted listeners.
    tls: Option<Located<TlsDirective>> => Setting,
    /// The settings of public address discovery.
    wan_address: Option<Located<WanAddressConfig>> => Setting,
}

/// Returns the syntax description of the directive `name`, or `None` if it is not supported.
pub(crate) fn form_of(name: &str) -> Option<&'static DirectiveSyntax> {
    static BY_NAME: LazyLock<BTreeMap<&str, &DirectiveSyntax>> = LazyLock::new(|| {
        let forms = &catalog().forms;
        forms.iter().map(|form| (form.name(), *form)).collect()
    });
    BY_NAME.get(name).copied()
}

impl ServerBlock {
    /// Iterates over the zones that the server block is declared for.
    pub fn zones(&self) -> impl Iterator<Item = &Name> {
        self.keys.iter().flat_map(|key| &key.value.zones)
    }

    /// Returns whether the block publishes names to other servers.
    pub fn publishes(&self) -> bool {
        self.plugins.any(|effects| effects.publisher.is_some())
    }

    /// Returns the name of the block's view, or an empty string if it has none.
    pub fn view_name(&self) -> &str {
        self.view.as_ref().map_or("", |view| &view.name)
    }
}
