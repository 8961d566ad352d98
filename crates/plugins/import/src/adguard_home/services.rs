//! Imports the blocked services, which become deny rules.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use portolan_clients::ClientName;
use portolan_household::rule::RuleTime;
use portolan_household::service::ServiceId;
use portolan_household::{Audience, Schedule, time_zone};

use super::Interval;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::{ImportNotes, Importance};

/// The value of `blocked_services`, for all clients or for one.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BlockedServices {
    ids: BTreeSet<ServiceId>,
    /// For each day from Monday on, the start and the end of the time in which they are allowed, in
    /// minutes since midnight.
    allowed: [Option<(u64, u64)>; 7],
    /// The time zone of those times, if it is known.
    time_zone: Option<String>,
}

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

const MINUTES_PER_DAY: u64 = 24 * 60;

/// The number of services that are read from one list. AdGuard Home defines about 140.
const MAX_SERVICES: usize = 500;

/// Adds the rules for the services of each group.
pub(super) fn import<'a>(
    groups: impl Iterator<Item = (ClientName, &'a BlockedServices)>,
    draft: &mut SetupDraft,
) {
    let mut lasting: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, services) in groups {
        if services.has_times() {
            services.add_weekly_rules(group, draft);
            continue;
        }
        for id in &services.ids {
            lasting.entry(id).or_default().push(group);
        }
    }
    for (id, groups) in lasting {
        for audience in draft.audiences(&groups) {
            add_rule(id, audience, RuleTime::Lasting, draft);
        }
    }
}

impl BlockedServices {
    /// Reads the value, which was only the list of IDs before schema version 21. Notes name `owner`.
    pub(super) fn read(node: ConfigNode<'_>, owner: &str, notes: &mut ImportNotes) -> Self {
        let mut services = Self::default();
        let ids = if node.0.is_object() {
            node.get("ids")
        } else {
            node
        };
        for text in ids.lines() {
            match text.parse() {
                Ok(id) if services.ids.len() < MAX_SERVICES => drop(services.ids.insert(id)),
                _ => {
                    let subject = format_args!("blocked service {text} for {owner}");
                    let advice = "its ID is invalid, or there are too many; portolan block services shows the IDs";
                    notes.skipped(Importance::Protection, subject, advice);
                }
            }
        }
        if !services.ids.is_empty() {
            services.read_schedule(node.get("schedule"), owner, notes);
        }
        services
    }

    fn read_schedule(&mut self, schedule: ConfigNode<'_>, owner: &str, notes: &mut ImportNotes) {
        for (day, allowed) in DAYS.iter().zip(&mut self.allowed) {
            match read_minutes(schedule.get(day)) {
                Some(range) => *allowed = (!range.is_empty()).then_some((range.start, range.end)),
                None => {
                    let subject =
                        format_args!("{day} in the schedule of the blocked services for {owner}");
                    let advice = "its times are invalid, so the services are blocked all day; correct them, and import again";
                    notes.skipped(Importance::Answer, subject, advice);
                }
            }
        }
        let zone = schedule.get("time_zone").text();
        self.time_zone = (self.has_times() && time_zone(&zone).is_ok()).then_some(zone);
    }

    fn has_times(&self) -> bool {
        self.allowed.iter().any(Option::is_some)
    }

    fn add_weekly_rules(&self, name: ClientName, draft: &mut SetupDraft) {
        let subject = format_args!("blocked services of the group {name}");
        let schedules = self.blocked_times();
        if schedules.is_empty() {
            let advice = "their schedule always allows them; add them with portolan block deny when you need them";
            return draft.notes.skipped(Importance::Minor, subject, advice);
        }
        if self.time_zone.is_none() {
            let advice = "the file does not name their time zone, so their times are in UTC; run portolan group set NAME --time-zone ZONE";
            draft.notes.differs(Importance::Protection, subject, advice);
        }
        if let Some(group) = draft.groups.get_mut(&name) {
            group.time_zone = Some(self.time_zone.as_deref().unwrap_or("UTC").to_owned());
        }
        for id in &self.ids {
            add_rule(
                id,
                Audience::Group(name),
                RuleTime::Weekly(schedules.clone()),
                draft,
            );
        }
    }

    /// Returns the times before and after the allowed ones. Days with the same times share a schedule.
    fn blocked_times(&self) -> Vec<Schedule> {
        let mut days_by_times: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (day, allowed) in DAYS.into_iter().zip(self.allowed) {
            let (start, end) = allowed.unwrap_or_default();
            for times in [(0, start), (end, MINUTES_PER_DAY)] {
                if times.0 < times.1 {
                    days_by_times.entry(times).or_default().push(day);
                }
            }
        }
        let clock = |minutes: u64| format!("{:02}:{:02}", minutes / 60, minutes % 60);
        let schedules = days_by_times.into_iter().map(|((start, end), days)| {
            let text = format!("{} {}-{}", days.join(","), clock(start), clock(end));
            text.parse().expect("the times are within one day")
        });
        schedules.collect()
    }
}

/// Returns the minutes from `start` to `end` of a day, or `None` if they are invalid.
fn read_minutes(day: ConfigNode<'_>) -> Option<Range<u64>> {
    let minutes = |key| match &*day.get(key).text() {
        "" => Some(0),
        text => text.parse().ok().map(|Interval(time)| time.as_secs() / 60),
    };
    let start = minutes("start")?;
    let end = minutes("end")?;
    (start <= end && end <= MINUTES_PER_DAY).then_some(start..end)
}

fn add_rule(id: &ServiceId, audience: Audience, time: RuleTime, draft: &mut SetupDraft) {
    if let Err(advice) = draft.rules.deny_service(id, audience, time) {
        let subject = format_args!("blocked service {id}");
        draft.notes.skipped(Importance::Protection, subject, advice);
    }
}
