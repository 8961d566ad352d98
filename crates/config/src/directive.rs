//! The directives: one module each, with the typed value and how it is read, and
//! the one list that has them all.
//!
//! A module's `setup` takes every occurrence of its directive in a server
//! block. It notes mistakes in the scope's sink and goes on; the value it
//! gives is used only when there were none. Its `FORM` says how the directive is
//! written, and its `note`, where queries meet it, what it does.

pub(crate) mod acl;
pub(crate) mod any;
pub(crate) mod auto;
pub(crate) mod bind;
pub(crate) mod bufsize;
pub(crate) mod cache;
pub(crate) mod cancel;
pub(crate) mod chaos;
pub(crate) mod console;
pub(crate) mod debug;
pub(crate) mod dns64;
pub(crate) mod dnssec;
pub(crate) mod dnstap;
pub(crate) mod docker_cluster;
pub(crate) mod erratic;
pub(crate) mod errors;
pub(crate) mod fallthrough;
pub(crate) mod file;
pub(crate) mod forward;
pub(crate) mod header;
pub(crate) mod health;
pub(crate) mod hosts;
pub(crate) mod https;
pub(crate) mod k8s_gateway;
pub(crate) mod loadbalance;
pub(crate) mod local;
pub(crate) mod log;
pub(crate) mod loop_detection;
pub(crate) mod metadata;
pub(crate) mod minimal;
pub(crate) mod multisocket;
pub(crate) mod nsid;
pub(crate) mod pool;
pub(crate) mod prometheus;
pub(crate) mod proxyproto;
pub(crate) mod publish;
pub(crate) mod quic;
pub(crate) mod ready;
pub(crate) mod reload;
pub(crate) mod rewrite;
pub(crate) mod root;
pub(crate) mod rrl;
pub(crate) mod secondary;
pub(crate) mod template;
pub(crate) mod timeouts;
pub(crate) mod tls;
pub(crate) mod traefik_externals;
pub(crate) mod transfer;
pub(crate) mod tsig;
pub(crate) mod unknown_action;
pub(crate) mod view;
pub(crate) mod wan_address;
pub(crate) mod whoami;
pub(crate) mod zone;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Name;
use portolan_target::PoolDefinition;

use crate::form::DirectiveForm;
use crate::key::ServerBlockKey;
use crate::position::Located;
use crate::position::SourcePosition;
use crate::scope::BlockSetup;

use acl::Acl;
use auto::ZoneDirectory;
use bind::Bind;
use cache::CacheSettings;
use chaos::ChaosSettings;
use console::ConsoleSettings;
use dns64::Dns64;
use dnssec::Dnssec;
use dnstap::Dnstap;
use docker_cluster::DockerCluster;
use erratic::ErraticSettings;
use errors::ErrorLog;
use file::ZoneFile;
use forward::ForwardStanza;
use header::HeaderChanges;
use health::HealthSettings;
use hosts::Hosts;
use https::HttpsLimits;
use k8s_gateway::K8sGateway;
use loadbalance::LoadBalance;
use local::LocalhostSettings;
use log::LogRule;
use multisocket::Multisocket;
use prometheus::Prometheus;
use proxyproto::ProxyProto;
use publish::Publish;
use quic::Quic;
use ready::Ready;
use reload::Reload;
use rewrite::Rewrite;
use rrl::Rrl;
use secondary::SecondaryZones;
use template::Template;
use timeouts::Timeouts;
use tls::Tls;
use traefik_externals::TraefikExternals;
use transfer::Transfer;
use tsig::Tsig;
use view::View;
use wan_address::WanAddress;
use zone::SynthesizedZone;

/// What a directive does for queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirectiveRole {
    /// Nothing: it is about the listener or the process.
    Setting,
    /// It sees queries on their way in, or responses on their way out.
    Around,
    /// It answers what it can before any local name is looked up.
    First,
    /// It answers from a table, a cache or upstreams: [`crate::stage`] knows each.
    Fixed,
    /// It answers what nobody else has.
    Last,
}

/// An occurrence of a directive in a server block.
pub(crate) struct DirectiveOccurrence<'b> {
    /// The name of the directive.
    pub(crate) name: &'static str,
    /// What it does for queries.
    pub(crate) role: DirectiveRole,
    /// Where it is written.
    pub(crate) position: &'b SourcePosition,
    /// What it does here; empty where that depends on other directives.
    pub(crate) note: String,
}

/// Makes of one list of directives the fields of a server block, their forms, the call
/// of each `setup`, and what the block is said to do.
macro_rules! directives {
    ($($(#[$doc:meta])* $module:ident: $value:ty => $role:ident,)+) => {
        /// A server block: zones and what is done with queries for them.
        ///
        /// All its zones share one set of directives.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct ServerBlock {
            /// The keys, in the order of the text. Never empty.
            pub keys: Vec<Located<ServerBlockKey>>,
            $($(#[$doc])* pub $module: $value,)+
            /// The zones that the block mentions but whose queries go to another block on all of
            /// its listeners, each with the position of that block.
            pub(crate) shadowed: BTreeMap<Name, Located<()>>,
        }

        /// How each directive is written.
        pub(crate) const FORMS: &[&DirectiveForm] = &[$(&$module::FORM),+];

        impl ServerBlock {
            /// Has each directive read its occurrences.
            pub(crate) fn read(keys: Vec<Located<ServerBlockKey>>, setup: &mut BlockSetup<'_>) -> Self {
                Self {
                    keys,
                    shadowed: BTreeMap::new(),
                    $($module: setup.run(&$module::FORM, $module::setup),)+
                }
            }

            /// The directives that are written in the block, in the order of the list.
            pub(crate) fn occurrences(&self) -> Vec<DirectiveOccurrence<'_>> {
                let mut found = Vec::new();
                $(found.extend(self.$module.iter().map(|written| DirectiveOccurrence {
                    name: $module::FORM.name(),
                    role: DirectiveRole::$role,
                    position: &written.position,
                    note: directives!(@note $role $module written),
                }));)+
                found
            }
        }
    };
    (@note Setting $module:ident $written:ident) => { String::new() };
    (@note Fixed $module:ident $written:ident) => { String::new() };
    (@note $role:ident $module:ident $written:ident) => { $module::note(&$written.value) };
}

directives! {
    // What every query passes, in this order.
    /// Which queries the block is for.
    view: Option<Located<View>> => Around,
    /// How long a client waits at most.
    cancel: Option<Located<Duration>> => Around,
    /// Signed messages.
    tsig: Option<Located<Tsig>> => Around,
    /// Most octets of a response over UDP.
    bufsize: Option<Located<u16>> => Around,
    /// Flags that are changed.
    header: Option<Located<HeaderChanges>> => Around,
    /// Questions and answers that are changed; the rules count in this order.
    rewrite: Vec<Located<Rewrite>> => Around,
    /// Who may ask what; the first rule that says something decides.
    acl: Vec<Located<Acl>> => Around,
    /// Who gets which zones.
    transfer: Vec<Located<Transfer>> => Around,
    /// Which zones are signed, and with which keys.
    dnssec: Option<Located<Dnssec>> => Around,
    /// The order of addresses in an answer.
    loadbalance: Option<Located<LoadBalance>> => Around,
    /// `minimal`: answers without their authority and additional sections.
    minimal: Option<Located<()>> => Around,
    /// IPv6 addresses made of IPv4 ones.
    dns64: Option<Located<Dns64>> => Around,
    /// The name that clients are told who ask for that of the server; `None` for that of
    /// the host.
    nsid: Option<Located<Option<String>>> => Around,
    /// Rules for logging queries; the first with the name decides.
    log: Vec<Located<LogRule>> => Around,
    /// Collectors of queries and responses.
    dnstap: Vec<Located<Dnstap>> => Around,
    /// Logging of failed queries.
    errors: Option<Located<ErrorLog>> => Around,
    /// The metrics endpoint.
    prometheus: Option<Located<Prometheus>> => Around,

    // What answers, in this order.
    /// Names of this very host.
    local: Option<Located<LocalhostSettings>> => First,
    /// `any`: one small record for questions of type ANY.
    any: Option<Located<()>> => First,
    /// What the server says of itself.
    chaos: Option<Located<ChaosSettings>> => First,
    /// Answers that are computed from the question; tried in this order.
    template: Vec<Located<Template>> => First,
    /// Names from hosts files.
    hosts: Option<Located<Hosts>> => Fixed,
    /// Names with the addresses that pass health checks.
    pool: Vec<Located<Arc<PoolDefinition>>> => Fixed,
    /// Names from Kubernetes; asked in this order.
    k8s_gateway: Vec<Located<K8sGateway>> => Fixed,
    /// Zone files; of several for a zone the first counts.
    file: Vec<Located<ZoneFile>> => Fixed,
    /// Directories of zone files.
    auto: Vec<Located<ZoneDirectory>> => Fixed,
    /// Zones made of the names known here.
    zone: Vec<Located<SynthesizedZone>> => Fixed,
    /// Zones that are copied from other servers.
    secondary: Vec<Located<SecondaryZones>> => Fixed,
    /// Names from containers.
    docker_cluster: Option<Located<DockerCluster>> => Fixed,
    /// Names from Traefik's files.
    traefik_externals: Option<Located<TraefikExternals>> => Fixed,
    /// The cache of forwarded answers.
    cache: Option<Located<CacheSettings>> => Fixed,
    /// Forwarding; tried in this order.
    forward: Vec<Located<ForwardStanza>> => Fixed,
    /// Bad answers, for tests.
    erratic: Option<Located<ErraticSettings>> => Last,
    /// `whoami`: answers with the client's address.
    whoami: Option<Located<()>> => Last,

    // What is about the listener or the process.
    /// Addresses to listen on; empty for every local address.
    bind: Vec<Located<Bind>> => Setting,
    /// The pages and the API.
    console: Option<Located<ConsoleSettings>> => Setting,
    /// `debug`: log messages of the debug level.
    debug: Option<Located<()>> => Setting,
    /// The health endpoint.
    health: Option<Located<HealthSettings>> => Setting,
    /// `loop`: accepted; forwarding loops are detected anyway.
    loop_detection: Option<Located<()>> => Setting,
    /// `metadata`: accepted; what there is to know is known anyway.
    metadata: Option<Located<()>> => Setting,
    /// Names for other DNS servers.
    publish: Vec<Located<Publish>> => Setting,
    /// The UDP sockets of each address.
    multisocket: Option<Located<Multisocket>> => Setting,
    /// The readiness endpoint.
    ready: Option<Located<Ready>> => Setting,
    /// Where relative paths begin.
    root: Option<Located<PathBuf>> => Setting,
    /// Reading the configuration again.
    reload: Option<Located<Reload>> => Setting,
    /// How long TCP connections may take.
    timeouts: Option<Located<Timeouts>> => Setting,
    /// Bounds on DNS over HTTPS.
    https: Option<Located<HttpsLimits>> => Setting,
    /// Bounds on DNS over QUIC.
    quic: Option<Located<Quic>> => Setting,
    /// Proxies that tell who their clients are.
    proxyproto: Option<Located<ProxyProto>> => Setting,
    /// Response rate limits; the one with the closest zone applies.
    rrl: Vec<Located<Rrl>> => Setting,
    /// The certificates of encrypted listeners.
    tls: Option<Located<Tls>> => Setting,
    /// How the public address is found.
    wan_address: Option<Located<WanAddress>> => Setting,
}

/// How the directive of this name is written.
pub(crate) fn form_of(name: &str) -> Option<&'static DirectiveForm> {
    FORMS.iter().find(|form| form.name() == name).copied()
}

// === impl ServerBlock ===

impl ServerBlock {
    /// The zones of all keys.
    pub fn zones(&self) -> impl Iterator<Item = &Name> {
        self.keys.iter().flat_map(|key| &key.value.zones)
    }

    /// The `k8s_gateway` directives that answer queries.
    pub fn answering_gateways(&self) -> impl Iterator<Item = &Located<K8sGateway>> {
        self.k8s_gateway.iter().filter(|it| !it.publish_only)
    }

    /// The zones that these make: all but the root.
    pub(crate) fn gateway_zones(&self) -> impl Iterator<Item = &Name> {
        self.answering_gateways()
            .flat_map(|it| &it.zones)
            .filter(|zone| !zone.is_root())
    }

    /// Whether a `k8s_gateway` directive speaks to publishers alone.
    pub fn has_publish_only(&self) -> bool {
        self.k8s_gateway.iter().any(|it| it.publish_only)
    }

    /// The name of its view; empty if it has none.
    pub fn view_name(&self) -> &str {
        self.view.as_ref().map_or("", |view| &view.name)
    }
}
