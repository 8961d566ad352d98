//! Tries a change for the clients of an audience, and sums the results up by group.
//!
//! An ordinary household has so few clients that all are tried. In a large one, a few stand for each
//! group, together with those that have rules or pauses of their own.

use std::collections::BTreeMap;

use portolan_clients::ClientPattern;
use portolan_household::Audience;
use portolan_inspection::clients::selection::durable_id;

use super::{Trial, TrialClient, join_audiences};
use crate::console::report::Warning;
use crate::explanation::BlockExplainQuery;

/// The results for the parts of an audience.
#[derive(Default)]
pub(super) struct Comparison {
    /// The number of parts that have the wanted result only since the change.
    changed: usize,
    /// The parts that had it before too.
    pub(super) unchanged: Vec<Audience>,
    /// The parts and single clients that do not have it.
    pub(super) failed: Vec<(Audience, Obstacle)>,
}

/// The way in which a client gets the wanted result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Success {
    Changed,
    Unchanged,
}

/// The reason why a client does not get the wanted result.
pub(super) enum Obstacle {
    /// Its query does not reach the settings. That is reported only for a whole part.
    Path(Warning),
    /// Another setting, or the configuration, decides otherwise.
    Setting(Warning),
    /// The decision about this query is another one.
    Decision(BlockExplainQuery),
}

/// The number of clients that are tried in all groups together.
const MAX_TRIED_CLIENTS: usize = 256;

/// The number of clients that are tried of a special audience.
const MAX_SPECIAL_CLIENTS: usize = 2;

impl Trial {
    /// Tries a change for some `parts`, and for those of their clients that are in a `special` audience.
    /// If the change `lifts` a restriction, names from the router do not count.
    pub(super) fn compare(
        &self,
        parts: &[Audience],
        lifts: bool,
        special: &[&Audience],
        attempt: impl Fn(&TrialClient) -> Result<Success, Obstacle>,
    ) -> Comparison {
        let mut comparison = Comparison::default();
        let share = (MAX_TRIED_CLIENTS / parts.len().max(1)).max(1);
        // The rule or pause of a special audience has the opposite effect.
        let special = special
            .iter()
            .flat_map(|audience| self.clients_of(audience, !lifts).take(MAX_SPECIAL_CLIENTS));
        let special = Vec::from_iter(special);
        for part in parts {
            let special = special
                .iter()
                .copied()
                .filter(|client| client.is_in(part, lifts));
            let clients = self.clients_of(part, lifts).take(share).chain(special);
            comparison.add(part, clients.map(|client| (client, attempt(client))));
        }
        comparison
    }

    /// Divides an audience into groups if it is all clients.
    pub(super) fn parts_of(&self, audience: &Audience) -> Vec<Audience> {
        match audience {
            Audience::All => self
                .after
                .groups()
                .map(|group| Audience::Group(group.settings.name))
                .collect(),
            _ => vec![audience.clone()],
        }
    }
}

impl Comparison {
    fn add<'a>(
        &mut self,
        part: &Audience,
        results: impl Iterator<Item = (&'a TrialClient, Result<Success, Obstacle>)>,
    ) {
        let (mut successes, mut failures) = (Vec::new(), Vec::new());
        for (client, result) in results {
            match result {
                Ok(success) => successes.push((client.audience(), success)),
                Err(obstacle) => failures.push((client, obstacle)),
            }
        }
        // An assumed client stands for the unknown ones. A view cannot be the reason that it is blocked.
        let is_typical = |(client, obstacle): &(&TrialClient, Obstacle)| {
            client.identity.name.is_none()
                && client.is_assumed
                && matches!(obstacle, Obstacle::Decision(query) if query.is_blocked)
        };
        let for_all = failures
            .iter()
            .position(is_typical)
            .or_else(|| (successes.is_empty() && !failures.is_empty()).then_some(0));
        if let Some(position) = for_all {
            self.failed
                .push((part.clone(), failures.swap_remove(position).1));
        } else if successes
            .iter()
            .any(|(_, success)| *success == Success::Changed)
        {
            self.changed += 1;
        } else if !successes.is_empty() {
            self.unchanged.push(part.clone());
        }
        // An assumed client is named only if it has a name, and no address at which it gets the result.
        let is_real = |client: &TrialClient| {
            !client.is_assumed
                || client.identity.name.is_some()
                    && successes
                        .iter()
                        .all(|(other, _)| *other != client.audience())
        };
        failures.retain(|(client, obstacle)| {
            for_all.is_none() && !matches!(obstacle, Obstacle::Path(_)) && is_real(client)
        });
        let singles = failures
            .into_iter()
            .map(|(client, obstacle)| (client.audience(), obstacle));
        self.failed.extend(BTreeMap::from_iter(singles));
    }

    /// Returns whether the change has its effect for none of the clients.
    pub(super) fn has_no_effect(&self) -> bool {
        !self.failed.is_empty() && self.changed == 0 && self.unchanged.is_empty()
    }

    /// Returns the words that limit a sentence to the unchanged parts, with a leading space, unless those
    /// are all.
    pub(super) fn unchanged_scope(&self) -> String {
        match self.changed == 0 && self.failed.is_empty() {
            true => String::new(),
            false => format!(" for {}", join_audiences(&self.unchanged)),
        }
    }

    /// Like [`Self::unchanged_scope`], for the parts and clients that do not get the result.
    pub(super) fn failed_scope(&self) -> String {
        match self.has_no_effect() {
            true => String::new(),
            false => format!(
                " for {}",
                join_audiences(self.failed.iter().map(|(audience, _)| audience))
            ),
        }
    }
}

impl TrialClient {
    /// Returns the audience that consists of this client, to name it.
    fn audience(&self) -> Audience {
        match self.identity.name {
            Some(name) => Audience::client(name),
            None => Audience::Clients(ClientPattern::Id(durable_id(&self.identity))),
        }
    }
}
