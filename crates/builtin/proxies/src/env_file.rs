//! Parses env files in the format of Docker Compose.
//!
//! ```text
//! # comment
//! NAME=value          # comment
//! export OTHER="with \"escapes\" and ${NAME}"
//! THIRD='taken as it is'
//! FOURTH=${FIFTH:-a default}
//! ```

use std::borrow::Cow;

use crate::environment::{EnvVariables, is_variable_character};

/// The parsed content of an env file.
#[derive(Debug, Default)]
pub(crate) struct EnvFile {
    /// The assignments in line order.
    assignments: Vec<EnvAssignment>,
    /// The numbers of the invalid lines, starting at 1.
    pub(crate) bad_lines: Vec<usize>,
}

/// A line of an env file that sets a variable.
#[derive(Debug)]
struct EnvAssignment {
    name: String,
    /// The value, before references are expanded.
    value: String,
    /// Whether the value contains `$` and is not single-quoted, so that references must be
    /// expanded.
    has_references: bool,
}

pub(crate) fn parse(text: &[u8]) -> EnvFile {
    let mut file = EnvFile::default();
    for (index, line) in text.split(|&octet| octet == b'\n').enumerate() {
        match str::from_utf8(line).ok().and_then(read_line) {
            Some(assignment) => file.assignments.extend(assignment),
            None => file.bad_lines.push(index + 1),
        }
    }
    file
}

impl EnvFile {
    /// Returns the number of assignments.
    pub(crate) fn len(&self) -> usize {
        self.assignments.len()
    }

    /// Adds the file's variables to `variables`. References resolve to the process environment
    /// `own` first, and then to the variables set so far.
    pub(crate) fn apply(&self, variables: &mut EnvVariables, own: &EnvVariables) {
        for assignment in &self.assignments {
            let value = if assignment.has_references {
                let known = |name: &str| {
                    own.get(name)
                        .filter(|value| !value.is_empty())
                        .or_else(|| variables.get(name))
                        .map(String::as_str)
                };
                expand(&assignment.value, &known, 0)
            } else {
                assignment.value.clone()
            };
            variables.insert(assignment.name.clone(), value);
        }
    }
}

/// Parses a line. Returns `None` if it is invalid, and `Some(None)` if it sets no variable.
#[expect(clippy::option_option, reason = "bad and empty are different things")]
fn read_line(line: &str) -> Option<Option<EnvAssignment>> {
    let line = line.trim();
    if line.is_empty() || line.starts_with('#') {
        return Some(None);
    }
    let line = match line.strip_prefix("export") {
        Some(rest) if rest.starts_with(char::is_whitespace) => rest.trim_start(),
        _ => line,
    };
    let Some((name, value)) = line.split_once('=') else {
        // A bare name passes on a variable of the process, which is visible anyway.
        return is_name(line).then_some(None);
    };
    let name = name.trim_end();
    if !is_name(name) {
        return None;
    }
    let value = value.trim_start();
    Some(Some(EnvAssignment {
        name: name.to_owned(),
        has_references: !value.starts_with('\'') && value.contains('$'),
        value: read_value(value)?,
    }))
}

/// Expands the references in a value. A reference is left as written if its variable is unset, so
/// that the user of the value can detect that, or if it would make the value longer than
/// [`MAX_VALUE_BYTES`]. `depth` is the nesting level within default values.
fn expand<'v>(value: &'v str, known: &dyn Fn(&str) -> Option<&'v str>, depth: usize) -> String {
    let mut replaced = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once('$') {
        replaced.push_str(before);
        if let Some(after) = after.strip_prefix('$') {
            replaced.push('$');
            rest = after;
            continue;
        }
        let (found, after) = resolve_reference(after, known, depth);
        let found = found.filter(|found| replaced.len() + found.len() <= MAX_VALUE_BYTES);
        let written = rest.get(before.len()..rest.len() - after.len());
        replaced.push_str(found.as_deref().or(written).unwrap_or_default());
        rest = after;
    }
    replaced + rest
}

/// Resolves the reference at the start of `text`, which follows a `$`. Returns its value, if any,
/// and the remaining text.
fn resolve_reference<'v>(
    text: &'v str,
    known: &dyn Fn(&str) -> Option<&'v str>,
    depth: usize,
) -> (Option<Cow<'v, str>>, &'v str) {
    let Some(braced) = text.strip_prefix('{') else {
        let end = text.find(|character| !is_variable_character(character));
        let (name, after) = text
            .split_at_checked(end.unwrap_or(text.len()))
            .unwrap_or_default();
        return (known(name).map(Cow::from), after);
    };
    let Some((inner, after)) = split_at_brace(braced) else {
        // The brace is not closed, so the rest is left as written.
        return (None, "");
    };
    let end = inner
        .find(|c: char| !is_name_part(c) || c == '-')
        .unwrap_or(inner.len());
    let (name, otherwise) = inner.split_at_checked(end).unwrap_or_default();
    let (default, value) = match otherwise.strip_prefix(":-") {
        Some(default) => (Some(default), known(name).filter(|value| !value.is_empty())),
        None => (otherwise.strip_prefix('-'), known(name)),
    };
    let found = match (value, default) {
        (Some(value), default) if default.is_some() || otherwise.is_empty() => Some(value.into()),
        (None, Some(default)) if depth < MAX_DEPTH => {
            Some(expand(default, known, depth + 1).into())
        }
        _ => None,
    };
    (found, after)
}

/// Splits `text` at the closing brace of the current reference, skipping nested references.
fn split_at_brace(text: &str) -> Option<(&str, &str)> {
    let mut open = 0;
    let mut before = b' ';
    for (at, octet) in text.bytes().enumerate() {
        match octet {
            b'{' if before == b'$' => open += 1,
            b'}' if open == 0 => return Some((text.get(..at)?, text.get(at + 1..)?)),
            b'}' => open -= 1,
            _ => {}
        }
        before = octet;
    }
    None
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_name_part)
}

fn is_name_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.')
}

/// Parses a quoted or unquoted value. Returns `None` if its quoting is invalid.
fn read_value(text: &str) -> Option<String> {
    if let Some(quoted) = text.strip_prefix('\'') {
        let (value, rest) = quoted.split_once('\'')?;
        return is_line_end(rest).then(|| value.to_owned());
    }
    if let Some(quoted) = text.strip_prefix('"') {
        let (value, rest) = read_escaped(quoted)?;
        return is_line_end(rest).then_some(value);
    }
    // A comment must be preceded by whitespace.
    let mut before = ' ';
    let comment = text.find(|c: char| {
        let begins = c == '#' && before.is_whitespace();
        before = c;
        begins
    });
    let value = text.get(..comment.unwrap_or(text.len())).unwrap_or(text);
    Some(value.trim_end().to_owned())
}

/// Returns whether only whitespace or a comment follows a quoted value.
fn is_line_end(rest: &str) -> bool {
    let rest = rest.trim_start();
    rest.is_empty() || rest.starts_with('#')
}

/// Decodes a double-quoted value up to its closing quote, and returns it with the remaining text.
fn read_escaped(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        match c {
            '"' => return Some((value, rest.as_str())),
            '\\' => match rest.next()? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                't' => value.push('\t'),
                '$' => value.push_str("$$"),
                escaped @ ('"' | '\\') => value.push(escaped),
                other => value.extend(['\\', other]),
            },
            c => value.push(c),
        }
    }
    None
}

/// The maximum length of a value after expansion.
const MAX_VALUE_BYTES: usize = 4096;

/// The maximum nesting depth of default values.
const MAX_DEPTH: usize = 8;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn variables_are_read_as_compose_reads_them() {
        for (line, name, value) in [
            ("A=b", "A", "b"),
            ("A=", "A", ""),
            (" A = b c \r", "A", "b c"),
            ("export A=b", "A", "b"),
            ("export\tA=b", "A", "b"),
            ("exported=b", "exported", "b"),
            ("A=b # comment", "A", "b"),
            ("A=b#c", "A", "b#c"),
            ("A=#c", "A", ""),
            ("A='b # $c \\n'", "A", "b # $c \\n"),
            ("A=\"b # c\" # d", "A", "b # c"),
            (r#"A="b\"c\\d\$e\nf\g""#, "A", "b\"c\\d$e\nf\\g"),
            ("A=b=c", "A", "b=c"),
            ("A=$B", "A", "$B"),
        ] {
            let file = parse(line.as_bytes());
            let expected = EnvVariables::from([(name.to_owned(), value.to_owned())]);
            assert_eq!(variables(&file), expected, "{line}");
            assert_eq!(file.bad_lines, [0; 0], "{line}");
        }
    }

    #[test]
    fn the_last_assignment_wins_and_comments_are_ignored() {
        let file = parse(b"# A=0\nA=1\n\n  # A=2\nPATH\nA=3\n");
        assert_eq!(
            variables(&file),
            EnvVariables::from([("A".into(), "3".into())])
        );
        assert_eq!(file.bad_lines, [0; 0]);
    }

    #[test]
    fn bad_lines_are_reported_and_do_not_affect_others() {
        let file = parse(b"A=1\nno name=1\n=1\nB='x\nC=\"x\nD=\"x\" y\n\xff=1\nno name\nE=2\n");
        assert_eq!(file.bad_lines, [2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(variables(&file).into_keys().collect::<Vec<_>>(), ["A", "E"]);
    }

    #[test]
    fn references_are_replaced_as_compose_replaces_them() {
        let own = EnvVariables::from([("OWN".into(), "own".into()), ("EMPTY".into(), "".into())]);
        for (value, expected) in [
            ("$B.$OWN", "b.own"),
            ("${B}c", "bc"),
            ("\"${B} \\$B\"", "b $B"),
            ("'$B'", "$B"),
            ("$$B", "$B"),
            ("${NONE:-d}.${NONE-e}.${B:-f}", "d.e.b"),
            ("${EMPTY:-d}", "d"),
            ("${B:-${NONE}}", "b"),
            ("${NONE:-${EMPTY:-$B}.$$}c", "b.$c"),
            ("${NONE:-${NONE}}", "${NONE}"),
            ("nas.$NONE", "nas.$NONE"),
            ("${NONE}.${B:?no}", "${NONE}.${B:?no}"),
            ("$", "$"),
            ("${B", "${B"),
        ] {
            let file = parse(format!("B=b\nA={value}\n").as_bytes());
            let mut variables = EnvVariables::new();
            file.apply(&mut variables, &own);
            assert_eq!(variables["A"], expected, "{value}");
        }
    }

    #[test]
    fn values_that_multiply_are_bounded() {
        let long = "b".repeat(MAX_VALUE_BYTES);
        for line in ["A=$A$A$A$A\n", "A=$B$A\n"] {
            let text = format!("A=aaaa\nB={long}\n{}", line.repeat(99));
            let length = variables(&parse(text.as_bytes()))["A"].len();
            assert!(length < 2 * MAX_VALUE_BYTES, "{line}: {length}");
        }
    }

    #[test]
    fn an_overlong_reference_is_left_as_written() {
        let long = "b".repeat(MAX_VALUE_BYTES);
        let file = parse(format!("B={long}\nA=a.$B.c\n").as_bytes());
        assert_eq!(variables(&file)["A"], "a.$B.c");
    }

    #[test]
    fn deeply_nested_braces_are_left_as_written() {
        for braces in ["${", "${A:-"] {
            let value = braces.repeat((1 << 20) / braces.len());
            let file = parse(format!("A={value}\nB={value}{}", "}".repeat(1 << 18)).as_bytes());
            assert_eq!(variables(&file)["A"], value);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(text in prop::collection::vec(any::<u8>(), 0..200)) {
            parse(&text);
        }

        #[test]
        fn single_quoted_values_are_literal(value in "[^'\\n\\r]*") {
            let file = parse(format!("A='{value}'").as_bytes());
            prop_assert_eq!(variables(&file).remove("A"), Some(value));
        }
    }

    /// Returns the variables of a file, with an empty process environment.
    fn variables(file: &EnvFile) -> EnvVariables {
        let mut variables = EnvVariables::new();
        file.apply(&mut variables, &EnvVariables::new());
        variables
    }
}
