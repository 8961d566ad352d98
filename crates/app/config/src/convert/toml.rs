//! Writes tables as TOML text: short directives inline, others under their own header.

use std::fmt::Write as _;

use portolan_corefile::form::{DirectiveSyntax, DirectiveTomlShape};
use portolan_corefile::token::Token;

use crate::convert::table::{TomlTable, TomlValue};

/// A `[[server]]` table of the TOML output.
#[derive(Clone, Debug)]
pub(super) struct TomlServerBlock {
    /// The server's zones, with their ports.
    zones: Vec<String>,
    pub(super) entries: Vec<TomlDirective>,
}

/// A directive in the TOML output, with one table for each occurrence.
#[derive(Clone, Debug)]
pub(super) struct TomlDirective {
    /// The syntax description of the directive.
    pub(super) form: &'static DirectiveSyntax,
    pub(super) tables: Vec<TomlTable>,
}

impl TomlServerBlock {
    pub(super) fn new(keys: &[Token]) -> Self {
        Self {
            zones: keys.iter().map(|key| key.text.clone()).collect(),
            entries: Vec::new(),
        }
    }
}

impl TomlDirective {
    pub(super) fn name(&self) -> &'static str {
        self.form.name()
    }

    /// Returns whether the directive is process-wide, and so is written outside the `[[server]]`
    /// tables.
    pub(super) fn is_for_process(&self) -> bool {
        self.form.shape == DirectiveTomlShape::Process
    }

    /// Returns whether the directive is written under its own table header.
    fn has_heading(&self) -> bool {
        let is_long = |table: &TomlTable| {
            let is_list =
                |value: &TomlValue| matches!(value, TomlValue::Lines(_) | TomlValue::Tables(_));
            let mut values = table.iter().map(|(_, value)| value);
            values.any(is_list) || inline(table).len() > MAX_WIDTH - self.form.name().len()
        };
        match self.form.shape {
            DirectiveTomlShape::Table if self.tables.len() > 1 => true,
            DirectiveTomlShape::Table | DirectiveTomlShape::Process => self
                .tables
                .iter()
                .any(|table| table.len() > 1 || is_long(table)),
            DirectiveTomlShape::Tables => true,
            DirectiveTomlShape::Lines | DirectiveTomlShape::Arguments => false,
        }
    }

    /// Writes the directive as key-value pairs of the enclosing table.
    fn write_keys(&self, into: &mut String) {
        let name = self.form.name();
        match self.form.shape {
            DirectiveTomlShape::Lines => {
                let lines = self
                    .tables
                    .iter()
                    .flatten()
                    .filter_map(|(_, value)| match value {
                        TomlValue::Word(line) => Some(line.clone()),
                        _ => None,
                    })
                    .collect();
                key(name, &TomlValue::Lines(lines), into);
            }
            DirectiveTomlShape::Arguments => {
                for (own, value) in self.tables.iter().flatten() {
                    let own = if own == name {
                        own.clone()
                    } else {
                        format!("{name}-{own}")
                    };
                    key(&own, value, into);
                }
            }
            _ => {
                for table in &self.tables {
                    let value = if table.is_empty() {
                        TomlValue::Flag(true)
                    } else {
                        TomlValue::Table(table.clone())
                    };
                    key(name, &value, into);
                }
            }
        }
    }

    /// Writes the directive's tables, with `path` as the prefix of their headers.
    fn write_tables(&self, path: &str, into: &mut String) {
        let name = self.form.name();
        for table in &self.tables {
            let is_array = self.form.shape == DirectiveTomlShape::Tables || self.tables.len() > 1;
            let heading = if is_array {
                format!("[[{path}{name}]]")
            } else {
                format!("[{path}{name}]")
            };
            into.push_str(&format!("\n{heading}\n"));
            for (own, value) in table {
                key(own, value, into);
            }
        }
    }
}

/// Formats the process-wide directives and the servers as a TOML file.
pub(super) fn write(process: &[TomlDirective], servers: &[TomlServerBlock]) -> String {
    let mut text = String::new();
    write_section(process, "", &mut text);
    for server in servers {
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str("[[server]]\n");
        key("zones", &TomlValue::Words(server.zones.clone()), &mut text);
        write_section(&server.entries, "server.", &mut text);
    }
    text
}

/// Writes directives, with key-value pairs first because TOML requires them before any table.
fn write_section(entries: &[TomlDirective], path: &str, into: &mut String) {
    let (tables, keys): (Vec<&TomlDirective>, Vec<&TomlDirective>) =
        entries.iter().partition(|entry| entry.has_heading());
    for entry in keys {
        entry.write_keys(into);
    }
    for entry in tables {
        entry.write_tables(path, into);
    }
}

fn key(key: &str, value: &TomlValue, into: &mut String) {
    // Writing to a string does not fail.
    let _ = writeln!(into, "{key} = {}", format_value(value, key.len() + 3));
}

/// Formats a value that starts after `before` characters, splitting long arrays over several lines.
fn format_value(value: &TomlValue, before: usize) -> String {
    let items = match value {
        TomlValue::Flag(yes) => return yes.to_string(),
        TomlValue::Word(word) => return number(word).unwrap_or_else(|| quoted(word)),
        TomlValue::Table(table) => return inline(table),
        TomlValue::Words(words) | TomlValue::Lines(words) => {
            words.iter().map(|word| quoted(word)).collect()
        }
        TomlValue::Tables(tables) => tables.iter().map(inline).collect::<Vec<_>>(),
    };
    let is_long = before + line(&items).len() > MAX_WIDTH;
    let is_by_line = items.len() > 1 && matches!(value, TomlValue::Lines(_) | TomlValue::Tables(_));
    if is_long || is_by_line {
        let lines: String = items.iter().map(|item| format!("    {item},\n")).collect();
        return format!("[\n{lines}]");
    }
    format!("[{}]", line(&items))
}

fn line(items: &[String]) -> String {
    items.join(", ")
}

/// Formats a table as an inline table.
fn inline(table: &TomlTable) -> String {
    let pairs: Vec<_> = table
        .iter()
        .map(|(key, value)| format!("{key} = {}", format_value(value, 0)))
        .collect();
    format!("{{ {} }}", pairs.join(", "))
}

/// Returns `word` if it is an integer in canonical form, which needs no quotes.
fn number(word: &str) -> Option<String> {
    let number: i64 = word.parse().ok()?;
    (number.to_string() == word).then(|| word.to_owned())
}

/// Formats a text as a TOML string.
fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

/// The maximum line width of the output.
const MAX_WIDTH: usize = 100;
