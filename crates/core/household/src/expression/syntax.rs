//! Inspects what a regular expression matches, by its syntax tree.

use portolan_proto::{MAX_NAME, Name};
use regex::bytes::RegexSet;
use regex_syntax::hir::{Class, Hir, HirKind, Look};
use regex_syntax::{Error, ParserBuilder};

use super::{Expression, ExpressionError, MAX_NESTING};
use crate::rule::{NamePattern, dotted};

/// The syntax tree of a regular expression.
#[derive(Debug)]
pub struct ExpressionSyntax(Hir);

/// The characters of host names, in the order in which an example prefers them.
const NAME_CHARACTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz1234567890.-_";

impl ExpressionSyntax {
    pub(super) fn parse(pattern: &str) -> Result<Self, ExpressionError> {
        let mut builder = ParserBuilder::new();
        builder.unicode(false).utf8(false).nest_limit(MAX_NESTING);
        builder.build().parse(pattern).map(Self).map_err(|error| {
            ExpressionError::Invalid(match error {
                Error::Parse(error) => error.kind().to_string(),
                Error::Translate(error) => error.kind().to_string(),
                other => other.to_string(),
            })
        })
    }

    /// Returns the simpler pattern for the same names, if there is one. Pi-hole writes a name with
    /// its subdomains as `(\.|^)NAME$`.
    pub fn simplified(&self) -> Option<NamePattern> {
        let parts = sequence(&self.0);
        let (start, rest) = match parts {
            [start, rest @ ..] if is_look(start, Look::Start) || is_label_start(start) => {
                (Some(start), rest)
            }
            _ => (None, parts),
        };
        match (start, rest) {
            (_, [any]) if is_any_text(any) => Some(NamePattern::Regex(Expression::everything())),
            (_, [any, end]) if is_any_text(any) && is_look(end, Look::End) => {
                Some(NamePattern::Regex(Expression::everything()))
            }
            (Some(start), [text, end]) if is_look(end, Look::End) => {
                let text = literal(text)?;
                let name = Name::from_host(&text)
                    .ok()
                    .filter(|name| !name.is_wildcard() && dotted(name) == text)?;
                Some(if is_label_start(start) {
                    NamePattern::Subdomains(name)
                } else {
                    NamePattern::Exact(name)
                })
            }
            _ => None,
        }
    }

    /// Returns whether every match has a colon, or consists of digits and dots. No name does.
    pub fn matches_only_addresses(&self) -> bool {
        matches_only_addresses(&self.0)
    }

    /// Returns whether the expression requires a semicolon somewhere, which starts an option in Pi-hole.
    pub fn has_pi_hole_option(&self) -> bool {
        self.mentions(";")
    }

    /// Returns whether a literal part of the expression contains `text`, which is in lower case.
    pub fn mentions(&self, text: &str) -> bool {
        any_part(&self.0, &|part| {
            literal(part).is_some_and(|literal| literal.contains(text))
        })
    }

    /// Returns a text in lower case with which every matching name ends. It may be empty.
    pub fn suffix(&self) -> String {
        match sequence(&self.0) {
            [.., text, end] if is_look(end, Look::End) => literal(text).unwrap_or_default(),
            _ => String::new(),
        }
    }

    /// Counts the states of the automaton, roughly.
    pub(super) fn state_count(&self) -> usize {
        state_count(&self.0)
    }

    /// Makes up a name that `compiled`, the compiled form of the expression, matches. Where the
    /// expression leaves the domain open, the name gets one that nobody uses.
    pub fn example(&self, compiled: &RegexSet) -> Option<Name> {
        let core = String::from_utf8(short_match(&self.0)?).ok()?;
        let ends = [".any-site.example", "any-site.example", ""];
        ends.into_iter()
            .flat_map(|end| ["", "a"].map(|start| format!("{start}{core}{end}")))
            .filter_map(|text| Name::from_host(&text).ok())
            .find(|name| compiled.is_match(dotted(name).as_bytes()))
    }
}

/// Returns the expression without the parentheses around it.
fn ungrouped(hir: &Hir) -> &Hir {
    match hir.kind() {
        HirKind::Capture(capture) => ungrouped(&capture.sub),
        _ => hir,
    }
}

/// Returns the parts that must match one after another.
fn sequence(hir: &Hir) -> &[Hir] {
    match ungrouped(hir).kind() {
        HirKind::Concat(parts) => parts,
        _ => std::slice::from_ref(hir),
    }
}

fn literal(hir: &Hir) -> Option<String> {
    match ungrouped(hir).kind() {
        HirKind::Literal(literal) => Some(String::from_utf8_lossy(&literal.0).to_ascii_lowercase()),
        _ => None,
    }
}

fn is_look(hir: &Hir, look: Look) -> bool {
    *ungrouped(hir).kind() == HirKind::Look(look)
}

/// Returns whether this is `(\.|^)`, in either order.
fn is_label_start(hir: &Hir) -> bool {
    let HirKind::Alternation(parts) = ungrouped(hir).kind() else {
        return false;
    };
    parts.len() == 2
        && parts
            .iter()
            .any(|part| literal(part).is_some_and(|text| text == "."))
        && parts.iter().any(|part| is_look(part, Look::Start))
}

/// Returns whether this is `.*` or `.+`.
fn is_any_text(hir: &Hir) -> bool {
    let HirKind::Repetition(repetition) = ungrouped(hir).kind() else {
        return false;
    };
    let is_any = matches!(repetition.sub.kind(), HirKind::Class(class)
        if (b' '..=b'~').all(|byte| contains(class, byte)));
    is_any && repetition.min <= 1 && repetition.max.is_none()
}

fn contains(class: &Class, byte: u8) -> bool {
    match class {
        Class::Bytes(class) => class
            .iter()
            .any(|range| (range.start()..=range.end()).contains(&byte)),
        Class::Unicode(class) => class
            .iter()
            .any(|range| (range.start()..=range.end()).contains(&byte.into())),
    }
}

fn any_part(hir: &Hir, test: &impl Fn(&Hir) -> bool) -> bool {
    test(hir) || hir.kind().subs().iter().any(|part| any_part(part, test))
}

fn matches_only_addresses(hir: &Hir) -> bool {
    if let HirKind::Alternation(parts) = ungrouped(hir).kind() {
        return parts.iter().all(matches_only_addresses);
    }
    let is_numeric = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'.' | b':');
    let has_other_character = any_part(hir, &|part| match part.kind() {
        HirKind::Literal(literal) => !literal.0.iter().copied().all(is_numeric),
        HirKind::Class(class) => {
            (0..=u8::MAX).any(|byte| !is_numeric(byte) && contains(class, byte))
        }
        _ => false,
    });
    let has_dot = any_part(hir, &|part| {
        literal(part).is_some_and(|text| text.contains('.'))
    });
    let properties = hir.properties();
    let is_anchored = properties.look_set_prefix().contains(Look::Start)
        && properties.look_set_suffix().contains(Look::End);
    let is_for_ipv4 = is_anchored && has_dot && !has_other_character;
    requires_colon(hir) || is_for_ipv4
}

fn requires_colon(hir: &Hir) -> bool {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(_) => false,
        HirKind::Literal(literal) => literal.0.contains(&b':'),
        HirKind::Repetition(repetition) => repetition.min > 0 && requires_colon(&repetition.sub),
        HirKind::Capture(capture) => requires_colon(&capture.sub),
        HirKind::Concat(parts) => parts.iter().any(requires_colon),
        HirKind::Alternation(parts) => parts.iter().all(requires_colon),
    }
}

/// Returns a short text that matches if anchors are ignored, unless it is too long for a name.
fn short_match(hir: &Hir) -> Option<Vec<u8>> {
    let text = match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => Vec::new(),
        HirKind::Literal(literal) => literal.0.to_vec(),
        HirKind::Class(class) => {
            let byte = NAME_CHARACTERS.iter().copied().find(|&byte| {
                contains(class, byte) || contains(class, byte.to_ascii_uppercase())
            })?;
            vec![byte]
        }
        HirKind::Repetition(repetition) if repetition.min == 0 => Vec::new(),
        HirKind::Repetition(repetition) => {
            short_match(&repetition.sub)?.repeat((repetition.min as usize).min(MAX_NAME))
        }
        HirKind::Capture(capture) => short_match(&capture.sub)?,
        HirKind::Concat(parts) => parts
            .iter()
            .map(short_match)
            .collect::<Option<Vec<_>>>()?
            .concat(),
        HirKind::Alternation(parts) => parts.iter().filter_map(short_match).min_by_key(Vec::len)?,
    };
    (text.len() < MAX_NAME).then_some(text)
}

fn state_count(part: &Hir) -> usize {
    match part.kind() {
        HirKind::Literal(text) => text.0.len(),
        // Each repetition is a copy, with a state that may skip it.
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            (state_count(&repetition.sub) + 1)
                .saturating_mul(copies as usize)
                .min(usize::from(u16::MAX))
        }
        kind => 1 + kind.subs().iter().map(state_count).sum::<usize>(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn syntax(text: &str) -> ExpressionSyntax {
        Expression::unchecked(text).syntax().unwrap()
    }

    #[test]
    fn an_expression_for_a_name_or_for_everything_is_simplified() {
        let name = || "a-b.example".parse().unwrap();
        let everything = || Some(NamePattern::Regex(Expression::everything()));
        for (text, expected) in [
            (
                r"(\.|^)a-b\.example$",
                Some(NamePattern::Subdomains(name())),
            ),
            (
                r"(?:^|\.)A\-b[.]example$",
                Some(NamePattern::Subdomains(name())),
            ),
            (r"^a-b\.example$", Some(NamePattern::Exact(name()))),
            (".*", everything()),
            (r"(^|\.).+$", everything()),
            (r"a-b\.example$", None),
            (r"^a-b.example$", None),
            (r"^a-b\.example\.$", None),
            (r"^\*\.example$", None),
            (r"^[a-z]*$", None),
        ] {
            assert_eq!(syntax(text).simplified(), expected, "{text}");
        }
    }

    #[test]
    fn an_expression_is_for_addresses_only_if_no_name_can_match() {
        for text in [
            r"^10\.(?:\d{1,3}\.){2}\d{1,3}$",
            "^f[cd][0-9a-f]{2}:",
            r"^127\.\d+\.0\.1$|^::1$",
            "^(?i)fe80:",
        ] {
            assert!(syntax(text).matches_only_addresses(), "{text}");
        }
        for text in [
            r"^[^:]+\.track\.example$",
            "^ads:?",
            "^a:|^b",
            r"^10\.",
            r"^\d+$",
            "^[[:alpha:]]",
        ] {
            assert!(!syntax(text).matches_only_addresses(), "{text}");
        }
    }

    #[test]
    fn an_excluded_semicolon_is_no_option() {
        assert!(syntax(r"^ads\.;reply=none").has_pi_hole_option());
        assert!(!syntax(r"^[^;]+\.ads\.").has_pi_hole_option());
    }

    #[test]
    fn only_a_certain_suffix_is_reported() {
        for (text, suffix) in [
            (r"^api[0-9]\.Example\.org$", ".example.org"),
            (r"(^|\.)a\d\.example$", ".example"),
            (r"a.example$", "example"),
            (r"(a)\.test$|(b)\.example$", ""),
            (r"example\.org", ""),
            (r"example\.com?$", ""),
        ] {
            assert_eq!(syntax(text).suffix(), suffix, "{text}");
        }
    }

    #[test]
    fn an_example_matches_its_expression() {
        for (text, expected) in [
            (".", Some("a.any-site.example.")),
            (r"^ads?\d+\.", Some("ad1.any-site.example.")),
            (r"(\.|^)video\.example$", Some("video.example.")),
            (r"\.zip$", Some("a.zip.")),
            (r"^[^a-z0-9._A-Z-]", None),
        ] {
            let compiled = Expression::unchecked(text).compile().unwrap();
            let example = syntax(text).example(&compiled).map(|name| name.to_string());
            assert_eq!(example.as_deref(), expected, "{text}");
        }
    }
}
