//! Collects the inputs of the client table from workers, the kernel and the server's records.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_problems::ProblemReporter;
use portolan_runtime::clock::{next_tick, time_of_day};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::activity::{ClientActivity, MAX_WAITING_REPORTS};
use crate::directive::{ClientNameRule, ClientSettings};
use crate::held::{HeldQueries, HeldQuery};
use crate::identity::ClientRole;
use crate::links::HostLinks;
use crate::name::ClientName;
use crate::origin::ClientOrigin;
use crate::restricted::RestrictedDevices;
use crate::reverse::{ReverseLookups, UpstreamReverseQuery};
use crate::snapshot::ClientSnapshot;
use crate::table::address::UpstreamReverseResult;
use crate::table::naming::ClientNaming;
use crate::table::{ClientTable, HostNetworkState};
use crate::{neighbors, problems};

/// The parts of a running configuration from which clients get their names.
#[derive(Debug)]
pub struct ClientSources {
    /// The local records and the upstreams.
    pub reverse: ReverseLookups,
    /// The name of this host as a member of a cluster, which is its host name by default.
    pub node_name: String,
    /// The runtime on which queries to upstreams run.
    pub queries: Handle,
    /// Whether the server runs in a container on a bridge network, so that its default gateway is
    /// Docker's.
    pub is_in_bridged_container: bool,
}

/// The client table with the state of the work that fills it. Workers never touch it.
#[derive(Debug)]
pub(crate) struct ClientTracker {
    pub(crate) table: ClientTable,
    /// The `clients` directive.
    pub(crate) settings: ClientSettings,
    /// The names from the shared settings.
    pub(crate) shared_names: Vec<ClientNameRule>,
    /// The sources of names, or `None` while no directive needs the table.
    pub(crate) sources: Option<ClientSources>,
    /// The number of times that the sources have been replaced.
    pub(crate) generation: u64,
    reports: mpsc::Receiver<ClientOrigin>,
    held: HeldQueries,
    pub(crate) restricted: RestrictedDevices,
    reporter: ProblemReporter,
    next_period: Option<Instant>,
    next_full_update: Option<Instant>,
}

/// The result of updating the table.
#[derive(Debug, Default)]
pub(crate) struct TrackerUpdate {
    pub(crate) snapshot: ClientSnapshot,
    /// The queries to send to upstreams.
    pub(crate) lookups: Vec<(IpAddr, UpstreamReverseQuery)>,
    /// The held queries that may continue.
    pub(crate) released: Vec<HeldQuery>,
    /// The time until the next update, unless something happens before.
    pub(crate) delay: Duration,
}

/// The interval at which workers report a client that keeps sending queries.
const PERIOD: Duration = Duration::from_secs(1);

/// The interval at which routes, this host's addresses and the local names of idle clients are read.
const FULL_UPDATE_INTERVAL: Duration = Duration::from_secs(10);

/// The number of queries from the router that show more than that it was the first to ask.
const MIN_ROUTER_QUERIES: usize = 200;

/// The share of the queries that a router does not need for itself.
const MIN_RELAYED_PERCENT: usize = 33;

/// The share from which the router hides all devices.
const MIN_HIDING_PERCENT: usize = 95;

impl ClientTracker {
    pub(crate) fn new(reports: mpsc::Receiver<ClientOrigin>, held: HeldQueries) -> Self {
        Self {
            table: ClientTable::default(),
            settings: ClientSettings::default(),
            shared_names: Vec::new(),
            sources: None,
            generation: 0,
            reports,
            held,
            restricted: RestrictedDevices::default(),
            reporter: ProblemReporter::new(),
            next_period: None,
            next_full_update: None,
        }
    }

    /// Replaces the sources. Without sources, forgets all clients and problems.
    pub(crate) fn set_sources(&mut self, sources: Option<ClientSources>) {
        if let Some(sources) = &sources {
            // Queries need the networks before the first update.
            self.table.host = read_host(&sources.node_name);
        } else {
            self.table = ClientTable::default();
            self.restricted = RestrictedDevices::default();
            self.reporter = ProblemReporter::new();
        }
        self.table.abandon_lookups();
        self.sources = sources;
        self.generation += 1;
        self.next_full_update = None;
    }

    /// Reads all inputs and names the clients.
    pub(crate) fn update(&mut self, activity: &ClientActivity, now: Instant) -> TrackerUpdate {
        let mut update = TrackerUpdate::default();
        self.record_reports(now);
        let held = self.held.receive();
        for &address in &held {
            let origin = ClientOrigin { address, mac: None };
            self.table.record_query(origin, now);
        }
        let is_full = take_if_due(&mut self.next_full_update, FULL_UPDATE_INTERVAL, now);
        if is_full && let Some(sources) = &self.sources {
            self.table.host = read_host(&sources.node_name);
        }
        let is_new_period = take_if_due(&mut self.next_period, PERIOD, now);
        if is_new_period {
            self.check_gateways(activity);
            activity.start_period();
        }
        let neighbors = neighbors::read();
        let problem = neighbors.as_ref().err().map(problems::neighbors_unreadable);
        let kind = problems::NEIGHBORS_UNREADABLE;
        self.reporter.replace(kind, problem);
        let table = &mut self.table;
        table.update_neighbors(&neighbors.unwrap_or_default(), now);
        for address in held {
            if table.expect_mac(address) {
                table.host.links.solicit(address);
            }
        }
        table.enforce_limits();
        update.released = self.held.take_finished(table);
        if let Some(sources) = &self.sources {
            let mut hosts = table.host.addresses.clone();
            hosts.extend(table.member_hosts.keys());
            table.update_local_names(is_full, |address| {
                sources.reverse.local(address, hosts.contains(&address))
            });
        }
        let naming = table.name_clients(now);
        for &address in &naming.lookups {
            if !table.start_lookup(address, now) {
                break;
            }
            let sources = self.sources.as_ref();
            match sources.and_then(|sources| sources.reverse.upstream(address)) {
                Some(query) => update.lookups.push((address, query)),
                None => table.finish_lookup(address, UpstreamReverseResult::Failed, now),
            }
        }
        let period_end = self.next_period.unwrap_or(now);
        update.delay = period_end.saturating_duration_since(now);
        if let Some(age) = naming.youngest_pending {
            // Poll a pending address often at first, and then less and less.
            update.delay = update.delay.min(age / 2);
        }
        if !self.held.is_empty() {
            update.delay = Duration::ZERO;
        }
        if is_new_period {
            self.check_restricted(activity, &naming, now);
        }
        let table = &self.table;
        update.snapshot = ClientSnapshot {
            links: Arc::clone(&table.host.links),
            configured: Arc::clone(&table.configured),
            clients: naming.clients,
            roles: naming.roles,
            containers: table.containers.clone(),
            is_maintained: self.sources.is_some(),
        };
        update
    }

    /// Records the queries that workers have reported.
    pub(crate) fn record_reports(&mut self, now: Instant) {
        for origin in std::iter::from_fn(|| self.reports.try_recv().ok()).take(MAX_WAITING_REPORTS)
        {
            self.table.record_query(origin, now);
        }
    }

    fn check_gateways(&self, activity: &ClientActivity) {
        let is_bridged = self
            .sources
            .as_ref()
            .is_some_and(|sources| sources.is_in_bridged_container);
        if !is_bridged {
            self.reporter.replace(problems::ONE_CLIENT, None);
            return;
        }
        let found = self.table.host.gateways.iter().filter_map(|&gateway| {
            problems::one_client(gateway, activity.sampled_queries_from([gateway]))
        });
        self.reporter.replace(problems::ONE_CLIENT, found);
    }

    /// Reports the signs that restrictions do not reach their devices.
    fn check_restricted(&mut self, activity: &ClientActivity, naming: &ClientNaming, now: Instant) {
        let table = &self.table;
        let restricted = &mut self.restricted;
        let reporter = &self.reporter;
        restricted.update(table, naming, now, time_of_day());
        let missing = problems::device_missing(&restricted.missing(table, naming));
        reporter.replace(problems::DEVICE_MISSING, missing);
        reporter.replace(
            problems::MAC_SHARED,
            problems::mac_shared(&naming.ambiguous),
        );
        let percent = router_percent(naming, activity);
        let is_hidden = restricted.are_all_silent() && percent >= MIN_HIDING_PERCENT;
        reporter.replace(problems::ROUTER_ONLY, is_hidden.then(problems::router_only));
        // A router that is a named client has a chosen group, and so needs no warning.
        let is_named = naming
            .clients
            .values()
            .any(|client| client.role == ClientRole::Router && client.is_name_trusted);
        let is_relaying = percent >= MIN_RELAYED_PERCENT
            && restricted.is_this_member_used()
            && !is_hidden
            && !is_named;
        reporter.replace(
            problems::ROUTER_RELAYS,
            is_relaying.then(problems::router_relays),
        );
    }
}

/// Returns the router's share of the recent queries that no server has sent, or 0 if it has sent few.
fn router_percent(naming: &ClientNaming, activity: &ClientActivity) -> usize {
    let [router, servers] = [ClientRole::Router, ClientRole::Server].map(|wanted| {
        // Of the containers, only those that have sent a query can be in the sample.
        let addresses = naming
            .roles
            .listed
            .keys()
            .chain(naming.clients.keys())
            .copied();
        activity
            .sampled_queries_from(addresses.filter(|address| naming.roles.of(*address) == wanted))
    });
    match router {
        ..MIN_ROUTER_QUERIES => 0,
        _ => {
            100 * router
                / activity
                    .sampled_queries()
                    .saturating_sub(servers)
                    .max(router)
        }
    }
}

/// Returns whether `deadline` has passed or is not set. If so, moves it to `interval` from now.
fn take_if_due(deadline: &mut Option<Instant>, interval: Duration, now: Instant) -> bool {
    let is_due = deadline.is_none_or(|deadline| deadline <= now);
    if is_due {
        *deadline = Some(next_tick(now, interval));
    }
    is_due
}

fn read_host(name: &str) -> HostNetworkState {
    let interfaces = portolan_host_network::interfaces().unwrap_or_default();
    HostNetworkState {
        name: ClientName::of_host(name),
        addresses: interfaces.iter().map(|it| it.address).collect(),
        gateways: portolan_host_network::default_gateways(),
        links: Arc::new(HostLinks::new(&interfaces)),
    }
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;
    use crate::mac::MacAddress;

    #[test]
    fn the_router_is_alone_if_no_other_host_asks_and_it_names_no_client() {
        let [router, host, device] = [1, 2, 3].map(|last| IpAddr::from([192, 0, 2, last]));
        let mut table = ClientTable::default();
        table.host.gateways = [router].into();
        table.host.addresses = [host].into();
        let mac = Some(MacAddress([2, 0, 0, 0, 0, 7]));
        for (senders, expected) in [
            (&[][..], false),
            (&[(router, None, 199)], false),
            (&[(router, None, 200), (host, None, 800)], true),
            (&[(router, None, 900), (device, None, 100)], false),
            (&[(router, mac, 1000)], false),
        ] {
            let activity = ClientActivity::new(mpsc::channel(1).0);
            for &(address, mac, queries) in senders {
                for _ in 0..queries {
                    activity.record(ClientOrigin { address, mac });
                }
            }
            assert_eq!(
                router_percent(&table.name_clients(now()), &activity) > 95,
                expected,
                "{senders:?}"
            );
        }
    }
}
