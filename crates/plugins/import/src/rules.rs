//! The allow and deny rules, with the rank that they had in the other program.

use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::{anyhow, ensure};
use portolan_household::expression::{Expression, ExpressionError, MAX_EXPRESSION_BYTES};
use portolan_household::rule::{
    MAX_COMMENT_LENGTH, MAX_REGEXES, MAX_RULES, MAX_TIMED_RULES, NamePattern, Rule, RuleAction,
    RuleTime,
};
use portolan_household::service::ServiceId;
use portolan_household::{Audience, Setting};

use super::notes::one_line;

/// The rules, by their keys in the settings.
#[derive(Default)]
pub(super) struct ImportedRules {
    rules: BTreeMap<String, Rc<ImportedRule>>,
    /// The rules for services, which lose against all others in both programs.
    services: Vec<Rule>,
    regex_count: usize,
    /// The number of regular expressions that were compiled, including invalid ones.
    compiled_count: usize,
}

/// A rule for one audience.
pub(super) struct ImportedRule {
    pub(super) names: NamePattern,
    pub(super) audience: Audience,
    pub(super) source: Rc<SourceEntry>,
}

/// The entry of the other program from which rules come.
pub(super) struct SourceEntry {
    pub(super) text: String,
    pub(super) rank: SourceRank,
    comment: String,
}

/// The precedence in the other program, weakest first. The length of a name does not count there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SourceRank {
    Deny,
    Allow,
    ImportantDeny,
    ImportantAllow,
    /// A name that is blocked before any rule is consulted, even while blocking is off.
    Refuse,
}

impl ImportedRules {
    /// Adds the rules for one entry.
    pub(super) fn add(
        &mut self,
        source: SourceEntry,
        names: &NamePattern,
        audiences: &[Audience],
    ) -> anyhow::Result<()> {
        ensure!(
            !audiences.is_empty(),
            "it applies to no client; if you need it, run portolan block {}",
            source.rank.action().as_str()
        );
        let source = Rc::new(source);
        audiences
            .iter()
            .try_for_each(|audience| self.insert(&source, names, audience))
    }

    /// Adds a rule, unless there is a stronger one for the same names and audience.
    pub(super) fn insert(
        &mut self,
        source: &Rc<SourceEntry>,
        names: &NamePattern,
        audience: &Audience,
    ) -> anyhow::Result<()> {
        let rule = ImportedRule {
            names: names.clone(),
            audience: audience.clone(),
            source: Rc::clone(source),
        };
        let key = names.key(audience);
        match self.rules.get(&key) {
            Some(same) if same.source.rank >= source.rank => return Ok(()),
            Some(_) => {}
            None => {
                let regex_count = self.regex_count + usize::from(names.name().is_none());
                ensure!(
                    self.len() < MAX_RULES && regex_count <= MAX_REGEXES,
                    "the limit of {MAX_RULES} rules or {MAX_REGEXES} regular expressions is reached; move rules into a list"
                );
                self.regex_count = regex_count;
            }
        }
        self.rules.insert(key, Rc::new(rule));
        Ok(())
    }

    /// Adds a deny rule for a service.
    pub(super) fn deny_service(
        &mut self,
        id: &ServiceId,
        audience: Audience,
        time: RuleTime,
    ) -> anyhow::Result<()> {
        ensure!(
            self.len() < MAX_RULES && self.services.len() < MAX_TIMED_RULES,
            "the limit of {MAX_RULES} rules or {MAX_TIMED_RULES} rules for services is reached; give more clients the same services, and import again"
        );
        let rule = Rule::new(RuleAction::Deny, NamePattern::Service(id.clone()), audience);
        self.services.push(Rule { time, ..rule });
        Ok(())
    }

    /// Removes a rule, unless another one has replaced it.
    pub(super) fn remove(&mut self, rule: &Rc<ImportedRule>) {
        let key = rule.names.key(&rule.audience);
        if self
            .rules
            .get(&key)
            .is_some_and(|stored| Rc::ptr_eq(stored, rule))
        {
            self.rules.remove(&key);
            self.regex_count -= usize::from(rule.names.name().is_none());
        }
    }

    /// Checks a regular expression, and turns it into a name if it stands for one.
    pub(super) fn parse_regex(&mut self, text: &str) -> anyhow::Result<NamePattern> {
        let expression = Some(text)
            .filter(|text| text.len() <= MAX_EXPRESSION_BYTES)
            .map(Expression::unchecked);
        if let Some(names) =
            expression.and_then(|expression| expression.syntax().ok()?.simplified())
        {
            return Ok(names);
        }
        self.compiled_count += 1;
        ensure!(
            self.compiled_count <= 2 * MAX_REGEXES,
            "there are too many regular expressions; move them into a list"
        );
        Expression::parse(text)
            .map(NamePattern::Regex)
            .map_err(|error| match error {
                ExpressionError::Invalid(_) => anyhow!(
                    "the regular expression is invalid, too complex, or has back-references or \
                     approximate matching; rewrite it, and add it with portolan block"
                ),
                error => error.into(),
            })
    }

    /// Returns the rule for exactly these names and clients.
    pub(super) fn get(
        &self,
        names: &NamePattern,
        audience: &Audience,
    ) -> Option<&Rc<ImportedRule>> {
        self.rules.get(&names.key(audience))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Rc<ImportedRule>> {
        self.rules.values()
    }

    pub(super) fn len(&self) -> usize {
        self.rules.len() + self.services.len()
    }

    pub(super) fn has_denials(&self) -> bool {
        if !self.services.is_empty() {
            return true;
        }
        self.all()
            .any(|rule| rule.source.rank.action() == RuleAction::Deny)
    }

    pub(super) fn settings(&self) -> impl Iterator<Item = Setting> {
        let rules = self.all().map(|rule| {
            let action = rule.source.rank.action();
            Rule::new(action, rule.names.clone(), rule.audience.clone())
        });
        rules
            .chain(self.services.iter().cloned())
            .map(Setting::Rule)
    }

    /// Iterates over the marks of the rules that a pause must not lift.
    pub(super) fn marks(&self) -> impl Iterator<Item = Setting> {
        self.rules
            .iter()
            .filter(|(_, rule)| rule.source.rank == SourceRank::Refuse)
            .map(|(key, _)| Setting::Mark {
                rule: key.clone(),
                is_always: true,
            })
    }

    pub(super) fn comments(&self) -> impl Iterator<Item = Setting> {
        self.rules
            .iter()
            .filter(|(_, rule)| !rule.source.comment.is_empty())
            .map(|(key, rule)| Setting::Comment {
                rule: key.clone(),
                text: rule.source.comment.clone(),
            })
    }
}

impl SourceEntry {
    pub(super) fn new(text: &str, rank: SourceRank, comment: &str) -> Self {
        Self {
            text: one_line(text, MAX_EXPRESSION_BYTES),
            rank,
            comment: one_line(comment, MAX_COMMENT_LENGTH),
        }
    }
}

impl SourceRank {
    pub(super) fn action(self) -> RuleAction {
        match self {
            Self::Allow | Self::ImportantAllow => RuleAction::Allow,
            Self::Deny | Self::ImportantDeny | Self::Refuse => RuleAction::Deny,
        }
    }
}
