//! The state of one member, as it tells it to the others.
//!
//! A report is JSON. Unknown fields are ignored and missing ones have defaults, so releases may differ.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::Ordering;

use portolan_admin::handler::json;
use portolan_household::SettingKind;
use portolan_runtime::BoxFuture;
use portolan_runtime::clock::{now, unix_time};
use portolan_state::MAX_REQUEST_BYTES;
use serde::{Deserialize, Serialize};

use super::reachability::DNS_UNREACHABLE;
use crate::Console;
use crate::active::ActiveConfigSnapshot;
use crate::status::problems::{self, DetailedProblem};

/// A plugin that blocks names, which the members compare.
pub trait BlockingPlugin: Send + Sync {
    /// Returns the state of blocking for the other members, if the plugin blocks names. This runs often,
    /// and on the cluster's thread.
    fn blocking_report(&self) -> Option<BlockingReport>;

    /// Waits until queries use the current settings, and with `awaits_lists` also for new lists.
    fn apply_settings(&self, awaits_lists: bool) -> BoxFuture<'_, ()>;
}

/// The results that a member's configuration and settings have for its clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberReport {
    /// A number that is higher in each later report of the process.
    pub(super) number: u64,
    /// The member's clock, in seconds since 1970.
    pub(super) clock: u64,
    /// The worst problems.
    pub(crate) problems: Vec<DetailedProblem>,
    /// The number of its other problems.
    pub(crate) omitted_problems: usize,
    pub(super) facts: MemberFacts,
}

/// The part of a report that is compared between members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MemberFacts {
    /// Whether it forwards all names, as the server of a client must.
    pub(super) is_resolver: bool,
    pub(super) service: ServiceLevel,
    /// The state of its blocking, or `None` if it has no `blocklist`.
    pub(super) blocking: Option<BlockingReport>,
    /// Whether it has `custom-records`.
    pub(super) serves_custom_records: bool,
    /// Whether there are any custom records in its settings.
    pub(super) has_custom_records: bool,
    /// Its zones, or `None` if they are too many to compare.
    pub(super) zones: Option<Vec<ZoneReport>>,
    /// Its address in the cluster.
    pub(super) address: Option<IpAddr>,
    /// Whether that address is on one of its interfaces, unlike that of a published port.
    pub(super) is_address_local: bool,
    /// The addresses at which it listens on port 53, where `None` stands for all.
    pub(super) listeners: Vec<Option<IpAddr>>,
}

/// The state of a member's blocking.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockingReport {
    /// Whether any list, rule or group is set up.
    pub is_in_use: bool,
    /// The lists that are switched on.
    pub lists: Vec<ListReport>,
}

/// The state of one list on one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListReport {
    /// The name.
    pub name: String,
    /// A checksum of its URL or path.
    pub source: u32,
    /// Whether it is a local file.
    pub is_file: bool,
    /// The number of rules, or `None` if no copy is loaded.
    pub rules: Option<usize>,
    /// Whether the last attempt to load it has failed.
    pub has_failed: bool,
}

/// A zone that a member forwards or serves.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ZoneReport {
    pub(super) zone: String,
    /// The addresses of its first upstreams, or `None` if the member serves it itself.
    pub(super) upstreams: Option<BTreeSet<SocketAddr>>,
}

/// The limits that keep a report within [`MAX_REQUEST_BYTES`].
const MAX_PROBLEM_BYTES: usize = 32 << 10;
const MAX_LISTS: usize = 64;
const MAX_ZONES: usize = 32;
const MAX_UPSTREAMS: usize = 4;
const MAX_LISTENERS: usize = 16;

pub(super) const DNS_PORT: u16 = 53;

/// The maximum number of reported problems with the same code.
const MAX_PER_CODE: usize = 3;

impl Console {
    /// Returns this member's current report.
    pub(super) fn own_report(&self) -> MemberReport {
        let number = self.reports.next_number.fetch_add(1, Ordering::Relaxed);
        let mut problems = problems::own(self.view.redact);
        // Each member finds the other differences by itself, but none can test its own firewall.
        let unreachable = self
            .reports
            .differences
            .active()
            .into_iter()
            .filter(|active| active.problem.kind == DNS_UNREACHABLE);
        problems.extend(unreachable.map(|active| DetailedProblem::new(active, self.view.redact)));
        problems.sort_by_key(|problem| problem.item.rank());
        MemberReport {
            number,
            clock: unix_time().as_secs(),
            facts: self.own_facts(),
            ..MemberReport::of_problems(problems)
        }
    }

    pub(super) fn own_facts(&self) -> MemberFacts {
        let (config, settings) = (
            self.view.active_config.load(),
            self.view.settings.snapshot(),
        );
        let mut blocking = self
            .plugins
            .blocking
            .iter()
            .find_map(|plugin| plugin.blocking_report());
        for list in blocking.iter_mut().flat_map(|blocking| &mut blocking.lists) {
            list.name = (self.view.redact)(&list.name);
        }
        if let Some(BlockingReport { lists, .. }) = &mut blocking {
            lists.sort_by_key(|list| list.rules.is_some());
            lists.truncate(MAX_LISTS);
        }
        let own = self
            .view
            .clusters
            .members()
            .into_iter()
            .find(|member| member.state == "self");
        let address = own
            .and_then(|member| member.address?.parse().ok())
            .as_ref()
            .map(SocketAddr::ip);
        let listeners = self.view.server.listeners().into_iter();
        MemberFacts {
            is_resolver: config
                .resolvers()
                .any(|resolver| resolver.resolves_all_names().is_some()),
            service: self.service_level(&config),
            blocking,
            serves_custom_records: config.custom_records().next().is_some(),
            has_custom_records: settings
                .below(SettingKind::Records.prefix(), now())
                .next()
                .is_some(),
            zones: zones(&config),
            address,
            is_address_local: address.is_some_and(|address| UdpSocket::bind((address, 0)).is_ok()),
            listeners: listeners
                .filter(|listener| listener.port == DNS_PORT)
                .map(|listener| listener.ip)
                .take(MAX_LISTENERS)
                .collect(),
        }
    }
}

impl MemberReport {
    /// Returns a report with as many of `problems` as fit. They must be ordered by severity.
    pub(crate) fn of_problems(problems: Vec<DetailedProblem>) -> Self {
        let (mut report, mut bytes) = (Self::default(), 0);
        for problem in problems {
            let alike = report
                .problems
                .iter()
                .filter(|other| other.item.code == problem.item.code);
            let is_needed = alike.count() < MAX_PER_CODE;
            bytes += if is_needed { json(&problem).len() } else { 0 };
            match is_needed && bytes <= MAX_PROBLEM_BYTES {
                true => report.problems.push(problem),
                false => report.omitted_problems += 1,
            }
        }
        report
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        json(self).into_bytes()
    }

    pub(crate) fn decode(body: &[u8]) -> Result<Self, String> {
        match body.len() {
            ..=MAX_REQUEST_BYTES => {
                serde_json::from_slice(body).map_err(|_| "an invalid report".to_owned())
            }
            _ => Err("an oversized report".to_owned()),
        }
    }

    /// Returns whether two reports differ only in the clock and in the details of problems, which can
    /// change all the time.
    pub(super) fn has_same_facts_and_titles(&self, other: &Self) -> bool {
        let titles = |report: &Self| {
            Vec::from_iter(
                report
                    .problems
                    .iter()
                    .map(|problem| problem.item.title.clone()),
            )
        };
        self.facts == other.facts && titles(self) == titles(other)
    }
}

fn zones(config: &ActiveConfigSnapshot) -> Option<Vec<ZoneReport>> {
    let mut zones = BTreeSet::new();
    for block in &config.blocks {
        let served = block.zones.all().into_iter().map(|zone| (zone.apex, None));
        let forwarded = block
            .resolver
            .iter()
            .flat_map(|resolver| resolver.stanzas())
            .flat_map(|stanza| {
                let addresses = stanza
                    .states()
                    .into_iter()
                    .filter_map(|upstream| upstream.address.parse().ok());
                let upstreams = BTreeSet::from_iter(addresses.take(MAX_UPSTREAMS));
                stanza
                    .forwarded_zones()
                    .iter()
                    .map(move |zone| (zone.clone(), Some(upstreams.clone())))
            });
        for (zone, upstreams) in served.chain(forwarded) {
            zones.insert(ZoneReport {
                zone: zone.to_string(),
                upstreams,
            });
            if zones.len() > MAX_ZONES {
                return None;
            }
        }
    }
    Some(zones.into_iter().collect())
}

/// How well a member answers its clients, from worst to best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ServiceLevel {
    #[default]
    Stopping,
    NoUpstream,
    /// The upstreams of some server blocks do not work.
    SomeUpstreams,
    /// It has not loaded all names or settings yet.
    Starting,
    Full,
}
