//! Parsing of the `rewrite` directive.

mod hidden;
mod options;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{DirectiveSyntax, DirectiveTomlShape};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, RawProperty, Token};
use portolan_corefile::values::MAX_TTL;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::{mnemonic, pattern};
use portolan_proto::Rcode;

use super::{
    CnameTargetRewrite, NameMatch, NameRewrite, NameSubstitution, RewriteAction, RewriteRule,
    TtlRange,
};
use crate::pattern::ComparableRegex;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new(
    "rewrite [continue|stop] FIELD [exact|prefix|suffix|substring|regex] FROM TO",
)
.shaped(DirectiveTomlShape::Lines);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<RewriteRule>> {
    let mut rules = Vec::with_capacity(written.len());
    for directive in written {
        // The lines inside braces are joined into one rule.
        let lines = directive
            .block
            .iter()
            .flatten()
            .flat_map(|line| std::iter::once(&line.name).chain(&line.arguments));
        let line = RawProperty {
            name: directive.name.clone(),
            arguments: directive.arguments.iter().chain(lines).cloned().collect(),
        };
        let rule = read_rule(&mut ArgumentCursor::property(scope.plugin, &line));
        if let Some(rule) = scope.sink.ok_or_record(rule) {
            rules.push(Located::new(rule, &directive.name.position));
        }
    }
    hidden::warn(scope, &rules);
    rules
}

/// Parses one `rewrite` rule: `[continue|stop] FIELD ...`.
fn read_rule(words: &mut ArgumentCursor<'_>) -> Result<RewriteRule, ConfigError> {
    let mut field = words.expect()?;
    let continues = field.text.eq_ignore_ascii_case("continue");
    if continues || field.text.eq_ignore_ascii_case("stop") {
        field = words.expect()?;
    }
    let action = match field.text.to_ascii_lowercase().as_str() {
        "name" => RewriteAction::Name(read_name(words)?),
        "type" => {
            let mut next = || read(words, "type", mnemonic::record_type);
            RewriteAction::Type(next()?, next()?)
        }
        "class" => {
            let mut next = || read(words, "class", mnemonic::class);
            RewriteAction::Class(next()?, next()?)
        }
        "ttl" => {
            let from = read_pattern(words, 1)?;
            RewriteAction::Ttl(from, read_range(words)?)
        }
        "rcode" => {
            let from = read_pattern(words, 2)?;
            RewriteAction::Rcode(from, read_rcode(words)?, read_rcode(words)?)
        }
        "edns0" => RewriteAction::Option(options::read(words)?),
        "cname" => {
            let (from, to) = read_names(words)?;
            RewriteAction::Alias(CnameTargetRewrite { from, to })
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
    Ok(RewriteRule { continues, action })
}

/// Parses `[KIND] FROM TO [answer auto|name FROM TO|value FROM TO]...`. Only the first answer rule
/// needs the keyword `answer`.
fn read_name(words: &mut ArgumentCursor<'_>) -> Result<NameRewrite, ConfigError> {
    let (from, to) = read_names(words)?;
    let mut rewrite = NameRewrite {
        // CoreDNS reverts exact-name rewrites in the response automatically.
        reverts: matches!(from, NameMatch::Exact(_)),
        from,
        to,
        owners: Vec::new(),
        targets: Vec::new(),
    };
    let mut has_answer = false;
    while let Some(word) = words.peek() {
        let is_kind = |word: &str| matches!(word, "auto" | "name" | "value");
        if word.text == "answer" {
            words.take();
            has_answer = true;
        } else if !has_answer || !is_kind(&word.text) {
            let message = format!("'answer' is expected, not '{}'", word.text);
            return Err(words.error_at(word, message));
        }
        let kind = words.peek().map(|token| token.text.as_str());
        if kind.is_some_and(is_kind) {
            words.take();
        }
        if kind == Some("auto") {
            rewrite.reverts = true;
            continue;
        }
        let pattern = words.expect()?;
        let regex = pattern::compile(words, pattern)?;
        let to = words.expect()?;
        check_groups(words, to, regex.captures_len())?;
        let substitution = NameSubstitution {
            pattern: ComparableRegex(regex),
            to: to.text.to_lowercase(),
        };
        match kind {
            Some("value") => rewrite.targets.push(substitution),
            _ => rewrite.owners.push(substitution),
        }
    }
    Ok(rewrite)
}

/// Parses the `[KIND] FROM TO` arguments of a `rewrite` rule into a name matcher and its
/// replacement.
fn read_names(words: &mut ArgumentCursor<'_>) -> Result<(NameMatch, String), ConfigError> {
    let from = read_pattern(words, 1)?;
    let to = words.expect()?;
    let (groups, text) = match &from {
        NameMatch::Pattern(pattern) => (pattern.captures_len(), to.text.to_lowercase()),
        _ => (0, normalize_name(&to.text)),
    };
    check_groups(words, to, groups)?;
    Ok((from, text))
}

/// Parses the `[KIND] NAME` arguments of a `rewrite` rule, where `KIND` is the match type, such as
/// `suffix`. At least `others` more tokens must follow.
fn read_pattern(words: &mut ArgumentCursor<'_>, others: usize) -> Result<NameMatch, ConfigError> {
    let first = words.expect()?;
    // The word may also be a name that happens to equal a keyword.
    let keyword = (words.remaining() > others).then(|| first.text.to_ascii_lowercase());
    let kind = match keyword.as_deref() {
        Some("exact") => NameMatch::Exact,
        Some("prefix") => NameMatch::Prefix,
        Some("suffix") => NameMatch::Suffix,
        Some("substring") => NameMatch::Substring,
        Some("regex") => {
            let token = words.expect()?;
            return Ok(NameMatch::Pattern(ComparableRegex(pattern::compile(
                words, token,
            )?)));
        }
        _ => return Ok(NameMatch::Exact(normalize_name(&first.text))),
    };
    Ok(kind(normalize_name(&words.expect()?.text)))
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
fn read_range(words: &mut ArgumentCursor<'_>) -> Result<TtlRange, ConfigError> {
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
    range
        .map(|(min, max)| TtlRange { min, max })
        .filter(|range| range.min <= range.max)
        .ok_or_else(|| {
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

#[cfg(test)]
mod tests {
    use portolan_proto::Rtype;

    use super::*;
    use crate::testing::{assert_refused, parse};

    #[test]
    fn rewrite_has_rules_in_order() {
        let block = parse(
            "rewrite continue ttl suffix .A.org 30- \n rewrite name regex ^(.+)\\.b\\.$ {1}.C.org answer auto answer value x y \n \
         rewrite stop { rcode a.org 2 NXDOMAIN } \n rewrite type SPF TXT \n rewrite name prefix d",
        );
        let rules: Vec<_> = block.rewrite.iter().map(|rule| &rule.value).collect();
        let continues: Vec<bool> = rules.iter().map(|rule| rule.continues).collect();
        assert_eq!(continues, [true, false, false, false, false]);
        let RewriteAction::Ttl(names, range) = &rules[0].action else {
            panic!("{:?}", rules[0]);
        };
        assert_eq!((range.min, range.max), (30, 0x7fff_ffff));
        assert_eq!(*names, NameMatch::Suffix(".a.org.".to_owned()));
        let RewriteAction::Name(rule) = &rules[1].action else {
            panic!("{:?}", rules[1]);
        };
        assert!(matches!(&rule.from, NameMatch::Pattern(it) if it.as_str() == r"^(.+)\.b\.$"));
        assert_eq!(rule.to, "{1}.c.org");
        assert!(rule.reverts && rule.owners.is_empty());
        let targets = rule.targets.iter().map(|it| (it.pattern.as_str(), &*it.to));
        assert_eq!(targets.collect::<Vec<_>>(), [("x", "y")]);
        let RewriteAction::Rcode(_, Rcode::SERVFAIL, Rcode::NXDOMAIN) = &rules[2].action else {
            panic!("{:?}", rules[2]);
        };
        assert_eq!(rules[3].action, RewriteAction::Type(Rtype::SPF, Rtype::TXT));
        // A name may equal the keyword of a match kind.
        let RewriteAction::Name(rule) = &rules[4].action else {
            panic!("{:?}", rules[4]);
        };
        assert_eq!(rule.from, NameMatch::Exact("prefix.".to_owned()));
    }

    #[test]
    fn errors_include_a_remedy() {
        for (text, fragment) in [
            ("rewrite nme a b", "invalid rule type \"nme\""),
            (
                "rewrite edns0 local set x 2",
                "invalid option code \"x\": write a number up to 65535 or 0xffff",
            ),
            ("rewrite edns0 local set 1 0x7", "invalid data \"0x7\""),
            (
                "rewrite edns0 local set 1 {a/b}",
                "unsupported variable name",
            ),
            ("rewrite edns0 local put 1 2", "invalid action: \"put\""),
            (
                "rewrite edns0 subnet set 33 0",
                "invalid length \"33\": write 0 to 32",
            ),
            (
                "rewrite edns0 cookie set",
                "invalid rule type \"cookie\" (valid: local, nsid, subnet)",
            ),
            ("rewrite edns0 nsid set 7", "too many arguments"),
            ("rewrite cname a", "an argument is missing"),
            (
                "rewrite name regex ^(a) {2}",
                "there is no group {2}: the expression has 1",
            ),
            ("rewrite name regex (a b", "error parsing regexp"),
            ("rewrite ttl a 9-3", "invalid TTL \"9-3\""),
            ("rewrite name a", "an argument is missing"),
            ("rewrite type A NONE", "invalid type \"NONE\""),
        ] {
            assert_refused(text, fragment);
        }
    }
}
