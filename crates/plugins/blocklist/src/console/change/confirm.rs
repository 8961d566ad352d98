//! Adds to the report of a change what the change does for real devices.
//!
//! [`crate::effect`] finds that out. This module looks only for what the settings cannot show: a
//! device that has sent no query, a name that is never forwarded, and an answer that is blocked.

mod path;

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_clients::{ClientId, ClientIdentity, ClientPattern};
use portolan_console::Console;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::client::Client;
use portolan_household::group::default_name;
use portolan_household::rule::Rule;
use portolan_household::{Audience, Household, Moment, Remedy};
use portolan_inspection::clients::devices::RECENT_HOURS;
use portolan_inspection::scan;

use self::path::Obstacle;
use super::{ChangeRequest, ChangeResult, interrupted};
use crate::console::devices::{known_devices, with_filters};
use crate::console::findings::{EffectWording, OPEN_AT_OTHER_TIMES, PARTIAL_TRIAL};
use crate::console::report::{ChangeReport, Warning};
use crate::effect::{Device, Intent, Trial};

/// The devices that are known after a change.
struct KnownDevices<'a> {
    after: &'a HouseholdIndex,
    devices: Vec<Device>,
    /// The clients that any member has seen recently, if the change names a MAC address.
    recent: Vec<ClientIdentity>,
}

impl ChangeRequest {
    /// Tries the intent of a report on a thread of its own, and completes the report.
    pub(super) async fn confirm(
        self: &Arc<Self>,
        mut report: ChangeReport,
    ) -> ChangeResult<ChangeReport> {
        let Some(intent) = report.intent.take() else {
            return Ok(report);
        };
        let request = Arc::clone(self);
        let after = self.service.index();
        let (audience, lifts) = intent.audience();
        let client = match intent {
            Intent::Client { name, .. } => after.household.client(name).cloned(),
            _ => None,
        };

        let client_has_mac = client
            .iter()
            .flat_map(|client| &client.ids)
            .any(|id| matches!(id, ClientId::Mac(_)));
        let audience_is_mac = matches!(
            audience.pattern(),
            Some(ClientPattern::Id(ClientId::Mac(_)))
        );
        let recent = if client_has_mac || audience_is_mac {
            self.recent_clients().await
        } else {
            Vec::new()
        };

        let confirmed = scan::run(move || {
            let view = &request.console.view;
            let devices = known_devices(view, &request.clients_before, &after, audience.pattern());
            let known = KnownDevices {
                after: &after,
                devices,
                recent,
            };
            report.warn(client.and_then(|client| known.naming_obstacle(&client, &request.console)));
            let missing = match intent {
                Intent::Removal(_) | Intent::Resume(_) | Intent::List(..) => None,
                _ => known.missing_clients(&audience, lifts),
            };
            if let Some(warning) = missing {
                return report.without_effect(warning);
            }
            let devices = with_filters(known.devices, &intent, view, &request.service);
            match path::obstacle(&request, &intent, &devices, &after) {
                Some(Obstacle::Unreached(warning)) => return report.without_effect(warning),
                Some(Obstacle::AnswerBlocked(warning)) => report = report.without_effect(warning),
                Some(Obstacle::Partial(warning)) => report.warn(warning),
                None => {}
            }
            let trial = Trial::new(&request.before, &after, devices, Moment::now());
            add_effect(report, trial, &intent, view.redact)
        });
        confirmed.await.map_err(interrupted)
    }

    /// Returns the clients that any member has seen recently.
    async fn recent_clients(&self) -> Vec<ClientIdentity> {
        self.console
            .devices
            .client_activity(RECENT_HOURS)
            .await
            .unwrap_or_default()
            .clients
            .iter()
            .map(|counted| counted.client)
            .collect()
    }
}

fn add_effect(
    mut report: ChangeReport,
    mut trial: Trial<'_>,
    intent: &Intent,
    redact: fn(&str) -> String,
) -> ChangeReport {
    let effect = trial.effect(intent);
    let is_always_open = matches!(intent, Intent::Rule(rule) if trial.is_open_at_other_times(rule));
    let wording = EffectWording {
        trial: &trial,
        intent,
        effect: &effect,
    };
    let note = match intent {
        _ if is_always_open => Some(OPEN_AT_OTHER_TIMES.to_owned()),
        Intent::Rule(rule) if has_rule_like(&trial.before.household, rule) => None,
        _ => wording.note(),
    };

    if let Some(mut warning) = wording.warning() {
        warning.cause = redact(&warning.cause);
        let is_conclusive = !effect.is_partial && has_representative_example(intent);
        if effect.achieves_nothing() && is_conclusive {
            report = report.without_effect(warning);
        } else {
            report.warn(warning);
        }
    }

    if let Some(note) = note {
        report.text = format!("{} {note}", report.text);
    }
    if effect.is_partial {
        report.text = format!("{} {PARTIAL_TRIAL}", report.text);
    }
    report
}

/// Returns whether a household has a rule with the same names, audience and action as `rule`.
fn has_rule_like(household: &Household, rule: &Rule) -> bool {
    household
        .rules()
        .iter()
        .any(|other| other.is_for(&rule.names, &rule.audience) && other.action == rule.action)
}

/// Returns whether the names that are tried stand for all names of an intent. One alternative of a
/// regular expression says nothing about the others.
fn has_representative_example(intent: &Intent) -> bool {
    let Intent::Rule(rule) = intent else {
        return true;
    };
    rule.names
        .expression()
        .and_then(|regex| regex.syntax().ok())
        .is_none_or(|syntax| syntax.suffix().is_empty() || syntax.simplified().is_some())
}

impl KnownDevices<'_> {
    /// Returns why an audience has no client.
    fn missing_clients(&self, audience: &Audience, lifts: bool) -> Option<Warning> {
        let has_device = |lifts| {
            self.devices
                .iter()
                .filter(|device| device.stands_for.is_none())
                .any(|device| device.is_in(audience, self.after, lifts))
        };
        let household = &self.after.household;
        match audience {
            _ if has_device(lifts) => None,
            Audience::Group(name)
                if *name != default_name() && household.clients_of(*name).next().is_none() =>
            {
                Some(Warning::with_remedy(
                    format!("The group {name} has no clients."),
                    Remedy::AddClient(*name),
                ))
            }
            Audience::All | Audience::Group(_) => None,
            // Only another member can trace a query of this client.
            Audience::Clients(pattern) if self.is_recent(pattern) => None,
            Audience::Clients(pattern) if has_device(false) => Some(Warning::new(format!(
                "{pattern} matches only names that devices can choose themselves, which cannot lift a block. Select one device instead."
            ))),
            Audience::Clients(pattern) => {
                let namesake = household
                    .groups()
                    .find(|group| Audience::client(group.name) == *audience);
                if let Some(group) = namesake {
                    let cause = format!("{pattern} is a group, not a client.");
                    return Some(Warning::with_remedy(cause, Remedy::ChooseGroup(group.name)));
                }
                let cause = format!(
                    "No client that is configured or that this server has seen matches {pattern}. \
                     Check the spelling."
                );
                Some(Warning::with_remedy(cause, Remedy::ShowDevices))
            }
        }
    }

    /// Returns why one of a client's IDs does not give a device its name.
    fn naming_obstacle(&self, client: &Client, console: &Console) -> Option<Warning> {
        let directory = &console.view.clients;
        let seen: BTreeSet<_> = directory
            .list()
            .into_iter()
            .flat_map(|client| client.addresses)
            .collect();
        client.ids.iter().find_map(|id| {
            let pattern = ClientPattern::Id(*id);
            let known = self.devices.iter().map(|device| device.after);
            let devices: Vec<_> = match id {
                ClientId::Network(network) => known
                    .chain([directory.by_address(network.addr())])
                    .filter(|device| pattern.matches(device))
                    .collect(),
                // The client that was just named is known, but a mistyped MAC address never appears.
                ClientId::Mac(_) => known
                    .filter(|device| pattern.matches(device) && seen.contains(&device.address))
                    .collect(),
            };
            if devices
                .iter()
                .any(|device| device.name == Some(client.name))
            {
                return None;
            }
            match devices.first().and_then(|device| device.name) {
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

    fn is_recent(&self, pattern: &ClientPattern) -> bool {
        self.recent
            .iter()
            .any(|client| pattern.matches_trusted(client))
    }
}
