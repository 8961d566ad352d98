//! Requests about lists.

use portolan_admin::fields::Parsed;
use portolan_clients::ClientName;
use portolan_household::change::NewList;
use portolan_household::group::Group;
use portolan_household::list::{GroupSelection, List};
use portolan_household::{Audience, ChangeError, ListLocation, Remedy};
use portolan_inspection::MAX_NAMED_MEMBERS;
use portolan_inspection::active::block::format_location;
use portolan_inspection::text::{count, join_abridged};
use portolan_members::unreached_members;

use super::{ChangeRequest, ChangeResult};
use crate::console::findings::join_audiences;
use crate::console::report::{ChangeReport, Warning};
use crate::console::requests::{
    AssignmentParameters, GroupName, ListParameters, MarkParameters, NewListParameters,
    NoParameters, is_on,
};
use crate::effect::Intent;
use crate::service::DOWNLOAD_WAIT;
use crate::service::members::refresh_members;
use crate::status::ListStatus;

impl ChangeRequest {
    pub(super) async fn add_list(
        &self,
        parameters: NewListParameters,
    ) -> ChangeResult<ChangeReport> {
        let groups = match (parameters.groups, parameters.except_groups) {
            (None, None) => GroupSelection::default(),
            (Some(Parsed(names)), None) => GroupSelection::Only(names.0),
            (None, Some(Parsed(names))) => GroupSelection::AllExcept(names.0),
            (Some(_), Some(_)) => {
                let cause = "give the only groups or the exceptions, not both";
                return Err(ChangeError::invalid("except_groups", cause).into());
            }
        };
        let mut list = NewList {
            name: parameters.name,
            is_allowlist: is_on(parameters.allow),
            groups,
            always: parameters.always.map(|switch| switch.0),
            is_new: is_on(parameters.new),
            ..NewList::from_source(&parameters.source)?
        };
        for (name, location, position) in self.service.configured_lists() {
            if matches!(&location, ListLocation::Url(url) if *url == list.url) {
                let cause = format!(
                    "{} has this list: change it there",
                    format_location(&position)
                );
                return Err(ChangeError::invalid("source", cause).into());
            }
            list.configured.push((name, location));
        }
        let former = self
            .before
            .household
            .lists()
            .iter()
            .find(|former| former.url == list.url);
        let losers = self.groups_losing(former.map(|former| &former.value), |group| {
            list.groups.includes(group.name)
        });
        let name = self.store(|draft| draft.add_list(list)).await?;
        let mut report = self.report_list(&name, "added", None).await?;
        if let Some(losers) = losers {
            report.warn(Warning::new(format!(
                "It no longer applies for {losers}. To keep it for them, add it again with all of its groups."
            )));
        }
        Ok(report)
    }

    pub(super) async fn remove_list(
        &self,
        ListParameters { name }: ListParameters,
    ) -> ChangeResult<ChangeReport> {
        let name = self.list_name(name);
        self.refuse_configured(&name)?;
        let subject = format!("list {name}");
        let loss = self.describe_loss(&name);
        let existed = self
            .store(move |draft| Ok(draft.remove_list(&name)))
            .await?;
        let mut report = ChangeReport::removed(existed, &subject);
        report.text += &loss;
        Ok(report)
    }

    /// Returns the name of the list whose URL is `text`, in full or as it is displayed, or else `text`.
    fn list_name(&self, text: String) -> String {
        self.before
            .household
            .lists()
            .iter()
            .find(|list| list.url.as_str() == text || list.location().to_string() == text)
            .map_or(text, |list| list.name.clone())
    }

    pub(super) async fn switch_list(
        &self,
        ListParameters { name }: ListParameters,
        is_disabled: bool,
    ) -> ChangeResult<ChangeReport> {
        let name = self.list_name(name);
        self.refuse_configured(&name)?;
        let switched = name.clone();
        let exists = self
            .store(move |draft| draft.switch_list(&switched, is_disabled))
            .await?;
        if exists && is_disabled {
            Ok(ChangeReport::changed(
                format!("The list {name} is disabled.{}", self.describe_loss(&name)),
                None,
            ))
        } else {
            self.report_list(&name, "enabled", None).await
        }
    }

    pub(super) async fn mark_list(
        &self,
        MarkParameters { name, always }: MarkParameters,
    ) -> ChangeResult<ChangeReport> {
        self.refuse_configured(&name)?;
        let text = if always.0 {
            format!("A pause does not lift the list {name}.")
        } else {
            format!("A pause lifts the list {name}.")
        };
        let marked = name.clone();
        self.store(move |draft| draft.mark_list(&marked, always.0))
            .await?;
        Ok(match self.service.index().household.list(&name).cloned() {
            Some(list) => {
                ChangeReport::changed(text, None).with_intent(Intent::List(list, Audience::All))
            }
            None => ChangeReport::removed(false, &format!("list {name}")),
        })
    }

    pub(super) async fn assign_list(
        &self,
        parameters: AssignmentParameters,
    ) -> ChangeResult<ChangeReport> {
        let AssignmentParameters {
            name,
            group: Parsed(GroupName(group)),
            applies,
        } = parameters;
        self.refuse_configured(&name)?;
        let assigned = name.clone();
        let applies = applies.is_none_or(|switch| switch.0);
        self.store(move |draft| draft.assign_list(&assigned, group, applies))
            .await?;
        let mut report = self.report_list(&name, "changed", Some(group)).await?;
        // Losing the list is what was asked for.
        if !applies {
            report.intent = None;
        }
        Ok(report)
    }

    pub(super) async fn refresh(
        &self,
        NoParameters {}: NoParameters,
    ) -> ChangeResult<ChangeReport> {
        let lists = self.service.refresh();
        let (others, failures) =
            refresh_members(&self.console.members.requests, self.member_timeout).await;
        let elsewhere = if others.is_empty() {
            String::new()
        } else {
            format!(
                " here, and the lists of {}",
                join_abridged(&others, MAX_NAMED_MEMBERS)
            )
        };
        Ok(ChangeReport {
            changed: lists > 0 || !others.is_empty(),
            warning: unreached_members(&failures).map(Warning::new),
            ..ChangeReport::unchanged(format!("Refreshing {}{elsewhere}.", count(lists, "list")))
        })
    }

    /// Names the groups for which a list blocked names before the change.
    fn groups_losing(
        &self,
        list: Option<&List>,
        is_unaffected: impl Fn(&Group) -> bool,
    ) -> Option<String> {
        let list = list.filter(|list| !list.is_allowlist)?;
        let losers: Vec<_> = self
            .before
            .household
            .groups()
            .filter(|group| list.applies_to(group.name) && !is_unaffected(group))
            .map(|group| Audience::Group(group.name))
            .collect();
        (!losers.is_empty()).then(|| join_audiences(&losers))
    }

    /// Says who loses a list that is removed or disabled. The sentence has a leading space.
    fn describe_loss(&self, name: &str) -> String {
        let losers = self.groups_losing(self.before.household.list(name), |group| !group.filtering);
        losers.map_or_else(String::new, |losers| {
            format!(" It no longer protects {losers}.")
        })
    }

    fn refuse_configured(&self, name: &str) -> Result<(), ChangeError> {
        let configured = self
            .service
            .configured_lists()
            .into_iter()
            .find(|list| list.0 == name);
        match configured {
            Some((.., position)) if self.before.household.list(name).is_none() => {
                let cause = format!(
                    "this list is in {}: change it there",
                    format_location(&position)
                );
                Err(ChangeError::invalid("name", cause))
            }
            _ => Ok(()),
        }
    }

    /// Waits briefly for a list to load, and says what it does. `group` is the one that the request names.
    async fn report_list(
        &self,
        name: &str,
        change: &str,
        group: Option<ClientName>,
    ) -> ChangeResult<ChangeReport> {
        let index = self.service.index();
        let Some(added) = index.lists.iter().find(|list| list.settings.name == name) else {
            return Ok(ChangeReport::unchanged(format!("There is no list {name}.")));
        };
        let Some(list) = added.running.as_ref().map(|running| &running.list) else {
            let text = format!("The list {name} is disabled, because no group uses it.");
            return Ok(ChangeReport::changed(text, None));
        };
        let is_late = tokio::time::timeout(DOWNLOAD_WAIT, list.first_attempt_done.cancelled())
            .await
            .is_err();
        let status = ListStatus::of(list);
        let settings = added.settings.clone();
        let verb = if settings.is_allowlist {
            "allows"
        } else {
            "blocks"
        };
        let groups = match &settings.groups {
            GroupSelection::Only(names) => {
                let groups: Vec<_> = names.iter().copied().map(Audience::Group).collect();
                format!("{} only", join_audiences(&groups))
            }
            GroupSelection::AllExcept(names) if names.is_empty() => {
                "every group that filters".to_owned()
            }
            with_exceptions @ GroupSelection::AllExcept(_) => with_exceptions.to_string(),
        };
        let mark = if settings.is_always() {
            ", also during a pause"
        } else {
            ""
        };
        let is_used = index.household.groups().any(|group| {
            group.filtering && settings.applies_to(group.name)
                || settings.groups.names_explicitly(group.name)
        });
        let warning = match status.error {
            _ if is_late => Some(Warning::with_remedy(
                "It is still being downloaded.".to_owned(),
                Remedy::ShowBlocking,
            )),
            Some(error) => {
                let error = (self.console.view.redact)(&error);
                Some(Warning::new(format!(
                    "It cannot be downloaded: {error}. The download is retried."
                )))
            }
            None if group.is_some() || is_used => None,
            None => Some(Warning::new(
                "It has no effect now, because no group that filters uses it.".to_owned(),
            )),
        };
        let size = match status.rules {
            0 => "but has no rules yet".to_owned(),
            rules => format!("with {}", count(rules, "rule")),
        };
        let text =
            format!("The list {name} is {change}, {size}. It {verb} names for {groups}{mark}.");
        Ok(ChangeReport {
            list: Some(name.to_owned()),
            intent: Some(Intent::List(
                settings,
                group.map_or(Audience::All, Audience::Group),
            )),
            ..ChangeReport::changed(text, warning)
        })
    }
}
