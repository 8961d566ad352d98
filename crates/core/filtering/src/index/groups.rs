//! A group with everything that queries need of it.

use std::sync::Arc;
use std::time::Instant;

use portolan_household::group::Group;
use portolan_household::offline::OfflinePeriods;

use super::AddedList;
use crate::list::SharedList;

/// A group with its lists and its coming offline periods.
#[derive(Debug)]
pub struct IndexedGroup {
    /// The group as it is stored.
    pub settings: Group,
    /// The lists of the settings that apply to it.
    pub(crate) lists: Vec<GroupList>,
    /// The offline periods of the coming days.
    pub offline: OfflinePeriods,
    /// The next time at which a rule starts or ends for any of its clients.
    pub(crate) rules_change: Option<Instant>,
    /// Whether a rule for a service may apply to one of its clients.
    pub(crate) has_services: bool,
}

/// A list of the settings, as one group uses it.
#[derive(Debug)]
pub(crate) struct GroupList {
    pub(crate) list: Arc<SharedList>,
    pub(crate) is_allowlist: bool,
    /// Whether the list also blocks during a pause.
    pub(crate) is_always: bool,
    /// Whether the list is only for some groups, rather than for all with or without exceptions.
    pub(crate) is_chosen: bool,
}

impl IndexedGroup {
    /// Returns whether the settings give a list to the group.
    pub fn has_list(&self, list: &SharedList) -> bool {
        self.lists
            .iter()
            .any(|added| std::ptr::eq(&raw const *added.list, list))
    }

    pub(super) fn new(group: &Group, offline: OfflinePeriods, lists: &[AddedList]) -> Self {
        let lists = lists
            .iter()
            .filter(|list| list.settings.applies_to(group.name))
            .filter_map(|AddedList { settings, running }| {
                Some(GroupList {
                    list: Arc::clone(&running.as_ref()?.list),
                    is_allowlist: settings.is_allowlist,
                    is_always: settings.is_always(),
                    is_chosen: settings.groups.names_explicitly(group.name),
                })
            })
            .collect();
        Self {
            settings: group.clone(),
            lists,
            offline,
            rules_change: None,
            has_services: false,
        }
    }
}
