//! Confirms pauses, and changes of clients, groups and lists.

use std::collections::BTreeSet;

use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_household::client::Client;
use portolan_household::list::{GroupSelection, List};
use portolan_household::{Audience, Remedy};
use portolan_proto::Name;
use portolan_runtime::clock::now;

use super::comparison::{Comparison, Obstacle, Success};
use super::{Effect, Trial, TrialClient, join_audiences};
use crate::console::report::Warning;
use crate::filter::ClientFilter;

/// A name that stands for the Internet. It is only traced, and never sent to an upstream.
const PUBLIC_NAME: &str = "www.example.com";

impl Trial {
    /// Finds the clients for which a pause does not lift the blocking.
    pub(in crate::console::change) fn pause_effect(&self, audience: &Audience) -> Effect {
        if let Some(warning) = self.missing_clients(audience, true) {
            return Effect::none_because(warning);
        }
        let comparison = self.compare_filters(&self.parts_of(audience), true, |filter| {
            let group = filter.group.settings.name;
            if filter.state.is_offline && filter.group.offline.state(now()).is_offline {
                let cause = format!("The group {group} is offline, which a pause does not change.");
                return Err(Warning::with_remedy(cause, Remedy::BringOnline(group)));
            } else if filter.state.is_offline {
                return Err(Warning::new(
                    "The client is offline, which a pause does not change.".to_owned(),
                ));
            }
            Ok(filter.pause.is_some())
        });
        let note = match comparison.unchanged.is_empty() {
            true => String::new(),
            false => format!(" It was already paused{}.", comparison.unchanged_scope()),
        };
        Effect {
            has_no_effect: comparison.has_no_effect(),
            note,
            warning: comparison.into_warning(),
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

    /// Names the clients of an audience that its settings do not reach.
    pub(in crate::console::change) fn reach_obstacle(&self, audience: Audience) -> Option<Warning> {
        let audience = [audience];
        let unreached = || {
            self.compare_filters(&audience, false, |_| Ok(true))
                .into_warning()
        };
        self.missing_clients(&audience[0], false).or_else(unreached)
    }

    /// Names the clients for which a list has no effect. `assigned` is the group that the request names.
    pub(in crate::console::change) fn list_obstacle(
        &self,
        list: &List,
        assigned: Option<ClientName>,
    ) -> Option<Warning> {
        let groups = self.after.groups().map(|group| &group.settings);
        let concerned = groups.filter(|group| {
            list.applies_to(group.name) && assigned.is_none_or(|name| name == group.name)
        });
        let (filtering, idle): (Vec<_>, Vec<_>) = concerned.partition(|group| group.filtering);
        let [filtering, idle] = [filtering, idle]
            .map(|groups| Vec::from_iter(groups.iter().map(|group| Audience::Group(group.name))));
        // A list for all groups is not expected to reach those that do not filter.
        if !idle.is_empty()
            && (filtering.is_empty() || matches!(list.groups, GroupSelection::Only(_)))
        {
            let cause = format!(
                "It has no effect for {}, because filtering is off there.",
                join_audiences(&idle)
            );
            return Some(Warning::new(cause));
        } else if filtering.is_empty() {
            return Some(Warning::new(
                "It has no effect now, because every group is an exception.".to_owned(),
            ));
        }
        let location = list.location();
        let comparison =
            self.compare_filters(&filtering, list.is_allowlist, |filter| match filter.pause {
                Some(pause) if !list.is_allowlist && !list.is_always() => Err(Warning::new(
                    format!("Blocking is paused for {}.", pause.audience),
                )),
                _ => Ok(filter.uses_list(&location)),
            });
        comparison.into_warning()
    }

    /// Returns why one of a client's IDs does not give a device its name.
    pub(in crate::console::change) fn naming_obstacle(&self, client: &Client) -> Option<Warning> {
        let directory = &self.console.view.clients;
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

    /// Compares what applies to the clients of some `parts` before and after the change. `has_result`
    /// says whether a client has what was asked for, or names another setting that prevents it.
    fn compare_filters(
        &self,
        parts: &[Audience],
        lifts: bool,
        has_result: impl Fn(&ClientFilter<'_>) -> Result<bool, Warning>,
    ) -> Comparison {
        let name = PUBLIC_NAME.parse().unwrap_or_else(|_| Name::root());
        self.compare(parts, lifts, &[], |client: &TrialClient| {
            let mut blocks = self
                .trace(client, &name)
                .into_iter()
                .filter_map(|(block, _)| block);
            let Some(policy) = blocks.find_map(|block| self.service.policy(block)) else {
                let warning = Warning::new(
                    "The server block for their queries has no blocklist directive.".to_owned(),
                );
                // Such a client needs no restriction lifted.
                return Err(if lifts {
                    Obstacle::Path(warning)
                } else {
                    Obstacle::Setting(warning)
                });
            };
            let [before, after] = [&self.before, &self.after]
                .map(|index| has_result(&policy.filter.for_client(index, || client.identity, now)));
            match (before.unwrap_or(false), after.map_err(Obstacle::Setting)?) {
                (_, false) => Err(Obstacle::Setting(Warning::new(
                    "The Corefile exempts them with except_clients.".to_owned(),
                ))),
                (true, true) => Ok(Success::Unchanged),
                (false, true) => Ok(Success::Changed),
            }
        })
    }
}

impl Comparison {
    /// Names the clients that do not get the result, with the reason for the first.
    fn into_warning(self) -> Option<Warning> {
        let scope = self.failed_scope();
        let (Obstacle::Path(reason) | Obstacle::Setting(reason)) =
            self.failed.into_iter().next()?.1
        else {
            return None;
        };
        Some(Warning {
            cause: format!("This has no effect{scope}. {}", reason.cause),
            ..reason
        })
    }
}
