//! A directive of a TOML file, written down as the words of a Corefile by its form.

use toml::de::DeTable;
use toml::de::DeValue;

use crate::form::Form;
use crate::form::Missing;
use crate::form::Part;
use crate::form::PartWord;
use crate::form::Property;
use crate::form::Value;
use crate::suggestion::suggestion;
use crate::token::Directive;
use crate::token::Property as Line;
use crate::token::Token;
use crate::toml::source::Node;
use crate::toml::source::Source;

/// A directive that is being written.
struct Draft<'d, 's, 'a> {
    /// Its table.
    table: &'d DeTable<'d>,
    /// The text its values come from.
    source: &'s mut Source<'a>,
    /// What has been written.
    directive: Directive,
}

/// Writes the directive of a table. `offset` is its place.
pub(super) fn write<'d>(
    form: &'d Form,
    table: &'d DeTable<'d>,
    offset: usize,
    source: &mut Source<'_>,
) -> Directive {
    check_keys(&keys(form), table, source);
    let name = source.word(form.name(), offset);
    let mut draft = Draft {
        table,
        source,
        directive: Directive {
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

/// The keys of a directive's table. A dot leads into a table below.
fn keys(form: &Form) -> Vec<String> {
    let mut keys: Vec<String> = form
        .arguments
        .iter()
        .map(|part| part.key.to_owned())
        .collect();
    keys.extend(form.properties.iter().flat_map(keys_of));
    keys
}

/// The keys of a property.
pub(crate) fn keys_of(property: &Property) -> Vec<String> {
    let name = || property.name().replace('_', "-");
    match property.value {
        Value::None => Vec::new(),
        Value::Choice => property
            .choices()
            .map(|choice| format!("{}-{choice}", name()))
            .collect(),
        _ => vec![property.key.map_or_else(name, str::to_owned)],
    }
}

/// Notes the keys of a table that are none of the known ones.
pub(super) fn check_keys(known: &[String], table: &DeTable<'_>, source: &mut Source<'_>) {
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
                source.error(key.span().start, unknown(name, known));
            }
            Some(table) => check_keys(&below, table, source),
            None => source.refuse(node, "a table"),
        }
    }
}

/// What is to be said of a key that a table does not have.
fn unknown(name: &str, known: &[String]) -> String {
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

/// The value of a key. A dot leads into a table below.
fn find<'t, 'i>(table: &'t DeTable<'i>, key: &str) -> Option<&'t Node<'i>> {
    match key.split_once('.') {
        Some((first, rest)) => find(table.get(first)?.get_ref().as_table()?, rest),
        None => table.get(key),
    }
}

// === impl Draft ===

impl Draft<'_, '_, '_> {
    /// Writes a property, if the table has it.
    fn property(&mut self, property: &Property) {
        let name = property.name();
        let mut choices = property.choices();
        for key in keys_of(property) {
            let choice = choices.next();
            let Some(node) = find(self.table, &key) else {
                continue;
            };
            let offset = node.span().start;
            let words = match property.value {
                Value::None => None,
                Value::Flag => {
                    let flag = self.source.flag(node);
                    flag.and_then(|yes| yes.then(Vec::new))
                }
                Value::Switch if node.get_ref().is_str() => {
                    self.source.one(node).map(|word| vec![word])
                }
                Value::Switch => self.source.flag(node).map(|yes| {
                    let word = if yes { choice } else { choices.next() };
                    vec![self.source.word(word.unwrap_or_default(), offset)]
                }),
                Value::Word => self.source.one(node).map(|word| vec![word]),
                Value::Words => Some(self.source.several(node)),
                Value::Zones => self.zones(node),
                Value::Choice => {
                    let choice = self.source.word(choice.unwrap_or_default(), offset);
                    let rest = self.source.several(node);
                    Some([vec![choice], rest].concat())
                }
                Value::Table(parts) => self.table(parts, node),
                Value::Tables(parts) => {
                    self.tables(name, parts, node);
                    None
                }
                Value::Lines => {
                    self.lines(node);
                    None
                }
            };
            if let Some(words) = words {
                self.line(name, offset, words);
            }
        }
    }

    /// The words of a property whose value is `true`, `false` or zones.
    fn zones(&mut self, node: &Node<'_>) -> Option<Vec<Token>> {
        match node.get_ref() {
            DeValue::Boolean(all) => all.then(Vec::new),
            DeValue::String(_) | DeValue::Array(_) => Some(self.source.several(node)),
            _ => {
                self.source
                    .refuse(node, "true, false, or an array of zones");
                None
            }
        }
    }

    /// The words of a property whose value is a table of them, or `true`.
    fn table(&mut self, parts: &[Part], node: &Node<'_>) -> Option<Vec<Token>> {
        match node.get_ref() {
            DeValue::Boolean(yes) => yes.then(Vec::new),
            DeValue::Table(table) => {
                let keys: Vec<String> = parts.iter().map(|part| part.key.to_owned()).collect();
                check_keys(&keys, table, self.source);
                Some(self.parts(parts, table, node.span().start))
            }
            _ => {
                self.source.refuse(node, "true, false, or a table");
                None
            }
        }
    }

    /// Writes a property for each table of an array.
    fn tables(&mut self, name: &str, parts: &[Part], node: &Node<'_>) {
        let Some(nodes) = node.get_ref().as_array() else {
            return self.source.refuse(node, "an array of tables");
        };
        for node in nodes {
            if let Some(words) = self.table(parts, node) {
                self.line(name, node.span().start, words);
            }
        }
    }

    /// Writes a line for each string, of the words in it.
    fn lines(&mut self, node: &Node<'_>) {
        for token in self.source.several(node) {
            let words = self.source.split(&token);
            let line = Line::of(words);
            self.directive.block.get_or_insert_default().extend(line);
        }
    }

    /// The words of parts that have keys of their own: where a later one is given,
    /// those before it take what stands for them.
    fn parts(&mut self, parts: &[Part], table: &DeTable<'_>, offset: usize) -> Vec<Token> {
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
                Missing::Always(word) => Some(word.to_owned()),
                Missing::Default(word) if is_skipped => Some(word.to_owned()),
                Missing::Argument(key, word) if is_skipped => {
                    let argument = self.table.get(key);
                    let argument = argument.and_then(|node| self.source.one(node));
                    Some(argument.map_or_else(|| word.to_owned(), |word| word.text))
                }
                Missing::After(before, word) if is_skipped => {
                    let is_before = words.last().is_some_and(|last| last.text == before);
                    is_before.then(|| word.to_owned())
                }
                Missing::Doubtful(word) if is_skipped => {
                    self.doubt(part, parts.get(index + 1), word, offset);
                    None
                }
                _ => None,
            };
            words.extend(word.map(|word| self.source.word(&word, offset)));
        }
        words
    }

    /// The words of a part that is given.
    fn part(&mut self, part: &Part, node: &Node<'_>) -> Vec<Token> {
        let offset = node.span().start;
        let own = part.key.replace('-', "_");
        match part.word {
            PartWord::One => self.source.one(node).into_iter().collect(),
            PartWord::Several => self.source.several(node),
            PartWord::Named => {
                let name = self.source.word(&own, offset);
                let word = self.source.one(node);
                word.map_or_else(Vec::new, |word| vec![name, word])
            }
            PartWord::Flag => {
                let is_set = self.source.flag(node) == Some(true);
                let word = is_set.then(|| self.source.word(&own, offset));
                word.into_iter().collect()
            }
        }
    }

    /// Says that the part after a missing one is taken for it.
    fn doubt(&mut self, part: &Part, next: Option<&Part>, word: &str, offset: usize) {
        let (key, next) = (part.key, next.map_or("them", |next| next.key));
        let message = format!(
            "'{key}' is missing, so the first item of '{next}' is used in its place: write {key} \
             = \"{word}\""
        );
        self.source.warn(offset, message);
    }

    /// Writes a property.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directive::FORMS;
    use crate::form::Shape;

    #[test]
    fn every_key_is_on_the_page_about_toml() {
        // Tests run in the directory of their crate.
        let page = std::fs::read_to_string("../../docs/reference/toml.md").expect("the page");
        for form in FORMS {
            let parts = form
                .properties
                .iter()
                .flat_map(|property| match property.value {
                    Value::Table(parts) | Value::Tables(parts) => parts,
                    _ => &[],
                });
            let parts = parts.map(|part| part.key.to_owned());
            let keys = match form.shape {
                Shape::Arguments => crate::toml::shape::keys(),
                _ => keys(form),
            };
            for key in keys.into_iter().chain(parts) {
                let key = key.split('.').next_back().unwrap_or_default().to_owned();
                assert!(page.contains(&format!("`{key}`")), "{}: {key}", form.name());
            }
        }
    }
}
