//! Tests the upstreams of a `forward` directive that does not run yet.
//!
//! A trial has its own connections and metrics, raises no problem, and leaves nothing behind.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_client::look_up;
use portolan_proto::{Class, Message, Name, Qname, Rcode, Rtype, Section, is_reverse};
use portolan_runtime::Tasks;
use prometheus::Registry;
use tokio::time::{Instant, timeout};
use tokio_util::sync::DropGuard;

use super::lookup::{BootstrapServers, address, through_upstreams};
use super::maintenance::{UnstartedForwardStanza, lookup_upstreams};
use super::origin::{UpstreamAddressSource, targets};
use super::{ForwardStanza, build_upstreams};
use crate::upstream::Upstream;
use crate::upstream::exchange::is_usable_rcode;
use crate::{
    ForwardConfig, ForwardContext, ForwardMetrics, LoopWatch, NeighborNetworks, Question,
    StanzaBuildError, TOTAL_BUDGET, UpstreamConfig, UpstreamZone, is_private_local_name,
};

/// The servers of a directive, ready to be asked.
#[derive(Debug)]
pub struct UpstreamTrial {
    /// The first zone of the directive.
    zone: Name,
    read_timeout: Duration,
    servers: Vec<TrialServer>,
    _cancel_on_drop: DropGuard,
}

#[derive(Debug)]
struct TrialServer {
    config: UpstreamConfig,
    is_backup: bool,
    /// An upstream for each of its addresses, or the reason why its host name has none.
    upstreams: Result<Vec<Arc<Upstream>>, String>,
}

/// The result of a trial for one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerVerdict {
    /// The server.
    pub server: UpstreamConfig,
    /// Whether it is a backup.
    pub is_backup: bool,
    /// The best result among its addresses.
    pub outcome: TrialOutcome,
}

/// The result of a trial for one server. The variants are ordered from best to worst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrialOutcome {
    /// It answers.
    Answers,
    /// It denies or blocks names that exist and that no filter lists.
    DeniesAll,
    /// It responds only with errors, such as this one.
    Declines(Rcode),
    /// It gives no response. The text is a predicate, such as `times out`.
    Fails(String),
}

/// Names that have an address on the Internet, and that no filter has a reason to block.
const KNOWN_HOSTS: [&str; 2] = ["example.com", "a.root-servers.net"];

const LOST_AT_START: &str = "could not be looked up after a restart, because this host would ask itself \
                             (write its address, as in tls://ADDRESS%NAME)";

/// The time in which a query of the system's resolver arrives here, if it does.
const SYSTEM_RESOLVER_WAIT: Duration = Duration::from_secs(1);

impl UpstreamTrial {
    /// Looks up the host names of the servers in `config`, as it would be done in a block with the
    /// directives `block`.
    ///
    /// # Errors
    ///
    /// Fails if this host could not run the directive.
    pub async fn prepare(
        config: &ForwardConfig,
        block: &[ForwardConfig],
        neighbors: &NeighborNetworks,
        loop_watch: &LoopWatch,
    ) -> Result<Self, StanzaBuildError> {
        let tasks = Tasks::default();
        let cancel_on_drop = tasks.cancel_on_drop();
        let metrics =
            ForwardMetrics::register(&Registry::new()).expect("a new registry has no such metrics");
        let context = ForwardContext::new(&tasks, metrics).with_neighbors(neighbors.clone());
        let UnstartedForwardStanza {
            forward,
            mut origins,
        } = ForwardStanza::prepare([], config.clone(), &context).await?;

        let hosts: Vec<_> = config
            .upstreams
            .iter()
            .filter_map(UpstreamConfig::host_name)
            .collect();
        let mut siblings = Vec::new();
        for sibling in block
            .iter()
            .filter(|sibling| hosts.iter().any(|host| sibling.covers(host)))
        {
            siblings.push(
                ForwardStanza::prepare([], sibling.clone(), &context)
                    .await?
                    .forward,
            );
        }
        let weak_siblings: Vec<_> = siblings.iter().map(Arc::downgrade).collect();
        let bootstrap = |name: &Name| BootstrapServers {
            resolver: config.resolver.clone(),
            upstreams: lookup_upstreams(&weak_siblings, name),
        };
        let (_, stranded) = tokio::join!(
            join_all(origins.iter_mut().map(|origin| origin.check(&bootstrap))),
            hosts_lost_at_start(&hosts, &bootstrap, loop_watch),
        );

        let first_backup = origins.len() - config.backup_count;
        let servers = config
            .upstreams
            .iter()
            .zip(&origins)
            .enumerate()
            .map(|(index, (server, origin))| TrialServer {
                config: server.clone(),
                is_backup: index >= first_backup,
                upstreams: upstreams_of(origin, &forward).and_then(|upstreams| {
                    match server.host_name() {
                        Some(host) if stranded.contains(&host) => Err(LOST_AT_START.to_owned()),
                        _ => Ok(upstreams),
                    }
                }),
            })
            .collect();
        Ok(Self {
            zone: config.from.clone(),
            read_timeout: config.read_timeout.min(TOTAL_BUDGET),
            servers,
            _cancel_on_drop: cancel_on_drop,
        })
    }

    /// Makes up names in `zone` that no server knows. One that comes back to this server reveals a loop.
    pub fn markers(zone: &UpstreamZone) -> Vec<Name> {
        let label = format!("portolan-check-{:08x}", rand::random::<u32>());
        let text = match zone {
            UpstreamZone::Public => format!("{label}.example.com"),
            UpstreamZone::Domain(_) => format!("{label}.{zone}"),
            UpstreamZone::SingleLabel => label,
            // dnsmasq keeps back only the reverse names that are well-formed. It knows the name of a device,
            // so two addresses are tried.
            UpstreamZone::Range(range) => {
                let random = || Name::reverse(random_address(range.network(), range.hostmask()));
                return vec![random(), random()];
            }
        };
        text.parse().into_iter().collect()
    }

    /// Asks all servers for names that show whether they work, and for the [`Self::markers`].
    pub async fn run(&self, markers: &[Name]) -> Vec<ServerVerdict> {
        let verdicts = self.servers.iter().map(async |server| {
            let outcome = match &server.upstreams {
                Ok(upstreams) => {
                    let tests = upstreams
                        .iter()
                        .map(|upstream| self.test(upstream, markers));
                    let outcomes = join_all(tests).await;
                    best(outcomes)
                }
                Err(reason) => TrialOutcome::Fails(reason.clone()),
            };
            ServerVerdict {
                server: server.config.clone(),
                is_backup: server.is_backup,
                outcome,
            }
        });
        join_all(verdicts).await
    }

    /// Asks the first server for the name of an address.
    pub async fn name_of(&self, address: IpAddr) -> Option<Name> {
        let upstream = self.servers.first()?.upstreams.as_ref().ok()?.first()?;
        let response = self
            .ask(upstream, &Name::reverse(address), Rtype::PTR)
            .await
            .ok()?;
        response
            .records()
            .find(|record| record.section == Section::Answer && record.rtype == Rtype::PTR)?
            .rdata_name()
    }

    /// Sends a query, and waits as long as for that of a client. The error is a predicate.
    async fn ask(&self, upstream: &Upstream, name: &Name, qtype: Rtype) -> Result<Message, String> {
        let question = Question::new(name, qtype, Class::IN);
        let response = upstream
            .query(&question, Instant::now() + self.read_timeout)
            .await;
        response.map_err(|error| format!("{} ({})", error.cause.symptom(), error.cause))
    }

    async fn test(&self, upstream: &Upstream, markers: &[Name]) -> TrialOutcome {
        let for_unknown = join_all(markers.iter().map(|name| {
            let qtype = if is_reverse(name.as_wire()) {
                Rtype::PTR
            } else {
                Rtype::A
            };
            self.ask(upstream, name, qtype)
        }));

        if self.zone.is_root() {
            let hosts: Vec<Name> = KNOWN_HOSTS.iter().flat_map(|host| host.parse()).collect();
            let for_hosts = join_all(hosts.iter().map(|host| self.ask(upstream, host, Rtype::A)));
            let (responses, _) = tokio::join!(for_hosts, for_unknown);
            for_all_hosts(responses.into_iter().map(judge_known_host).collect())
        } else {
            // The zone for the names without a dot has no apex to ask for.
            let has_apex = !crate::single_label::is_zone(&self.zone);
            let apex = has_apex.then(|| self.ask(upstream, &self.zone, Rtype::SOA));
            let (for_apex, responses) = tokio::join!(join_all(apex), for_unknown);
            best(for_apex.into_iter().chain(responses).map(judge))
        }
    }
}

/// Writes a predicate, such as `answers REFUSED`.
impl fmt::Display for TrialOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answers => f.write_str("answers"),
            Self::DeniesAll => write!(f, "has no address for {}", KNOWN_HOSTS.join(" or ")),
            Self::Declines(rcode) => write!(f, "answers {rcode}"),
            Self::Fails(failure) => f.write_str(failure),
        }
    }
}

fn best(outcomes: impl IntoIterator<Item = TrialOutcome>) -> TrialOutcome {
    let best = outcomes.into_iter().min();
    best.unwrap_or_else(|| TrialOutcome::Fails("cannot be asked".to_owned()))
}

/// Combines the outcomes for the known hosts. A server denies all names only if it has denied each of them.
fn for_all_hosts(mut outcomes: Vec<TrialOutcome>) -> TrialOutcome {
    if outcomes
        .iter()
        .any(|outcome| *outcome != TrialOutcome::DeniesAll)
    {
        outcomes.retain(|outcome| *outcome != TrialOutcome::DeniesAll);
    }
    best(outcomes)
}

/// Returns the `hosts` that resolve now only because the upstreams that are being replaced still run.
async fn hosts_lost_at_start(
    hosts: &[Name],
    bootstrap: impl Fn(&Name) -> BootstrapServers,
    loop_watch: &LoopWatch,
) -> Vec<Name> {
    let lookups = hosts.iter().map(async |host| {
        let servers = bootstrap(host);
        let needs_upstream =
            servers.resolver.is_empty() && !is_private_local_name([], &Qname::from(host), Rtype::A);
        let is_lost = needs_upstream
            && through_upstreams(host, 0, &servers.upstreams)
                .await
                .is_err();
        is_lost.then(|| host.clone())
    });
    let lost: Vec<_> = join_all(lookups).await.into_iter().flatten().collect();
    if !lost.is_empty() && host_asks_itself(loop_watch).await {
        lost
    } else {
        Vec::new()
    }
}

/// Returns whether the system's resolver leads to this server, directly or through others.
async fn host_asks_itself(loop_watch: &LoopWatch) -> bool {
    let markers = UpstreamTrial::markers(&UpstreamZone::Public);
    loop_watch.watch(&markers);
    for marker in &markers {
        drop(timeout(SYSTEM_RESOLVER_WAIT, look_up(&marker.to_string(), 0)).await);
    }
    loop_watch.finish(&markers)
}

fn upstreams_of(
    origin: &UpstreamAddressSource,
    stanza: &ForwardStanza,
) -> Result<Vec<Arc<Upstream>>, String> {
    match origin.outage() {
        Some(outage) => Err(format!("{} ({})", outage.symptom, outage.cause)),
        None => {
            let targets = targets(std::slice::from_ref(origin));
            Ok(build_upstreams(&targets, &[], &stanza.settings))
        }
    }
}

fn judge(response: Result<Message, String>) -> TrialOutcome {
    match response {
        Ok(message) if is_usable_rcode(message.rcode()) => TrialOutcome::Answers,
        Ok(message) => TrialOutcome::Declines(message.rcode()),
        Err(failure) => TrialOutcome::Fails(failure),
    }
}

fn judge_known_host(response: Result<Message, String>) -> TrialOutcome {
    let has_address = response.as_ref().is_ok_and(|message| {
        message
            .records()
            .filter(|record| record.section == Section::Answer)
            .filter_map(|record| address(&record))
            .any(|address| !address.is_unspecified())
    });
    match judge(response) {
        TrialOutcome::Answers if !has_address => TrialOutcome::DeniesAll,
        outcome => outcome,
    }
}

fn random_address(network: IpAddr, host_mask: IpAddr) -> IpAddr {
    match (network, host_mask) {
        (IpAddr::V4(network), IpAddr::V4(mask)) => {
            (network | (mask & Ipv4Addr::from_bits(rand::random()))).into()
        }
        (IpAddr::V6(network), IpAddr::V6(mask)) => {
            (network | (mask & Ipv6Addr::from_bits(rand::random()))).into()
        }
        _ => network,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_denial_does_not_make_a_server_deny_all_names() {
        let timeout = TrialOutcome::Fails("times out".to_owned());
        for other in [TrialOutcome::Answers, timeout, TrialOutcome::DeniesAll] {
            let outcomes = vec![TrialOutcome::DeniesAll, other.clone()];
            assert_eq!(for_all_hosts(outcomes), other);
        }
    }

    #[test]
    fn the_markers_of_a_range_are_reverse_names_of_its_addresses() {
        for (range, label_count) in [("10.0.4.0/22", 6), ("fd00:1::/64", 34)] {
            let zone: UpstreamZone = range.parse().unwrap();
            for marker in UpstreamTrial::markers(&zone) {
                assert_eq!(marker.label_count(), label_count);
                assert!(zone.names().iter().any(|name| marker.is_within(name)));
            }
        }
    }
}
