//! Requests about groups.

use portolan_admin::fields::Parsed;
use portolan_clients::ClientName;
use portolan_household::Schedule;
use portolan_household::change::GroupChange;
use portolan_household::group::default_name;

use super::{ChangeRequest, ChangeResult};
use crate::console::items::GroupItem;
use crate::console::protection::{describe_inheritance, describe_loss};
use crate::console::report::{ChangeReport, Warning};
use crate::console::requests::{GroupName, GroupParameters, NameParameters};
use crate::effect::Intent;

impl ChangeRequest {
    pub(super) async fn set_group(
        &self,
        parameters: GroupParameters,
    ) -> ChangeResult<ChangeReport> {
        let Parsed(GroupName(name)) = parameters.name;
        let change = GroupChange {
            filtering: parameters.filtering.map(|switch| switch.0),
            safe_search: parameters.safe_search.map(|switch| switch.0),
            offline: parameters.offline.map(|Parsed(schedules)| schedules.0),
            add_offline: parameters.add_offline.map(|Parsed(schedule)| schedule),
            remove_offline: parameters.remove_offline.map(|Parsed(schedule)| schedule),
            time_zone: parameters.time_zone,
        };
        let adds_times = change.offline.is_some() || change.add_offline.is_some();
        let undo = change.remove_offline.map(|schedule| {
            vec![
                ("action", "groups/set".to_owned()),
                ("name", name.to_string()),
                ("add_offline", schedule.to_string()),
            ]
        });
        self.store(move |draft| draft.set_group(name, change))
            .await?;
        let mut report = self
            .report_group(name, |group| {
                format!("{} {}", group.settings_sentence(), group.state_sentence())
            })
            .with_intent(Intent::Group(name));
        let index = self.service.index();
        if adds_times && let Some(group) = index.household.group(name) {
            report.warn(covered_time_warning(&group.offline));
        }
        let before = &self.before.household;
        report.text += &match before.group(name) {
            Some(_) => describe_loss(before, &index.household, name),
            None => describe_inheritance(before),
        };
        Ok(report.with_undo(undo.unwrap_or_default()))
    }

    pub(super) async fn remove_group(
        &self,
        parameters: NameParameters,
    ) -> ChangeResult<ChangeReport> {
        let Parsed(GroupName(name)) = parameters.name;
        let existed = self.store(move |draft| draft.remove_group(name)).await?;
        Ok(ChangeReport::removed(existed, &format!("group {name}")))
    }

    /// Describes a group as queries see it now.
    pub(super) fn report_group(
        &self,
        name: ClientName,
        describe: fn(&GroupItem) -> String,
    ) -> ChangeReport {
        let index = self.service.index();
        match index.group(name) {
            Some(group) if name == default_name() && !group.offline.is_empty() => {
                let exemption =
                    " Servers and their containers stay online unless you name them as clients.";
                ChangeReport::changed(describe(&GroupItem::new(&index, group)) + exemption, None)
            }
            Some(group) => ChangeReport::changed(describe(&GroupItem::new(&index, group)), None),
            None => ChangeReport::unchanged(format!(
                "Another member has just removed the group {name}."
            )),
        }
    }
}

/// Warns about a weekly time that lies within the others, such as a later bedtime for the weekend.
pub(super) fn covered_time_warning(schedules: &[Schedule]) -> Option<Warning> {
    let covered = Schedule::find_covered(schedules)?;
    Some(Warning::new(format!(
        "The time {covered} has no effect, because the other times include it. Shorten those, or take its days out of them."
    )))
}
