//! Extracts the host names from the routers of one Traefik file.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use portolan_gotemplate::{Template, TemplateError, UnresolvedValue, UnresolvedValues, is_marker};
use portolan_memory::NotEnoughMemory;
use portolan_proto::Name;
use portolan_sites::SiteAction;
use portolan_table::{SitePort, WildcardDepth};
use portolan_text::toml::{TomlSizeError, check_size};
use portolan_traefik_rule::{
    HTTPS_ENTRY_POINTS, InvalidHostName, NO_SERVICE, RouterRule, RuleError,
};
use portolan_yaml::{NodeId, YamlDocument, YamlError, YamlTooComplexError};

use super::lines::WordLines;
use super::services::{NameServices, RouterService};
use super::text::{is_static_configuration, variables_of_rules};
use crate::environment::EnvVariables;
use crate::site::{HTTP, HTTPS, link_order};

/// The host names and diagnostics from the routers of one Traefik file.
#[derive(Debug, Default)]
pub(crate) struct ParsedTraefikRouters {
    /// The host names in file order, without duplicates.
    pub(crate) names: Vec<RoutedName>,
    /// The unset variables, with the number of routers skipped because of each.
    pub(crate) missing_variables: BTreeMap<String, usize>,
    /// The variables without a value on which rules depend, even if they have a default.
    pub(crate) wanted_variables: BTreeSet<String>,
    /// The unsupported template functions, with the number of routers skipped because of each.
    pub(crate) unknown_functions: BTreeMap<String, usize>,
    /// The first [`MAX_REPORTED`] skipped routers for each unset variable and unsupported function.
    pub(crate) skipped_routers: BTreeMap<String, Vec<String>>,
    /// The number of routers that were skipped or contain an invalid name.
    pub(crate) bad_count: usize,
    /// The first [`MAX_REPORTED`] bad routers, except those in `skipped_routers`.
    pub(crate) bad_routers: Vec<SkippedTraefikRouter>,
    /// Whether a router matches host names by a regular expression.
    pub(crate) has_pattern: bool,
    /// The first router whose rule contains the searched name, truncated for logging.
    pub(crate) found: Option<String>,
}

/// A host name in the rule of a router.
#[derive(Clone, Debug)]
pub(crate) struct RoutedName {
    pub(crate) name: Name,
    pub(crate) line: Option<u32>,
    pub(crate) wildcard_depth: WildcardDepth,
    pub(crate) route: Route,
    /// The first server of its router's service, if that is in the same file.
    pub(crate) backend: Option<Arc<str>>,
}

/// The properties of a router apart from its rule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    /// The probable port for browsers, unless the router is one for TCP.
    pub(crate) port: Option<SitePort>,
    /// Whether it seems to lack TLS, but may have an entry point that adds it.
    pub(crate) is_port_guessed: bool,
    pub(crate) action: SiteAction,
}

/// A Traefik router that was skipped, wholly or in part.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SkippedTraefikRouter {
    /// The router's name, truncated for logging.
    pub(crate) router: String,
    pub(crate) error: TraefikRouterError,
}

/// The reason why a Traefik router is skipped, wholly or in part.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TraefikRouterError {
    /// The router's rule cannot be parsed.
    #[error("{0}")]
    Rule(#[from] RuleError),
    /// One name in the rule is invalid; the others are still served.
    #[error("bad name: {0}")]
    Name(InvalidHostName),
    /// The router is outside the sections that Traefik reads.
    #[error("the key {0:?} is at the top level, where Traefik does not look for routers")]
    TopLevel(String),
}

/// The reason why a Traefik file cannot be parsed at all.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TraefikFileError {
    /// The file is not valid UTF-8.
    #[error("line {line}: not valid UTF-8: save the file in that encoding")]
    NotUtf8 {
        /// The line number, starting at 1.
        line: usize,
    },
    /// The file is not a valid Go template.
    #[error("{0}")]
    Template(#[from] TemplateError),
    /// The rendered file is not valid YAML.
    #[error("{0}")]
    Yaml(#[from] YamlError),
    /// The rendered TOML exceeds a limit.
    #[error("{0}")]
    TomlSize(#[from] TomlSizeError),
    /// The rendered file is not valid TOML.
    #[error("line {line}: {message}")]
    Toml {
        /// The line number, starting at 1.
        line: usize,
        /// The parser's error message.
        message: String,
    },
}

impl Route {
    /// Creates the route of a router in one of the [`SECTIONS`].
    fn new(section: &str, has_tls: Option<bool>, service: Option<&str>) -> Self {
        Self {
            port: (section == "http").then_some(if has_tls == Some(true) { HTTPS } else { HTTP }),
            is_port_guessed: has_tls.is_none(),
            action: match service {
                Some(NO_SERVICE) => SiteAction::Rejects,
                _ => SiteAction::Serves,
            },
        }
    }
}

impl TraefikFileError {
    /// Returns the cause if it is a lack of memory, and so no fault of the file.
    pub(crate) fn memory_refusal(&self) -> Option<NotEnoughMemory> {
        match self {
            Self::Yaml(YamlError::Memory(error)) | Self::TomlSize(TomlSizeError::Memory(error)) => {
                Some(*error)
            }
            _ => None,
        }
    }
}

/// Parses a Traefik file, as TOML or YAML depending on the extension of `path`.
pub(crate) fn parse(
    path: &str,
    text: &[u8],
    variables: &EnvVariables,
) -> Result<ParsedTraefikRouters, TraefikFileError> {
    parse_for(path, text, variables, None)
}

/// Parses a Traefik file, and also records the first router whose rule contains `sought`.
pub(crate) fn parse_for(
    path: &str,
    text: &[u8],
    variables: &EnvVariables,
    sought: Option<&Name>,
) -> Result<ParsedTraefikRouters, TraefikFileError> {
    let text = str::from_utf8(text).map_err(|error| TraefikFileError::NotUtf8 {
        line: line_at(text, error.valid_up_to()),
    })?;
    if is_static_configuration(text) {
        return Ok(ParsedTraefikRouters::default());
    }
    // This is the only data that Traefik passes to its templates.
    let data = false.into();
    let unset = RefCell::new(BTreeSet::new());
    let env = |name: &str| {
        let value = variables.get(name).cloned();
        if value.is_none() {
            unset.borrow_mut().insert(name.to_owned());
        }
        value
    };
    let rendered = Template::parse(text)?.render(&data, &env)?;
    let wanted_variables = variables_of_rules(text, &unset.borrow());
    let lines = WordLines::new(text);
    let text = without_lone_gaps(&rendered.text);
    let mut reader = TraefikRouterCollector {
        parsed: ParsedTraefikRouters {
            wanted_variables,
            ..ParsedTraefikRouters::default()
        },
        gaps: &rendered.gaps,
        lines,
        seen: HashMap::new(),
        services: NameServices::default(),
        rules: HashSet::new(),
        outcomes: HashMap::new(),
        misplaced_rules: HashMap::new(),
        sought,
    };
    for gap in rendered.gaps.iter() {
        if let UnresolvedValue::Unknown(function) = gap {
            reader.parsed.unknown_functions.insert(excerpt(function), 0);
        }
    }
    let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
    if extension.eq_ignore_ascii_case("toml") {
        read_toml(&text, &mut reader)?;
    } else {
        read_yaml(&portolan_yaml::parse(&text)?, &mut reader).map_err(YamlError::from)?;
    }
    Ok(reader.parsed)
}

/// A collector of the names and errors from the routers of one file.
struct TraefikRouterCollector<'g> {
    parsed: ParsedTraefikRouters,
    /// The parts of the template that could not be rendered.
    gaps: &'g UnresolvedValues,
    lines: WordLines<'g>,
    /// The index in `parsed` of each name, and whether it is a wildcard for any number of labels.
    seen: HashMap<(Name, bool), usize>,
    services: NameServices,
    rules: HashSet<String>,
    /// The outcome of each text of a rule, by its [`RuleKey`]. Thousands of aliases may share one.
    outcomes: HashMap<RuleKey, Rc<RuleOutcome<'g>>>,
    /// Whether each misplaced rule is among the `rules`, by the place of its text.
    misplaced_rules: HashMap<*const str, bool>,
    /// The name whose router is searched for, if any.
    sought: Option<&'g Name>,
}

/// The place of a rule's text in the parsed document, the port of a router that has it, and whether that serves.
type RuleKey = (*const str, Option<u16>, bool);

/// What remains to be done for each router, once the names of its rule have been collected.
enum RuleOutcome<'g> {
    /// The rule has a part of the template that could not be rendered.
    Gap(&'g UnresolvedValue),
    Errors(Vec<TraefikRouterError>),
}

impl<'g> TraefikRouterCollector<'g> {
    /// Collects the names or the errors of a router.
    fn router(&mut self, router: &str, rule: &str, route: Route, service: Option<&str>) {
        let key = (
            std::ptr::from_ref(rule),
            route.port.map(|port| port.number),
            route.action == SiteAction::Serves,
        );
        let known = self.outcomes.get(&key).cloned();
        let outcome =
            known.unwrap_or_else(|| Rc::new(self.collect_names(router, rule, route, service)));
        match &*outcome {
            RuleOutcome::Gap(gap) => self.skip(router, gap),
            RuleOutcome::Errors(errors) => {
                let reported = errors.len().min(MAX_REPORTED);
                for error in &errors[..reported] {
                    self.report(router, error.clone());
                }
                self.parsed.bad_count += errors.len() - reported;
            }
        }
        self.outcomes.insert(key, outcome);
    }

    /// Parses a rule, and adds its names.
    fn collect_names(
        &mut self,
        router: &str,
        rule: &str,
        route: Route,
        service: Option<&str>,
    ) -> RuleOutcome<'g> {
        self.rules.insert(rule.to_owned());
        let parsed = RouterRule::parse(rule);
        if let Some(gap) = self.gaps.first_in(rule)
            && let Some(gap) = self.gap_in_names(gap, parsed.as_ref().ok())
        {
            return RuleOutcome::Gap(gap);
        }
        let service = RouterService::new(service, rule, route);
        let rule = match parsed {
            Ok(rule) => rule,
            Err(error) => return RuleOutcome::Errors(vec![error.into()]),
        };
        self.parsed.has_pattern |= rule.has_pattern;
        let deep_wildcards: HashSet<_> = rule.deep_wildcards.into_iter().collect();
        for name in rule.names {
            if self.sought == Some(&name) {
                self.parsed.found.get_or_insert_with(|| excerpt(router));
            }
            let is_deep = deep_wildcards.contains(&name);
            self.add_name(name, is_deep, router, route, &service);
        }
        RuleOutcome::Errors(
            rule.bad_names
                .into_iter()
                .map(TraefikRouterError::Name)
                .collect(),
        )
    }

    /// Returns the gap that keeps the names of a rule unknown, given its `first` one. A gap in another condition, such
    /// as the value of a header, does not.
    fn gap_in_names(
        &self,
        first: &'g UnresolvedValue,
        rule: Option<&RouterRule>,
    ) -> Option<&'g UnresolvedValue> {
        let Some(rule) = rule else {
            return Some(first);
        };
        rule.bad_names
            .iter()
            .find_map(|name| self.gaps.first_in(&name.text))
            .or_else(|| rule.names.is_empty().then_some(first))
    }

    /// Counts a router whose rule has a `gap`.
    fn skip(&mut self, router: &str, gap: &UnresolvedValue) {
        let routers = match gap {
            UnresolvedValue::Unset(variable) => {
                self.parsed.missing_variables.entry(excerpt(variable))
            }
            UnresolvedValue::Unknown(function) => {
                self.parsed.unknown_functions.entry(excerpt(function))
            }
        };
        if let UnresolvedValue::Unset(variable) = gap {
            self.parsed.wanted_variables.insert(variable.to_string());
        }
        let named = self
            .parsed
            .skipped_routers
            .entry(routers.key().clone())
            .or_default();
        if named.len() < MAX_REPORTED {
            named.push(excerpt(router));
        }
        *routers.or_default() += 1;
        self.parsed.bad_count += 1;
    }

    fn add_name(
        &mut self,
        name: Name,
        is_deep: bool,
        router: &str,
        route: Route,
        service: &RouterService,
    ) {
        let names = &mut self.parsed.names;
        let index = *self
            .seen
            .entry((name.clone(), is_deep))
            .or_insert(names.len());
        self.services.offer(index, service);
        if let Some(known) = names.get_mut(index) {
            let order = |route: &Route| {
                (
                    route.action != SiteAction::Serves,
                    link_order(route.port),
                    !route.is_port_guessed,
                )
            };
            known.route = std::cmp::min_by_key(known.route, route, order);
            return;
        }
        names.push(RoutedName {
            line: self.lines.find(&name, router),
            name,
            wildcard_depth: if is_deep {
                WildcardDepth::Any
            } else {
                WildcardDepth::One
            },
            route,
            backend: None,
        });
    }

    /// Reports a router that is misplaced at or below the top-level `key`, where Traefik does not
    /// read it, unless it serves as a YAML anchor.
    fn misplaced(&mut self, key: &str, router: &str, rule: &str) {
        if key.starts_with("x-") || key.starts_with('.') {
            return;
        }
        let is_used = self
            .misplaced_rules
            .entry(std::ptr::from_ref(rule))
            .or_insert_with(|| self.rules.contains(rule));
        if !*is_used {
            self.report(router, TraefikRouterError::TopLevel(excerpt(key)));
        }
    }

    /// Counts a bad router, and keeps its details if it is among the first `MAX_REPORTED`.
    fn report(&mut self, router: &str, error: TraefikRouterError) {
        self.parsed.bad_count += 1;
        if self.parsed.bad_routers.len() < MAX_REPORTED {
            let router = excerpt(router);
            self.parsed
                .bad_routers
                .push(SkippedTraefikRouter { router, error });
        }
    }
}

/// Collects the routers of a YAML document.
fn read_yaml(
    document: &YamlDocument<'_>,
    reader: &mut TraefikRouterCollector<'_>,
) -> Result<(), YamlTooComplexError> {
    let Some(root) = document.root() else {
        return Ok(());
    };
    for protocol in SECTIONS {
        let Some(section) = document.value(root, protocol)? else {
            continue;
        };
        let Some(routers) = document.value(section, "routers")? else {
            continue;
        };
        for (name, router) in document.entries(routers)? {
            let rule = document.value(router, "rule")?;
            if let Some(rule) = rule.and_then(|rule| document.text(rule)) {
                let service = document
                    .value(router, "service")?
                    .and_then(|service| document.text(service));
                let route = Route::new(protocol, has_yaml_tls(document, router), service);
                reader.router(name, rule, route, service);
            }
        }
    }
    // This is only a hint, so it must not fail a file that is close to the limit of complexity.
    let rule_of = |router| document.text(document.value(router, "rule").ok()??);
    for (key, value) in document.entries(root).unwrap_or_default() {
        let routers = if is_routers_key(key) {
            document.entries(value).unwrap_or_default()
        } else {
            vec![(key, value)]
        };
        for (name, router) in routers {
            if let Some(rule) = rule_of(router) {
                reader.misplaced(key, name, rule);
            }
        }
    }
    reader
        .services
        .read_yaml(document, &mut reader.parsed.names);
    Ok(())
}

fn has_yaml_tls(document: &YamlDocument<'_>, router: NodeId) -> Option<bool> {
    let option = |key| document.value(router, key).ok().flatten();
    let entry_points = option("entryPoints").map_or(&[][..], |list| document.items(list));
    let names = entry_points
        .iter()
        .filter_map(|entry_point| document.text(*entry_point));
    has_tls(option("tls").is_some(), names)
}

/// Returns whether a router with these entry points has TLS, or `None` if only the static configuration says.
fn has_tls<'n>(has_option: bool, entry_points: impl Iterator<Item = &'n str>) -> Option<bool> {
    let names: Vec<_> = entry_points.take(MAX_ENTRY_POINTS).collect();
    if has_option || names.iter().any(|name| HTTPS_ENTRY_POINTS.contains(name)) {
        return Some(true);
    }
    // A router without entry points has all of them.
    let is_plain = !names.is_empty() && names.iter().all(|name| HTTP_ENTRY_POINTS.contains(name));
    is_plain.then_some(false)
}

/// Parses a TOML text and collects its routers.
fn read_toml(text: &str, reader: &mut TraefikRouterCollector<'_>) -> Result<(), TraefikFileError> {
    check_size(text)?;
    let root: toml::Table = text.parse().map_err(|error: toml::de::Error| {
        let start = error.span().map_or(0, |span| span.start);
        let line = line_at(text.as_bytes(), start);
        let hint = text
            .lines()
            .nth(line.saturating_sub(1))
            .and_then(portolan_text::paste_error_hint)
            .map_or_else(String::new, |hint| format!(" ({hint})"));
        let message = format!("{}{hint}", error.message());
        TraefikFileError::Toml { line, message }
    })?;
    for protocol in SECTIONS {
        let section = get_ignore_case(&root, protocol).and_then(toml::Value::as_table);
        let routers = section.and_then(|section| get_ignore_case(section, "routers")?.as_table());
        for (name, router) in routers.into_iter().flatten() {
            if let Some(rule) = toml_text(router, "rule") {
                let service = toml_text(router, "service");
                reader.router(
                    name,
                    rule,
                    Route::new(protocol, has_toml_tls(router), service),
                    service,
                );
            }
        }
    }
    for (key, value) in &root {
        let routers = match value.as_table() {
            Some(routers) if is_routers_key(key) => routers.iter().collect(),
            _ => vec![(key, value)],
        };
        for (name, router) in routers {
            if let Some(rule) = toml_text(router, "rule") {
                reader.misplaced(key, name, rule);
            }
        }
    }
    reader.services.read_toml(&root, &mut reader.parsed.names);
    Ok(())
}

pub(super) fn toml_text<'t>(router: &'t toml::Value, key: &str) -> Option<&'t str> {
    get_ignore_case(router.as_table()?, key)?.as_str()
}

fn has_toml_tls(router: &toml::Value) -> Option<bool> {
    let option = |key| get_ignore_case(router.as_table()?, key);
    let entry_points = option("entryPoints").and_then(toml::Value::as_array);
    let names = entry_points
        .into_iter()
        .flatten()
        .filter_map(toml::Value::as_str);
    has_tls(option("tls").is_some(), names)
}

/// Returns whether a key is `routers`, or a dotted form such as `http.routers`.
fn is_routers_key(key: &str) -> bool {
    let last = key.rsplit('.').next();
    last.is_some_and(|last| last.eq_ignore_ascii_case("routers"))
}

/// Looks up a key without regard to case, as Traefik does.
pub(super) fn get_ignore_case<'t>(table: &'t toml::Table, key: &str) -> Option<&'t toml::Value> {
    table
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(key))
        .map(|(_, value)| value)
}

/// Blanks the lines that contain only placeholders for template parts that could not be rendered,
/// such as a block whose condition could not be evaluated, so that the surrounding text still
/// parses.
fn without_lone_gaps(text: &str) -> Cow<'_, str> {
    if !text.contains(is_marker) {
        return text.into();
    }
    let is_lone = |line: &str| line.chars().all(|c| c.is_whitespace() || is_marker(c));
    let lines = text.split_inclusive('\n');
    lines
        .map(|line| if is_lone(line) { "\n" } else { line })
        .collect()
}

/// Returns the line number, starting at 1, of a byte offset.
fn line_at(text: &[u8], octet: usize) -> usize {
    1 + text
        .iter()
        .take(octet)
        .filter(|&&octet| octet == b'\n')
        .count()
}

/// Truncates `text` to `MAX_EXCERPT_CHARS` characters.
fn excerpt(text: &str) -> String {
    text.chars().take(MAX_EXCERPT_CHARS).collect()
}

/// The top-level sections whose routers have host names.
const SECTIONS: [&str; 2] = ["http", "tcp"];

/// The usual names of entry points without TLS.
const HTTP_ENTRY_POINTS: [&str; 2] = ["web", "http"];

/// The number of a router's entry points that decide the scheme of its link. Aliases may repeat the list.
const MAX_ENTRY_POINTS: usize = 64;

/// The maximum number of bad routers that are reported individually.
pub(crate) const MAX_REPORTED: usize = 10;

/// The maximum number of characters of a name that a message quotes.
const MAX_EXCERPT_CHARS: usize = 48;

#[cfg(test)]
mod tests;
