//! Parses container labels into names, targets and TTLs.
//!
//! Labels are untrusted input from anyone who can start a container: everything is bounded, invalid
//! values are skipped and reported, and nothing is logged unescaped. Quotes around a value are
//! stripped, because Compose files in list form keep them, as in
//! `- joyride.host.name="app.example.org"`. Each family of labels has its own reader, which
//! [`read`] calls in turn.

pub(crate) mod caddy;
mod check;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod misspelled;
mod problems;
mod publish;
pub(crate) mod rules;
mod sites;
mod target;
mod ttl;
pub(crate) mod web;

use std::collections::HashSet;

use portolan_proto::Name;
use portolan_text::{LabelSelector, unquoted, words};
use portolan_traefik_rule::RouterRule;

use self::check::CHECK_LABEL;
pub(crate) use self::check::HealthCheckLabel;
pub(crate) use self::misspelled::MisspelledTargetLabel;
pub(crate) use self::problems::IgnoredLabelValues;
use self::problems::bounded;
pub(crate) use self::publish::ContainerPublishRequest;
pub(crate) use self::sites::LabelSite;
pub use self::target::TARGET_LABEL;
use self::target::read_target;
pub(crate) use self::target::{ContainerDnsTarget, MAX_TARGETS, missing_network_problem};
use self::ttl::read_ttl;
pub use self::ttl::{MAX_TTL, TTL_LABEL};
use crate::facts::variables::NginxProxyVariables;
use crate::facts::{ContainerNamingInputs, Labels};
use crate::naming::flagged::FlaggedContainerName;
use crate::naming::pattern;
use crate::naming::pattern::NamePatternConfig;

/// The label that opts a container out of names from patterns and from other tools' labels.
pub const NAMES_LABEL: &str = "portolan.names";

/// The text that stands in for a label key in messages about names that are derived from patterns.
const PATTERNS_KEY: &str = "names";

/// The names and record options that a container requests through its labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ParsedContainerLabels {
    /// The names in the order written, without duplicates.
    pub(crate) names: Vec<Name>,
    /// The number of explicit names at the start of `names`. The rest are derived from patterns.
    pub(crate) explicit_count: usize,
    /// The names that a reverse proxy serves for the container, whether or not they are in `names`.
    pub(crate) proxied: Vec<Name>,
    /// The sites behind those of `names` that only the labels and variables of reverse proxies provide.
    pub(crate) sites: Vec<LabelSite>,
    /// Whether Compose created the container for a single command, with the labels of a service.
    pub(crate) is_one_off: bool,
    /// The target of the names, or `None` for the default target.
    pub(crate) target: Option<ContainerDnsTarget>,
    /// The health check for the addresses, if any.
    pub(crate) check: Option<HealthCheckLabel>,
    /// The TTL in seconds, or `None` for the configured one.
    pub(crate) ttl: Option<u32>,
    /// The request to publish names to external DNS servers, if any.
    pub(crate) published: Option<ContainerPublishRequest>,
    /// Whether a label forbids publishing any of the container's names.
    pub(crate) is_publish_disabled: bool,
    /// The probable typo in the target label, if any.
    pub(crate) misspelt: Option<MisspelledTargetLabel>,
    /// The names that are sensitive or outside the allowed zones, most important first.
    pub(crate) flagged: Vec<FlaggedContainerName>,
    /// The values that were ignored as invalid.
    pub(crate) problems: IgnoredLabelValues,
}

/// The settings that select where a container's names come from.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LabelParseOptions<'a> {
    /// Labels that hold names, most important first.
    pub(crate) keys: &'a [String],
    /// Whether Traefik router rules also provide names.
    pub(crate) rules: bool,
    /// Prefixes of the labels that caddy-docker-proxy reads.
    pub(crate) caddy: &'a [String],
    /// Whether the environment variables of nginx-proxy also provide names.
    pub(crate) nginx_proxy: bool,
    /// The patterns from which names are derived, if any.
    pub(crate) derived: Option<&'a NamePatternConfig>,
    /// Restricts patterns and other tools' labels to containers that match one of these selectors.
    /// Empty means all containers.
    pub(crate) only: &'a [LabelSelector],
    /// The limit on names per container.
    pub(crate) max_names: usize,
    /// Whether to read the labels that request publishing to external DNS servers.
    pub(crate) publishes: bool,
    /// Whether to find out which names a reverse proxy serves.
    pub(crate) finds_proxied: bool,
}

/// A collector of the DNS names in a container's labels, which removes duplicates and enforces the
/// limit on names.
struct ContainerNameCollector<'r> {
    request: &'r mut ParsedContainerLabels,
    seen: HashSet<Name>,
    /// The names that reverse proxies have provided, and no pattern has repeated.
    site_names: HashSet<Name>,
    max_names: usize,
    /// The number of names of the current label that exceeded the limit.
    excess: usize,
}

/// Parses the names and record options that a container requests.
pub(crate) fn read(
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
) -> ParsedContainerLabels {
    let labels = facts.labels;
    let mut request = ParsedContainerLabels::default();
    read_names(facts, options, &mut request);
    if options.publishes {
        request.is_publish_disabled = publish::is_disabled(labels);
        request.published = publish::read(labels, options.max_names, &mut request.problems);
    }
    if !request.names.is_empty() || request.published.is_some() {
        request.is_one_off = pattern::is_one_off(labels);
        if options.finds_proxied {
            request.proxied = proxied_names(facts, options);
        }
        if let Some(text) = labels.get(TARGET_LABEL) {
            request.target = read_target(TARGET_LABEL, text, &mut request.problems);
            if matches!(request.target, Some(ContainerDnsTarget::Alias(_))) {
                request.misspelt = misspelled::find(text);
            }
        }
        if let (Some(text), Some(name)) = (labels.get(CHECK_LABEL), request.names.first()) {
            let check = match request.target {
                Some(ContainerDnsTarget::Alias(_)) => Err("an alias has no address to check"),
                _ => check::read(text, name),
            };
            request.check = check
                .inspect_err(|reason| request.problems.add(CHECK_LABEL, text, reason))
                .ok();
        }
        if let Some(text) = labels.get(TTL_LABEL) {
            request.ttl = read_ttl(text, &mut request.problems);
        }
    }
    request
}

/// Returns whether the label `key` can give a container a name, or change the records of one.
pub(crate) fn is_read(
    key: &str,
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
) -> bool {
    let is_ours = [TARGET_LABEL, TTL_LABEL, CHECK_LABEL, NAMES_LABEL].contains(&key);
    if is_ours || options.keys.iter().any(|own| own == key) {
        return true;
    }
    if options.publishes && publish::is_read(key) {
        return true;
    }
    if options.rules && rules::is_read(key) {
        return true;
    }
    let is_site = |prefix: &str| caddy::is_host_label(key, prefix);
    if options.caddy.iter().any(|prefix| is_site(prefix)) {
        return true;
    }

    // The remaining labels only change names that have another source. All sources but patterns are
    // labels or variables themselves.
    let Some(derived) = options.derived else {
        return false;
    };
    if options.finds_proxied && (rules::is_read(key) || is_site("caddy")) {
        return true;
    }
    let mut selected = options.only.iter().flat_map(LabelSelector::keys);
    selected.any(|own| own == key) || derived.reads_label(key, &facts)
}

impl<'r> ContainerNameCollector<'r> {
    fn new(request: &'r mut ParsedContainerLabels, max_names: usize) -> Self {
        Self {
            request,
            seen: HashSet::new(),
            site_names: HashSet::new(),
            max_names,
            excess: 0,
        }
    }

    /// Reads the names that are configured for the reverse proxies that `options` selects.
    fn read_proxies(&mut self, facts: ContainerNamingInputs<'_>, options: LabelParseOptions<'_>) {
        if options.rules {
            for (key, text) in rules::rules(facts.labels) {
                self.read_rule(key, text);
            }
        }
        for prefix in options.caddy {
            self.read_sites(facts, prefix);
        }
        if let Some(details) = facts.details
            && options.nginx_proxy
        {
            self.read_variables(&details.variables);
        }
    }

    /// Reads a label that contains a list of names.
    fn read_list(&mut self, key: &str, text: &str) {
        for word in words(bounded(key, text, &mut self.request.problems)) {
            match Name::from_host(word) {
                Ok(name) => self.add(name),
                Err(reason) => self.request.problems.add(key, word, reason),
            }
        }
        self.finish_label(key);
    }

    /// Reads a label that contains a Traefik rule.
    fn read_rule(&mut self, key: &str, text: &str) {
        let problems = &mut self.request.problems;
        let text = unquoted(text);
        let rule = match RouterRule::parse(text) {
            Ok(rule) => rule,
            Err(reason) => return problems.add(key, text, reason),
        };
        for bad in &rule.bad_names {
            problems.add(key, &bad.text, &bad.error);
        }
        for name in rule.names {
            self.add(name);
        }
        self.finish_label(key);
    }

    /// Reads the site addresses in the labels of caddy-docker-proxy.
    fn read_sites(&mut self, facts: ContainerNamingInputs<'_>, prefix: &str) {
        for label in caddy::hosts(facts, prefix) {
            for word in &label.unknown {
                let reason = "only Caddy can resolve this placeholder";
                self.request.problems.add(label.key, word, reason);
            }
            for host in &label.hosts {
                match Name::from_host(host) {
                    Ok(name) => self.add(name),
                    Err(reason) => self.request.problems.add(label.key, host, reason),
                }
            }
            self.finish_label(label.key);
        }
        for host in caddy::spared_hosts(facts, prefix) {
            match Name::from_host(&host) {
                Ok(name) => self.add(name),
                Err(reason) => self.request.problems.add(prefix, &host, reason),
            }
        }
        self.finish_label(prefix);
    }

    /// Reads the hosts in the environment variables of nginx-proxy. Messages never quote anything
    /// from the environment except a host.
    fn read_variables(&mut self, variables: &NginxProxyVariables) {
        let key = variables.key();
        let Ok(hosts) = variables.hosts() else {
            let reason =
                "the value is not a valid map of hosts, so nginx-proxy has no route either";
            let problems = &mut self.request.problems;
            return problems.add_many(key, 1, reason);
        };
        let hosts = hosts.iter().map(|host| unquoted(host));
        for host in hosts.filter(|host| !host.is_empty()) {
            if host.starts_with('~') || host.ends_with(".*") {
                let reason = "a pattern cannot be expanded into a list of names";
                self.request.problems.add(key, host, reason);
                continue;
            }
            match Name::from_host(host) {
                Ok(name) => self.add(name),
                Err(reason) => self.request.problems.add(key, host, reason),
            }
        }
        self.finish_label(key);
    }

    /// Adds the names that are derived from patterns.
    fn derive(&mut self, facts: ContainerNamingInputs<'_>, derived: &NamePatternConfig) {
        if pattern::is_one_off(facts.labels) || pattern::is_infra(&facts) {
            return;
        }
        let mut may_have_alternatives = pattern::quadlet_name(&facts).is_some();
        for pattern in &derived.patterns {
            let names = pattern::expand(pattern, &facts, &derived.node, self.max_names);
            let Ok(names) = names else {
                let reason = "a value exceeds the limit of 63 bytes for a DNS label";
                self.request.problems.add_many(PATTERNS_KEY, 1, reason);
                continue;
            };
            for text in names {
                may_have_alternatives |= text.contains('_');
                match Name::from_host(&text) {
                    Ok(name) => self.add(name),
                    Err(reason) => self.request.problems.add(PATTERNS_KEY, &text, reason),
                }
            }
            self.finish_label(PATTERNS_KEY);
        }
        if !may_have_alternatives {
            return;
        }

        // Alternative spellings are added last, so that `max_names` drops them first. That is not
        // reported.
        for pattern in &derived.patterns {
            for text in pattern::expand_alternatives(pattern, &facts, &derived.node, self.max_names)
            {
                if let Ok(name) = Name::from_host(&text) {
                    self.add(name);
                }
            }
        }
    }

    /// Adds a name unless it is a duplicate or exceeds the limit.
    fn add(&mut self, name: Name) {
        if self.seen.contains(&name) {
            self.site_names.remove(&name);
            return;
        }
        if self.request.names.len() >= self.max_names {
            self.excess += 1;
            return;
        }
        self.seen.insert(name.clone());
        self.request.names.push(name);
    }

    /// Finishes a label and reports how many of its names exceeded the limit.
    fn finish_label(&mut self, key: &str) {
        let excess = std::mem::take(&mut self.excess);
        if excess > 0 {
            let max_names = self.max_names;
            let reason =
                format!("the container exceeds its limit of {max_names} names by {excess}");
            self.request.problems.add_many(key, excess, reason);
        }
    }
}

/// Reads the names from all enabled sources in order of priority: our own labels, then those of
/// other tools, then patterns.
fn read_names(
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
    request: &mut ParsedContainerLabels,
) {
    let labels = facts.labels;
    let allows_implicit_names = allows_implicit_names(labels, options.only, &mut request.problems);
    let mut names = ContainerNameCollector::new(request, options.max_names);
    for key in options.keys {
        if let Some(text) = labels.get(key) {
            names.read_list(key, text);
        }
    }
    if allows_implicit_names {
        let own_count = names.request.names.len();
        names.read_proxies(facts, options);
        names.site_names = names.request.names[own_count..].iter().cloned().collect();
    }
    names.request.explicit_count = names.request.names.len();
    if let Some(derived) = options.derived
        && allows_implicit_names
    {
        names.derive(facts, derived);
    }
    names.request.sites = sites::read(facts, options, &names.site_names);
}

/// Returns the names that reverse proxies serve for the container. The labels of Traefik and Caddy
/// count even if `names_of` omits them, because many containers repeat those names in a label of ours.
fn proxied_names(facts: ContainerNamingInputs<'_>, options: LabelParseOptions<'_>) -> Vec<Name> {
    let caddy = &[options.caddy, &["caddy".to_owned()]].concat();
    names_of_proxies(
        facts,
        LabelParseOptions {
            rules: true,
            caddy,
            ..options
        },
    )
}

/// Returns the container's names in the reverse proxies that `options` selects.
pub(crate) fn names_of_proxies(
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
) -> Vec<Name> {
    let mut found = ParsedContainerLabels::default();
    ContainerNameCollector::new(&mut found, options.max_names).read_proxies(facts, options);
    found.names
}

/// Returns whether a label keeps patterns and other tools' labels from naming the container.
pub(crate) fn is_opted_out(labels: &Labels) -> bool {
    labels
        .get(NAMES_LABEL)
        .is_some_and(|text| unquoted(text).eq_ignore_ascii_case("off"))
}

/// Returns whether patterns and other tools' labels may provide names for the container.
fn allows_implicit_names(
    labels: &Labels,
    only: &[LabelSelector],
    problems: &mut IgnoredLabelValues,
) -> bool {
    if is_opted_out(labels) {
        return false;
    }
    if let Some(text) = labels.get(NAMES_LABEL) {
        problems.add(NAMES_LABEL, text, "the only valid value is off");
    }
    let label = |key: &str| labels.get(key);
    only.is_empty() || only.iter().any(|selector| selector.matches(label))
}

#[cfg(test)]
mod tests;
