//! Normalizes lines that CoreDNS accepts in several spellings to the one that the directive's
//! parser and `convert` expect.

use crate::diagnostic::Diagnostics;
use crate::token::{RawDirective, RawProperty, Token};

/// Rewrites the `header` rules and unquoted `template` records of a directive into their canonical
/// form. Other directives are left unchanged.
pub fn properties(directive: &mut RawDirective, sink: &mut Diagnostics) {
    for property in directive.block.iter_mut().flatten() {
        match (directive.name.text.as_str(), property.name.text.as_str()) {
            ("header", _) => header_rule(property, sink),
            ("template", "answer" | "authority" | "additional") => quote_record(property, sink),
            _ => {}
        }
    }
}

/// Lowercases the keywords of a `header` rule, and adds the `response` selector, which older
/// CoreDNS releases did not have.
fn header_rule(property: &mut RawProperty, sink: &mut Diagnostics) {
    for word in std::iter::once(&mut property.name).chain(property.arguments.first_mut()) {
        let lower = word.text.to_ascii_lowercase();
        if matches!(lower.as_str(), "query" | "response" | "set" | "clear") {
            word.text = lower;
        }
    }
    if matches!(property.name.text.as_str(), "set" | "clear") {
        let action = property.name.clone();
        let message = format!(
            "'{0}' is read as 'response {0}': use that form instead",
            action.text
        );
        sink.warn(&action.position, message);
        "response".clone_into(&mut property.name.text);
        property.arguments.insert(0, action);
    }
}

/// Joins the tokens of an unquoted `template` record into one. CoreDNS treats each token as a
/// record and fails every query.
fn quote_record(property: &mut RawProperty, sink: &mut Diagnostics) {
    let has_spaces = |word: &Token| word.text.contains(char::is_whitespace);
    let words = &property.arguments;
    let [first, _, ..] = words.as_slice() else {
        return;
    };
    if has_spaces(first) || words.iter().all(|word| word.literal) {
        return;
    }
    let texts = words.iter().map(|word| {
        if has_spaces(word) {
            format!("\"{}\"", word.text.replace('"', "\\\""))
        } else {
            word.text.clone()
        }
    });
    let record = Token {
        text: texts.collect::<Vec<_>>().join(" "),
        literal: true,
        ..first.clone()
    };
    let message = "these words are read as one record: put the whole record into quotes";
    sink.warn(&record.position, message);
    property.arguments = vec![record];
}
