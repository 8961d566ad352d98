//! Translates a directive's TOML table to Corefile tokens, following the directive's declared
//! syntax.

use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, PropertySyntax, TomlArgumentFallback, TomlArgumentKind,
    TomlValueKind,
};
use portolan_corefile::suggestion::suggestion;
use portolan_corefile::token::{RawDirective, RawProperty as Line, Token};
use toml::de::{DeTable, DeValue};

use crate::toml::source::{TomlNode, TomlSource};

/// The keys that a released version accepted and that can simply be deleted, with their directives.
const REMOVED_KEYS: [(&str, &str); 1] = [("custom-records", "fallthrough-unsupported")];

/// A builder that translates a TOML table into a Corefile directive.
struct DirectiveBuilder<'d, 's, 'a> {
    table: &'d DeTable<'d>,
    source: &'s mut TomlSource<'a>,
    directive: RawDirective,
}

/// Translates a TOML table into a directive. `offset` is the table's byte offset in the file.
pub(super) fn translate<'d>(
    form: &'d DirectiveSyntax,
    table: &'d DeTable<'d>,
    offset: usize,
    source: &mut TomlSource<'_>,
) -> RawDirective {
    let mut current = table.clone();
    for (directive, name) in REMOVED_KEYS {
        if directive == form.name()
            && let Some((key, _)) = current.remove_entry(name)
        {
            let message = format!("`{name}` has no effect in {directive}: delete it");
            source.error(key.span().start, message);
        }
    }
    check_keys(&keys(form), &current, source);
    let name = source.word(form.name(), offset);
    let mut draft = DirectiveBuilder {
        table,
        source,
        directive: RawDirective {
            name,
            arguments: Vec::new(),
            block: None,
        },
    };
    draft.directive.arguments = draft.parts(form.arguments, table, offset);
    for property in form.properties {
        draft.property(property);
    }
    draft.directive
}

/// Returns the keys that are valid in a directive's table. A dot selects a nested table.
pub(super) fn keys(form: &DirectiveSyntax) -> Vec<String> {
    let mut keys: Vec<String> = form
        .arguments
        .iter()
        .map(|part| part.key.to_owned())
        .collect();
    keys.extend(form.properties.iter().flat_map(property_keys));
    keys
}

/// Returns the TOML keys of a property.
pub(crate) fn property_keys(property: &PropertySyntax) -> Vec<String> {
    let name = || property.name().replace('_', "-");
    match property.value {
        TomlValueKind::None => Vec::new(),
        TomlValueKind::Choice => property
            .choices()
            .map(|choice| format!("{}-{choice}", name()))
            .collect(),
        _ => vec![property.key.map_or_else(name, str::to_owned)],
    }
}

/// Reports each key of `table` that is not in `known`.
pub(super) fn check_keys(known: &[String], table: &DeTable<'_>, source: &mut TomlSource<'_>) {
    for (key, node) in table {
        let name = key.get_ref().as_ref();
        if known.iter().any(|known| known == name) {
            continue;
        }
        let path = |known: &String| {
            let (first, rest) = known.split_once('.')?;
            (first == name).then(|| rest.to_owned())
        };
        let below: Vec<String> = known.iter().filter_map(path).collect();
        match node.get_ref().as_table() {
            _ if below.is_empty() => {
                source.error(key.span().start, unknown_key_message(name, known));
            }
            Some(table) => check_keys(&below, table, source),
            None => source.report_type_error(node, "a table"),
        }
    }
}

/// Formats the error for an unknown key, with a suggestion or the list of valid keys.
fn unknown_key_message(name: &str, known: &[String]) -> String {
    let mut known: Vec<&str> = known
        .iter()
        .map(|known| known.split('.').next().unwrap_or(known))
        .collect();
    known.dedup();
    let suggestion = suggestion(name, known.iter().copied());
    if suggestion.is_empty() {
        let known = known.join("`, `");
        return match known.as_str() {
            "" => format!("unknown field `{name}`: this table takes no fields"),
            _ => format!("unknown field `{name}`, expected one of `{known}`"),
        };
    }
    format!("unknown field `{name}`{suggestion}")
}

/// Looks up a key, where a dot selects a nested table.
fn find<'t, 'i>(table: &'t DeTable<'i>, key: &str) -> Option<&'t TomlNode<'i>> {
    match key.split_once('.') {
        Some((first, rest)) => find(table.get(first)?.get_ref().as_table()?, rest),
        None => table.get(key),
    }
}

impl DirectiveBuilder<'_, '_, '_> {
    /// Appends a property to the directive if the table contains its key.
    fn property(&mut self, property: &PropertySyntax) {
        let name = property.name();
        let mut choices = property.choices();
        for key in property_keys(property) {
            let choice = choices.next();
            let Some(node) = find(self.table, &key) else {
                continue;
            };
            let offset = node.span().start;
            let words = match property.value {
                TomlValueKind::None => None,
                TomlValueKind::Flag => {
                    let flag = self.source.flag(node);
                    flag.and_then(|yes| yes.then(Vec::new))
                }
                TomlValueKind::Switch if node.get_ref().is_str() => {
                    self.source.scalar_token(node).map(|word| vec![word])
                }
                TomlValueKind::Switch => self.source.flag(node).map(|yes| {
                    let word = if yes { choice } else { choices.next() };
                    vec![self.source.word(word.unwrap_or_default(), offset)]
                }),
                TomlValueKind::Word => self.source.scalar_token(node).map(|word| vec![word]),
                TomlValueKind::Words => Some(self.source.token_list(node)),
                TomlValueKind::Zones => self.zones(node),
                TomlValueKind::Choice => {
                    let choice = self.source.word(choice.unwrap_or_default(), offset);
                    let rest = self.source.token_list(node);
                    Some([vec![choice], rest].concat())
                }
                TomlValueKind::Table(parts) => self.table(parts, node),
                TomlValueKind::Tables(parts) => {
                    self.tables(name, parts, node);
                    None
                }
                TomlValueKind::Lines => {
                    self.lines(node);
                    None
                }
            };
            if let Some(words) = words {
                self.line(name, offset, words);
            }
        }
    }

    /// Returns the arguments of a property whose value is a boolean or zones, or `None` if it is
    /// `false` or invalid.
    fn zones(&mut self, node: &TomlNode<'_>) -> Option<Vec<Token>> {
        match node.get_ref() {
            DeValue::Boolean(all) => all.then(Vec::new),
            DeValue::String(_) | DeValue::Array(_) => Some(self.source.token_list(node)),
            _ => {
                self.source
                    .report_type_error(node, "true, false, or an array of zones");
                None
            }
        }
    }

    /// Returns the arguments of a property whose value is a table or a boolean, or `None` if it is
    /// `false` or invalid.
    fn table(&mut self, parts: &[ArgumentSyntax], node: &TomlNode<'_>) -> Option<Vec<Token>> {
        match node.get_ref() {
            DeValue::Boolean(yes) => yes.then(Vec::new),
            DeValue::Table(table) => {
                let keys: Vec<String> = parts.iter().map(|part| part.key.to_owned()).collect();
                check_keys(&keys, table, self.source);
                Some(self.parts(parts, table, node.span().start))
            }
            _ => {
                self.source
                    .report_type_error(node, "true, false, or a table");
                None
            }
        }
    }

    /// Appends one property for each table of an array.
    fn tables(&mut self, name: &str, parts: &[ArgumentSyntax], node: &TomlNode<'_>) {
        let Some(nodes) = node.get_ref().as_array() else {
            return self.source.report_type_error(node, "an array of tables");
        };
        for node in nodes {
            if let Some(words) = self.table(parts, node) {
                self.line(name, node.span().start, words);
            }
        }
    }

    /// Appends one property line for each string, split into tokens.
    fn lines(&mut self, node: &TomlNode<'_>) {
        for token in self.source.token_list(node) {
            let words = self.source.split(&token);
            let line = Line::from_tokens(words);
            self.directive.block.get_or_insert_default().extend(line);
        }
    }

    /// Returns the Corefile tokens for the arguments `parts`, each read from its own key of the
    /// TOML table. An absent argument that precedes a present one is replaced by its fallback
    /// value.
    fn parts(
        &mut self,
        parts: &[ArgumentSyntax],
        table: &DeTable<'_>,
        offset: usize,
    ) -> Vec<Token> {
        let given = parts
            .iter()
            .rposition(|part| table.contains_key(part.key))
            .map_or(0, |at| at + 1);
        let mut words: Vec<Token> = Vec::new();
        for (index, part) in parts.iter().enumerate() {
            if let Some(node) = table.get(part.key) {
                words.extend(self.part(part, node));
                continue;
            }
            let is_skipped = index < given;
            let word = match part.missing {
                TomlArgumentFallback::Always(word) => Some(word.to_owned()),
                TomlArgumentFallback::Default(word) if is_skipped => Some(word.to_owned()),
                TomlArgumentFallback::Argument(key, word) if is_skipped => {
                    let argument = self
                        .table
                        .get(key)
                        .and_then(|node| self.source.scalar_token(node));
                    Some(argument.map_or_else(|| word.to_owned(), |word| word.text))
                }
                TomlArgumentFallback::After(before, word) if is_skipped => {
                    let is_before = words.last().is_some_and(|last| last.text == before);
                    is_before.then(|| word.to_owned())
                }
                TomlArgumentFallback::Warn(word) if is_skipped => {
                    self.warn_missing_argument(part, parts.get(index + 1), word, offset);
                    None
                }
                _ => None,
            };
            words.extend(word.map(|word| self.source.word(&word, offset)));
        }
        words
    }

    /// Converts the TOML value `node` into the Corefile tokens for the argument `part`.
    fn part(&mut self, part: &ArgumentSyntax, node: &TomlNode<'_>) -> Vec<Token> {
        let offset = node.span().start;
        let own = part.key.replace('-', "_");
        match part.word {
            TomlArgumentKind::One => self.source.scalar_token(node).into_iter().collect(),
            TomlArgumentKind::Several => self.source.token_list(node),
            TomlArgumentKind::Named => {
                let name = self.source.word(&own, offset);
                let word = self.source.scalar_token(node);
                word.map_or_else(Vec::new, |word| vec![name, word])
            }
            TomlArgumentKind::Flag => {
                let is_set = self.source.flag(node) == Some(true);
                let word = is_set.then(|| self.source.word(&own, offset));
                word.into_iter().collect()
            }
        }
    }

    /// Warns that an argument is missing from a TOML table, so that the next argument will be read
    /// in its place.
    fn warn_missing_argument(
        &mut self,
        part: &ArgumentSyntax,
        next: Option<&ArgumentSyntax>,
        word: &str,
        offset: usize,
    ) {
        let key = part.key;
        let next = next.map_or("them", |next| next.key);
        let message = format!(
            "'{key}' is missing, so the first item of '{next}' is used in its place: write {key} \
             = \"{word}\""
        );
        self.source.warn(offset, message);
    }

    /// Appends a property line to the directive.
    fn line(&mut self, name: &str, offset: usize, arguments: Vec<Token>) {
        let name = Token {
            text: name.to_owned(),
            position: self.source.position(offset),
            first_on_line: true,
            literal: true,
        };
        let line = Line { name, arguments };
        self.directive.block.get_or_insert_default().push(line);
    }
}
