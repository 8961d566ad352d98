//! Derives names from container properties by expanding patterns.
//!
//! A placeholder's value becomes a single DNS label, whatever it contains. Only values that are
//! already names keep their dots.

use std::borrow::Cow;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::TableLayerId;
use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment, words};

use crate::facts::{ContainerNamingInputs, Labels};

/// The configuration of names that are derived from patterns.
#[derive(Clone, Debug)]
pub struct NamePatternConfig {
    /// The record table layer that holds the derived names. It is separate so that they never
    /// override explicitly configured names.
    pub layer: TableLayerId,
    /// The patterns to expand for each container.
    pub patterns: Vec<NamePattern>,
    /// The value of the `{node}` placeholder.
    pub node: Arc<str>,
}

/// The value of a placeholder for one container.
enum NamePlaceholderValue<'a> {
    /// Raw text that becomes one DNS label. Empty if the value is missing.
    Label(Cow<'a, str>),
    /// DNS names that are substituted as they are, including their dots.
    Names(Vec<&'a str>),
}

/// The error that a placeholder's value is too long for a DNS label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DnsLabelTooLong;

impl NamePatternConfig {
    /// Returns whether any pattern needs details that only an inspection provides.
    pub(crate) fn needs_details(&self) -> bool {
        self.has(&NamePatternPlaceholder::Hostname) || self.has_aliases()
    }

    /// Returns whether any pattern uses network aliases, which can change.
    pub(crate) fn has_aliases(&self) -> bool {
        self.has(&NamePatternPlaceholder::Alias)
    }

    /// Returns whether the container's label `key` can change its names from patterns.
    pub(crate) fn reads_label(&self, key: &str, facts: &ContainerNamingInputs<'_>) -> bool {
        let is_implied = match key {
            SERVICE | PROJECT => true,
            NUMBER | TASK => self.has(&NamePatternPlaceholder::Number),
            SWARM_SERVICE | STACK => {
                self.has(&NamePatternPlaceholder::Service)
                    || self.has(&NamePatternPlaceholder::Project)
            }
            ONE_OFF | HOOK => is_one_off(facts.labels),
            QUADLET_UNIT => quadlet_name(facts).is_some(),
            _ => false,
        };
        is_implied || self.has(&NamePatternPlaceholder::Label(key.to_owned()))
    }

    /// Returns the patterns that can give services of two projects the same name.
    fn ambiguous_patterns(&self) -> impl Iterator<Item = &NamePattern> {
        let is_unclear = |pattern: &&NamePattern| {
            pattern.has(&NamePatternPlaceholder::Service)
                && !pattern.has(&NamePatternPlaceholder::Project)
        };
        self.patterns.iter().filter(is_unclear)
    }

    /// Returns a container's project if some pattern can give another project's service the same
    /// name.
    pub(crate) fn project_if_ambiguous<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        self.ambiguous_patterns()
            .next()
            .and_then(|_| project(labels))
    }

    /// Returns the pattern that produced the ambiguous `name`, with `{project}` added to fix the
    /// clash.
    pub(crate) fn suggest_pattern(&self, name: &Name) -> String {
        let lower = |text: &str| text.trim_end_matches('.').to_ascii_lowercase();
        let name = lower(&name.to_string());
        let matches_suffix = |pattern: &&NamePattern| match pattern.0.last() {
            Some(NamePatternSegment::Text(end)) => name.ends_with(&lower(end)),
            _ => true,
        };
        let made_it = self
            .ambiguous_patterns()
            .find(matches_suffix)
            .map(ToString::to_string)
            .unwrap_or_default();
        made_it.replace("{service}", "{service}.{project}")
    }

    fn has(&self, placeholder: &NamePatternPlaceholder) -> bool {
        self.patterns.iter().any(|pattern| pattern.has(placeholder))
    }
}

/// Expands a pattern into at most `limit` names for a container. A missing value gives no name, and
/// a multi-valued one gives several.
///
/// # Errors
///
/// Fails if a value is too long for a DNS label.
pub(crate) fn expand(
    pattern: &NamePattern,
    facts: &ContainerNamingInputs<'_>,
    node: &str,
    limit: usize,
) -> Result<Vec<String>, DnsLabelTooLong> {
    expand_with(pattern, facts, node, limit, |value| value)
}

/// Expands the pattern of `host_name`. Returns `None` if `node` gives no valid name.
pub(crate) fn expand_host_name(pattern: &NamePattern, node: &str) -> Option<Name> {
    let node = label(node);
    let text: String = pattern
        .0
        .iter()
        .map(|part| match part {
            NamePatternSegment::Text(text) => text.as_str(),
            NamePatternSegment::Value(_) => &node,
        })
        .collect();
    Name::from_host(&text).ok()
}

/// Expands a pattern into alternative spellings: with `-` for `_`, which many programs
/// reject in a URL, and without the prefix that Quadlet gives its containers.
pub(crate) fn expand_alternatives(
    pattern: &NamePattern,
    facts: &ContainerNamingInputs<'_>,
    node: &str,
    limit: usize,
) -> Vec<String> {
    let facts = ContainerNamingInputs {
        name: quadlet_name(facts).unwrap_or(facts.name),
        ..*facts
    };
    let alternatives = expand_with(pattern, &facts, node, limit, |value| {
        Cow::Owned(value.replace('_', "-").trim_matches('-').to_owned())
    });
    alternatives.unwrap_or_default()
}

/// Returns the name of a container of Quadlet without the prefix, which its author did not write.
pub(crate) fn quadlet_name<'a>(facts: &ContainerNamingInputs<'a>) -> Option<&'a str> {
    let name = facts.name.strip_prefix("systemd-")?;
    facts.labels.contains_key(QUADLET_UNIT).then_some(name)
}

/// Expands a pattern, and applies `spell` to each value.
fn expand_with(
    pattern: &NamePattern,
    facts: &ContainerNamingInputs<'_>,
    node: &str,
    limit: usize,
    spell: fn(Cow<'_, str>) -> Cow<'_, str>,
) -> Result<Vec<String>, DnsLabelTooLong> {
    let mut names = vec![String::new()];
    for part in &pattern.0 {
        let values = match part {
            NamePatternSegment::Text(text) => vec![Cow::Borrowed(text.as_str())],
            NamePatternSegment::Value(placeholder) => {
                match placeholder_value(placeholder, facts, node) {
                    NamePlaceholderValue::Names(names) => names
                        .into_iter()
                        .take(limit)
                        .map(Cow::Borrowed)
                        .map(spell)
                        .collect(),
                    NamePlaceholderValue::Label(text) => {
                        let label = label(&text);
                        if label.len() > MAX_LABEL {
                            return Err(DnsLabelTooLong);
                        }
                        Some(spell(label))
                            .filter(|it| !it.is_empty())
                            .into_iter()
                            .collect()
                    }
                }
            }
        };
        names = names
            .iter()
            .flat_map(|name| values.iter().map(move |value| format!("{name}{value}")))
            .take(limit)
            .collect();
    }
    Ok(names)
}

fn placeholder_value<'a>(
    placeholder: &NamePatternPlaceholder,
    facts: &ContainerNamingInputs<'a>,
    node: &'a str,
) -> NamePlaceholderValue<'a> {
    let labels = facts.labels;
    let get = |key: &str| labels.get(key);
    let details = facts.details;
    let text = match placeholder {
        NamePatternPlaceholder::Service => service(labels),
        NamePatternPlaceholder::Project => project(labels),
        NamePatternPlaceholder::Number => get(NUMBER).or_else(|| get(TASK)?.split('.').nth(1)),
        NamePatternPlaceholder::Container => Some(container(facts)),
        NamePatternPlaceholder::Image => image(facts.image),
        NamePatternPlaceholder::Name => {
            let name = match (get(SERVICE), get(PROJECT)) {
                (Some(service), Some(project)) => Cow::Owned(format!("{service}-{project}")),
                _ => Cow::Borrowed(facts.name),
            };
            let words: Vec<&str> = name
                .split(|c: char| !c.is_alphanumeric())
                .filter(|word| !word.is_empty())
                .collect();
            return NamePlaceholderValue::Label(Cow::Owned(words.join("-")));
        }
        NamePatternPlaceholder::Node => Some(node),
        NamePatternPlaceholder::Hostname => {
            let hostname = details.and_then(|details| details.hostname.as_deref());
            return NamePlaceholderValue::Names(hostname.into_iter().collect());
        }
        NamePatternPlaceholder::Alias => {
            let aliases = details
                .map(|details| details.aliases.as_slice())
                .unwrap_or_default();
            return NamePlaceholderValue::Names(aliases.iter().map(String::as_str).collect());
        }
        NamePatternPlaceholder::Label(key) => {
            return NamePlaceholderValue::Names(words(get(key).unwrap_or_default()).collect());
        }
    };
    NamePlaceholderValue::Label(Cow::Borrowed(text.unwrap_or_default()))
}

/// Returns whether Compose created the container for a single command or hook. Such containers get
/// no derived names.
pub(crate) fn is_one_off(labels: &Labels) -> bool {
    labels
        .get(ONE_OFF)
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
        || labels.contains_key(HOOK)
}

/// Returns whether the container only holds the namespaces of one of Podman's pods. Such containers
/// get no derived names. Newer versions of Podman run them without an image.
pub(crate) fn is_infra(facts: &ContainerNamingInputs<'_>) -> bool {
    match image(facts.image) {
        Some("podman-pause") => true,
        Some("pause" | "") => facts.name.ends_with("-infra"),
        _ => false,
    }
}

/// Returns whether `key` is the label of Compose's project or service.
pub(crate) fn is_compose_identity(key: &str) -> bool {
    key == PROJECT || key == SERVICE
}

/// Returns whether the container is a Swarm task.
pub(crate) fn is_task(labels: &Labels) -> bool {
    labels.contains_key(SWARM_SERVICE)
}

/// Sanitizes a value into a lower-case DNS label.
fn label(value: &str) -> Cow<'static, str> {
    let plain = |c: char| match c {
        '_' => '_',
        _ if c.is_ascii_alphanumeric() => c.to_ascii_lowercase(),
        _ => '-',
    };
    let label: String = value.chars().map(plain).collect();
    Cow::Owned(label.trim_matches('-').to_owned())
}

/// Returns the container's Compose project or Swarm stack.
pub(crate) fn project(labels: &Labels) -> Option<&str> {
    labels.get(PROJECT).or_else(|| labels.get(STACK))
}

/// Returns the container's Compose or Swarm service, without the stack prefix.
fn service(labels: &Labels) -> Option<&str> {
    if let Some(service) = labels.get(SERVICE) {
        return Some(service);
    }
    let name = labels.get(SWARM_SERVICE)?;
    let stack = labels.get(STACK);
    let own = stack.and_then(|stack| name.strip_prefix(stack)?.strip_prefix('_'));
    Some(own.unwrap_or(name))
}

/// Returns the container's name, without the 12-digit ID prefix that Compose adds while recreating
/// it.
pub(crate) fn container<'a>(facts: &ContainerNamingInputs<'a>) -> &'a str {
    let name = facts.name;
    let own = name.split_once('_').filter(|(id, own)| {
        let is_id = id.len() == 12 && id.bytes().all(|octet| octet.is_ascii_hexdigit());
        is_id && !own.is_empty() && facts.labels.contains_key(PROJECT)
    });
    own.map_or(name, |(_, own)| own)
}

/// Returns the last path segment of an image reference, without tag and digest. Returns `None` for
/// a bare image ID.
fn image(reference: &str) -> Option<&str> {
    let (name, _) = reference.split_once('@').unwrap_or((reference, ""));
    let last = name.rsplit('/').next()?;
    let (last, _) = last.split_once(':').unwrap_or((last, ""));
    (!reference.starts_with("sha256:")).then_some(last)
}

const SERVICE: &str = "com.docker.compose.service";

const PROJECT: &str = "com.docker.compose.project";

/// The Compose label with the container's replica number.
const NUMBER: &str = "com.docker.compose.container-number";

/// The Compose label that marks a container created for a single command.
const ONE_OFF: &str = "com.docker.compose.oneoff";

/// The Compose label that marks a container created for another container's hook.
const HOOK: &str = "com.docker.compose.hook";

/// The Swarm label with the service name, prefixed by its stack.
const SWARM_SERVICE: &str = "com.docker.swarm.service.name";

const STACK: &str = "com.docker.stack.namespace";

/// The Swarm label with the task name: service, replica number and task ID.
const TASK: &str = "com.docker.swarm.task.name";

/// The label with which Podman marks the container of a systemd unit.
const QUADLET_UNIT: &str = "PODMAN_SYSTEMD_UNIT";

/// Maximum length of a DNS label in octets (RFC 1035 §2.3.4).
const MAX_LABEL: usize = 63;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::details::ContainerDetails;

    #[test]
    fn values_of_compose_make_names() {
        let labels = compose("shop", "db");
        for (parts, expected) in [
            (vec![Value(Service), dot(), Value(Project)], "db.shop"),
            (vec![Value(Container)], "shop-db-1"),
            (vec![Value(Name)], "db-shop"),
            (vec![Value(Service), dot(), Value(Number)], "db.1"),
            (vec![Value(Image), dot(), Value(Node)], "postgres.host-a"),
        ] {
            assert_eq!(names(parts, &labels, "shop-db-1"), [expected]);
        }
    }

    #[test]
    fn a_value_becomes_one_label() {
        for (service, expected) in [
            ("My_App.v2", "my_app-v2"),
            ("-a b-", "a-b"),
            ("_x", "_x"),
            ("caf\u{e9}", "caf"),
        ] {
            let labels = compose("shop", service);
            assert_eq!(names(vec![Value(Service)], &labels, "x"), [expected]);
        }
        let labels = compose("shop", "my_db");
        assert_eq!(names(vec![Value(Name)], &labels, "x"), ["my-db-shop"]);
    }

    #[test]
    fn without_a_value_there_is_no_name() {
        let none = Labels::default();
        let nothing: [&str; 0] = [];
        for missing in [Service, Project, Number, Label("x".to_owned())] {
            let parts = vec![Value(missing), dot(), Value(Container)];
            assert_eq!(names(parts, &none, "x"), nothing);
        }
        assert_eq!(names(vec![Value(Name)], &none, "my_app"), ["my-app"]);
        let labels = compose("shop", "...");
        assert_eq!(names(vec![Value(Service)], &labels, "x"), nothing);
    }

    #[test]
    fn a_value_that_is_too_long_is_an_error() {
        for (length, fits) in [(63, true), (64, false)] {
            let labels = compose("shop", &"x".repeat(length));
            let facts = facts(&labels, "x");
            let pattern = NamePattern(vec![Value(Service)]);
            let names = expand(&pattern, &facts, "n", 9);
            assert_eq!(names.is_ok(), fits);
        }
    }

    #[test]
    fn a_label_may_hold_several_names() {
        let labels = Labels::from_iter([("hosts".to_owned(), "a.b, c".to_owned())]);
        let parts = || vec![Value(Label("hosts".to_owned())), Text(".lan".to_owned())];
        assert_eq!(names(parts(), &labels, "x"), ["a.b.lan", "c.lan"]);
        let first = expand(&NamePattern(parts()), &facts(&labels, "x"), "n", 1);
        assert_eq!(first.unwrap(), ["a.b.lan"]);
    }

    #[test]
    fn hostname_and_aliases_keep_their_dots() {
        let labels = Labels::default();
        let details = Arc::new(ContainerDetails {
            hostname: Some("mail.example.org".to_owned()),
            aliases: ["a".to_owned(), "b".to_owned()].to_vec(),
            ..ContainerDetails::default()
        });
        let inspected = ContainerNamingInputs {
            details: Some(&details),
            ..facts(&labels, "x")
        };
        let lan = || Text(".lan".to_owned());
        for (parts, expected) in [
            (vec![Value(Hostname)], &["mail.example.org"][..]),
            (vec![Value(Alias), lan()], &["a.lan", "b.lan"]),
        ] {
            let pattern = NamePattern(parts);
            assert_eq!(expand(&pattern, &inspected, "n", 9).unwrap(), expected);
            let without_details = expand(&pattern, &facts(&labels, "x"), "n", 9);
            assert!(without_details.unwrap().is_empty());
        }
    }

    #[test]
    fn compose_recreate_prefix_is_stripped() {
        let labels = compose("shop", "db");
        for (name, expected) in [
            ("0123456789ab_shop_db_1", "shop_db_1"),
            ("0123456789ab_", "0123456789ab_"),
            ("0123456789xx_shop", "0123456789xx_shop"),
        ] {
            assert_eq!(names(vec![Value(Container)], &labels, name), [expected]);
        }
        let own = "0123456789ab_x";
        assert_eq!(
            names(vec![Value(Container)], &Labels::default(), own),
            [own]
        );
    }

    #[test]
    fn tasks_of_swarm_have_the_names_of_their_stack() {
        let labels = Labels::from_iter(
            [
                (SWARM_SERVICE, "web_api"),
                (STACK, "web"),
                (TASK, "web_api.2.k1x"),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned())),
        );
        let parts = vec![Value(Number), dot(), Value(Service), dot(), Value(Project)];
        assert_eq!(names(parts, &labels, "x"), ["2.api.web"]);
    }

    #[test]
    fn image_name_is_the_last_path_segment() {
        for (reference, expected) in [
            ("postgres", Some("postgres")),
            ("registry.example:5000/team/app:1.2", Some("app")),
            ("app:1@sha256:00ff", Some("app")),
            ("sha256:00ff", None),
        ] {
            assert_eq!(image(reference), expected, "{reference}");
        }
    }

    #[test]
    fn one_off_containers_are_recognized() {
        for (key, value, expected) in [
            (ONE_OFF, "True", true),
            (ONE_OFF, "False", false),
            (HOOK, "post_start", true),
            (SERVICE, "db", false),
        ] {
            let labels = Labels::from_iter([(key.to_owned(), value.to_owned())]);
            assert_eq!(is_one_off(&labels), expected, "{key}={value}");
        }
    }

    use NamePatternPlaceholder::{
        Alias, Container, Hostname, Image, Label, Name, Node, Number, Project, Service,
    };
    use NamePatternSegment::{Text, Value};

    fn dot() -> NamePatternSegment {
        Text(".".to_owned())
    }

    fn compose(project: &str, service: &str) -> Labels {
        let labels = [(PROJECT, project), (SERVICE, service), (NUMBER, "1")];
        Labels::from_iter(labels.map(|(key, value)| (key.to_owned(), value.to_owned())))
    }

    fn facts<'a>(labels: &'a Labels, name: &'a str) -> ContainerNamingInputs<'a> {
        ContainerNamingInputs {
            labels,
            name,
            image: "postgres:16",
            details: None,
        }
    }

    fn names(parts: Vec<NamePatternSegment>, labels: &Labels, name: &str) -> Vec<String> {
        expand(&NamePattern(parts), &facts(labels, name), "host-a", 9).unwrap()
    }
}
