//! A directive of a Corefile as a table of TOML: the way back from `toml::directive`, by the
//! same forms.

use crate::diagnostic::Sink;
use crate::directive::cache;
use crate::directive::hosts;
use crate::directive::view;
use crate::env::expand_all;
use crate::environment::Env;
use crate::form::Form;
use crate::form::Missing;
use crate::form::Part;
use crate::form::PartWord;
use crate::form::Property;
use crate::form::Shape;
use crate::form::Value as Kind;
use crate::token::Directive;
use crate::token::Property as Line;
use crate::token::Token;
use crate::toml::keys_of;

/// A table: its keys, in their order.
pub(super) type Table = Vec<(String, Value)>;

/// A value in TOML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// Yes or no.
    Flag(bool),
    /// A word.
    Word(String),
    /// Words.
    Words(Vec<String>),
    /// Strings that are each a line of a Corefile.
    Lines(Vec<String>),
    /// A table.
    Table(Table),
    /// An array of tables.
    Tables(Vec<Table>),
}

/// What a property means that stands there twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeated {
    /// The words of both count.
    AllCount,
    /// The last one counts.
    LastCounts,
}

/// A table that is being written.
struct Draft<'a> {
    /// How the directive is written.
    form: &'static Form,
    /// What a repeated property means.
    repeated: Repeated,
    /// The environment.
    env: Env<'a>,
    /// What has been written.
    table: Table,
}

/// The table of a directive; none if its words have no place in the form.
pub(super) fn of(
    form: &'static Form,
    written: &Directive,
    repeated: Repeated,
    env: Env<'_>,
) -> Option<Table> {
    let mut draft = Draft {
        form,
        repeated,
        env,
        table: Vec::new(),
    };
    let lines = written.block.iter().flatten();
    if form.shape == Shape::Lines {
        let words = lines.flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        let line = line_of(written.arguments.iter().chain(words))?;
        return Some(vec![(form.name().to_owned(), Value::Word(line))]);
    }
    draft.arguments(&written.arguments)?;
    for line in lines {
        draft.line(line)?;
    }
    Some(draft.table)
}

/// Whether a word without quotes becomes several, which no string of TOML does.
pub(super) fn stands_for_several(word: &Token, env: Env<'_>) -> bool {
    !word.literal && expand_all(vec![word.clone()], env, &mut Sink::default()).len() > 1
}

// === impl Draft ===

impl Draft<'_> {
    /// Writes the arguments of the directive.
    fn arguments(&mut self, words: &[Token]) -> Option<()> {
        let table = match self.form.name() {
            // What is a file, and what a zone, is seen by the word.
            "hosts" => {
                let (first, others) = match words.split_first() {
                    Some((first, others)) => (Some(first), others),
                    None => (None, words),
                };
                let is_file = |word: &&Token| hosts::is_further_file(&self.replaced(word));
                let (files, zones): (Vec<&Token>, Vec<&Token>) = others.iter().partition(is_file);
                let files = texts(first.into_iter().chain(files));
                let lists = [("files", files), ("zones", texts(zones))];
                let lists = lists.into_iter().filter(|(_, words)| !words.is_empty());
                lists
                    .map(|(key, words)| (key.to_owned(), Value::Words(words)))
                    .collect()
            }
            // The format begins with the first word that has a brace.
            "log" => {
                let begins = |word: &Token| self.replaced(word).contains('{');
                let end = words.iter().position(begins).unwrap_or(words.len());
                let (names, format) = words.split_at(end);
                let mut table = Table::new();
                if !names.is_empty() {
                    table.push(("names".to_owned(), Value::Words(texts(names))));
                }
                if !format.is_empty() {
                    let format = texts(format).join(" ");
                    table.push(("format".to_owned(), Value::Word(format)));
                }
                table
            }
            // It says nothing there.
            "errors" => Table::new(),
            _ => self.parts(self.form.arguments, words)?,
        };
        self.table.extend(table);
        Some(())
    }

    /// Writes a line of the block: a property, and perhaps further ones.
    fn line(&mut self, line: &Line) -> Option<()> {
        let (mut name, mut rest) = (&line.name, &line.arguments[..]);
        loop {
            let properties = self.form.properties.iter();
            let mut own = properties.filter(|property| property.name() == name.text);
            rest = match own.next() {
                Some(property) if !matches!(property.value, Kind::None | Kind::Lines) => {
                    self.property(property, rest)?
                }
                found => self.other(found, name, rest)?,
            };
            let Some((next, others)) = rest.split_first() else {
                return Some(());
            };
            (name, rest) = (next, others);
        }
    }

    /// Writes a line that has no key of its own; gives the words that are left.
    fn other<'w>(
        &mut self,
        found: Option<&Property>,
        name: &Token,
        rest: &'w [Token],
    ) -> Option<&'w [Token]> {
        let mut properties = self.form.properties.iter();
        if let Some(lines) = properties.find(|one| matches!(one.value, Kind::Lines)) {
            let line = line_of(std::iter::once(name).chain(rest))?;
            self.put(lines.key?, Value::Lines(vec![line]));
            return Some(&[]);
        }
        let mut arguments = self.form.arguments.iter();
        let argument = arguments.find(|part| Some(part.key) == found.map(Property::name));
        // What is accepted, and no property, does nothing.
        if let Some(argument) = argument {
            // It says the same as the argument of its name.
            let (word, others) = rest.split_first()?;
            self.put(argument.key, Value::Word(word.text.clone()));
            return Some(others);
        }
        Some(&[])
    }

    /// Writes a property; gives the words that are none of its own.
    fn property<'w>(&mut self, property: &Property, words: &'w [Token]) -> Option<&'w [Token]> {
        let keys = keys_of(property);
        let key = keys.first()?;
        let all = || texts(words);
        let mut rest: &[Token] = &[];
        let value = match property.value {
            Kind::None | Kind::Lines => return None,
            Kind::Flag => {
                rest = words;
                Value::Flag(true)
            }
            Kind::Switch | Kind::Word => {
                let (word, others) = words.split_first()?;
                rest = others;
                let mut choices = property.choices();
                let choice = choices.position(|choice| choice == word.text);
                match (property.value, choice) {
                    (Kind::Switch, Some(at)) => Value::Flag(at == 0),
                    _ => Value::Word(word.text.clone()),
                }
            }
            Kind::Words if property.name() == "expr" => {
                let words = words.iter().map(view::as_written);
                let condition = words.collect::<Vec<_>>().join(" ");
                // All of several have to be true.
                let mut before = self.table.iter().filter(|(own, _)| own == key);
                match before.next() {
                    Some((_, Value::Word(other))) => {
                        Value::Word(view::together([other.as_str(), &condition]))
                    }
                    _ => Value::Word(condition),
                }
            }
            Kind::Words => Value::Words(all()),
            Kind::Zones if words.is_empty() => Value::Flag(true),
            Kind::Zones => Value::Words(all()),
            Kind::Choice => {
                let (choice, words) = words.split_first()?;
                let at = property.choices().position(|one| one == choice.text)?;
                self.put(keys.get(at)?, Value::Words(texts(words)));
                return Some(rest);
            }
            Kind::Table(_) if words.is_empty() => Value::Flag(true),
            Kind::Table(parts) => Value::Table(self.parts(parts, words)?),
            Kind::Tables(parts) => Value::Tables(vec![self.parts(parts, words)?]),
        };
        self.put(key, value);
        Some(rest)
    }

    /// Gives words to the parts that they are.
    fn parts(&self, parts: &[Part], words: &[Token]) -> Option<Table> {
        let named = |word: &Token| {
            let mut parts = parts.iter();
            parts.find(|part| {
                matches!(part.word, PartWord::Named | PartWord::Flag)
                    && !word.literal
                    && part.key.replace('-', "_") == word.text
            })
        };
        let is_by_place = |part: &&Part| matches!(part.word, PartWord::One | PartWord::Several);
        let mut by_place = parts.iter().filter(is_by_place);
        let mut table = Table::new();
        let (mut before, mut rest) = ("", words);
        while let Some((word, others)) = rest.split_first() {
            let (part, value) = if let Some(part) = named(word) {
                rest = others;
                if part.word == PartWord::Flag {
                    (part, Value::Flag(true))
                } else {
                    let (word, others) = rest.split_first()?;
                    rest = others;
                    (part, Value::Word(word.text.clone()))
                }
            } else {
                // The directive ignores surplus words. If it does not, the caller finds that
                // the table means something else.
                let Some(part) = by_place.find(|part| self.takes(part, word, before)) else {
                    break;
                };
                if part.word == PartWord::One {
                    rest = others;
                    (part, Value::Word(word.text.clone()))
                } else {
                    let end = rest.iter().position(|word| named(word).is_some());
                    let (own, others) = rest.split_at(end.unwrap_or(rest.len()));
                    rest = others;
                    (part, Value::Words(texts(own)))
                }
            };
            before = &word.text;
            table.push((part.key.to_owned(), value));
        }
        Some(table)
    }

    /// Whether a word is the part, which may have been left out.
    fn takes(&self, part: &Part, word: &Token, before: &str) -> bool {
        match (self.form.name(), part.key) {
            // A number or a duration, and no zone.
            ("cache", "ttl") if self.table.is_empty() && part.missing == Missing::Nothing => {
                cache::is_ttl(&self.replaced(word))
            }
            ("cache", "duration") => !matches!(word.text.as_str(), "immediate" | "verify"),
            _ => match part.missing {
                Missing::After(other, _) => before == other,
                _ => true,
            },
        }
    }

    /// What a word says in this environment.
    fn replaced(&self, word: &Token) -> String {
        let words = expand_all(vec![word.clone()], self.env, &mut Sink::default());
        texts(&words).join(" ")
    }

    /// Adds a value to the table, or to the value that is there.
    fn put(&mut self, key: &str, value: Value) {
        let same = |(own, _): &&mut (String, Value)| own == key;
        let Some((_, there)) = self.table.iter_mut().find(same) else {
            self.table.push((key.to_owned(), value));
            return;
        };
        match (there, value) {
            (Value::Lines(there), Value::Lines(more)) => there.extend(more),
            (Value::Tables(there), Value::Tables(more)) => there.extend(more),
            (Value::Words(there), Value::Words(more)) if self.repeated == Repeated::AllCount => {
                there.extend(more);
            }
            (there, value) => *there = value,
        }
    }
}

/// The texts of words.
fn texts<'t>(words: impl IntoIterator<Item = &'t Token>) -> Vec<String> {
    let words = words.into_iter();
    words.map(|word| word.text.clone()).collect()
}

/// Words as a line; none if one of them has a quote, which no line can have.
fn line_of<'t>(words: impl Iterator<Item = &'t Token>) -> Option<String> {
    let words = words.map(|word| {
        let text = &word.text;
        if !word.literal || !(text.is_empty() || text.contains(char::is_whitespace)) {
            Some(text.clone())
        } else if text.contains('"') {
            None
        } else {
            Some(format!("\"{text}\""))
        }
    });
    let words: Option<Vec<String>> = words.collect();
    Some(words?.join(" "))
}
