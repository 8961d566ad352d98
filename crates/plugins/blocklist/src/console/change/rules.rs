//! Requests about rules and pauses.

use portolan_clients::ClientPattern;
use portolan_console::http::fields::{Fields, Parsed};
use portolan_household::expression::Expression;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, ChangeError};

use super::clients::host_bits_warning;
use super::{ChangeRequest, ChangeResult};
use crate::console::items::BlockRuleItem;
use crate::console::report::{ChangeReport, Warning};
use crate::console::requests::{
    AudienceParameters, CommentParameters, NamesParameters, PauseParameters,
};
use crate::console::text::exact_duration;

/// The clients that a request is for.
struct RequestedClients {
    typed: Audience,
    /// The same clients, with an ID in place of a name from the router.
    durable: Audience,
    /// The sentence that says so, with a leading space; empty if nothing was replaced.
    note: String,
    warning: Option<Warning>,
}

impl ChangeRequest {
    pub(super) async fn set_rule(
        &self,
        action: RuleAction,
        mut fields: Fields,
    ) -> ChangeResult<ChangeReport> {
        let (names, audience): (NamesParameters, _) = (fields.take()?, fields.take()?);
        let CommentParameters { comment } = fields.finish()?;
        let RequestedClients {
            durable,
            note,
            warning,
            ..
        } = self.requested_clients(audience)?;
        let rule = Rule {
            action,
            names: names.for_new_rule()?,
            audience: durable,
            comment: comment.unwrap_or_default(),
        };
        let stored = rule.clone();
        let replaced = self.store(|draft| draft.set_rule(stored)).await?;
        let undo = match &replaced {
            Some(replaced) => BlockRuleItem::new(replaced, "").addition_fields(),
            None => BlockRuleItem::new(&rule, "").removal_fields(),
        };
        let mut effect = self.confirm_rule(&rule).await?;
        if replaced.is_some_and(|replaced| replaced.action == action) {
            effect.note = " This rule already existed.".to_owned();
        }
        let Rule {
            names, audience, ..
        } = &rule;
        let subject = match names {
            NamePattern::Subdomains(_) => format!("{names} and its subdomains are"),
            NamePattern::Exact(_) => format!("{names}, without its subdomains, is"),
            NamePattern::Regex(regex) if *regex == Expression::everything() => {
                "All forwarded names are".to_owned()
            }
            NamePattern::Regex(_) => format!("The names that match {names} are"),
        };
        let text = match effect.has_no_effect {
            true => format!(
                "The {} rule for {names} and {audience} is stored, but has no effect now.",
                action.as_str()
            ),
            false => format!("{subject} {} for {audience}.", action.effect()),
        };
        let text = format!("{text}{note}{}", effect.note);
        Ok(ChangeReport::changed(text, Warning::join(warning, effect.warning)).with_undo(undo))
    }

    pub(super) async fn forget_rule(
        &self,
        names: NamesParameters,
        audience: AudienceParameters,
    ) -> ChangeResult<ChangeReport> {
        let (candidates, clients) = (names.for_stored_rule()?, self.requested_clients(audience)?);
        let subject = format!("rule for {} and {}", candidates[0], clients.typed);
        let removed = self.store(move |draft| {
            let mut rules = candidates
                .iter()
                .flat_map(|names| [(names, &clients.typed), (names, &clients.durable)]);
            Ok(rules.find_map(|(names, audience)| draft.forget_rule(names, audience)))
        });
        let Some(rule) = removed.await? else {
            return Ok(ChangeReport::removed(false, &subject));
        };
        let effect = self.confirm_removal(&rule).await?;
        let text = format!("The {subject} is removed.{}", effect.note);
        Ok(ChangeReport::changed(text, effect.warning)
            .with_undo(BlockRuleItem::new(&rule, "").addition_fields()))
    }

    pub(super) async fn pause(
        &self,
        pause: PauseParameters,
        audience: AudienceParameters,
    ) -> ChangeResult<ChangeReport> {
        let RequestedClients {
            durable: audience,
            note,
            warning,
            ..
        } = self.requested_clients(audience)?;
        let (Parsed(duration), stored) = (pause.duration, audience.clone());
        self.store(move |draft| draft.pause(stored, duration.0))
            .await?;
        let (length, tried) = (exact_duration(duration.0), audience.clone());
        let effect = self
            .confirm(audience.pattern(), move |trial| trial.pause_effect(&tried))
            .await?;
        let text = match effect.has_no_effect {
            true => format!(
                "The pause of {length} for {audience} is stored, but has no effect now.{note}"
            ),
            false => format!(
                "Blocking is paused for {audience} for {length}.{note}{}",
                effect.note
            ),
        };
        Ok(ChangeReport::changed(
            text,
            Warning::join(warning, effect.warning),
        ))
    }

    pub(super) async fn resume(&self, audience: AudienceParameters) -> ChangeResult<ChangeReport> {
        let RequestedClients { typed, durable, .. } = self.requested_clients(audience)?;
        let audiences = [typed.clone(), durable.clone()];
        let changed = self
            .store(move |draft| Ok(draft.resume(&audiences)))
            .await?;
        let text = match (changed, &typed) {
            (true, Audience::All) => "All pauses have ended.".to_owned(),
            (true, _) => format!("The pause for {typed} has ended."),
            (false, Audience::All) => "Blocking is not paused.".to_owned(),
            (false, _) => format!("There is no pause for {typed}."),
        };
        let warning = self
            .confirm(None, move |trial| trial.other_pause(&durable))
            .await?;
        Ok(ChangeReport {
            changed,
            ..ChangeReport::changed(text, warning)
        })
    }

    fn requested_clients(
        &self,
        parameters: AudienceParameters,
    ) -> Result<RequestedClients, ChangeError> {
        let (typed, word) = match (parameters.client, parameters.group) {
            (None, None) => (Audience::All, String::new()),
            (Some(Parsed(client)), None) => (Audience::Clients(client.pattern), client.word),
            (None, Some(Parsed(group))) => (Audience::Group(group.0), String::new()),
            (Some(_), Some(_)) => {
                return Err(ChangeError::invalid(
                    "group",
                    "give a client or a group, not both",
                ));
            }
        };
        let (durable, note) = match self.router_named(&word) {
            Some((id, note)) => (Audience::Clients(ClientPattern::Id(id)), note),
            None => (typed.clone(), String::new()),
        };
        Ok(RequestedClients {
            typed,
            durable,
            note,
            warning: host_bits_warning(&word),
        })
    }
}
