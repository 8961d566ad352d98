//! The handle through which the rest of the server identifies clients.

mod house;

use std::net::IpAddr;
use std::sync::Arc;

use portolan_runtime::clock::now;
use portolan_server::{ClientLookup, DnsRequest, QueryEvent, QueryLog};

use crate::configured::ConfiguredClients;
use crate::containers::{ContainerNames, HostContainers};
use crate::directive::{ClientNameRule, ClientSettings};
use crate::identity::{ClientIdentity, ClientNameSource};
use crate::name::ClientName;
use crate::origin::ClientOrigin;
use crate::snapshot::{ClientSnapshot, KnownClients};
use crate::table::summary::ClientSummary;
use crate::task::ClientDirectoryState;
use crate::tracker::{ClientSources, ClientTracker};

/// The clients of this process. Clones share their state.
///
/// Identifying a client has no side effect, so simulated queries may do it too. The directory
/// learns about real clients as one of the [`QueryLog`]s of a server block.
#[derive(Clone, Debug, Default)]
pub struct ClientDirectory(Arc<ClientDirectoryState>);

/// A client that was found by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedClient {
    /// The client. A simulated query from its address is identified as this client.
    pub identity: ClientIdentity,
    /// Whether the address is made up, because only the client's MAC address is known.
    pub is_placeholder: bool,
}

impl ClientDirectory {
    /// Creates a directory that knows only the configured names, until it is
    /// [started](Self::start).
    pub fn new(settings: &ClientSettings) -> Self {
        let directory = Self::default();
        directory.configure(settings, None);
        directory
    }

    /// Identifies the client of a query, also behind a forwarder. Does not lock or allocate.
    #[inline]
    pub fn identify(&self, request: &DnsRequest<'_>) -> ClientIdentity {
        let snapshot = self.0.snapshot.load();
        let origin = ClientOrigin::read(request.query, request.client.ip(), &snapshot.configured);
        snapshot.identify(origin)
    }

    /// Returns the lookup for which a query should wait, if it comes from a local network and `client`
    /// has no MAC address yet. Does not lock or allocate, and starts nothing.
    ///
    /// `client` is the identity on which the caller would decide. A newer one may be complete.
    pub fn mac_lookup(
        &self,
        request: &DnsRequest<'_>,
        client: &ClientIdentity,
    ) -> Option<Arc<dyn ClientLookup>> {
        let snapshot = self.0.snapshot.load();
        let sender = request.client.ip().to_canonical();
        // Behind a forwarder, the MAC address comes with the query.
        let is_needed = !snapshot.configured.is_forwarder(sender) && snapshot.may_learn_mac(client);
        is_needed.then(|| Arc::clone(&self.0) as Arc<_>)
    }

    /// Identifies the client that has an address. Does not lock or allocate.
    pub fn by_address(&self, address: IpAddr) -> ClientIdentity {
        self.0.snapshot.load().identify(ClientOrigin {
            address: address.to_canonical(),
            mac: None,
        })
    }

    /// Brings a client from an earlier query, or from another member, up to date. It takes the name
    /// that the operator has given to it since, and what is known if the device is still there.
    pub fn recognize(&self, earlier: ClientIdentity) -> ClientIdentity {
        let ClientIdentity { address, mac, .. } = earlier;
        let current = self
            .0
            .snapshot
            .load()
            .identify(ClientOrigin { address, mac });
        let holder = self.by_address(address);
        let is_reused = holder.name == current.name
            && mac.zip(holder.mac).is_some_and(|(then, now)| then != now);
        // Without a MAC address, a new name in the Corefile may stand for a new device.
        let is_traceable = mac.is_some() || earlier.name.is_none();
        let is_same_device = match current.source {
            Some(ClientNameSource::Settings) => true,
            Some(ClientNameSource::Configuration) => is_traceable,
            _ => is_traceable && !current.is_pending,
        };
        if is_same_device && !is_reused || current.name == earlier.name {
            current
        } else {
            earlier
        }
    }

    /// Finds the client with a name, at the address from which it sent its last query. Configured
    /// clients and containers are found before their first query too.
    pub fn by_name(&self, name: ClientName) -> Option<NamedClient> {
        let tracker = self.0.tracker();
        let snapshot = self.0.snapshot.load();
        let table = &tracker.table;
        let seen = snapshot
            .clients
            .values()
            .filter(|client| client.name == Some(name))
            .max_by_key(|client| {
                (
                    client.is_name_trusted,
                    table.last_query(client.address),
                    client.address.is_ipv4(),
                )
            });
        let identity = seen.copied().or_else(|| {
            let configured = snapshot.configured.sample_address(name).into_iter();
            let containers = snapshot.containers.addresses();
            configured
                .chain(containers)
                .map(|address| self.by_address(address))
                .find(|client| client.name == Some(name))
        })?;
        Some(NamedClient {
            identity,
            is_placeholder: snapshot.configured.is_placeholder(identity.address),
        })
    }

    /// Returns the clients that have sent queries or are configured, the named ones first.
    pub fn list(&self) -> Vec<ClientSummary> {
        self.0.tracker().table.summaries(now())
    }

    /// Returns an identity for each address that has been seen, for each container, and for each ID of
    /// a configured client. Those that have been seen come first.
    pub fn identities(&self) -> Vec<ClientIdentity> {
        let snapshot = self.0.snapshot.load();
        let mut seen: Vec<_> = snapshot.clients.values().copied().collect();
        seen.sort_unstable_by_key(|client| client.address);
        let others = snapshot
            .containers
            .addresses()
            .chain(snapshot.configured.sample_addresses())
            .filter(|address| !snapshot.clients.contains_key(address));
        seen.extend(others.map(|address| snapshot.identify(ClientOrigin { address, mac: None })));
        seen
    }

    /// Returns the clients with their present names, which later changes do not affect.
    pub fn known(&self) -> KnownClients {
        KnownClients(self.0.snapshot.load_full())
    }

    /// Returns whether a directive uses the directory, so that clients are being recorded.
    pub fn is_maintained(&self) -> bool {
        self.0.snapshot.load().is_maintained
    }

    /// Applies a configuration at once and keeps the known clients. Returns the task that maintains
    /// the directory, which runs until it is dropped or another configuration is applied.
    pub fn start(
        &self,
        settings: &ClientSettings,
        sources: ClientSources,
    ) -> impl Future<Output = ()> + use<> {
        let queries = sources.queries.clone();
        let generation = self.configure(settings, Some(sources));
        Arc::clone(&self.0).run(queries, generation)
    }

    /// Forgets all clients and the configuration. The caller drops the task.
    pub fn stop(&self) {
        self.configure(&ClientSettings::default(), None);
    }

    /// Announces that [`set_containers`](Self::set_containers) is about to be called. New clients
    /// are pending until then.
    pub fn expect_containers(&self) {
        self.0.tracker().table.awaits_containers = true;
    }

    /// Replaces the containers of this host's engines, of which the first takes precedence.
    pub fn set_containers(&self, engines: Vec<ContainerNames>) {
        let mut tracker = self.0.tracker();
        tracker.table.containers = HostContainers(engines.into());
        tracker.table.awaits_containers = false;
        self.0.wake.notify_one();
    }

    /// Returns the `name` lines of the `clients` directive.
    pub fn configured_names(&self) -> Vec<ClientNameRule> {
        self.0.tracker().settings.names.clone()
    }

    /// Replaces the names from the shared settings. They apply to the next query.
    pub fn set_shared_names(&self, names: Vec<ClientNameRule>) {
        let mut tracker = self.0.tracker();
        if tracker.shared_names != names {
            tracker.shared_names = names;
            self.apply_names(&mut tracker);
        }
    }

    /// Replaces the names of the clients that are in another group than the default one, or are
    /// named by a deny rule or an offline time.
    /// Where an address may belong to several clients, these take precedence.
    pub fn set_restricted(&self, names: Vec<ClientName>) {
        let mut tracker = self.0.tracker();
        let names = names.into_iter().collect();
        if tracker.table.restricted != names {
            tracker.table.restricted = names;
            self.apply_names(&mut tracker);
        }
    }

    /// Returns the tracker's new generation.
    fn configure(&self, settings: &ClientSettings, sources: Option<ClientSources>) -> u64 {
        let mut tracker = self.0.tracker();
        tracker.set_sources(sources);
        tracker.settings = settings.clone();
        self.apply_names(&mut tracker);
        tracker.generation
    }

    fn apply_names(&self, tracker: &mut ClientTracker) {
        let configured = Arc::new(ConfiguredClients::new(
            &tracker.settings,
            &tracker.shared_names,
        ));
        tracker.table.configured = Arc::clone(&configured);
        let naming = tracker.table.name_clients(now());
        self.0.snapshot.store(Arc::new(ClientSnapshot {
            configured,
            clients: naming.clients,
            roles: naming.roles,
            containers: tracker.table.containers.clone(),
            links: Arc::clone(&tracker.table.host.links),
            is_maintained: tracker.sources.is_some(),
        }));
    }
}

impl QueryLog for ClientDirectory {
    #[inline]
    fn log(&self, event: &QueryEvent<'_>) {
        let snapshot = self.0.snapshot.load();
        let origin = ClientOrigin::read(event.query, event.client.ip(), &snapshot.configured);
        if self.0.activity.record(origin) && snapshot.identify(origin).is_pending {
            self.0.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests;
