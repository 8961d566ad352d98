//! The parser for router rules.
//!
//! A rule is a boolean expression of matchers. Only the host names matter here, not whether a
//! request matches, so no tree is built. Each matcher is handled as it is parsed, and its only
//! context is whether it is negated: whether an odd number of `!` precedes it and its enclosing
//! groups. `&&`, `||` and matchers on anything but the host are ignored, because a router that
//! serves a name under some condition needs that name.
//!
//! ```text
//! rule     = operand *( ( "&&" / "||" ) operand )
//! operand  = *"!" ( matcher / "(" rule ")" )
//! matcher  = word "(" [ text *( "," text ) [ "," ] ] ")"
//! ```
//!
//! Traefik 2 allows several arguments per matcher, Traefik 3 only one.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::fmt::Write as _;

use portolan_proto::{HostNameError, Name};

use crate::error::{MAX_DEPTH, MAX_RULE, RuleError};
use crate::tokens::{RuleLexer, Token};

/// The host names extracted from a Traefik router rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouterRule {
    /// The host names that the rule matches, without duplicates, in the order written.
    pub names: Vec<Name>,
    /// The wildcards among `names` that match any number of labels. Traefik writes them with two stars.
    pub deep_wildcards: Vec<Name>,
    /// The host matcher arguments that are not valid host names.
    pub bad_names: Vec<InvalidHostName>,
    /// Whether the rule also matches hosts by regular expression. Those names cannot be listed.
    pub has_pattern: bool,
}

/// A host matcher argument that is not a valid host name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidHostName {
    /// The argument as written.
    pub text: String,
    /// The reason that the name is invalid.
    pub error: HostNameError,
}

/// The kind of a rule matcher, by how it selects host names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MatcherKind {
    /// `Host` or `HostHeader`.
    Host,
    /// `HostSNI`, the TLS server name.
    Sni,
    /// `HostRegexp` or `HostSNIRegexp`.
    Pattern,
    /// A matcher that does not test the host.
    Other,
}

/// The state of parsing one router rule.
#[derive(Default)]
struct RuleParser {
    rule: RouterRule,
    /// The names found so far, for removing duplicates.
    seen: HashSet<Name>,
    /// For each open parenthesis, whether the expression that encloses it is negated.
    groups: Vec<bool>,
    /// Whether the current parenthesized expression is negated by `!`.
    negated: bool,
}

impl RouterRule {
    /// Parses a rule of Traefik 2 or 3.
    ///
    /// # Errors
    ///
    /// See [`RuleError`].
    pub fn parse(text: &str) -> Result<Self, RuleError> {
        if text.len() > MAX_RULE {
            return Err(RuleError::TooLong);
        }
        let mut tokens = RuleLexer::new(text);
        let mut parser = RuleParser::default();
        loop {
            parser.operand(&mut tokens)?;
            if parser.operator(&mut tokens)? {
                return Ok(parser.rule);
            }
        }
    }
}

impl fmt::Display for InvalidHostName {
    /// Formats the text, truncated and escaped for logs, followed by the error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        for c in self.text.chars().take(MAX_DISPLAY_CHARS) {
            write!(f, "{}", c.escape_debug())?;
        }
        if self.text.chars().nth(MAX_DISPLAY_CHARS).is_some() {
            f.write_str("...")?;
        }
        write!(f, "\": {}", self.error)
    }
}

impl MatcherKind {
    /// Classifies a matcher name, ignoring case because Traefik accepts most spellings.
    fn from_name(word: &str) -> Self {
        // `HostHeader` is an alias of `Host` up to Traefik 2.
        for (known, matcher) in [
            ("Host", Self::Host),
            ("HostHeader", Self::Host),
            ("HostSNI", Self::Sni),
            ("HostRegexp", Self::Pattern),
            ("HostSNIRegexp", Self::Pattern),
        ] {
            if word.eq_ignore_ascii_case(known) {
                return matcher;
            }
        }
        Self::Other
    }
}

impl RuleParser {
    /// Parses an operand, including any `!` and opening parentheses before it.
    fn operand(&mut self, tokens: &mut RuleLexer<'_>) -> Result<(), RuleError> {
        let mut inverted = false;
        loop {
            match tokens.next()? {
                Some(Token::Not) => inverted = !inverted,
                Some(Token::Open) => {
                    if self.groups.len() == MAX_DEPTH {
                        return Err(RuleError::TooDeep);
                    }
                    self.groups.push(self.negated);
                    self.negated ^= std::mem::take(&mut inverted);
                }
                Some(Token::Word(word)) => {
                    return self.matcher(MatcherKind::from_name(word), inverted, tokens);
                }
                _ => return Err(RuleError::NoMatcher),
            }
        }
    }

    /// Parses the closing parentheses and the operator after an operand. Returns `true` at the end
    /// of the rule.
    fn operator(&mut self, tokens: &mut RuleLexer<'_>) -> Result<bool, RuleError> {
        loop {
            match tokens.next()? {
                None if self.groups.is_empty() => return Ok(true),
                None => return Err(RuleError::OpenGroup),
                Some(Token::And | Token::Or) => return Ok(false),
                Some(Token::Close) => {
                    self.negated = self.groups.pop().ok_or(RuleError::StrayClose)?;
                }
                Some(_) => return Err(RuleError::NoOperator),
            }
        }
    }

    /// Parses the arguments of a matcher.
    fn matcher(
        &mut self,
        matcher: MatcherKind,
        inverted: bool,
        tokens: &mut RuleLexer<'_>,
    ) -> Result<(), RuleError> {
        if tokens.next()? != Some(Token::Open) {
            return Err(RuleError::NoArguments);
        }
        let applies = self.negated == inverted;
        let mut is_empty = true;
        loop {
            let text = match tokens.next()? {
                Some(Token::Text(text)) => text,
                Some(Token::Close) => break,
                None => return Err(RuleError::OpenGroup),
                Some(_) => return Err(RuleError::BadArguments),
            };
            is_empty = false;
            if applies {
                self.add_argument(matcher, text);
            }
            match tokens.next()? {
                Some(Token::Comma) => {}
                Some(Token::Close) => break,
                None => return Err(RuleError::OpenGroup),
                Some(_) => return Err(RuleError::BadArguments),
            }
        }
        if is_empty && matcher != MatcherKind::Other {
            return Err(RuleError::NoName);
        }
        Ok(())
    }

    /// Records one argument of a matcher that is not negated.
    fn add_argument(&mut self, matcher: MatcherKind, text: Cow<'_, str>) {
        match matcher {
            MatcherKind::Other => {}
            MatcherKind::Pattern => self.rule.has_pattern = true,
            // A catch-all names no host.
            MatcherKind::Host | MatcherKind::Sni if text == "*" => {}
            MatcherKind::Host | MatcherKind::Sni => self.add_host(text),
        }
    }

    fn add_host(&mut self, text: Cow<'_, str>) {
        let is_deep = text.starts_with("**.");
        let host = if is_deep {
            text.trim_prefix('*')
        } else {
            &text
        };
        match Name::from_host(host) {
            Ok(name) => {
                if is_deep {
                    self.rule.deep_wildcards.push(name.clone());
                }
                if self.seen.insert(name.clone()) {
                    self.rule.names.push(name);
                }
            }
            Err(error) => {
                let text = text.into_owned();
                self.rule.bad_names.push(InvalidHostName { text, error });
            }
        }
    }
}

/// Maximum number of characters of an invalid name to display.
const MAX_DISPLAY_CHARS: usize = 48;

#[cfg(test)]
mod tests;
