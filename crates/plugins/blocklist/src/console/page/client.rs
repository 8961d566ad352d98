//! The name, the group, the pause and the rules on the page of one client.

use askama::Template;
use portolan_clients::{ClientIdentity, ClientName};
use portolan_console::ClientSections;
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::Audience;
use portolan_inspection::clients::devices::Device;
use portolan_inspection::clients::selection::typed_label;
use portolan_inspection::text::grouped;
use portolan_runtime::clock::now;

use super::family::OfflineSubject;
use super::{RuleRow, RuleTable, pause_hint};
use crate::console::device_names::DeviceNames;
use crate::console::form::DAYS;
use crate::console::items::GroupItem;
use crate::console::outlook::Outlook;

#[derive(Template)]
#[template(path = "client.html", blocks = ["pause", "naming", "rules"])]
struct ClientControls<'a> {
    frame: &'a PageLayout,
    device: &'a Device,
    /// The name that the device has now; empty if it has none.
    name: String,
    /// The IDs to which a setting gives that name; empty if the name has another source.
    ids: String,
    subject: OfflineSubject,
    /// The sentence that names the lists and rules which stay on during a pause.
    still_on: String,
    group: GroupItem,
    groups: Vec<String>,
    /// The named clients to which an unknown device may belong.
    known: Vec<&'a str>,
    /// The one of them whose name was typed for this device, and refused as taken.
    namesake: Option<&'a str>,
    rules: RuleTable,
}

pub(in crate::console) fn add_sections(
    index: &HouseholdIndex,
    frame: &PageLayout,
    device: &Device,
    sections: &mut ClientSections,
) {
    let client = &device.identity;
    let ids = index
        .household
        .clients()
        .iter()
        .filter(|stored| stored.name.as_str() == device.key)
        .flat_map(|stored| &stored.ids)
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let group = index.group_of(Some(client));
    let name = typed_label(&index.household, client)
        .map(str::to_owned)
        .or_else(|| Some(client.name?.to_string()))
        .unwrap_or_default();
    let controls = ClientControls {
        subject: OfflineSubject {
            label: if name.is_empty() {
                device.key.clone()
            } else {
                name.clone()
            },
            key: device.key.clone(),
            is_group: false,
            outlook: Outlook::new(index.state_of(client, now()), group),
        },
        still_on: pause_hint(index, &Audience::Group(group.settings.name), true),
        frame,
        device,
        name,
        ids,
        known: index
            .household
            .clients()
            .iter()
            .filter(|known| !known.ids.is_empty())
            .map(|known| known.shown_name())
            .collect(),
        namesake: ClientName::simplified(&frame.typed("client", "name", ""))
            .and_then(|typed| Some(index.household.client(typed)?.shown_name())),
        group: GroupItem::new(index, group),
        groups: index
            .groups()
            .map(|group| group.settings.name.to_string())
            .collect(),
        rules: RuleTable::new(index, |rule| {
            rule.audience
                .pattern()
                .is_some_and(|pattern| pattern.matches(client))
        })
        .with_device_names(&DeviceNames::new(&index.household, &[*client])),
    };
    // Naming a device is the first thing to do, but only once.
    let place = if client.is_name_trusted {
        &mut sections.settings
    } else {
        &mut sections.actions
    };
    *place += &render(&controls.as_naming());
    sections.actions += &render(&controls.as_pause());
    sections.settings += &render(&controls.as_rules());
}

/// Returns the group of a client, and says if the client is offline or paused.
pub(in crate::console) fn group_label(index: &HouseholdIndex, client: &ClientIdentity) -> String {
    let group = index.group_of(Some(client));
    let now = now();
    let is_paused = index.household.pauses().iter().any(|pause| {
        now < pause.until
            && pause
                .audience
                .includes(Some(client), &group.settings.name, true)
    });
    if index.state_of(client, now).is_offline {
        format!("{}, offline", group.settings.name)
    } else if is_paused {
        format!("{}, blocking paused", group.settings.name)
    } else {
        group.settings.name.to_string()
    }
}
