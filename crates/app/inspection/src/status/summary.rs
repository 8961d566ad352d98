//! The state of the server as `status` reports it.

use std::mem;
use std::time::Duration;

use portolan_cluster::MEMBER_ABSENT;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::etcd::EtcdSourceItem;
use crate::items::ServerState;
use crate::items::problem::ServerProblemItem;
use crate::text::age::age;
use crate::text::{count, join_list};

/// The health and key statistics of the server. The structure is flat and its texts are short, to
/// suit dashboard widgets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Status")]
pub struct ServerStatus {
    /// The state of this server and of its cluster as a whole: `healthy`, `degraded`, `starting` or
    /// `stopping`. The problems that only another member has do not count.
    #[schemars(extend("enum" = ["healthy", "degraded", "starting", "stopping"]))]
    #[schemars(with = "String")]
    pub state: ServerState,
    /// The title of the worst problem, or a statement that there is none.
    pub title: String,
    /// The explanatory text that is shown after the headline in `title`.
    pub text: String,
    /// The current problems of all members, worst first. Only the oldest of each code are listed.
    pub problems: Vec<ServerProblemItem>,
    /// The number of current problems, including those that are not listed.
    pub problem_count: usize,
    /// Version of the server.
    pub version: String,
    /// The name of the server's host.
    pub host: String,
    /// The uptime in seconds.
    pub uptime_s: u64,
    /// Whether `/ready` reports the server as ready.
    pub ready: bool,
    /// The number of local names.
    pub names: usize,
    /// The number of records that sources provide.
    pub rows: usize,
    /// The number of records that are not served.
    pub hidden: usize,
    /// The state of the Docker connection: `connected` or `away` (unreachable); `None` without a
    /// Docker engine.
    pub docker: Option<String>,
    /// The number of cluster members, including this one; `None` without a cluster.
    pub members: Option<usize>,
    /// The number of unreachable cluster members.
    pub members_away: Option<usize>,
    /// Sentences about the running members whose problems are unknown.
    pub not_reporting: Vec<String>,
    /// The number of upstreams.
    pub upstreams: usize,
    /// The number of upstreams that do not answer.
    pub upstreams_down: usize,
    /// The number of block lists and allow lists.
    pub lists: usize,
    /// The number of lists whose last download or reading failed.
    pub lists_failing: usize,
    /// The number of failing lists that have never been loaded.
    pub lists_missing: usize,
    /// The number of rules in all lists.
    pub list_rules: usize,
    /// The number of seconds for which blocking remains paused for all clients, if it is.
    pub blocking_paused_s: Option<u64>,
    /// The number of pauses that apply only to some clients.
    pub client_pauses: usize,
    /// The number of groups that are offline.
    pub groups_offline: usize,
    /// A sentence for each of those groups, with its devices, and for each client that is offline by
    /// itself. Only authorized requests receive them.
    pub offline: Vec<String>,
    /// The first 100 changes of the settings that have lost to others and are not dismissed. Only
    /// authorized requests receive them.
    pub lost_changes: Vec<String>,
    /// The number of zones that accept dynamic updates.
    pub dynamic_zones: usize,
    /// The number of dynamic records in all zones.
    pub dynamic_records: usize,
    /// The number of names that are published to other servers, for `text`.
    #[serde(skip)]
    pub published_names: usize,
    /// The copies of keys that `etcd` directives serve.
    pub etcd: Vec<EtcdSourceItem>,
    /// Queries per second over the last minute.
    pub queries_per_s: Option<f64>,
    /// The percentage of queries answered locally.
    pub known_pct: Option<f64>,
    /// The percentage of queries answered from the cache.
    pub cached_pct: Option<f64>,
    /// The percentage of queries answered by upstreams.
    pub upstream_pct: Option<f64>,
    /// The percentage of queries that were blocked; `None` without block lists.
    pub blocked_pct: Option<f64>,
    /// The percentage of queries that failed or were refused.
    pub failed_pct: Option<f64>,
    /// An upper bound of the p99 latency, in milliseconds.
    pub p99_ms: Option<f64>,
    /// The number of entries in all caches.
    pub cache_entries: u64,
    /// The size of all caches, in bytes.
    pub cache_bytes: u64,
    /// The memory use of the process, in bytes.
    pub memory_bytes: Option<u64>,
    /// The time at which the active configuration was loaded, in UTC.
    pub loaded: Option<String>,
}

/// The facts about the server from which the title and text of its status report are composed.
#[derive(Clone, Debug, Default)]
pub struct ServerStatusOverview {
    /// Whether the server is shutting down.
    pub(crate) is_stopping: bool,
    /// Whether the server is still waiting for its record sources to load.
    pub(crate) is_starting: bool,
    /// Whether an engine has yet to list its containers.
    pub(crate) awaits_containers: bool,
    /// The problems of all members, worst first.
    pub problems: Vec<ServerProblemItem>,
    /// The number of further problems that other members have.
    pub(crate) omitted_problems: usize,
    /// The number of local names.
    pub names: usize,
    /// The phrases for the groups of sources that supply names, such as "2 hosts".
    pub(crate) sources: Vec<String>,
    /// Whether the configuration has `custom-records`.
    pub(crate) accepts_custom_records: bool,
    /// The number of zones.
    pub(crate) zones: usize,
    /// The number of keys from etcd, or `None` without an `etcd` directive.
    pub(crate) etcd_keys: Option<usize>,
    /// The number of names that are published to other servers, or `None` without a publisher.
    pub(crate) published_names: Option<usize>,
    /// The number of upstreams.
    pub(crate) upstreams: usize,
    /// The number of upstreams that have never answered.
    pub(crate) unconfirmed_upstreams: usize,
    /// Whether queries have been sent to an upstream that has not answered any so far.
    pub(crate) has_unanswered_queries: bool,
    /// Whether queries were forwarded in the last minute, which may have been before a reload.
    pub(crate) has_forwarded: bool,
    /// The key of the Docker label that gives a container a DNS name, or `None` without a Docker
    /// engine.
    pub(crate) label: Option<String>,
}

/// The status headline of a server that has no local names to serve yet.
pub const NO_NAMES: &str = "No names yet.";

/// The status headline of a server without problems.
pub const ALL_IS_WELL: &str = "All is well.";

impl ServerStatus {
    /// Removes the texts that can name devices, sites and hosts. The state and the counts stay.
    pub fn keep_only_counts(&mut self) {
        self.not_reporting.clear();
        self.etcd.clear();
        let problems = mem::take(&mut self.problems);
        if problems.iter().any(ServerProblemItem::is_malfunction) {
            self.title = format!(
                "The server reports {}.",
                count(self.problem_count, "problem")
            );
            "For the details, log in to the console, or run portolan status as root."
                .clone_into(&mut self.text);
        }
    }

    /// Returns whether there are problems of which [only the number](Self::keep_only_counts) is known.
    pub fn are_problems_hidden(&self) -> bool {
        self.problem_count > 0 && self.problems.is_empty()
    }

    /// Splits the problems into the one that the status headline describes, if any, and the rest.
    /// Those that only repeat or follow from another are left out.
    pub fn split_headline(&self) -> (Option<&ServerProblemItem>, Vec<&ServerProblemItem>) {
        let worst = self
            .problems
            .first()
            .filter(|worst| worst.title == self.title);
        let mut others: Vec<_> = self.problems.iter().skip(worst.iter().len()).collect();
        others.retain(|problem| {
            !problem.duplicate
                && !self
                    .problems
                    .iter()
                    .any(|cause| problem.follows_from(cause))
        });
        (worst, others)
    }

    /// Returns a sentence about the problems that are not listed, if there are any.
    pub fn unlisted(&self) -> Option<String> {
        let more = self.problem_count.saturating_sub(self.problems.len());
        let logs = if self.problems.iter().any(|problem| problem.remote) {
            "The logs of the members list"
        } else {
            "The log lists"
        };
        (more > 0 && !self.are_problems_hidden())
            .then(|| format!("{logs} {more} more of these problems."))
    }

    /// Returns the percentages of local, cached, forwarded, failed and blocked queries, rounded
    /// so that they add up to 100. Returns `None` if there were no queries.
    pub fn whole_percentages(&self) -> Option<[f64; 5]> {
        let shares = [
            self.known_pct?,
            self.cached_pct?,
            self.upstream_pct?,
            self.failed_pct?,
            self.blocked_pct.unwrap_or_default(),
        ];
        let mut sum = 0.0_f64;
        Some(shares.map(|share| {
            let before = sum.round();
            sum += share;
            sum.round() - before
        }))
    }

    /// Returns sentences about the lists, the pauses and the offline groups, if there are any.
    pub fn blocking_summary(&self) -> Option<String> {
        let mut sentences = Vec::new();
        if self.lists > 0 {
            let rules = count(self.list_rules, "rule");
            let lists = count(self.lists, "list");
            sentences.push(format!("{rules} in {lists}."));
        }
        if self.lists_missing > 0 {
            let missing = count(self.lists_missing, "list");
            sentences.push(format!("{missing} could not be loaded."));
        }
        if self.lists_failing > self.lists_missing {
            let stale = count(self.lists_failing - self.lists_missing, "list");
            sentences.push(format!("{stale} could not be refreshed."));
        }
        if let Some(seconds) = self.blocking_paused_s {
            let remaining = age(Duration::from_secs(seconds));
            sentences.push(format!("Paused for another {remaining}."));
        }
        if self.client_pauses > 0 {
            let pauses = count(self.client_pauses, "pause");
            sentences.push(format!("{pauses} for individual clients."));
        }
        match self.groups_offline {
            _ if !self.offline.is_empty() => sentences.extend(self.offline.iter().cloned()),
            0 => {}
            1 => sentences.push("1 group is offline.".to_owned()),
            groups => sentences.push(format!("{groups} groups are offline.")),
        }
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// Returns whether any current problem means that a configured feature does not work.
    pub fn has_malfunctions(&self) -> bool {
        self.problems.iter().any(ServerProblemItem::is_malfunction)
    }
}

impl ServerStatusOverview {
    /// Returns `status` with the state, the headline and the problems filled in.
    pub fn describe(self, status: ServerStatus) -> ServerStatus {
        let malfunctions = self
            .problems
            .iter()
            .filter(|it| it.is_malfunction())
            .count();
        let is_degraded = self.problems.iter().any(ServerProblemItem::degrades_state);
        let state = if self.is_stopping {
            ServerState::Stopping
        } else if self.is_starting {
            ServerState::Starting
        } else if is_degraded {
            ServerState::Degraded
        } else {
            ServerState::Healthy
        };
        let (title, text) = self.headline(malfunctions);
        ServerStatus {
            state,
            title,
            text,
            problem_count: self.problems.len().saturating_add(self.omitted_problems),
            problems: ServerProblemItem::abridged(self.problems),
            ..status
        }
    }

    fn headline(&self, malfunctions: usize) -> (String, String) {
        let absent = self
            .problems
            .iter()
            .filter(|problem| problem.code == MEMBER_ABSENT.code)
            .count();
        match self.problems.first().filter(|it| it.can_be_headline()) {
            _ if self.is_stopping => ("The server is shutting down.".to_owned(), String::new()),
            Some(worst) => (worst.title.clone(), worst.text.clone()),
            None if self.is_starting || self.awaits_containers && self.lacks_names() => (
                "The server is starting.".to_owned(),
                "Some sources have not loaded their names yet.".to_owned(),
            ),
            None if malfunctions > 0 => (
                format!(
                    "The server is running, with {}.",
                    count(malfunctions, "notice")
                ),
                self.summary(),
            ),
            None if absent > 0 => (
                format!(
                    "The server is running, with {} absent.",
                    count(absent, "host")
                ),
                self.summary(),
            ),
            None if self.lacks_names() => (NO_NAMES.to_owned(), self.how_to_add_names()),
            None => (ALL_IS_WELL.to_owned(), self.summary()),
        }
    }

    fn how_to_add_names(&self) -> String {
        match &self.label {
            Some(label) => format!(
                "Give a container the label {label}. If one has it, run portolan explain NAME."
            ),
            None if self.accepts_custom_records => {
                "Add one with portolan record set NAME A ADDRESS.".to_owned()
            }
            None => "Names come from directives such as docker-cluster, hosts and file. If one \
                should have a name, run portolan explain NAME."
                .to_owned(),
        }
    }

    /// Returns whether there are no names although the server is not just a forwarder.
    fn lacks_names(&self) -> bool {
        let is_empty = self.names == 0
            && self.zones == 0
            && self.etcd_keys.is_none()
            && self.published_names.is_none();
        let expects_names = self.label.is_some() || self.upstreams == 0;
        is_empty && expects_names
    }

    /// Returns the summary of names, zones and upstreams that is shown when there is no major
    /// problem.
    fn summary(&self) -> String {
        let sources = &self.sources;
        let from_sources = if sources.is_empty() {
            String::new()
        } else {
            format!(" from {}", join_list(sources))
        };
        let upstreams = self.upstream_summary();
        let names = count(self.names, "name");
        let zones = count(self.zones, "zone");
        let etcd = self
            .etcd_keys
            .map(|keys| format!(" {} in etcd.", count(keys, "key")));
        let rest = etcd.unwrap_or_default() + &upstreams;
        match (self.names, self.zones) {
            (0, 0) if self.etcd_keys.is_some() => rest.trim_start().to_owned(),
            (0, 0) if let Some(published) = self.published_names => {
                format!("{} published.{rest}", count(published, "name"))
            }
            (_, 0) => format!("{names}{from_sources}.{rest}"),
            (0, _) => format!("{zones}.{rest}"),
            _ => format!("{names}{from_sources}, and {zones}.{rest}"),
        }
    }

    /// Returns a sentence about the upstreams, with a leading space, assuming that none is failing.
    fn upstream_summary(&self) -> String {
        let all = self.upstreams;
        let unconfirmed = self.unconfirmed_upstreams;
        let lack = match (self.has_unanswered_queries, unconfirmed) {
            (false, 1) if self.has_forwarded && all == 1 => {
                "has not been queried since the last reload"
            }
            (false, _) if self.has_forwarded && all == unconfirmed => {
                "have not been queried since the last reload"
            }
            (false, 1) if all > 1 => "has not been needed yet",
            (false, _) if all > unconfirmed => "have not been needed yet",
            (false, 1) => "has not been queried yet",
            (false, _) => "have not been queried yet",
            (true, 1) => "has not answered yet",
            (true, _) => "have not answered yet",
        };
        match (all.saturating_sub(unconfirmed), unconfirmed) {
            (0, 0) => String::new(),
            (1, 0) => " The upstream answers.".to_owned(),
            (2, 0) => " Both upstreams answer.".to_owned(),
            (_, 0) => " All upstreams answer.".to_owned(),
            (0, 1) => format!(" The upstream {lack}."),
            (0, _) => format!(" The upstreams {lack}."),
            (1, _) => format!(" 1 upstream answers, and {unconfirmed} {lack}."),
            (answering, _) => format!(" {answering} upstreams answer, and {unconfirmed} {lack}."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the overview of a server with names, working upstreams, and one problem for each of
    /// `severities`.
    fn overview(severities: &[&str]) -> ServerStatusOverview {
        let problems = severities.iter().map(|severity| ServerProblemItem {
            code: (*severity).to_owned(),
            severity: (*severity).to_owned(),
            title: format!("A {severity} problem."),
            ..ServerProblemItem::default()
        });
        ServerStatusOverview {
            problems: problems.collect(),
            names: 67,
            sources: vec!["2 hosts".to_owned(), "3 files".to_owned()],
            upstreams: 2,
            ..ServerStatusOverview::default()
        }
    }

    #[test]
    fn percentages_add_up_to_100() {
        let status = ServerStatus {
            known_pct: Some(33.3),
            cached_pct: Some(33.3),
            upstream_pct: Some(33.3),
            failed_pct: Some(0.0),
            ..ServerStatus::default()
        };
        assert_eq!(
            status.whole_percentages(),
            Some([33.0, 34.0, 33.0, 0.0, 0.0])
        );
    }

    #[test]
    fn the_summary_names_every_kind_of_source() {
        let overview = ServerStatusOverview {
            sources: [
                "2 hosts",
                "3 files",
                "1 Kubernetes cluster",
                "the configuration",
            ]
            .map(str::to_owned)
            .into(),
            ..overview(&[])
        };
        let text = overview.describe(ServerStatus::default()).text;
        let sources = "2 hosts, 3 files, 1 Kubernetes cluster and the configuration.";
        assert!(text.contains(sources), "{text}");
    }

    #[test]
    fn all_is_well_without_problems() {
        let status = overview(&[]).describe(ServerStatus::default());
        assert_eq!(
            (&*status.state.to_string(), &*status.title),
            ("healthy", "All is well.")
        );
        let text = "67 names from 2 hosts and 3 files. Both upstreams answer.";
        assert_eq!(status.text, text);
        assert_eq!(status.problem_count, 0);
        assert_eq!(
            ServerStatusOverview::default()
                .describe(ServerStatus::default())
                .title,
            "No names yet."
        );
    }

    #[test]
    fn upstreams_are_not_reported_as_answering_before_they_have() {
        for (unconfirmed_upstreams, has_unanswered_queries, end) in [
            (2, false, "files. The upstreams have not been queried yet."),
            (2, true, "files. The upstreams have not answered yet."),
            (
                1,
                false,
                "files. 1 upstream answers, and 1 has not been needed yet.",
            ),
        ] {
            let overview = ServerStatusOverview {
                unconfirmed_upstreams,
                has_unanswered_queries,
                ..overview(&[])
            };
            let text = overview.describe(ServerStatus::default()).text;
            assert!(text.ends_with(end), "{text}");
        }
    }

    #[test]
    fn the_worst_severity_decides_the_state_and_the_headline() {
        let notices = "The server is running, with 2 notices.";
        for (severities, state, title) in [
            (
                &["critical", "notice"][..],
                "degraded",
                "A critical problem.",
            ),
            (&["warning", "info"], "degraded", "A warning problem."),
            (&["notice", "notice", "info"], "degraded", notices),
            (&["info"], "healthy", "All is well."),
        ] {
            let status = overview(severities).describe(ServerStatus::default());
            assert_eq!((&*status.state.to_string(), &*status.title), (state, title));
            let (headline, others) = status.split_headline();
            assert_eq!(headline.is_some(), title.ends_with("problem."));
            assert_eq!(headline.iter().count() + others.len(), severities.len());
        }
    }

    #[test]
    fn many_problems_of_one_code_are_counted_and_do_not_hide_others() {
        let mut severities = vec!["notice"; 25];
        severities.push("info");
        let status = overview(&severities).describe(ServerStatus::default());
        assert_eq!((status.problem_count, status.problems.len()), (26, 11));
        assert_eq!(status.problems[10].code, "info");
        let unlisted = "The log lists 15 more of these problems.";
        assert_eq!(status.unlisted().as_deref(), Some(unlisted));
    }
}
