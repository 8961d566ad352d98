//! The services on the page of a group.

use portolan_clients::ClientName;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::rule::{Rule, RuleAction, RuleTime};
use portolan_household::service::{COMMON_SERVICES, ServiceId};
use portolan_household::{Audience, Schedule};
use portolan_inspection::text::capitalize;
use portolan_runtime::clock::now;

use super::weekly_times;
use crate::console::BlockingConsole;
use crate::console::outlook::ClockTime;

/// The services that a page shows.
pub(super) struct ServiceRows {
    pub(super) rows: Vec<ServiceRow>,
    /// The text that was searched for.
    pub(super) search: String,
    /// The reason why the search shows nothing, if it does.
    pub(super) failure: Option<String>,
}

/// One service, as it applies to a group.
pub(super) struct ServiceRow {
    /// The name of its rules, such as `service:youtube`.
    pub(super) rule_name: String,
    pub(super) name: String,
    /// Whether the group has a lasting or a weekly rule that blocks it.
    pub(super) is_switched_on: bool,
    pub(super) is_blocked_now: bool,
    /// What the lasting and weekly rules do, as in `Blocked Mon–Fri 13:00–18:00`.
    pub(super) summaries: Vec<String>,
    /// The weekly times in which the group's own rule blocks it.
    pub(super) times: Vec<Schedule>,
    /// The action and the end of the group's temporary rule. Of two, it is the one that allows.
    pub(super) temporary: Option<(RuleAction, ClockTime)>,
}

/// The number of services that a search shows.
const MAX_FOUND: usize = 20;

impl BlockingConsole {
    /// Returns the services that match `search`. Without one, these are the common services and those
    /// that have a rule for the group, for which the catalog need not be downloaded.
    pub(super) async fn service_rows(&self, group: ClientName, search: String) -> ServiceRows {
        let mut ids = Vec::new();
        let mut failure = None;
        if !search.is_empty() {
            match self.service.catalog().await {
                Ok(catalog) => {
                    let wanted = search.to_lowercase();
                    let found = catalog.services.all().iter().filter(|service| {
                        [service.id.as_str(), &service.name]
                            .into_iter()
                            .chain(service.group.as_deref())
                            .any(|word| word.to_lowercase().contains(&wanted))
                    });
                    ids.extend(found.take(MAX_FOUND).map(|service| service.id.clone()));
                    failure = ids.is_empty().then(|| {
                        "No service matches. You can block its site with a rule instead.".to_owned()
                    });
                }
                Err(error) => {
                    let error = (self.console.view.redact)(&error);
                    failure = Some(format!("The catalog of services is not loaded: {error}."));
                }
            }
        }
        let index = self.service.index();
        let rules: Vec<_> = index
            .household
            .rules()
            .iter()
            .map(|rule| &rule.value)
            .filter(|rule| rule.names.service().is_some())
            .filter(|rule| rule.audience == Audience::All || rule.audience.group() == Some(group))
            .collect();
        if search.is_empty() {
            let catalog = index.catalog_rules();
            let common = COMMON_SERVICES.iter().filter_map(|(id, _)| id.parse().ok());
            ids.extend(common.filter(|id| {
                catalog.services.all().is_empty() || catalog.services.get(id).is_some()
            }));
            for id in rules.iter().filter_map(|rule| rule.names.service()) {
                if !ids.contains(id) {
                    ids.push(id.clone());
                }
            }
        }
        let rows = ids
            .iter()
            .map(|id| ServiceRow::new(&index, group, id, &rules))
            .collect();
        ServiceRows {
            rows,
            search,
            failure,
        }
    }
}

impl ServiceRow {
    /// Returns the value of `during` that has all times but the one at a position.
    pub(super) fn times_without(&self, position: usize) -> String {
        let mut others = self.times.clone();
        others.remove(position);
        if others.is_empty() {
            "none".to_owned()
        } else {
            Schedule::join(&others)
        }
    }

    /// Describes a service, given the rules for all services that apply to the group.
    fn new(index: &HouseholdIndex, group: ClientName, id: &ServiceId, rules: &[&Rule]) -> Self {
        let rules = || rules.iter().filter(|rule| rule.names.service() == Some(id));
        let own = || rules().filter(|rule| rule.audience != Audience::All);
        let winner = index
            .rules
            .of_service(id)
            .filter(|rule| rule.audience.includes(None, &group, false))
            .max_by_key(|rule| rule.audience.narrowness());
        let summaries = rules().filter_map(|rule| {
            let effect = capitalize(rule.action.effect());
            match &rule.time {
                _ if rule.audience == Audience::All => Some(format!("{effect} for all devices")),
                RuleTime::Lasting => Some(effect),
                RuleTime::Weekly(schedules) => {
                    Some(format!("{effect} {}", weekly_times(schedules)))
                }
                RuleTime::Until(_) => None,
            }
        });
        let zone = index
            .group(group)
            .and_then(|group| group.settings.time_zone.as_deref());
        Self {
            rule_name: format!("{}{id}", ServiceId::PREFIX),
            name: index.service_name(id),
            is_switched_on: own()
                .any(|rule| rule.action == RuleAction::Deny && rule.time.end().is_none()),
            is_blocked_now: winner.is_some_and(|rule| rule.action == RuleAction::Deny),
            summaries: summaries.collect(),
            times: own()
                .filter(|rule| rule.action == RuleAction::Deny)
                .flat_map(|rule| rule.time.schedules())
                .copied()
                .collect(),
            temporary: own().find_map(|rule| {
                let remaining = rule.time.end()?.saturating_duration_since(now());
                Some((rule.action, ClockTime::after(remaining, zone)))
            }),
        }
    }
}
