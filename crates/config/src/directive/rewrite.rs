//! `rewrite`: another question is asked, and other records are answered.

mod options;

use portolan_proto::Class;
use portolan_proto::Rcode;
use portolan_proto::Rtype;

use crate::diagnostic::ConfigError;
use crate::form::DirectiveForm;
use crate::form::TomlShape;
use crate::mnemonic;
use crate::pattern;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::token::RawProperty;
use crate::token::Token;
use crate::words::ArgumentCursor;

pub use options::EdnsOptionRule;
pub use options::OptionAction;
pub use options::OptionData;
pub use options::OptionVariable;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new(
    "rewrite [continue|stop] FIELD [exact|prefix|suffix|substring|regex] FROM TO",
)
.shaped(TomlShape::Lines);

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rewrite {
    /// Whether later rules count as well once this one was followed.
    pub continues: bool,
    /// What it does.
    pub step: RewriteAction,
}

/// What a rule does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewriteAction {
    /// Asks for another name.
    Name {
        /// Which names.
        from: NamePattern,
        /// What is put in place of what was found.
        to: String,
        /// What is done to names in the answer.
        answers: Vec<AnswerRule>,
    },
    /// Asks for the second type where the first is asked for.
    Type(Rtype, Rtype),
    /// Asks in the second class where the first is asked in.
    Class(Class, Class),
    /// Puts the TTLs of the answer into a range of seconds.
    Ttl(NamePattern, u32, u32),
    /// Changes the EDNS options for upstreams.
    Option(EdnsOptionRule),
    /// Asks for another name than the one that an alias in the answer points to.
    Alias {
        /// Which names.
        from: NamePattern,
        /// What is put in place of what was found.
        to: String,
    },
    /// Answers the second code in place of the first.
    Rcode(NamePattern, Rcode, Rcode),
}

/// Names: how they are compared, and with what. All but regular expressions are in
/// lower case and have a final dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern {
    /// How.
    pub kind: NameMatchKind,
    /// With what; a regular expression is known to compile.
    pub text: String,
}

/// How names are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameMatchKind {
    /// The whole name.
    Exact,
    /// Its beginning.
    Prefix,
    /// Its end.
    Suffix,
    /// Any part of it.
    Substring,
    /// By a regular expression.
    Regex,
}

/// What is done to names in the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnswerRule {
    /// They are put back as they were.
    Auto,
    /// Owners that a regular expression finds something in become the second text.
    Name(String, String),
    /// So do names that records point to.
    Value(String, String),
}

/// What it does for queries.
pub(crate) fn note(_: &Rewrite) -> String {
    "rewrites queries and responses".to_owned()
}

/// Reads the occurrences of `rewrite`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<Rewrite>> {
    let mut rules = Vec::with_capacity(written.len());
    for directive in written {
        // The lines of a block are one line.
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

/// Reads `[KIND] FROM TO [answer auto|name FROM TO|value FROM TO]...`. Only the first
/// rule about the answer needs the word `answer`.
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

/// Reads `[KIND] NAME`, which `others` more words follow at least. Gives how many
/// groups a regular expression has as well.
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
    // A name may be called so, too.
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

/// Checks that a text uses no group which its regular expression has not.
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

/// Reads a mnemonic.
fn read<T>(
    words: &mut ArgumentCursor<'_>,
    what: &str,
    parse: fn(&str) -> Option<T>,
) -> Result<T, ConfigError> {
    let token = words.expect()?;
    parse(&token.text).ok_or_else(|| words.error(format!("invalid {what} {:?}", token.text)))
}

/// A part of a name in lower case, with a final dot, as CoreDNS compares them.
fn normalize_name(text: &str) -> String {
    let mut text = text.to_lowercase();
    if !text.ends_with('.') {
        text.push('.');
    }
    text
}

/// The longest TTL (RFC 2181 §8).
const MAX_TTL: u32 = 0x7fff_ffff;
