//! Creates, changes and removes groups.

use portolan_clients::ClientName;

use super::Draft;
use crate::client::check_new_name;
use crate::group::{Group, default_name};
use crate::{Audience, ChangeError, Remedy, Schedule, Setting, SettingKind, Stored, time_zone};

/// New settings of a group. Those that are `None` stay as they are.
#[derive(Clone, Debug, Default)]
pub struct GroupChange {
    /// Whether lists apply.
    pub filtering: Option<bool>,
    /// Whether search engines get their safe aliases.
    pub safe_search: Option<bool>,
    /// All offline times.
    pub offline: Option<Vec<Schedule>>,
    /// One offline time to add.
    pub add_offline: Option<Schedule>,
    /// One offline time to remove.
    pub remove_offline: Option<Schedule>,
    /// The name of the time zone, in any letter case.
    pub time_zone: Option<String>,
}

impl Draft {
    /// Creates or changes a group. A new one starts with the lists, rules and safe search of the default
    /// group, because its devices have had those so far.
    ///
    /// # Errors
    ///
    /// Fails if its name or its time zone is invalid, or if it has too many offline times.
    pub fn set_group(&mut self, name: ClientName, change: GroupChange) -> Result<(), ChangeError> {
        let old = self.household.group(name).cloned();
        let is_new = old.is_none();
        if is_new {
            check_new_name(name).map_err(|cause| ChangeError::invalid("name", cause))?;
        }
        let default = self.household.group(default_name());
        let old = old.unwrap_or_else(|| Group {
            safe_search: default.is_some_and(|default| default.safe_search),
            time_zone: default.and_then(|default| default.time_zone.clone()),
            ..Group::new(name)
        });
        let zone = change
            .time_zone
            .as_deref()
            .map(time_zone)
            .transpose()
            .map_err(|cause| ChangeError::invalid("time_zone", cause))?
            .and_then(|zone| zone.iana_name().map(str::to_owned));
        let mut offline = change.offline.unwrap_or_else(|| old.offline.clone());
        offline.retain(|schedule| {
            ![change.remove_offline, change.add_offline].contains(&Some(*schedule))
        });
        offline.extend(change.add_offline);
        let group = Group {
            name,
            filtering: change.filtering.unwrap_or(old.filtering),
            safe_search: change.safe_search.unwrap_or(old.safe_search),
            offline,
            time_zone: zone.or_else(|| old.time_zone.clone()),
        };
        group
            .check_schedules()
            .map_err(|cause| ChangeError::invalid("offline", cause))?;
        group.check_time_zone().map_err(|cause| {
            ChangeError::invalid("time_zone", cause).with_remedy(Remedy::AddTimeZone)
        })?;
        let is_rescheduled = (&group.offline, &group.time_zone) != (&old.offline, &old.time_zone);
        self.store(&Setting::Group(group.clone()), None);
        self.household
            .groups
            .insert(name, Stored::latest(group, None));
        if is_rescheduled {
            self.reschedule_time_online(&old)?;
        }
        if is_new {
            self.copy_rules(&Audience::Group(default_name()), &Audience::Group(name));
            self.share_lists(default_name(), name)?;
        }
        Ok(())
    }

    /// Removes a group with its rules, and returns whether there was one. The check refuses that while
    /// it has clients, or lists that no other group has.
    ///
    /// # Errors
    ///
    /// Fails for the default group.
    pub fn remove_group(&mut self, name: ClientName) -> Result<bool, ChangeError> {
        if name == default_name() {
            return Err(ChangeError::invalid("name", "this group always exists")
                .with_remedy(Remedy::ChangeGroup(name)));
        } else if self.household.groups.remove(&name).is_none() {
            return Ok(false);
        }
        self.household.removed_groups.insert(name, u64::MAX);
        self.leave_shared_lists(name)?;
        self.move_settings(&Audience::Group(name), None);
        self.end_override(name);
        self.delete(SettingKind::Group.key(name));
        Ok(true)
    }
}
