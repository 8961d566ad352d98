//! Converts a Corefile directive to a TOML table. This is the inverse of `toml::directive`, and
//! uses the same forms.

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::env::expand_all;
use portolan_corefile::environment::Env;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax, TomlArgumentFallback,
    TomlArgumentKind, TomlValueKind as Kind,
};
use portolan_corefile::token::{RawDirective, RawProperty as Line, Token};
use portolan_files::hosts::directive as hosts;
use portolan_forward::cache_setup as cache;
use portolan_server::view;

use crate::toml::property_keys;

/// A TOML table as an ordered list of keys and values.
pub(super) type TomlTable = Vec<(String, TomlValue)>;

/// A TOML value produced from the words of a directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TomlValue {
    /// A boolean.
    Flag(bool),
    /// A single word, written as a string or a number.
    Word(String),
    /// An array of words.
    Words(Vec<String>),
    /// An array of strings that each hold a Corefile line.
    Lines(Vec<String>),
    Table(TomlTable),
    /// An array of tables.
    Tables(Vec<TomlTable>),
}

/// The interpretation of a property that occurs more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RepeatedPropertyPolicy {
    /// The words of all occurrences are combined.
    Combine,
    /// The last occurrence replaces the earlier ones.
    LastWins,
}

/// Builds the TOML table of one directive.
struct TomlTableBuilder<'a> {
    /// The syntax description of the directive.
    form: &'static DirectiveSyntax,
    repeated: RepeatedPropertyPolicy,
    env: Env<'a>,
    table: TomlTable,
}

/// Converts a Corefile directive to a TOML table. Returns `None` if its words do not match the
/// directive's syntax description.
pub(super) fn from_directive(
    form: &'static DirectiveSyntax,
    written: &RawDirective,
    repeated: RepeatedPropertyPolicy,
    env: Env<'_>,
) -> Option<TomlTable> {
    let mut builder = TomlTableBuilder {
        form,
        repeated,
        env,
        table: Vec::new(),
    };
    let lines = written.block.iter().flatten();
    if form.shape == DirectiveTomlShape::Lines {
        let words = lines.flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        let line = line_of(written.arguments.iter().chain(words))?;
        return Some(vec![(form.name().to_owned(), TomlValue::Word(line))]);
    }
    builder.arguments(&written.arguments)?;
    for line in lines {
        builder.line(line)?;
    }
    Some(builder.table)
}

/// Returns whether an unquoted word expands to several words, which a TOML string never does.
pub(super) fn expands_to_several(word: &Token, env: Env<'_>) -> bool {
    !word.literal && expand_all(vec![word.clone()], env, &mut Diagnostics::default()).len() > 1
}

impl TomlTableBuilder<'_> {
    /// Adds the directive's arguments to the table.
    fn arguments(&mut self, words: &[Token]) -> Option<()> {
        let table = match self.form.name() {
            // The spelling of a word determines whether it is a file or a zone.
            "hosts" => {
                let (first, others) = match words.split_first() {
                    Some((first, others)) => (Some(first), others),
                    None => (None, words),
                };
                let (files, zones): (Vec<&Token>, Vec<&Token>) = others
                    .iter()
                    .partition(|word| hosts::is_further_file(&self.expanded(word)));
                let files = texts(first.into_iter().chain(files));
                let lists = [("files", files), ("zones", texts(zones))];
                lists
                    .into_iter()
                    .filter(|(_, words)| !words.is_empty())
                    .map(|(key, words)| (key.to_owned(), TomlValue::Words(words)))
                    .collect()
            }
            // The format begins with the first word that has a brace.
            "log" => {
                let end = words
                    .iter()
                    .position(|word| self.expanded(word).contains('{'))
                    .unwrap_or(words.len());
                let (names, format) = words.split_at(end);
                let mut table = TomlTable::new();
                if !names.is_empty() {
                    table.push(("names".to_owned(), TomlValue::Words(texts(names))));
                }
                if !format.is_empty() {
                    let format = texts(format).join(" ");
                    table.push(("format".to_owned(), TomlValue::Word(format)));
                }
                table
            }
            // The argument of `errors` has no effect.
            "errors" => TomlTable::new(),
            _ => self.parts(self.form.arguments, words)?,
        };
        self.table.extend(table);
        Some(())
    }

    /// Adds one line of the directive's block, which may contain several properties.
    fn line(&mut self, line: &Line) -> Option<()> {
        let mut name = &line.name;
        let mut rest = &line.arguments[..];
        loop {
            let own = self
                .form
                .properties
                .iter()
                .find(|property| property.name() == name.text);
            rest = match own {
                Some(property) if !matches!(property.value, Kind::None | Kind::Lines) => {
                    self.property(property, rest)?
                }
                found => self.other(found, name, rest)?,
            };
            let Some((next, others)) = rest.split_first() else {
                return Some(());
            };
            name = next;
            rest = others;
        }
    }

    /// Adds a property line for which the directive defines no TOML key, and returns the words that
    /// were not consumed.
    fn other<'w>(
        &mut self,
        found: Option<&PropertySyntax>,
        name: &Token,
        rest: &'w [Token],
    ) -> Option<&'w [Token]> {
        if let Some(lines) = self
            .form
            .properties
            .iter()
            .find(|one| matches!(one.value, Kind::Lines))
        {
            let line = line_of(std::iter::once(name).chain(rest))?;
            self.put(lines.key?, TomlValue::Lines(vec![line]));
            return Some(&[]);
        }
        let argument = self
            .form
            .arguments
            .iter()
            .find(|part| Some(part.key) == found.map(PropertySyntax::name));
        // A line that is accepted but matches no key has no effect.
        if let Some(argument) = argument {
            // The property is an alternative spelling of the argument with the same name.
            let (word, others) = rest.split_first()?;
            self.put(argument.key, TomlValue::Word(word.text.clone()));
            return Some(others);
        }
        Some(&[])
    }

    /// Adds a property, and returns the words that follow its values.
    fn property<'w>(
        &mut self,
        property: &PropertySyntax,
        words: &'w [Token],
    ) -> Option<&'w [Token]> {
        let keys = property_keys(property);
        let key = keys.first()?;
        let all = || texts(words);
        let mut rest: &[Token] = &[];
        let value = match property.value {
            Kind::None | Kind::Lines => return None,
            Kind::Flag => {
                rest = words;
                TomlValue::Flag(true)
            }
            Kind::Switch | Kind::Word => {
                let (word, others) = words.split_first()?;
                rest = others;
                let choice = property.choices().position(|choice| choice == word.text);
                match (property.value, choice) {
                    (Kind::Switch, Some(at)) => TomlValue::Flag(at == 0),
                    _ => TomlValue::Word(word.text.clone()),
                }
            }
            Kind::Words if property.name() == "expr" => {
                let condition = words
                    .iter()
                    .map(view::as_written)
                    .collect::<Vec<_>>()
                    .join(" ");
                // Repeated conditions must all be true.
                match self.table.iter().find(|(own, _)| own == key) {
                    Some((_, TomlValue::Word(other))) => {
                        TomlValue::Word(view::join_conditions([other.as_str(), &condition]))
                    }
                    _ => TomlValue::Word(condition),
                }
            }
            Kind::Words => TomlValue::Words(all()),
            Kind::Zones if words.is_empty() => TomlValue::Flag(true),
            Kind::Zones => TomlValue::Words(all()),
            Kind::Choice => {
                let (choice, words) = words.split_first()?;
                let at = property.choices().position(|one| one == choice.text)?;
                self.put(keys.get(at)?, TomlValue::Words(texts(words)));
                return Some(rest);
            }
            Kind::Table(_) if words.is_empty() => TomlValue::Flag(true),
            Kind::Table(parts) => TomlValue::Table(self.parts(parts, words)?),
            Kind::Tables(parts) => TomlValue::Tables(vec![self.parts(parts, words)?]),
        };
        self.put(key, value);
        Some(rest)
    }

    /// Matches `words` to the named and positional arguments described by `parts`, and returns them
    /// as a TOML table.
    fn parts(&self, parts: &[ArgumentSyntax], words: &[Token]) -> Option<TomlTable> {
        let named = |word: &Token| {
            parts.iter().find(|part| {
                matches!(part.word, TomlArgumentKind::Named | TomlArgumentKind::Flag)
                    && !word.literal
                    && part.key.replace('-', "_") == word.text
            })
        };
        let is_positional = |part: &&ArgumentSyntax| {
            matches!(part.word, TomlArgumentKind::One | TomlArgumentKind::Several)
        };
        let mut positional = parts.iter().filter(is_positional);
        let mut table = TomlTable::new();
        let mut before = "";
        let mut rest = words;
        while let Some((word, others)) = rest.split_first() {
            let (part, value) = if let Some(part) = named(word) {
                rest = others;
                if part.word == TomlArgumentKind::Flag {
                    (part, TomlValue::Flag(true))
                } else {
                    let (word, others) = rest.split_first()?;
                    rest = others;
                    (part, TomlValue::Word(word.text.clone()))
                }
            } else {
                // The directive ignores surplus words. If it does not, the caller finds that
                // the table means something else.
                let Some(part) = positional.find(|part| self.accepts(part, word, before)) else {
                    break;
                };
                if part.word == TomlArgumentKind::One {
                    rest = others;
                    (part, TomlValue::Word(word.text.clone()))
                } else {
                    let end = rest.iter().position(|word| named(word).is_some());
                    let (own, others) = rest.split_at(end.unwrap_or(rest.len()));
                    rest = others;
                    (part, TomlValue::Words(texts(own)))
                }
            };
            before = &word.text;
            table.push((part.key.to_owned(), value));
        }
        Some(table)
    }

    /// Returns whether `word` is the value of the possibly optional argument `part`. `before` is
    /// the preceding word.
    fn accepts(&self, part: &ArgumentSyntax, word: &Token, before: &str) -> bool {
        match (self.form.name(), part.key) {
            // The TTL is a number or a duration, not a zone.
            ("cache", "ttl")
                if self.table.is_empty() && part.missing == TomlArgumentFallback::Nothing =>
            {
                cache::is_ttl(&self.expanded(word))
            }
            ("cache", "duration") => !matches!(word.text.as_str(), "immediate" | "verify"),
            _ => match part.missing {
                TomlArgumentFallback::After(other, _) => before == other,
                _ => true,
            },
        }
    }

    /// Returns the text of a word with environment references expanded.
    fn expanded(&self, word: &Token) -> String {
        let words = expand_all(vec![word.clone()], self.env, &mut Diagnostics::default());
        texts(&words).join(" ")
    }

    /// Inserts a value, or merges it into the existing value of `key`.
    fn put(&mut self, key: &str, value: TomlValue) {
        let Some((_, there)) = self.table.iter_mut().find(|(own, _)| own == key) else {
            self.table.push((key.to_owned(), value));
            return;
        };
        let is_single = |property: &PropertySyntax| {
            property.is_single && property_keys(property).iter().any(|own| own == key)
        };
        let combines = self.repeated == RepeatedPropertyPolicy::Combine
            && !self.form.properties.iter().any(is_single);
        match (there, value) {
            (TomlValue::Lines(there), TomlValue::Lines(more)) => there.extend(more),
            (TomlValue::Tables(there), TomlValue::Tables(more)) => there.extend(more),
            (TomlValue::Words(there), TomlValue::Words(more)) if combines => there.extend(more),
            // `true` stands for all zones, which include the listed ones.
            (TomlValue::Flag(true), TomlValue::Words(_)) if combines => {}
            (there, value) => *there = value,
        }
    }
}

fn texts<'t>(words: impl IntoIterator<Item = &'t Token>) -> Vec<String> {
    words.into_iter().map(|word| word.text.clone()).collect()
}

/// Joins words into one line. Returns `None` if a word needs quoting but contains a quote.
fn line_of<'t>(words: impl Iterator<Item = &'t Token>) -> Option<String> {
    let quoted = words
        .map(|word| {
            let text = &word.text;
            if !word.literal || !(text.is_empty() || text.contains(char::is_whitespace)) {
                Some(text.clone())
            } else if text.contains('"') {
                None
            } else {
                Some(format!("\"{text}\""))
            }
        })
        .collect::<Option<Vec<_>>>()?;
    Some(quoted.join(" "))
}
