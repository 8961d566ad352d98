//! Confirms pauses, and changes of clients, groups and lists.

use std::collections::BTreeSet;

use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_household::client::Client;
use portolan_household::list::{GroupSelection, List};
use portolan_household::{Audience, Remedy};
use portolan_proto::Name;
use portolan_runtime::clock::now;

use super::{Effect, MAX_TRIED_CLIENTS, Trial, named};
use crate::console::report::Warning;

/// A name that stands for the Internet. It is only traced, and never sent to an upstream.
const PUBLIC_NAME: &str = "www.example.com";

impl Trial {
    /// Finds the clients for which a pause does not lift the blocking.
    pub(in crate::console::change) fn pause_effect(&self, audience: &Audience) -> Effect {
        if let Some(warning) = self.missing_clients(audience, true) {
            return Effect::void(warning);
        }
        let groups =
            BTreeSet::from_iter(self.clients_of(audience, true).map(|client| client.group));
        let is_offline = |name: &ClientName| {
            self.after
                .group(*name)
                .is_some_and(|group| group.offline.state(now()).is_offline)
        };
        let offline = Vec::from_iter(groups.iter().copied().filter(is_offline));
        let warning = offline.first().map(|first| {
            let cause = match &offline[..] {
                [_] => format!("The group {first} is offline, which a pause does not change."),
                _ => format!(
                    "A pause does not end the offline time of {}.",
                    named(&as_audiences(&offline))
                ),
            };
            Warning::with_remedy(cause, Remedy::BringOnline(*first))
        });
        Effect {
            is_void: warning.is_some() && offline.len() == groups.len(),
            note: String::new(),
            warning,
        }
    }

    /// Names a pause that still applies to a client of an audience.
    pub(in crate::console::change) fn other_pause(&self, audience: &Audience) -> Option<Warning> {
        let client = self.clients_of(audience, true).next()?;
        let pause = self
            .after
            .household
            .pauses()
            .iter()
            .find(|pause| client.is_in(&pause.audience, true))?;
        Some(Warning::new(format!(
            "Blocking is still paused for {}.",
            pause.audience
        )))
    }

    /// Returns why the settings of a group reach none of its clients.
    pub(in crate::console::change) fn group_obstacle(&self, group: ClientName) -> Option<Warning> {
        self.missing_clients(&Audience::Group(group), false).or_else(|| {
            let cause = "This has no effect, because the server block for the group's clients has no blocklist directive.";
            self.is_unfiltered(group).then(|| Warning::new(cause.to_owned()))
        })
    }

    /// Names the groups for which a list was chosen and has no effect. `assigned` is the group that the
    /// request names.
    pub(in crate::console::change) fn list_obstacle(
        &self,
        list: &List,
        assigned: Option<ClientName>,
    ) -> Option<Warning> {
        let users = self.after.groups().map(|group| &group.settings);
        let (filtering, idle): (Vec<_>, Vec<_>) = users
            .filter(|group| list.applies_to(group.name))
            .partition(|group| group.filtering);
        if filtering.is_empty() {
            return Some(Warning::new(
                "It has no effect now, because filtering is off for its groups.".to_owned(),
            ));
        }
        let is_chosen = |group: &ClientName| match &list.groups {
            GroupSelection::Only(_) if assigned.is_none() => true,
            _ => assigned == Some(*group),
        };
        let idle = Vec::from_iter(idle.iter().map(|group| group.name).filter(is_chosen));
        let mut unfiltered = filtering
            .iter()
            .map(|group| group.name)
            .filter(|group| is_chosen(group) && self.is_unfiltered(*group));
        let (groups, cause) = match idle.is_empty() {
            false => (idle, "filtering is off there"),
            true => (
                vec![unfiltered.next()?],
                "its server block has no blocklist directive",
            ),
        };
        Some(Warning::new(format!(
            "It has no effect for {}, because {cause}.",
            named(&as_audiences(&groups))
        )))
    }

    /// Returns why one of a client's IDs does not give a device its name.
    pub(in crate::console::change) fn naming_obstacle(&self, client: &Client) -> Option<Warning> {
        let directory = &self.console.handles().clients;
        let seen = BTreeSet::from_iter(
            directory
                .list()
                .into_iter()
                .flat_map(|client| client.addresses),
        );
        client.ids.iter().find_map(|id| {
            let pattern = ClientPattern::Id(*id);
            let known = self.clients.iter().map(|client| client.identity);
            let devices = match id {
                ClientId::Network(network) => known
                    .chain([directory.by_address(network.addr())])
                    .filter(|device| pattern.matches(device))
                    .collect::<Vec<_>>(),
                // The client that was just named is known, but a mistyped MAC address never appears.
                ClientId::Mac(_) => known
                    .filter(|device| pattern.matches(device) && seen.contains(&device.address))
                    .collect(),
            };
            match devices.first().and_then(|device| device.name) {
                _ if devices
                    .iter()
                    .any(|device| device.name == Some(client.name)) =>
                {
                    None
                }
                Some(other) => Some(Warning::new(format!(
                    "{id} keeps the name {other}, whose ID is more specific or in the Corefile."
                ))),
                None if self.is_recent(&pattern) => None,
                None => Some(Warning::with_remedy(
                    format!("This server has not seen {id} yet."),
                    Remedy::ShowDevices,
                )),
            }
        })
    }

    /// Returns whether the queries of a group's clients reach only server blocks that do not filter.
    fn is_unfiltered(&self, group: ClientName) -> bool {
        let (audience, name) = (
            Audience::Group(group),
            PUBLIC_NAME.parse().unwrap_or_else(|_| Name::root()),
        );
        let clients = self.clients_of(&audience, false).take(MAX_TRIED_CLIENTS);
        let traces = clients.flat_map(|client| self.trace(client, &name));
        let mut blocks = traces.filter_map(|(block, _)| block).peekable();
        blocks.peek().is_some() && blocks.all(|block| self.service.policy(block).is_none())
    }
}

fn as_audiences(groups: &[ClientName]) -> Vec<Audience> {
    groups.iter().copied().map(Audience::Group).collect()
}
