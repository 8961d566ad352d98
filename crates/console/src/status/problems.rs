//! What can be wrong, and its sentences.

use super::Health;
use super::Problem;
use crate::phrase::all;
use crate::phrase::file_name;
use crate::publish::OWN_OWNER;

/// Failures are a problem from one in so many answers on, as for the alert.
const ONE_IN: u64 = 20;

/// Fewer failures than these in a minute are none: one broken name on a quiet network makes
/// that many.
const MIN_FAILURES: u64 = 10;

// === impl Health ===

impl Health {
    /// What is not as it should be, worst first.
    pub(super) fn problems(&self) -> Vec<Problem> {
        let mut problems = self.critical();
        problems.extend(self.host_address());
        problems.extend(self.missing_zones());
        problems.extend(self.unsigned_zone());
        problems.extend(self.failed_answers());
        problems.extend(self.dead_pools());
        problems.extend(self.kubernetes_troubles());
        problems.extend(self.weak_pools());
        problems.extend(self.public_address());
        problems.extend(self.warnings());
        problems.extend(self.unnotified_secondaries());
        problems.extend(self.unpublished());
        problems.extend(self.bad_input());
        problems
    }

    /// The upstreams that fail, and what each does.
    fn failing(&self) -> Vec<(&str, &str)> {
        let upstreams = self.upstreams.iter();
        upstreams
            .filter_map(|(address, failure)| Some((address.as_str(), failure.as_deref()?)))
            .collect()
    }

    /// What clients notice, or soon will.
    fn critical(&self) -> Vec<Problem> {
        let critical =
            |code, title, text, remedy| Problem::new(code, "critical", title, text, remedy);
        let mut problems = Vec::new();
        let failing = self.failing();
        if !failing.is_empty() && failing.len() == self.upstreams.len() {
            let failures = failing
                .iter()
                .map(|(address, failure)| format!("{address} {failure}"));
            let failures = all(&failures.collect::<Vec<_>>());
            let known = match self.names {
                1 => "The name known here is answered".to_owned(),
                names => format!("The {names} names known here are answered"),
            };
            let text = match &self.cut_off {
                Some((age, _)) => format!("{known}; others have failed for {age}."),
                None => format!("{known}; others fail."),
            };
            let remedy = format!("See whether this host reaches the Internet: {failures}.");
            problems.push(Problem {
                since: self.cut_off.as_ref().map(|(_, since)| since.clone()),
                ..critical("no_upstream", "No upstream answers.".into(), text, remedy)
            });
        }
        if let Some((away, since)) = &self.docker_away {
            let text = format!(
                "What was known {away} ago is still answered; new containers are not seen."
            );
            let remedy = "Start the engine. It is tried again every 10 seconds.".into();
            problems.push(Problem {
                since: Some(since.clone()),
                ..critical("docker_away", "Docker is away.".into(), text, remedy)
            });
        }
        for absent in &self.members_away {
            let title = format!("{} is away.", absent.name);
            let withdrawn = absent.withdrawn.as_ref().filter(|_| !absent.is_held);
            let names = match withdrawn {
                Some((1, ago, _)) => format!("Its name was withdrawn {ago} ago."),
                Some((names, ago, _)) => format!("Its {names} names were withdrawn {ago} ago."),
                None => "Its names were withdrawn.".to_owned(),
            };
            let text = match absent.is_held {
                true => "Its names are still answered.".to_owned(),
                false => format!("{names} All others are answered."),
            };
            let remedy = "See whether the host runs, and whether port 7946 is open to it.".into();
            problems.push(Problem {
                since: withdrawn.map(|(.., since)| since.clone()),
                ..critical("member_failed", title, text, remedy)
            });
        }
        if self.is_alone && self.members_away.is_empty() {
            let title = format!("{} is alone in its cluster.", self.host);
            let text = "Its own names are answered; those of other hosts are not known.".into();
            let remedy = "Open port 7946 between the hosts, over UDP and TCP, and name them in \
                          cluster_seeds."
                .into();
            problems.push(critical("alone", title, text, remedy));
        }
        problems
    }

    /// An address of this host that was not found.
    fn host_address(&self) -> Option<Problem> {
        self.lacks_host_address.then(|| {
            let title = "This host has no address to give.".into();
            let text = "Names of containers without portolan.target are not answered.".into();
            let remedy = "Set HOSTIP, or host_ip in docker-cluster.".into();
            Problem::new("no_host_address", "critical", title, text, remedy)
        })
    }

    /// Kubernetes clusters that are not followed.
    fn kubernetes_troubles(&self) -> impl Iterator<Item = Problem> {
        self.kubernetes.iter().map(|trouble| {
            let (code, title, remedy) = trouble.told();
            let text = "Only objects that were listed before have names.".into();
            Problem::new(code, "critical", title, text, remedy)
        })
    }

    /// Zones that should be served and are not.
    fn missing_zones(&self) -> Option<Problem> {
        let mut missing = self
            .zones
            .iter()
            .filter_map(|zone| Some((zone, zone.state.fault()?)));
        let (zone, fault) = missing.next()?;
        let title = format!("The zone {} {fault}.", zone.apex);
        let text = match missing.count() {
            0 => "Its names get SERVFAIL.".to_owned(),
            more => format!("Its names get SERVFAIL, and so do those of {more} more."),
        };
        Some(Problem::new(
            "zone_missing",
            "critical",
            title,
            text,
            zone.remedy().to_owned(),
        ))
    }

    /// The first zone that should be signed and cannot be.
    fn unsigned_zone(&self) -> Option<Problem> {
        self.zones.iter().find_map(|zone| {
            let (text, remedy) = zone.signing_fault()?;
            let title = format!("The zone {} cannot be signed.", zone.apex);
            Some(Problem::new("cannot_sign", "critical", title, text, remedy))
        })
    }

    /// Answers that have failed within the last minute.
    fn failed_answers(&self) -> Vec<Problem> {
        let Self {
            answers,
            failures,
            rejected,
            ..
        } = *self;
        let mut problems = Vec::new();
        // Without any upstream, failures are no news.
        if failures >= MIN_FAILURES && failures * ONE_IN >= answers && self.cut_off.is_none() {
            let title = match answers / failures {
                ..=1 => "Most answers fail.".to_owned(),
                share => format!("1 of {share} answers fails."),
            };
            let text = format!("{failures} of {answers} were SERVFAIL within the last minute.");
            let remedy = "With errors in the configuration the log has the names, and portolan \
                          explain tells why."
                .into();
            problems.push(Problem::new("failures", "critical", title, text, remedy));
        }
        if rejected > 0 {
            let title = "Too many questions wait for upstreams.".into();
            let text = format!("{rejected} got SERVFAIL for that within the last minute.");
            let remedy = "portolan top shows which upstream is slow, and what is asked.".into();
            problems.push(Problem::new("overloaded", "critical", title, text, remedy));
        }
        problems
    }

    /// What somebody should look at by day.
    fn warnings(&self) -> Vec<Problem> {
        let warning =
            |code, title, text, remedy| Problem::new(code, "warning", title, text, remedy);
        let mut problems = Vec::new();
        let failing = self.failing();
        if failing.len() < self.upstreams.len() {
            for (address, failure) in failing {
                let title = format!("{} does not answer.", short(address));
                let text = format!("It {failure}. The other upstreams are asked.");
                let remedy = format!("See whether this host reaches {address}.");
                problems.push(warning("upstream_fails", title, text, remedy));
            }
        }
        for address in &self.loops {
            let title = format!("{} sends questions back.", short(address));
            let text = "It asks this server what this server asks it.".into();
            let remedy = "Forward to another server, here or there.".into();
            problems.push(warning("loop", title, text, remedy));
        }
        if self.has_reload_failed {
            let title = "The last change of the configuration is not in effect.".into();
            let text = "It has mistakes, and the one before is kept.".into();
            problems.push(warning(
                "reload_failed",
                title,
                text,
                "Run portolan check.".into(),
            ));
        }
        for name in &self.expired_certificates {
            let title = format!("The certificate of {name} has expired.");
            let text = "Clients that verify it get no encrypted answers.".into();
            let remedy = "Renew it; it is read at once.".into();
            problems.push(warning("certificate_expired", title, text, remedy));
        }
        for name in &self.name_clashes {
            let title = format!("Two hosts are called {name}.");
            let text = "Both work, but cannot be told apart.".into();
            let remedy = "Set node_name (NODE_NAME) on each host.".into();
            problems.push(warning("name_clash", title, text, remedy));
        }
        problems
    }

    /// Secondaries that learn of changes late.
    fn unnotified_secondaries(&self) -> impl Iterator<Item = Problem> {
        self.unnotified.iter().map(|failure| {
            let (secondary, apex) = (short(&failure.secondary), &failure.apex);
            let title = format!("{secondary} does not take NOTIFY for {apex}.");
            let text = format!(
                "It {}, and sees changes only when it asks by itself.",
                failure.reason
            );
            let remedy = "See whether it runs, and knows this server as its primary: by the \
                          address that NOTIFY comes from, and the key if there is one."
                .into();
            Problem::new("notify_fails", "warning", title, text, remedy)
        })
    }

    /// What keeps publishers from their work.
    fn unpublished(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut warn = |code, title, text, remedy| {
            problems.push(Problem::new(code, "warning", title, text, remedy));
        };
        for publishing in &self.publishing {
            let (publisher, zone) = (&publishing.publisher, &publishing.zone);
            if let Some(failure) = &publishing.failure {
                let title = format!("Changes of {zone} are not published.");
                let text = format!("{publisher} fails: {:.160}.", failure.error);
                warn("publish_fails", title, text, failure.remedy());
            }
            if publishing.held > 0 {
                let title = format!("{} names of {zone} wait to be deleted.", publishing.held);
                let text = "So many do not go without a confirmation.".to_owned();
                let remedy =
                    format!("See portolan publish, then run portolan publish confirm {publisher}.");
                warn("publish_held", title, text, remedy);
            }
            if publishing.contested > 0 {
                let title = format!("Somebody else publishes in {zone} as this server.");
                let text = format!("Names come back each time that {publisher} deletes them.");
                warn("publish_contested", title, text, OWN_OWNER.to_owned());
            }
        }
        problems
    }

    /// What cannot be used of files and labels.
    fn bad_input(&self) -> Vec<Problem> {
        let warning =
            |code, title, text, remedy| Problem::new(code, "warning", title, text, remedy);
        let mut problems = Vec::new();
        let mut served = self
            .zones
            .iter()
            .filter(|zone| zone.state.fault().is_none());
        if let Some((apex, mistake)) = served.find_map(|it| Some((&it.apex, it.mistake.as_ref()?)))
        {
            let title = format!("The last change of the zone {apex} is not in effect.");
            let text = "What was read before is still answered.".into();
            let remedy = format!("Mend its file: {mistake}");
            problems.push(warning("bad_zone_file", title, text, remedy));
        }
        if let [file, others @ ..] = &self.bad_files[..] {
            let title = match others.len() {
                0 => format!("{} cannot be read.", file_name(file)),
                more => format!("{} and {more} more cannot be read.", file_name(file)),
            };
            let text = "What was read before is still answered.".into();
            let remedy = format!("The log says what is wrong with {file}.");
            problems.push(warning("bad_traefik_file", title, text, remedy));
        }
        for (file, lines) in &self.bad_lines {
            let title = match lines {
                1 => format!("1 line of {file} is left out."),
                _ => format!("{lines} lines of {file} are left out."),
            };
            let remedy = "The log has each line, and what is wrong with it.".into();
            problems.push(warning("bad_hosts_lines", title, String::new(), remedy));
        }
        if self.bad_routers > 0 {
            let title = match self.bad_routers {
                1 => "1 router in Traefik's files is left out.".to_owned(),
                many => format!("{many} routers in Traefik's files are left out."),
            };
            let text = "Names that cannot be read from a rule are not answered.".into();
            let remedy = "The log names the file, the routers, and what is wrong.".into();
            problems.push(warning("bad_traefik_file", title, text, remedy));
        }
        if let [(object, why), others @ ..] = &self.bad_objects[..] {
            let title = match others.len() {
                0 => format!("{object} has a mistake."),
                more => format!("{object} and {more} more have mistakes."),
            };
            let remedy = "The log has each object, and what is wrong with it.".into();
            problems.push(warning(
                "bad_objects",
                title,
                format!("In {object}, {why}."),
                remedy,
            ));
        }
        if self.bad_labels > 0 {
            let title = match self.bad_labels {
                1 => "1 container has labels or variables that cannot be used.".to_owned(),
                many => format!("{many} containers have labels or variables that cannot be used."),
            };
            let remedy = "The log has each container, and what is wrong with it.".into();
            problems.push(warning("bad_labels", title, String::new(), remedy));
        }
        problems
    }
}

// === impl Problem ===

impl Problem {
    /// A problem that began nobody knows when.
    pub(super) fn new(
        code: &str,
        severity: &str,
        title: String,
        text: String,
        remedy: String,
    ) -> Self {
        Self {
            code: code.to_owned(),
            severity: severity.to_owned(),
            title,
            text,
            remedy,
            since: None,
        }
    }
}

/// An address without the usual port.
fn short(address: &str) -> &str {
    address.strip_suffix(":53").unwrap_or(address)
}
