//! The networks and host names that the configuration admits to the console and the API.

use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_admin::AdminAccessPolicy;
use portolan_admin::accounts::{Accounts, password};
use portolan_basic::acl::{AclRule, restricts};
use portolan_certificates::ServerTls;
use portolan_config::{ConsoleEndpoint, ValidatedConfig};
use portolan_corefile::position::Located;
use portolan_forward::{AllowFrom, AllowedClients, NeighborNetworks};
use portolan_host_network::interfaces;
use portolan_inspection::ActiveConfig;
use portolan_proto::Name;
use portolan_server::Server;
use portolan_state::SharedSettings;

/// The console's access rules from the active configuration. Clones share their state.
#[derive(Clone)]
pub struct ConsoleAccess {
    rules: Arc<ArcSwap<ConsoleAccessRules>>,
    /// The password, the logins and the tokens.
    pub accounts: Accounts,
}

/// The rules that decide who may read the console.
#[derive(Debug, Default)]
struct ConsoleAccessRules {
    /// Whether the console is served at any address.
    is_served: bool,
    /// The clients that may read the console.
    clients: AllowedClients,
    /// The `acl` rules of each server block. The console shows all names, so it is closed to
    /// clients that they restrict.
    acls: Vec<Vec<Located<AclRule>>>,
    /// The networks listed in `allow_from`, whose clients may read the console even if an `acl`
    /// rule restricts them.
    listed: Vec<ipnet::IpNet>,
    /// The configured addresses of the host, which a server in a container does not have itself.
    host_ips: Vec<IpAddr>,
    /// Additional host names of this server, besides its local names.
    hosts: Vec<Name>,
    tls: Option<Arc<ServerTls>>,
    /// Whether a plugin stores data whose pages need a login.
    has_private_pages: bool,
}

impl ConsoleAccess {
    /// Creates the access control, which has no rules yet.
    pub fn new(settings: SharedSettings) -> Self {
        Self {
            rules: Arc::default(),
            accounts: Accounts::new(settings),
        }
    }

    /// Replaces the rules with those of `config`.
    pub fn replace(
        &self,
        config: &ValidatedConfig,
        neighbors: NeighborNetworks,
        tls: Option<Arc<ServerTls>>,
    ) {
        let console = config.console.as_ref().map(|console| &console.value);
        let hosts = config
            .blocks
            .iter()
            .flat_map(|block| &block.name_sources)
            .filter_map(|source| source.effects().host);
        let allowed = console.and_then(|console| console.allow_from.as_ref());
        let token = console.and_then(|console| console.token.clone());
        self.accounts
            .credentials()
            .set_token(token.map(|token| token.0));
        self.rules.store(Arc::new(ConsoleAccessRules {
            is_served: match console.map(|console| &console.endpoint) {
                Some(ConsoleEndpoint::Off) => false,
                Some(ConsoleEndpoint::Address(_)) => true,
                Some(ConsoleEndpoint::Health) | None => {
                    config.blocks.iter().any(|block| block.health.is_some())
                }
            },
            clients: AllowedClients::new(allowed, neighbors),
            acls: config
                .blocks
                .iter()
                .map(|it| it.basic.acl.clone())
                .collect(),
            listed: match allowed {
                Some(AllowFrom::Local(ranges) | AllowFrom::Networks(ranges)) => ranges.clone(),
                Some(AllowFrom::Any) | None => Vec::new(),
            },
            host_ips: hosts.flat_map(|host| host.addresses.clone()).collect(),
            hosts: console.map_or_else(Vec::new, |console| console.hosts.clone()),
            tls,
            has_private_pages: config.any_plugin(|effects| effects.uses_state_directory),
        }));
    }

    /// Logs the code with which the console sets the first password, if `settings` have none.
    pub async fn log_setup_code(&self, settings: &SharedSettings) {
        if password::is_missing(settings).await {
            self.accounts.credentials().log_setup_code();
        }
    }

    pub(crate) fn has_private_pages(&self) -> bool {
        self.rules.load().has_private_pages
    }

    /// Returns the access policy for the admin endpoints. The local names in `server` are accepted
    /// as host names if they point to this host, or are the sites of a proxy that may be in front of it.
    pub fn policy(&self, server: &Arc<Server>, config: ActiveConfig) -> AdminAccessPolicy {
        let networks = self.clone();
        let names = self.clone();
        let acls = self.clone();
        let endpoints = self.clone();
        let server = Arc::clone(server);
        let rules = Arc::clone(&self.rules);
        AdminAccessPolicy {
            tls: Arc::new(move |local| {
                Some(rules.load().tls.as_ref()?.config(local, &["http/1.1"]))
            }),
            has_console: Arc::new(move || endpoints.rules.load().is_served),
            networks: Arc::new(move |client| networks.rules.load().clients.contains(client)),
            is_restricted: Arc::new(move |client| acls.rules.load().restricts(client)),
            names: Arc::new(move |name| {
                name.parse::<Name>().is_ok_and(|name| {
                    names.rules.load().is_own_host_name(&name, &server)
                        || config.load().has_site(&name, &server.table().load())
                })
            }),
            credentials: self.accounts.credentials().clone(),
        }
    }
}

impl ConsoleAccessRules {
    fn restricts(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        !self.listed.iter().any(|range| range.contains(&client))
            && self.acls.iter().any(|rules| restricts(rules, client))
    }

    /// Returns whether a name is configured for the console, or is local and points to this host.
    ///
    /// Loopback addresses are ignored, because block lists point distrusted names to them.
    fn is_own_host_name(&self, name: &Name, server: &Server) -> bool {
        if self.hosts.contains(name) {
            return true;
        }
        let mut addresses = server.table().load().addresses(name.as_wire());
        addresses.retain(|address| !address.is_loopback() && !address.is_unspecified());
        let is_own = |address: &IpAddr| addresses.contains(address);
        self.host_ips.iter().any(is_own)
            || interfaces().is_ok_and(|all| all.iter().any(|it| is_own(&it.address)))
    }
}
