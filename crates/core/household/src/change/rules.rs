//! Adds and removes rules and pauses.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Draft;
use crate::pause::Pause;
use crate::rule::{MAX_COMMENT_LENGTH, NamePattern, Rule, RuleAction, RuleSlot, RuleTime};
use crate::schedule::check_count;
use crate::{Audience, ChangeError, Remedy, Setting, Stored};

impl Draft {
    /// Stores a rule, and returns those for the same names and clients that it replaces. These are all
    /// that would hide it, and a lasting one that would make its weekly times pointless.
    ///
    /// # Errors
    ///
    /// Fails if its group does not exist, if its comment is too long, or if it cannot have its times.
    pub fn set_rule(&mut self, rule: Rule) -> Result<Vec<Rule>, ChangeError> {
        self.check_audience(&rule.audience)?;
        self.check_weekly_times(&rule)?;
        if rule.comment.chars().count() > MAX_COMMENT_LENGTH
            || rule.comment.contains(char::is_control)
        {
            let cause = format!("write one line of at most {MAX_COMMENT_LENGTH} characters");
            return Err(ChangeError::invalid("comment", cause));
        }
        let slot = rule.time.slot();
        let replaced = self.take_rules(|other| {
            if !other.is_for(&rule.names, &rule.audience) {
                return false;
            }
            let gets_weekly_times = slot == RuleSlot::Weekly && other.action == rule.action;
            other.rank() >= rule.rank() || gets_weekly_times
        });
        for other in replaced.iter().filter(|other| other.key() != rule.key()) {
            self.delete_rule(other);
        }
        let ends = rule.time.end();
        self.add_rule(rule, ends);
        Ok(replaced.iter().map(|other| other.value.clone()).collect())
    }

    /// Removes the rules for exactly these names and clients that are selected, and returns them.
    pub fn forget_rule(
        &mut self,
        names: &NamePattern,
        audience: &Audience,
        is_selected: impl Fn(&Rule) -> bool,
    ) -> Vec<Rule> {
        let removed = self.take_rules(|rule| rule.is_for(names, audience) && is_selected(rule));
        removed.iter().for_each(|rule| self.delete_rule(rule));
        removed.iter().map(|rule| rule.value.clone()).collect()
    }

    /// Pauses blocking, in place of any pause for the same clients.
    ///
    /// # Errors
    ///
    /// Fails if the group does not exist, or if the pause is too short or too long.
    pub fn pause(&mut self, audience: Audience, duration: Duration) -> Result<(), ChangeError> {
        let until = self.end_after(duration, "a pause", "duration")?;
        self.check_audience(&audience)?;
        self.add_pause(Pause { audience, until });
        Ok(())
    }

    /// Ends the pauses of all audiences. Returns whether there was one.
    pub fn end_all_pauses(&mut self) -> bool {
        let audiences: Vec<_> = self
            .household
            .pauses
            .iter()
            .map(|pause| pause.audience.clone())
            .chain([Audience::All])
            .collect();
        self.end_pauses(&audiences)
    }

    /// Ends the pauses for exactly these `audiences`. Returns whether there was one.
    pub fn end_pauses(&mut self, audiences: &[Audience]) -> bool {
        let ended = self
            .household
            .pauses
            .extract_if(.., |pause| audiences.contains(&pause.audience))
            .count();
        // A pause may have ended only by this host's clock.
        let distinct: BTreeSet<_> = audiences.iter().collect();
        for audience in distinct {
            self.delete(Pause::key(audience));
        }
        ended > 0
    }

    /// Deletes the rules, the pause and the exceptions of a client or a group, and gives them to
    /// `new_audience` if there is one.
    pub(super) fn move_settings(&mut self, audience: &Audience, new_audience: Option<&Audience>) {
        self.move_exceptions(audience, new_audience);
        let rules = self.take_rules(|rule| rule.audience == *audience);
        for rule in &rules {
            self.delete_rule(rule);
        }
        let until = self
            .household
            .pauses
            .iter()
            .find(|pause| pause.audience == *audience)
            .map(|pause| pause.until);
        self.end_pauses(std::slice::from_ref(audience));
        let Some(new_audience) = new_audience else {
            return;
        };
        let names: foldhash::HashSet<_> = rules.iter().map(|rule| &rule.names).collect();
        for replaced in
            self.take_rules(|rule| rule.audience == *new_audience && names.contains(&rule.names))
        {
            self.delete_rule(&replaced);
        }
        for rule in &rules {
            let moved = Rule {
                audience: new_audience.clone(),
                ..rule.value.clone()
            };
            self.add_rule(moved, rule.ends);
        }
        if let Some(until) = until {
            self.add_pause(Pause {
                audience: new_audience.clone(),
                until,
            });
        }
    }

    /// Gives the rules of one audience to another, which has none. What they allow was not chosen with
    /// the offline times of that audience in mind, and so does not lift those.
    pub(super) fn copy_rules(&mut self, from: &Audience, to: &Audience) {
        let rules: Vec<_> = self
            .household
            .rules
            .iter()
            .filter(|rule| rule.audience == *from)
            .cloned()
            .collect();
        for rule in rules {
            self.add_rule(
                Rule {
                    audience: to.clone(),
                    is_always: rule.is_always && rule.action == RuleAction::Deny,
                    ..rule.value.clone()
                },
                rule.ends,
            );
        }
    }

    fn add_rule(&mut self, rule: Rule, ends: Option<Instant>) {
        let settings: Vec<_> = rule.settings().collect();
        for key in rule.keys() {
            match settings.iter().find(|setting| setting.key() == key) {
                Some(setting) => self.store(setting, ends),
                None => self.delete(key),
            }
        }
        self.household
            .rules
            .push(Arc::new(Stored::latest(rule, ends)));
    }

    fn add_pause(&mut self, pause: Pause) {
        let ends = Some(pause.until);
        self.store(&Setting::Pause(pause.clone()), ends);
        self.household
            .pauses
            .retain(|other| other.audience != pause.audience);
        self.household.pauses.push(Stored::latest(pause, ends));
    }

    /// Takes rules out of the household, without an edit.
    fn take_rules(&mut self, is_selected: impl Fn(&Rule) -> bool) -> Vec<Arc<Stored<Rule>>> {
        self.household
            .rules
            .extract_if(.., |rule| is_selected(rule))
            .collect()
    }

    fn delete_rule(&mut self, rule: &Rule) {
        rule.keys().into_iter().for_each(|key| self.delete(key));
    }

    fn check_weekly_times(&self, rule: &Rule) -> Result<(), ChangeError> {
        let RuleTime::Weekly(schedules) = &rule.time else {
            return Ok(());
        };
        let invalid = |cause: &str| ChangeError::invalid("during", cause);
        check_count(schedules, "a rule can have", "weekly times")
            .map_err(|cause| invalid(&cause))?;
        match rule
            .audience
            .group()
            .and_then(|name| self.household.group(name))
        {
            _ if schedules.is_empty() => Err(invalid("give at least one weekly time")),
            None => Err(invalid(
                "only the rule of a group can have weekly times: choose a group",
            )),
            Some(group) if group.time_zone.is_none() => Err(ChangeError::invalid(
                "time_zone",
                "weekly times need a time zone",
            )
            .with_remedy(Remedy::AddTimeZone)),
            Some(_) => Ok(()),
        }
    }

    fn check_audience(&self, audience: &Audience) -> Result<(), ChangeError> {
        if let Some(name) = audience.group() {
            self.existing_group(name, "group")?;
        }
        Ok(())
    }
}
