//! Regular expressions in Go's syntax, which Corefiles are written in.
//!
//! The `regex` crate accepts nearly all of it. The rest is translated: literal braces,
//! brackets and hyphens, `\Q...\E` and octal escapes. `\w`, `\d`, `\s` and `\b` are
//! always translated: they are ASCII in Go, and their Unicode forms take much more memory.

use std::str::Chars;

use regex::{Regex, escape};

use crate::regex_budget::compile;

/// Compiles a regular expression in the syntax of the `regex` crate or of Go.
///
/// # Errors
///
/// Returns the reason, in one line, if it is valid in neither or is too large.
pub fn compile_regex(pattern: &str) -> Result<Regex, String> {
    let has_class = |after: &str| after.starts_with(['w', 'W', 'd', 'D', 's', 'S', 'b', 'B']);
    if pattern.split('\\').skip(1).any(has_class)
        && let Ok(regex) = compile(&translate(pattern))
    {
        return Ok(regex);
    }
    compile(pattern).or_else(|error| {
        compile(&translate(pattern)).map_err(|_| {
            // The reason is in the last line, below a marker of the error position.
            let text = error.to_string();
            let reason = text.lines().last().unwrap_or_default();
            reason.trim_start_matches("error: ").to_owned()
        })
    })
}

/// An escape sequence or character class member, translated to the syntax of the `regex` crate.
enum RegexAtom {
    /// One character, which may begin a range.
    Character(String),
    /// Regex syntax that is not a single character, such as `\d`, and so cannot begin a range.
    Other(String),
}

fn translate(pattern: &str) -> String {
    let mut out = String::new();
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        match next {
            '\\' => {
                let (RegexAtom::Character(text) | RegexAtom::Other(text)) = escaped(&mut rest);
                out.push_str(&text);
            }
            '[' => class(&mut rest, &mut out),
            '{' if !is_repetition(rest.as_str()) => out.push_str("\\{"),
            other => out.push(other),
        }
    }
    out
}

/// Returns whether the text after a `{` makes it `{n}`, `{n,}` or `{n,m}`.
fn is_repetition(text: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let after_digits = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
    let counts = text.strip_suffix(after_digits).unwrap_or_default();
    let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
    after_digits.starts_with('}') && !min.is_empty() && is_digits(max)
}

/// Translates the Go regex escape sequence after a backslash to the syntax of the `regex` crate.
fn escaped(rest: &mut Chars<'_>) -> RegexAtom {
    let Some(next) = rest.next() else {
        return RegexAtom::Other("\\".to_owned());
    };
    let is_octal = |rest: &Chars<'_>| rest.as_str().starts_with(|c: char| c.is_digit(8));
    match next {
        'd' => RegexAtom::Other("[0-9]".to_owned()),
        'D' => RegexAtom::Other("[^0-9]".to_owned()),
        's' => RegexAtom::Other(r"[\t\n\f\r ]".to_owned()),
        'S' => RegexAtom::Other(r"[^\t\n\f\r ]".to_owned()),
        'w' => RegexAtom::Other("[0-9A-Za-z_]".to_owned()),
        'W' => RegexAtom::Other("[^0-9A-Za-z_]".to_owned()),
        'b' | 'B' => RegexAtom::Other(format!("(?-u:\\{next})")),
        'Q' => {
            let text = rest.as_str();
            let (quoted, after) = text.split_once("\\E").unwrap_or((text, ""));
            *rest = after.chars();
            RegexAtom::Other(escape(quoted))
        }
        // A single digit other than 0 would be a backreference.
        '0'..='7' if next == '0' || is_octal(rest) => {
            let mut code = next.to_digit(8).unwrap_or_default();
            for _ in 0..2 {
                if is_octal(rest) {
                    code = code * 8 + rest.next().and_then(|c| c.to_digit(8)).unwrap_or_default();
                }
            }
            RegexAtom::Character(format!("\\x{{{code:x}}}"))
        }
        'p' | 'P' | 'x' => {
            let text = rest.as_str();
            let length = match text.strip_prefix('{') {
                Some(inner) => inner.chars().take_while(|c| *c != '}').count() + 2,
                None => 1 + usize::from(next == 'x'),
            };
            let sequence = ['\\', next].into_iter().chain(rest.take(length)).collect();
            match next {
                'x' => RegexAtom::Character(sequence),
                _ => RegexAtom::Other(sequence),
            }
        }
        // The `regex` crate would read these as word boundaries.
        '<' | '>' => RegexAtom::Character(next.to_string()),
        other => RegexAtom::Character(format!("\\{other}")),
    }
}

/// Translates a Go regex character class, starting after its `[`, to the syntax of the `regex`
/// crate. Go has neither nested classes nor set operations, and a hyphen that cannot be part of a
/// range is literal.
fn class(rest: &mut Chars<'_>, out: &mut String) {
    out.push('[');
    if rest.as_str().starts_with('^') {
        out.extend(rest.next());
    }
    let mut is_first = true;
    while is_first || !rest.as_str().starts_with(']') {
        is_first = false;
        match member(rest) {
            None => return,
            Some(RegexAtom::Other(text)) => out.push_str(&text),
            Some(RegexAtom::Character(text)) => {
                out.push_str(&text);
                if rest.as_str().starts_with('-') && !rest.as_str().starts_with("-]") {
                    out.extend(rest.next());
                    if let Some(RegexAtom::Character(end) | RegexAtom::Other(end)) = member(rest) {
                        out.push_str(&end);
                    }
                }
            }
        }
    }
    out.extend(rest.next());
}

fn member(rest: &mut Chars<'_>) -> Option<RegexAtom> {
    if let Some(inner) = rest.as_str().strip_prefix("[:") {
        let after = inner.trim_start_matches(|c: char| c == '^' || c.is_ascii_lowercase());
        if let Some((name, after)) = inner.strip_suffix(after).zip(after.strip_prefix(":]")) {
            *rest = after.chars();
            return Some(RegexAtom::Other(format!("[:{name}:]")));
        }
    }
    Some(match rest.next()? {
        // A word boundary is invalid in a class, and has to stay so.
        '\\' if rest.as_str().starts_with(['b', 'B']) => RegexAtom::Other("\\".to_owned()),
        '\\' => escaped(rest),
        other => RegexAtom::Character(escape(&other.to_string())),
    })
}

#[cfg(test)]
mod tests {
    use proptest::proptest;

    use super::*;

    #[test]
    fn go_only_syntax_matches_as_in_go() {
        for (pattern, matching, other) in [
            (r"^[\w-.]+$", "a-b.c_", "a,b"),
            (r"^[\d-z]+$", "1-z", "a"),
            (r"^[^\w-.]$", ",", "-"),
            (r"^[[:digit:]-a\w-.]{2}$", "-a", "-"),
            (r"^[[a]+$", "[a", "b"),
            (r"^[]a-c&&\w-.]+$", "]b&", "!"),
            (r"^a{$", "a{", "a"),
            (r"^a{,3}$", "a{,3}", "aa"),
            (r"^{a}\d{2,}$", "{a}12", "{a}1"),
            (r"^\Qa.b\E\.$", "a.b.", "axb."),
            (r"^\Qa.", "a.", "ab"),
            (r"^\101\x42\x{43}\p{Lu}\pL\<$", "ABCDe<", "ABCde<"),
            (r"^\w{1,300}$", "abc", "a-c"),
            (r"^[\w-]{1,63}(\.[\w-]{1,63}){1,10}$", "a.b-c", "a"),
        ] {
            assert!(Regex::new(pattern).is_err(), "{pattern}");
            let regex = compile_regex(pattern).expect(pattern);
            assert!(regex.is_match(matching), "{pattern} as {regex}");
            assert!(!regex.is_match(other), "{pattern} as {regex}");
        }
    }

    #[test]
    fn classes_and_word_boundaries_are_ascii() {
        for (pattern, matching, other) in [
            (r"^\w$", "e", "é"),
            (r"^[\d.]$", "3", "\u{663}"),
            (r"^\s$", " ", "\u{a0}"),
            (r"^\W\D\S$", "é\u{663}\u{a0}", "e3 "),
            (r"^a\b", "aé", "ab"),
            (r"^\\w$", "\\w", "\\a"),
        ] {
            let regex = compile_regex(pattern).expect(pattern);
            assert!(regex.is_match(matching), "{pattern} as {regex}");
            assert!(!regex.is_match(other), "{pattern} as {regex}");
        }
    }

    #[test]
    fn patterns_invalid_in_go_are_rejected() {
        for pattern in [
            "(", "[a", "[", "*a", r"(a)\1", "(?=a)", "a\\", "[z-a]", r"\y", r"[\b]",
        ] {
            assert!(compile_regex(pattern).is_err(), "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn no_pattern_panics(pattern in r"[\[\]{}\\^:,\-a1QExpé]{0,12}") {
            translate(&pattern);
        }
    }
}
