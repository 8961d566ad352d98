//! The household on the overview: who is offline until when, and the pause.

use askama::Template;
use portolan_admin::url::link;
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_filtering::index::{HouseholdIndex, IndexedGroup};
use portolan_household::Audience;
use portolan_household::group::default_name;

use super::{are_lists_off, pause_hint, title};
use crate::BlocklistService;
use crate::console::items::BlockPauseItem;
use crate::console::outlook::{Outlook, exceptional_clients, shown_client};

#[derive(Template)]
#[template(path = "family.html")]
struct FamilySection<'a> {
    frame: &'a PageLayout,
    title: &'static str,
    /// The groups and clients, of which those that are offline come first.
    subjects: Vec<OfflineSubject>,
    /// The number of them that are not shown.
    more: usize,
    is_paused: bool,
    are_lists_off: bool,
    /// The sentence that names the lists and rules which stay on during a pause.
    still_on: String,
}

/// A group or a client that can be taken offline.
pub(super) struct OfflineSubject {
    /// The name that people see.
    pub(super) label: String,
    /// The word that selects it in a form.
    pub(super) key: String,
    pub(super) is_group: bool,
    pub(super) outlook: Outlook,
}

/// The number of groups and clients on the overview.
const MAX_SUBJECTS: usize = 8;

pub(in crate::console) fn lead(service: &BlocklistService, frame: &PageLayout) -> String {
    let index = service.index();
    let is_authorized = frame.rights.is_authorized();
    let mut subjects = if is_authorized {
        subjects(&index)
    } else {
        Vec::new()
    };
    let more = subjects.drain(MAX_SUBJECTS.min(subjects.len())..).count();
    render(&FamilySection {
        frame,
        title: title(service),
        subjects,
        more,
        is_paused: service.pause_items().iter().any(BlockPauseItem::is_for_all),
        are_lists_off: are_lists_off(service),
        still_on: pause_hint(&index, &Audience::All, is_authorized),
    })
}

fn subjects(index: &HouseholdIndex) -> Vec<OfflineSubject> {
    // The default group has the parents' devices, and matters here only if it has offline times.
    let groups = index
        .groups()
        .filter(|group| group.settings.name != default_name() || !group.offline.is_empty());
    let clients = exceptional_clients(index)
        .into_iter()
        .map(|(pattern, outlook)| OfflineSubject {
            label: shown_client(&index.household, pattern),
            key: pattern.to_string(),
            is_group: false,
            outlook,
        });
    let mut subjects: Vec<_> = groups
        .map(OfflineSubject::of_group)
        .chain(clients)
        .collect();
    subjects.sort_by_key(|subject| (!subject.outlook.is_offline, subject.outlook.until.is_none()));
    subjects
}

impl OfflineSubject {
    pub(super) fn of_group(group: &IndexedGroup) -> Self {
        let name = group.settings.name.to_string();
        Self {
            label: name.clone(),
            key: name,
            is_group: true,
            outlook: Outlook::of_group(group),
        }
    }

    pub(super) fn link(&self) -> String {
        if self.is_group {
            link("group", &[("name", &self.key)])
        } else {
            link("client", &[("client", &self.key)])
        }
    }

    /// Returns the action that brings it into a `state`, which is `offline` or `online`.
    pub(super) fn action(&self, state: &str) -> String {
        format!(
            "{}/{state}",
            if self.is_group { "groups" } else { "clients" }
        )
    }
}
