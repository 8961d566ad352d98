//! The catalog of services, which is kept like a list and has the rules of all services in one set.

use std::io::Read;

use portolan_household::client::is_invisible;
use portolan_household::service::ServiceId;
use serde::Deserialize;

use crate::lines::{MAX_LINE_BYTES, decoded};
use crate::load::{ListLoadError, LoadMeter, ParsedList};
use crate::rule::{ListAuthor, ListRule, RuleTarget, parse_line};
use crate::rule_set::{NameSamples, RuleId, RuleSetBuilder};

/// The services of a catalog, and the rules that belong to each.
#[derive(Debug, Default)]
pub struct ServiceTable {
    /// The services, ordered by ID.
    services: Vec<Service>,
    /// Each rule with the position of a service that has it, sorted.
    owners: Vec<(RuleId, usize)>,
}

/// One service of the catalog.
#[derive(Debug)]
pub struct Service {
    /// The word by which rules name the service.
    pub id: ServiceId,
    /// The name that its users know. It comes from the publisher.
    pub name: String,
    /// The kind of service, such as `gaming`.
    pub group: Option<String>,
    /// The number of its rules.
    pub rules: usize,
    /// Some of the names that its rules match.
    pub samples: NameSamples,
}

#[derive(Deserialize)]
struct CatalogFile {
    blocked_services: Vec<CatalogFileEntry>,
}

#[derive(Deserialize)]
struct CatalogFileEntry {
    id: String,
    name: Option<String>,
    group: Option<String>,
    rules: Vec<String>,
}

/// The size limit of a catalog after decompression, which is read as a whole.
const MAX_CATALOG_MIB: u64 = 4;

/// The memory for a string of the file and for its rule's owner, without the text.
const STRING_BYTES: usize = 64;

const MAX_SERVICES: usize = 2_000;

/// The number of characters of a name that are kept.
const MAX_NAME_LENGTH: usize = 60;

impl ServiceTable {
    /// Returns all services.
    pub fn all(&self) -> &[Service] {
        &self.services
    }

    /// Returns the service with this ID.
    pub fn get(&self, id: &ServiceId) -> Option<&Service> {
        self.services.get(
            self.services
                .binary_search_by_key(&id, |service| &service.id)
                .ok()?,
        )
    }

    /// Iterates over the services that have a rule.
    pub fn owners(&self, rule: RuleId) -> impl Iterator<Item = &ServiceId> {
        let start = self.owners.partition_point(|(id, _)| *id < rule);
        self.owners
            .iter()
            .skip(start)
            .take_while(move |(id, _)| *id == rule)
            .filter_map(|(_, position)| Some(&self.services.get(*position)?.id))
    }
}

/// Reads a catalog within the limits of `meter`. A service without a valid ID or without
/// any rule that applies is left out. Blocks.
pub(crate) fn parse_catalog(
    source: impl Read,
    mut meter: LoadMeter<'_>,
) -> Result<ParsedList, ListLoadError> {
    let entries = read_entries(source, &mut meter)?;
    let mut builder = RuleSetBuilder::new(&meter.allowance.previous, false);
    let mut table = ServiceTable::default();
    let mut skipped_lines = 0;
    for (id, entry) in entries {
        let position = table.services.len();
        let mut rules = 0;
        let mut samples = NameSamples::default();
        for line in &entry.rules {
            let Some(rule) = blocking_rule(line) else {
                skipped_lines += 1;
                continue;
            };
            let rule_id = RuleId::of(&rule);
            if let RuleTarget::Name(name, _) = &rule.target
                && name.label_count() > 1
            {
                samples.add(name);
            }
            match builder.add(rule) {
                Ok(()) => {
                    table.owners.push((rule_id, position));
                    rules += 1;
                }
                Err(_) => skipped_lines += 1,
            }
            meter.charge(&builder)?;
        }
        if rules > 0 {
            let name = entry.name.as_deref().unwrap_or(&entry.id);
            table.services.push(Service {
                name: shown(name),
                group: entry.group.as_deref().map(shown),
                id,
                rules,
                samples,
            });
        }
    }
    if table.services.is_empty() {
        return Err(ListLoadError::NoCatalog("it has no services".to_owned()));
    }
    table.owners.sort_unstable();
    let mut rules = builder
        .finish()
        .map_err(|_| ListLoadError::ComplexRegexes)?;
    rules.services = table.into();
    Ok(ParsedList {
        rules,
        skipped_lines,
        address_regexes: 0,
        examples: Vec::new(),
        suffix_rule: None,
        has_whole_lines: true,
    })
}

/// Returns the entries that have a valid ID, ordered by it. Of two with the same ID, the first counts.
fn read_entries(
    source: impl Read,
    meter: &mut LoadMeter<'_>,
) -> Result<Vec<(ServiceId, CatalogFileEntry)>, ListLoadError> {
    let mut source = decoded(source)?.take((MAX_CATALOG_MIB << 20) + 1);
    let mut text = Vec::new();
    source.read_to_end(&mut text)?;
    if source.limit() == 0 {
        return Err(ListLoadError::NoCatalog(format!(
            "it is larger than {MAX_CATALOG_MIB} MiB"
        )));
    }
    let string_count = memchr::memchr_iter(b'"', &text).count() / 2;
    (meter.spend)(2 * text.len() + string_count * STRING_BYTES)?;
    let file: CatalogFile = serde_json::from_slice(&text).map_err(|error| {
        let cause = if error.is_eof() {
            "it is empty or cut off".to_owned()
        } else {
            // The message of the parser may quote any amount of the file.
            format!("line {} is not in the format of a catalog", error.line())
        };
        ListLoadError::NoCatalog(cause)
    })?;
    if file.blocked_services.len() > MAX_SERVICES {
        return Err(ListLoadError::NoCatalog(format!(
            "it has more than {MAX_SERVICES} services"
        )));
    }
    let mut entries: Vec<(ServiceId, _)> = file
        .blocked_services
        .into_iter()
        .filter_map(|entry| Some((entry.id.parse().ok()?, entry)))
        .collect();
    entries.sort_by(|one, other| one.0.cmp(&other.0));
    entries.dedup_by(|later, first| later.0 == first.0);
    Ok(entries)
}

/// Parses a line that blocks names. A catalog has no use for exceptions and addresses.
fn blocking_rule(line: &str) -> Option<ListRule> {
    let mut found = None;
    let line = Some(line.as_bytes()).filter(|line| line.len() <= MAX_LINE_BYTES)?;
    parse_line(line, ListAuthor::Publisher, &mut |rule| found = Some(rule)).ok()?;
    found.filter(|rule| {
        !rule.rank.is_exception()
            && !rule.is_badfilter
            && !matches!(rule.target, RuleTarget::Network(_))
    })
}

fn shown(text: &str) -> String {
    text.trim()
        .chars()
        .filter(|character| !is_invisible(*character))
        .take(MAX_NAME_LENGTH)
        .collect()
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Name, Rtype};

    use super::*;
    use crate::load::{ListAllowance, ListFormat};
    use crate::subject::CheckedName;

    fn parse(text: &str) -> Result<ParsedList, ListLoadError> {
        ListFormat::Services.parse(
            &mut text.as_bytes(),
            ListAllowance::default(),
            ListAuthor::Publisher,
        )
    }

    #[test]
    fn a_name_belongs_to_every_service_that_has_a_rule_for_it() {
        let catalog = r#"{"groups": [{"id": "video"}], "blocked_services": [
            {"id": "tube", "name": "Tube\u001b", "icon_svg": "<svg/>", "rules": ["||tube.test^", "||cdn.test^", "@@||a.test^"]},
            {"id": "chat", "name": "Chat", "group": "messenger", "rules": ["||cdn.test^", "||chat-*.test^"]},
            {"id": "no id", "name": "", "rules": ["||a.test^"]},
            {"id": "tube", "name": "Again", "rules": ["||a.test^"]}]}"#;
        let rules = parse(&format!("\u{feff}{catalog}\r\n")).unwrap().rules;
        assert_eq!(
            Vec::from_iter(rules.services.all().iter().map(|it| &*it.name)),
            ["Chat", "Tube"]
        );
        for (name, expected) in [
            ("www.tube.test", &["tube"][..]),
            ("cdn.test", &["chat", "tube"]),
            ("chat-1.test", &["chat"]),
            ("a.test", &[]),
        ] {
            let name: Name = name.parse().unwrap();
            let mut found = Vec::new();
            rules.find_name(
                &CheckedName::new(name.as_wire(), Rtype::A),
                false,
                &mut |rule| {
                    found.extend(rules.services.owners(rule.id).map(ServiceId::as_str));
                },
            );
            assert_eq!(found, expected, "{name}");
        }
    }

    #[test]
    fn a_catalog_that_is_not_whole_is_refused() {
        let large = format!(
            r#"{{"icon": "{}", "blocked_services": []}}"#,
            "a".repeat(5 << 20)
        );
        for (text, cause) in [
            ("", "empty or cut off"),
            (
                r#"{"blocked_services": [{"id": "a", "rules": ["||a.te"#,
                "cut off",
            ),
            (r#"{"blocked_services": []}"#, "no services"),
            ("<html>", "line 1 is not in the format"),
            (&large, "larger than 4 MiB"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
