//! `rewrite`: rules that modify queries and their responses.

mod options;

pub use options::EdnsOptionRule;
pub use options::OptionAction;
pub use options::OptionData;
pub use options::OptionVariable;
use portolan_proto::Class;
use portolan_proto::Rcode;
use portolan_proto::Rtype;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::form::TomlShape;
use portolan_corefile::mnemonic;
use portolan_corefile::pattern;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::token::RawProperty;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new(
    "rewrite [continue|stop] FIELD [exact|prefix|suffix|substring|regex] FROM TO",
)
.shaped(TomlShape::Lines);

/// One rule of the `rewrite` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rewrite {
    /// Whether later rules are still evaluated after this one matches.
    pub continues: bool,
    /// The change that the rule makes.
    pub step: RewriteAction,
}

/// The change that a `rewrite` rule makes to a query or response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewriteAction {
    /// Rewrites the query name.
    Name {
        /// The query names to match.
        from: NamePattern,
        /// The replacement for the matched part.
        to: String,
        /// The rules for rewriting names in the response.
        answers: Vec<AnswerRule>,
    },
    /// Changes the query type from the first to the second.
    Type(Rtype, Rtype),
    /// Changes the query class from the first to the second.
    Class(Class, Class),
    /// Clamps the response TTLs for matching names to a minimum and a maximum, in seconds.
    Ttl(NamePattern, u32, u32),
    /// Changes the EDNS options sent to upstreams.
    Option(EdnsOptionRule),
    /// Rewrites the target of a CNAME in the response and resolves the new target.
    Alias {
        /// The CNAME targets to match.
        from: NamePattern,
        /// The replacement for the matched part.
        to: String,
    },
    /// Replaces the first response code with the second for matching names.
    Rcode(NamePattern, Rcode, Rcode),
}

/// A pattern that a `rewrite` rule matches names against. Except for regular expressions, the text
/// is lowercase and ends with a dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern {
    /// The type of comparison.
    pub kind: NameMatchKind,
    /// The text to compare with. A regular expression has already been validated.
    pub text: String,
}

/// The way a `rewrite` rule compares a name with its pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameMatchKind {
    /// The pattern equals the whole name.
    Exact,
    /// The name starts with the pattern.
    Prefix,
    /// The name ends with the pattern.
    Suffix,
    /// The name contains the pattern.
    Substring,
    /// The pattern is a regular expression.
    Regex,
}

/// A rule for rewriting names in the response to a rewritten query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnswerRule {
    /// Reverses the rewrite of the query name.
    Auto,
    /// Replaces owner names that match the regular expression (first field) with the second field.
    Name(String, String),
    /// Replaces names in record data that match the regular expression (first field) with the
    /// second field.
    Value(String, String),
}

pub(crate) fn note(_: &Rewrite) -> String {
    "rewrites queries and responses".to_owned()
}

/// Parses the `rewrite` directives of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<Rewrite>> {
    let mut rules = Vec::with_capacity(written.len());
    for directive in written {
        // The lines inside braces are joined into one rule.
        let lines = directive.block.iter().flatten();
        let lines = lines.flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        let line = RawProperty {
            name: directive.name.clone(),
            arguments: directive.arguments.iter().chain(lines).cloned().collect(),
        };
        let rule = read_rule(&mut ArgumentCursor::property(scope.plugin, &line));
        if let Some(rule) = scope.sink.ok_or_record(rule) {
            rules.push(Located::new(rule, &directive.name.position));
        }
    }
    rules
}

/// Reads `[continue|stop] FIELD ...`.
fn read_rule(words: &mut ArgumentCursor<'_>) -> Result<Rewrite, ConfigError> {
    let mut field = words.expect()?;
    let continues = field.text.eq_ignore_ascii_case("continue");
    if continues || field.text.eq_ignore_ascii_case("stop") {
        field = words.expect()?;
    }
    let step = match field.text.to_ascii_lowercase().as_str() {
        "name" => read_name(words)?,
        "type" => {
            let mut next = || read(words, "type", mnemonic::record_type);
            RewriteAction::Type(next()?, next()?)
        }
        "class" => {
            let mut next = || read(words, "class", mnemonic::class);
            RewriteAction::Class(next()?, next()?)
        }
        "ttl" => {
            let (from, _) = read_pattern(words, 1)?;
            let (min, max) = read_range(words)?;
            RewriteAction::Ttl(from, min, max)
        }
        "rcode" => {
            let (from, _) = read_pattern(words, 2)?;
            RewriteAction::Rcode(from, read_rcode(words)?, read_rcode(words)?)
        }
        "edns0" => RewriteAction::Option(options::read(words)?),
        "cname" => {
            let (from, to) = read_names(words)?;
            RewriteAction::Alias { from, to }
        }
        _ => {
            let message = format!(
                "invalid rule type {:?} (valid: name, type, class, ttl, rcode, cname, edns0)",
                field.text
            );
            return Err(words.error(message));
        }
    };
    words.end()?;
    Ok(Rewrite { continues, step })
}

/// Parses `[KIND] FROM TO [answer auto|name FROM TO|value FROM
/// TO]...`. Only the first answer rule needs the keyword `answer`.
fn read_name(words: &mut ArgumentCursor<'_>) -> Result<RewriteAction, ConfigError> {
    let (from, to) = read_names(words)?;
    let mut answers = Vec::new();
    while let Some(word) = words.peek() {
        let is_kind = |word: &str| matches!(word, "auto" | "name" | "value");
        if word.text == "answer" {
            words.take();
        } else if answers.is_empty() || !is_kind(&word.text) {
            let message = format!("'answer' is expected, not '{}'", word.text);
            return Err(words.error_at(word, message));
        }
        let kind = words.peek().map(|token| token.text.as_str());
        if kind.is_some_and(is_kind) {
            words.take();
        }
        if kind == Some("auto") {
            answers.push(AnswerRule::Auto);
            continue;
        }
        let pattern = words.expect()?;
        let regex = pattern::compile(words, pattern)?;
        let to = words.expect()?;
        check_groups(words, to, regex.captures_len())?;
        let (pattern, to) = (regex.to_string(), to.text.to_lowercase());
        answers.push(match kind {
            Some("value") => AnswerRule::Value(pattern, to),
            _ => AnswerRule::Name(pattern, to),
        });
    }
    Ok(RewriteAction::Name { from, to, answers })
}

/// Reads `[KIND] FROM TO`.
fn read_names(words: &mut ArgumentCursor<'_>) -> Result<(NamePattern, String), ConfigError> {
    let (from, groups) = read_pattern(words, 1)?;
    let to = words.expect()?;
    check_groups(words, to, groups)?;
    let to = if from.kind == NameMatchKind::Regex {
        to.text.to_lowercase()
    } else {
        normalize_name(&to.text)
    };
    Ok((from, to))
}

/// Parses `[KIND] NAME`, which must be followed by at least `others` more tokens. Also returns the
/// number of capture groups if the pattern is a regular expression.
fn read_pattern(
    words: &mut ArgumentCursor<'_>,
    others: usize,
) -> Result<(NamePattern, usize), ConfigError> {
    let mut token = words.expect()?;
    let kind = match token.text.to_ascii_lowercase().as_str() {
        "exact" => Some(NameMatchKind::Exact),
        "prefix" => Some(NameMatchKind::Prefix),
        "suffix" => Some(NameMatchKind::Suffix),
        "substring" => Some(NameMatchKind::Substring),
        "regex" => Some(NameMatchKind::Regex),
        _ => None,
    };
    // The word may also be a name that happens to equal a keyword.
    let kind = kind.filter(|_| words.remaining() > others);
    if kind.is_some() {
        token = words.expect()?;
    }
    let kind = kind.unwrap_or(NameMatchKind::Exact);
    let (text, groups) = if kind == NameMatchKind::Regex {
        let regex = pattern::compile(words, token)?;
        (regex.to_string(), regex.captures_len())
    } else {
        (normalize_name(&token.text), 0)
    };
    Ok((NamePattern { kind, text }, groups))
}

/// Checks that the replacement `to` refers only to capture groups that exist.
fn check_groups(words: &ArgumentCursor<'_>, to: &Token, groups: usize) -> Result<(), ConfigError> {
    let mut rest = to.text.as_str();
    while let Some((_, after)) = rest.split_once('{') {
        let number = after
            .split_once('}')
            .and_then(|(number, _)| number.parse::<usize>().ok());
        if let Some(number) = number.filter(|number| *number >= groups.max(1)) {
            let message = format!(
                "there is no group {{{number}}}: the expression has {}",
                groups.saturating_sub(1)
            );
            return Err(words.error_at(to, message));
        }
        rest = after;
    }
    Ok(())
}

/// Reads `SECONDS`, `MIN-MAX`, `-MAX` or `MIN-`.
fn read_range(words: &mut ArgumentCursor<'_>) -> Result<(u32, u32), ConfigError> {
    let token = words.expect()?;
    let number = |text: &str, missing: u32| match text {
        "" => Some(missing),
        digits => digits.parse::<u32>().ok(),
    };
    let range = match token.text.split_once('-') {
        Some(("", "")) => None,
        Some((min, max)) => number(min, 0).zip(number(max, MAX_TTL)),
        None => token.text.parse().ok().map(|ttl| (ttl, ttl)),
    };
    range.filter(|(min, max)| min <= max).ok_or_else(|| {
        words.error(format!(
            "invalid TTL {:?}: write seconds, or a range such as 30-900, -900 or 30-",
            token.text
        ))
    })
}

/// Reads a response code, by name or by number.
fn read_rcode(words: &mut ArgumentCursor<'_>) -> Result<Rcode, ConfigError> {
    read(words, "rcode", |text| {
        text.parse()
            .ok()
            .map(Rcode)
            .or_else(|| mnemonic::rcode(text))
    })
}

fn read<T>(
    words: &mut ArgumentCursor<'_>,
    what: &str,
    parse: fn(&str) -> Option<T>,
) -> Result<T, ConfigError> {
    let token = words.expect()?;
    parse(&token.text).ok_or_else(|| words.error(format!("invalid {what} {:?}", token.text)))
}

/// Lowercases a name or part of one and appends a final dot, which is how CoreDNS compares names.
fn normalize_name(text: &str) -> String {
    let mut text = text.to_lowercase();
    if !text.ends_with('.') {
        text.push('.');
    }
    text
}

/// The longest TTL (RFC 2181 §8).
const MAX_TTL: u32 = 0x7fff_ffff;
