//! Whether all is well.

mod pools;
mod problems;

use serde::Deserialize;
use serde::Serialize;

use crate::Publishing;
use crate::ZoneFacts;

/// Whether all is well, and the figures that go with it. It is flat and has short texts, for
/// widgets of other pages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// `healthy`, `degraded`, `starting` or `stopping`.
    pub state: String,
    /// The worst problem, or that there is none.
    pub title: String,
    /// The sentences that follow.
    pub text: String,
    /// What is not as it should be, worst first.
    pub problems: Vec<Problem>,
    /// How much that is.
    pub problem_count: usize,
    /// Version of the server.
    pub version: String,
    /// The host that it is on.
    pub host: String,
    /// For how many seconds it has run.
    pub uptime_s: u64,
    /// Whether `/ready` says so.
    pub ready: bool,
    /// How many names are known here.
    pub names: usize,
    /// How many records sources assert.
    pub rows: usize,
    /// How many of them are not answered.
    pub hidden: usize,
    /// `connected` or `away`; none without an engine.
    pub docker: Option<String>,
    /// Members of the cluster, this one included; none without a cluster.
    pub members: Option<usize>,
    /// How many of them are away.
    pub members_away: Option<usize>,
    /// How many upstreams there are.
    pub upstreams: usize,
    /// How many of them do not answer.
    pub upstreams_down: usize,
    /// Queries a second, over the last minute.
    pub queries_per_s: Option<f64>,
    /// Of 100 queries, how many were about names that are known here.
    pub known_pct: Option<f64>,
    /// How many were answered from the cache.
    pub cached_pct: Option<f64>,
    /// How many upstreams answered.
    pub upstream_pct: Option<f64>,
    /// How many failed.
    pub failed_pct: Option<f64>,
    /// Milliseconds that 99 of 100 answers take at most.
    pub p99_ms: Option<f64>,
    /// How many answers the caches have.
    #[serde(default)]
    pub cache_entries: u64,
    /// How many octets they take.
    #[serde(default)]
    pub cache_bytes: u64,
    /// Memory of the process, in octets.
    pub memory_bytes: Option<u64>,
    /// When the configuration in effect was loaded, in UTC.
    pub loaded: Option<String>,
}

/// Something that is not as it should be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The alert that tells of it, in lower case.
    pub code: String,
    /// `critical` or `warning`.
    pub severity: String,
    /// The first sentence.
    pub title: String,
    /// The sentences that follow.
    pub text: String,
    /// What to do.
    pub remedy: String,
    /// Since when, in UTC, if that is known.
    pub since: Option<String>,
}

/// What is known of the parts of the server.
#[derive(Clone, Debug, Default)]
pub struct Health {
    /// The host.
    pub host: String,
    /// Whether the server is about to stop.
    pub is_stopping: bool,
    /// Whether it still waits for sources.
    pub is_starting: bool,
    /// How many names are known.
    pub names: usize,
    /// How many files names come from.
    pub files: usize,
    /// How many hosts have names here.
    pub hosts: usize,
    /// For how long which engine has been away, in words, and since when.
    pub docker_away: Option<(String, String)>,
    /// Whether containers point to this host, and no address of it is known.
    pub lacks_host_address: bool,
    /// Members that are away.
    pub members_away: Vec<Absent>,
    /// Whether there is a cluster with nobody else in it.
    pub is_alone: bool,
    /// The upstreams, and what each does if it does not answer.
    pub upstreams: Vec<(String, Option<String>)>,
    /// How many of them have never answered.
    pub unheard_upstreams: usize,
    /// Whether one of those was asked.
    pub has_asked_in_vain: bool,
    /// Whether the last change of the configuration is not in effect.
    pub has_reload_failed: bool,
    /// Lines of hosts files that are left out, by file.
    pub bad_lines: Vec<(String, u64)>,
    /// Routers of Traefik's files that are left out.
    pub bad_routers: u64,
    /// Files of Traefik's that cannot be read.
    pub bad_files: Vec<String>,
    /// Running containers with labels or variables that cannot be used.
    pub bad_labels: u64,
    /// A label that gives a container a name; none without an engine.
    pub label: Option<String>,
    /// Names of the certificates that have expired.
    pub expired_certificates: Vec<String>,
    /// Names that several members have.
    pub name_clashes: Vec<String>,
    /// Answers within the last minute.
    pub answers: u64,
    /// How many of them were SERVFAIL.
    pub failures: u64,
    /// How many of those were so because too many questions waited.
    pub rejected: u64,
    /// For how long no upstream has answered, in words, and since when.
    pub cut_off: Option<(String, String)>,
    /// Upstreams that have sent questions back lately.
    pub loops: Vec<String>,
    /// The zones.
    pub zones: Vec<ZoneFacts>,
    /// Secondaries that have not taken NOTIFY lately.
    pub unnotified: Vec<Unnotified>,
    /// The publishers, zone by zone.
    pub publishing: Vec<Publishing>,
    /// The pools that are not as they should be.
    pub pools: Vec<crate::PoolItem>,
    /// Whether the servers that tell the public address do not agree.
    pub lacks_quorum: bool,
    /// Why objects of Kubernetes are not followed.
    pub kubernetes: Vec<crate::KubernetesTrouble>,
    /// Objects of Kubernetes with a name or a target that cannot be used, and what is wrong.
    pub bad_objects: Vec<(String, String)>,
}

/// A member that is away.
#[derive(Clone, Debug, Default)]
pub struct Absent {
    /// Its name.
    pub name: String,
    /// How many of its names were withdrawn, how long ago in words, and when; none if that
    /// is long ago.
    pub withdrawn: Option<(usize, String, String)>,
    /// Whether its names are still answered.
    pub is_held: bool,
}

/// A secondary that does not take NOTIFY.
#[derive(Clone, Debug)]
pub struct Unnotified {
    /// Its address.
    pub secondary: String,
    /// The zone.
    pub apex: String,
    /// What it does, as the rest of a sentence.
    pub reason: String,
}

/// The headline of a server that waits for its first name.
pub(crate) const NO_NAMES: &str = "No names yet.";

// === impl Health ===

impl Health {
    /// Whether all is well: the state, the headline, what follows, and the problems, worst
    /// first.
    pub fn judge(&self) -> Status {
        let problems = self.problems();
        let state = match &problems[..] {
            _ if self.is_stopping => "stopping",
            _ if self.is_starting => "starting",
            [] => "healthy",
            _ => "degraded",
        };
        let (title, text) = match problems.first() {
            _ if self.is_stopping => ("The server stops.".to_owned(), String::new()),
            Some(worst) => (worst.title.clone(), worst.text.clone()),
            None if self.is_starting => (
                "The server starts.".to_owned(),
                "Not all sources have told their names yet.".to_owned(),
            ),
            None if self.lacks_names() => (
                NO_NAMES.to_owned(),
                self.label.as_ref().map_or_else(
                    || "Names come from docker-cluster, hosts or file.".to_owned(),
                    |label| format!("Give a container the label {label}."),
                ),
            ),
            None => ("All is well.".to_owned(), self.summary()),
        };
        Status {
            state: state.to_owned(),
            title,
            text,
            problem_count: problems.len(),
            problems,
            ..Status::default()
        }
    }

    /// Whether there are no names, and the server is not just a forwarder.
    fn lacks_names(&self) -> bool {
        self.names == 0
            && self.zones.is_empty()
            && self.publishing.is_empty()
            && (self.label.is_some() || self.upstreams.is_empty())
    }

    /// What there is when all is well.
    fn summary(&self) -> String {
        let count = |count: usize, one: &str| match count {
            1 => format!("1 {one}"),
            _ => format!("{count} {one}s"),
        };
        let places = match (self.hosts, self.files) {
            (0, 0) => String::new(),
            (hosts, 0) => format!(" from {}", count(hosts, "host")),
            (0, files) => format!(" from {}", count(files, "file")),
            (hosts, files) => format!(
                " from {} and {}",
                count(hosts, "host"),
                count(files, "file")
            ),
        };
        let upstreams = self.upstream_summary();
        let (names, zones) = (count(self.names, "name"), count(self.zones.len(), "zone"));
        match (self.names, self.zones.len()) {
            (_, 0) => format!("{names}{places}.{upstreams}"),
            (0, _) => format!("{zones}.{upstreams}"),
            _ => format!("{names}{places}, and {zones}.{upstreams}"),
        }
    }

    /// What is known of upstreams of which none fails, behind a space.
    fn upstream_summary(&self) -> String {
        let (all, unheard) = (self.upstreams.len(), self.unheard_upstreams);
        let lack = match (self.has_asked_in_vain, unheard) {
            (false, 1) => "was not asked yet",
            (false, _) => "were not asked yet",
            (true, 1) => "has not answered yet",
            (true, _) => "have not answered yet",
        };
        match (all.saturating_sub(unheard), unheard) {
            (0, 0) => String::new(),
            (1, 0) => " The upstream answers.".to_owned(),
            (2, 0) => " Both upstreams answer.".to_owned(),
            (_, 0) => " All upstreams answer.".to_owned(),
            (0, 1) => format!(" The upstream {lack}."),
            (0, _) => format!(" The upstreams {lack}."),
            (1, _) => format!(" 1 upstream answers, and {unheard} {lack}."),
            (heard, _) => format!(" {heard} upstreams answer, and {unheard} {lack}."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server with names and upstreams that answer.
    fn well() -> Health {
        Health {
            host: "nas".to_owned(),
            names: 67,
            hosts: 2,
            files: 3,
            upstreams: vec![("9.9.9.9".to_owned(), None), ("1.1.1.1".to_owned(), None)],
            ..Health::default()
        }
    }

    #[test]
    fn all_is_well_until_something_is_not() {
        let status = well().judge();
        assert_eq!(
            (&*status.state, &*status.title),
            ("healthy", "All is well.")
        );
        let text = "67 names from 2 hosts and 3 files. Both upstreams answer.";
        assert_eq!(status.text, text);
        assert_eq!(status.problem_count, 0);
        let empty = Health::default().judge();
        assert_eq!(empty.title, "No names yet.");
    }

    #[test]
    fn upstreams_are_not_said_to_answer_before_they_have() {
        for (unheard_upstreams, has_asked_in_vain, end) in [
            (2, false, "files. The upstreams were not asked yet."),
            (2, true, "files. The upstreams have not answered yet."),
            (
                1,
                false,
                "files. 1 upstream answers, and 1 was not asked yet.",
            ),
        ] {
            let health = Health {
                unheard_upstreams,
                has_asked_in_vain,
                ..well()
            };
            let text = health.judge().text;
            assert!(text.ends_with(end), "{text}");
        }
    }

    #[test]
    fn routers_that_are_left_out_are_counted() {
        for (bad_routers, title) in [
            (1, "1 router in Traefik's files is left out."),
            (2, "2 routers in Traefik's files are left out."),
        ] {
            assert_eq!(
                Health {
                    bad_routers,
                    ..well()
                }
                .judge()
                .title,
                title
            );
        }
    }

    #[test]
    fn failures_are_a_problem_when_they_are_many_and_a_large_share() {
        for (answers, failures, title) in [
            (9, 9, "All is well."),
            (201, 10, "All is well."),
            (200, 10, "1 of 20 answers fails."),
            (19, 10, "Most answers fail."),
        ] {
            assert_eq!(
                Health {
                    answers,
                    failures,
                    ..well()
                }
                .judge()
                .title,
                title
            );
        }
    }

    #[test]
    fn the_worst_problem_is_the_headline() {
        let mut health = well();
        health.bad_lines = vec![("/etc/hosts.d/hosts".to_owned(), 3)];
        assert_eq!(
            health.judge().title,
            "3 lines of /etc/hosts.d/hosts are left out."
        );
        let withdrawn = (18, "5 min".to_owned(), "2026-11-20T13:58:04Z".to_owned());
        health.members_away = vec![Absent {
            name: "attic".to_owned(),
            withdrawn: Some(withdrawn),
            is_held: true,
        }];
        assert_eq!(health.judge().text, "Its names are still answered.");
        health.members_away[0].is_held = false;
        let status = health.judge();
        assert_eq!(status.title, "attic is away.");
        let text = "Its 18 names were withdrawn 5 min ago. All others are answered.";
        assert_eq!(status.text, text);
        health.docker_away = Some(("5 min".to_owned(), "2026-11-20T13:58:04Z".to_owned()));
        let status = health.judge();
        assert_eq!(
            (&*status.state, &*status.title),
            ("degraded", "Docker is away.")
        );
        assert_eq!(status.problem_count, 3);
        let since = status
            .problems
            .first()
            .and_then(|problem| problem.since.as_deref());
        assert_eq!(since, Some("2026-11-20T13:58:04Z"));
        for upstream in &mut health.upstreams {
            upstream.1 = Some("times out".to_owned());
        }
        assert_eq!(health.judge().title, "No upstream answers.");
    }
}
