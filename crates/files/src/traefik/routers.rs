//! One file to the names of its routers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::HashSet;

use portolan_gotemplate::Template;
use portolan_gotemplate::TemplateError;
use portolan_gotemplate::UnresolvedValue;
use portolan_gotemplate::UnresolvedValues;
use portolan_gotemplate::is_marker;
use portolan_proto::Name;
use portolan_traefik::InvalidHostName;
use portolan_traefik::RouterRule;
use portolan_traefik::RuleError;
use portolan_yaml::TooComplexError;
use portolan_yaml::YamlDocument;
use portolan_yaml::YamlError;

use super::config::EnvVariables;

/// What the routers of a file say.
#[derive(Debug, Default)]
pub(crate) struct ParsedRouters {
    /// The names they are for, each once, in the order of the file.
    pub(crate) names: Vec<Name>,
    /// Variables without a value, and how many routers are left out for each.
    pub(crate) missing_variables: BTreeMap<String, usize>,
    /// Functions of the template that are not known, and how many routers are
    /// left out for each.
    pub(crate) unknown_functions: BTreeMap<String, usize>,
    /// The first [`MAX_REPORTED`] routers that are left out for each of these variables and
    /// functions.
    pub(crate) skipped_routers: BTreeMap<String, Vec<String>>,
    /// How many routers were left out, or have a text that is no name.
    pub(crate) bad_count: usize,
    /// The first [`MAX_REPORTED`] of them, those apart that lack a value.
    pub(crate) bad_routers: Vec<BadRouter>,
    /// Whether a router is for names that match a pattern.
    pub(crate) has_pattern: bool,
    /// The first router that is for the name that is looked for, as far as it is fit for a
    /// log.
    pub(crate) found: Option<String>,
}

/// A router that was left out, wholly or in part.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BadRouter {
    /// Its name, as far as it is fit for a log.
    pub(crate) router: String,
    /// What is wrong with it.
    pub(crate) error: RouterError,
}

/// What is wrong with a router.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RouterError {
    /// Its rule is none.
    #[error("{0}")]
    Rule(#[from] RuleError),
    /// One of its names is none; the others count.
    #[error("bad name: {0}")]
    Name(InvalidHostName),
    /// It is outside the sections that Traefik reads.
    #[error("the key {0:?} is at the top level, where Traefik does not look for routers")]
    TopLevel(String),
}

/// Why a file says nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TraefikFileError {
    /// It is no text.
    #[error("line {line}: not valid UTF-8: save the file in that encoding")]
    NotUtf8 {
        /// Where; the first line is 1.
        line: usize,
    },
    /// It is no template.
    #[error("{0}")]
    Template(#[from] TemplateError),
    /// It is no YAML.
    #[error("{0}")]
    Yaml(#[from] YamlError),
    /// It is no TOML.
    #[error("line {line}: {message}")]
    Toml {
        /// Where; the first line is 1.
        line: usize,
        /// What is wrong.
        message: String,
    },
}

/// Reads a file. Its extension says what it is.
pub(crate) fn parse(
    path: &str,
    text: &[u8],
    variables: &EnvVariables,
) -> Result<ParsedRouters, TraefikFileError> {
    parse_for(path, text, variables, None)
}

/// The same, looking for the router of a name.
pub(crate) fn parse_for(
    path: &str,
    text: &[u8],
    variables: &EnvVariables,
    sought: Option<&Name>,
) -> Result<ParsedRouters, TraefikFileError> {
    let text = str::from_utf8(text).map_err(|error| TraefikFileError::NotUtf8 {
        line: line_at(text, error.valid_up_to()),
    })?;
    // Traefik gives its templates no data but this.
    let data = false.into();
    let env = |name: &str| variables.get(name).cloned();
    let rendered = Template::parse(text)?.render(&data, &env)?;
    let text = without_lone_gaps(&rendered.text);
    let mut reader = RouterCollector {
        parsed: ParsedRouters::default(),
        gaps: &rendered.gaps,
        seen: HashSet::new(),
        rules: HashSet::new(),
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

/// The routers so far.
struct RouterCollector<'g> {
    /// Result so far.
    parsed: ParsedRouters,
    /// What the text lacks.
    gaps: &'g UnresolvedValues,
    /// The names so far.
    seen: HashSet<Name>,
    /// The rules so far.
    rules: HashSet<String>,
    /// The name that is looked for, if one is.
    sought: Option<&'g Name>,
}

// === impl Reader ===

impl RouterCollector<'_> {
    /// Takes a router.
    fn router(&mut self, router: &str, rule: &str) {
        self.rules.insert(rule.to_owned());
        if let Some(gap) = self.gaps.first_in(rule) {
            let routers = match gap {
                UnresolvedValue::Unset(variable) => {
                    self.parsed.missing_variables.entry(excerpt(variable))
                }
                UnresolvedValue::Unknown(function) => {
                    self.parsed.unknown_functions.entry(excerpt(function))
                }
            };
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
            return;
        }
        match RouterRule::parse(rule) {
            Ok(rule) => {
                self.parsed.has_pattern |= rule.has_pattern;
                for name in rule.names {
                    if self.sought == Some(&name) {
                        self.parsed.found.get_or_insert_with(|| excerpt(router));
                    }
                    if self.seen.insert(name.clone()) {
                        self.parsed.names.push(name);
                    }
                }
                for bad in rule.bad_names {
                    self.report(router, RouterError::Name(bad));
                }
            }
            Err(error) => self.report(router, error.into()),
        }
    }

    /// Reports a router that is at or below the top-level `key`, unless it serves as a YAML anchor.
    fn misplaced(&mut self, key: &str, router: &str, rule: &str) {
        if !key.starts_with("x-") && !key.starts_with('.') && !self.rules.contains(rule) {
            self.report(router, RouterError::TopLevel(excerpt(key)));
        }
    }

    /// Counts what is wrong, and keeps it if it is among the first.
    fn report(&mut self, router: &str, error: RouterError) {
        self.parsed.bad_count += 1;
        if self.parsed.bad_routers.len() < MAX_REPORTED {
            let router = excerpt(router);
            self.parsed.bad_routers.push(BadRouter { router, error });
        }
    }
}

/// Takes the routers of a YAML document.
fn read_yaml(
    document: &YamlDocument<'_>,
    reader: &mut RouterCollector<'_>,
) -> Result<(), TooComplexError> {
    let Some(root) = document.root() else {
        return Ok(());
    };
    for section in SECTIONS {
        let Some(section) = document.value(root, section)? else {
            continue;
        };
        let Some(routers) = document.value(section, "routers")? else {
            continue;
        };
        for (name, router) in document.entries(routers)? {
            let rule = document.value(router, "rule")?;
            if let Some(rule) = rule.and_then(|rule| document.text(rule)) {
                reader.router(name, rule);
            }
        }
    }
    // This is only a hint, so it must not fail a file that is close to the limit of complexity.
    let rule_of = |router| document.text(document.value(router, "rule").ok()??);
    for (key, value) in document.entries(root).unwrap_or_default() {
        let routers = match is_routers_key(key) {
            true => document.entries(value).unwrap_or_default(),
            false => vec![(key, value)],
        };
        for (name, router) in routers {
            if let Some(rule) = rule_of(router) {
                reader.misplaced(key, name, rule);
            }
        }
    }
    Ok(())
}

/// Takes the routers of a TOML text.
fn read_toml(text: &str, reader: &mut RouterCollector<'_>) -> Result<(), TraefikFileError> {
    let root: toml::Table = text.parse().map_err(|error: toml::de::Error| {
        let start = error.span().map_or(0, |span| span.start);
        let line = line_at(text.as_bytes(), start);
        let odd = text.lines().nth(line.saturating_sub(1));
        let odd = odd.and_then(portolan_text::paste_error_hint);
        let odd = odd.map_or_else(String::new, |odd| format!(" ({odd})"));
        let message = format!("{}{odd}", error.message());
        TraefikFileError::Toml { line, message }
    })?;
    for section in SECTIONS {
        let section = get_ignore_case(&root, section).and_then(toml::Value::as_table);
        let routers = section.and_then(|section| get_ignore_case(section, "routers")?.as_table());
        for (name, router) in routers.into_iter().flatten() {
            if let Some(rule) = toml_rule(router) {
                reader.router(name, rule);
            }
        }
    }
    for (key, value) in &root {
        let routers = match value.as_table().filter(|_| is_routers_key(key)) {
            Some(routers) => routers.iter().collect(),
            None => vec![(key, value)],
        };
        for (name, router) in routers {
            if let Some(rule) = toml_rule(router) {
                reader.misplaced(key, name, rule);
            }
        }
    }
    Ok(())
}

fn toml_rule(router: &toml::Value) -> Option<&str> {
    get_ignore_case(router.as_table()?, "rule")?.as_str()
}

/// Returns whether a key is `routers`, or a dotted form such as `http.routers`.
fn is_routers_key(key: &str) -> bool {
    let last = key.rsplit('.').next();
    last.is_some_and(|last| last.eq_ignore_ascii_case("routers"))
}

/// The value of a key, whatever its case: Traefik has it so.
fn get_ignore_case<'t>(table: &'t toml::Table, key: &str) -> Option<&'t toml::Value> {
    table
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(key))
        .map(|(_, value)| value)
}

/// A text without the lines that hold nothing but gaps: such as a block that is
/// left out because its condition is not known. The text around them counts.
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

/// The line that an octet is in; the first line is 1.
fn line_at(text: &[u8], octet: usize) -> usize {
    1 + text
        .iter()
        .take(octet)
        .filter(|&&octet| octet == b'\n')
        .count()
}

/// The beginning of a text.
fn excerpt(text: &str) -> String {
    text.chars().take(MAX_EXCERPT_CHARS).collect()
}

/// Where routers are that know names.
const SECTIONS: [&str; 2] = ["http", "tcp"];

/// Bad routers that are reported one by one.
pub(crate) const MAX_REPORTED: usize = 10;

/// Characters of a text that are shown.
const MAX_EXCERPT_CHARS: usize = 48;

#[cfg(test)]
mod tests;
