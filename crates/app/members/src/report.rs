//! The state of one member, as it tells it to the others.
//!
//! A report is JSON. Unknown fields are ignored and missing ones have defaults, so releases may differ.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use portolan_inspection::status::problems::DetailedProblem;
use portolan_runtime::BoxFuture;
use portolan_state::{MAX_REQUEST_BYTES, MemberRole};
use serde::{Deserialize, Serialize};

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
    pub(crate) number: u64,
    /// The member's clock, in seconds since 1970.
    pub(crate) clock: u64,
    /// Whether the member has no doubt about that clock.
    pub(crate) is_clock_trusted: bool,
    /// The worst problems.
    pub(crate) problems: Vec<DetailedProblem>,
    /// The number of its other problems.
    pub(crate) omitted_problems: usize,
    pub(crate) facts: MemberFacts,
    /// For each topic that is too large for a report, a number that changes when the others should ask
    /// again.
    pub(crate) revisions: BTreeMap<String, u64>,
}

/// The part of a report that is compared between members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberFacts {
    /// Whether it forwards all names, as the server of a client must.
    pub(crate) is_resolver: bool,
    pub(crate) service: ServiceLevel,
    /// The state of its blocking, or `None` if it has no `blocklist`.
    pub(crate) blocking: Option<BlockingReport>,
    /// Whether it has `custom-records`.
    pub(crate) serves_custom_records: bool,
    /// Whether there are any custom records in its settings.
    pub(crate) has_custom_records: bool,
    pub(crate) upstreams: UpstreamsReport,
    /// Its zones, or `None` if they are too many to compare.
    pub(crate) zones: Option<Vec<ZoneReport>>,
    /// Its address in the cluster.
    pub(crate) address: Option<IpAddr>,
    /// Whether that address is on one of its interfaces, unlike that of a published port.
    pub(crate) is_address_local: bool,
    /// The addresses at which it listens on port 53, where `None` stands for all.
    pub(crate) listeners: Vec<Option<IpAddr>>,
}

/// The state of a member's blocking.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockingReport {
    /// Whether any list, rule or group is set up.
    pub is_in_use: bool,
    /// Whether a doubt about the clock keeps a restriction in effect.
    pub is_restricted_by_doubt: bool,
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

/// A member's servers for public names, and its use of the upstreams in the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct UpstreamsReport {
    /// Whether its configuration asks for the upstreams in the settings.
    pub(crate) takes_settings: bool,
    /// Whether the settings have any.
    pub(crate) has_settings: bool,
    /// Whether the variable `UPSTREAMS` wins there.
    pub(crate) uses_variable: bool,
    /// The servers for public names as they are configured, without backups.
    pub(crate) public: BTreeSet<String>,
}

/// A zone that a member forwards or serves.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ZoneReport {
    pub(crate) zone: String,
    /// The addresses of its first upstreams, or `None` if the member serves it itself.
    pub(crate) upstreams: Option<BTreeSet<SocketAddr>>,
    /// Whether its upstreams come from the settings.
    pub(crate) is_setting: bool,
}

/// The limits that keep a report within [`MAX_REQUEST_BYTES`].
const MAX_PROBLEM_BYTES: usize = 32 << 10;

pub(crate) const DNS_PORT: u16 = 53;

/// The maximum number of reported problems with the same code.
const MAX_PER_CODE: usize = 3;

impl MemberFacts {
    pub(crate) fn role(&self) -> MemberRole {
        if self.is_resolver {
            MemberRole::DnsHost
        } else {
            MemberRole::Supplier
        }
    }
}

impl MemberReport {
    /// Returns a report with as many of `problems` as fit. They must be ordered by severity.
    pub(crate) fn of_problems(problems: Vec<DetailedProblem>) -> Self {
        let mut report = Self::default();
        let mut bytes = 0;
        for problem in problems {
            let alike = report
                .problems
                .iter()
                .filter(|other| other.item.code == problem.item.code);
            let is_needed = alike.count() < MAX_PER_CODE;
            bytes += if is_needed { json(&problem).len() } else { 0 };
            if is_needed && bytes <= MAX_PROBLEM_BYTES {
                report.problems.push(problem);
            } else {
                report.omitted_problems += 1;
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
    pub(crate) fn has_same_facts_and_titles(&self, other: &Self) -> bool {
        let titles = |report: &Self| {
            report
                .problems
                .iter()
                .map(|problem| problem.item.title.clone())
                .collect::<Vec<_>>()
        };
        self.facts == other.facts
            && self.revisions == other.revisions
            && titles(self) == titles(other)
    }
}

/// How well a member answers its clients, from worst to best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ServiceLevel {
    #[default]
    Stopping,
    NoUpstream,
    /// The upstreams of some server blocks do not work.
    SomeUpstreams,
    /// It has not loaded all names or settings yet.
    Starting,
    Full,
}

/// Encodes a message, which cannot fail for the types of this crate.
pub(crate) fn json(message: &impl Serialize) -> String {
    serde_json::to_string(message).unwrap_or_default()
}
