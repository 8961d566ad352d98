//! Finds out what a change of the settings does, by deciding about queries before and after it.
//!
//! `names` chooses the names, `timeline` the times, and `intent` judges each pair of decisions.
//! Devices that all settings treat alike are tried once. Nothing here does I/O or reads a clock.

mod decision;
mod intent;
mod names;
mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::{ClientIdentity, ClientName};
use portolan_filtering::filter::{BlockFilter, ClientFilter};
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::subject::CheckedName;
use portolan_household::rule::{Rule, RuleAction, RuleTime};
use portolan_household::{Audience, Moment};
use portolan_proto::{Name, Rtype};

pub(crate) use self::decision::{DecidingSetting, Decision, Outcome};
pub(crate) use self::intent::{Intent, Judgment};
pub(crate) use self::names::{example_name, ordinary_name, service_of_site};
use self::timeline::Timeline;

/// The settings before and after a change, and the devices for which they are tried.
pub(crate) struct Trial<'a> {
    pub(crate) before: &'a HouseholdIndex,
    pub(crate) after: &'a HouseholdIndex,
    now: Moment,
    /// The devices, in sets that all settings treat alike.
    classes: Vec<Arc<[Device]>>,
    budget: Budget,
}

/// One address and MAC address from which queries may come.
#[derive(Clone)]
pub(crate) struct Device {
    /// The device with the name that it had before the change.
    pub(crate) before: ClientIdentity,
    pub(crate) after: ClientIdentity,
    /// The group for whose unknown devices this one stands, if it is not real.
    pub(crate) stands_for: Option<ClientName>,
    /// The directives of its server block, if that has any.
    pub(crate) filter: Option<Arc<BlockFilter>>,
}

/// The results of trying a change.
#[derive(Default)]
pub(crate) struct Effect {
    /// The first example of each result, in the order of time.
    pub(crate) findings: Vec<Finding>,
    /// Whether a limit has cut the search short.
    pub(crate) is_partial: bool,
    /// The positions in `findings` for each set of devices and each judgment, while they are collected.
    examples: BTreeMap<(usize, Judgment), Vec<usize>>,
}

/// The decisions about one query before and after a change.
pub(crate) struct Finding {
    pub(crate) devices: Arc<[Device]>,
    pub(crate) name: Name,
    /// The time from now to the query.
    pub(crate) delay: Duration,
    pub(crate) before: Decision,
    pub(crate) after: Decision,
    pub(crate) judgment: Judgment,
}

/// The work that a trial may still do, in searches of one list for one name.
struct Budget(usize);

/// The budget that keeps a confirmation well below 100 ms.
const MAX_WORK: usize = 1_500_000;

/// The work of a decision, apart from its lists.
const DECISION_WORK: usize = 20;

/// The time after which all schedules repeat.
const WEEK: Duration = Duration::from_hours(7 * 24);

/// The time by which a query follows a boundary, which the two indexes reckon slightly differently.
const BOUNDARY_MARGIN: Duration = Duration::from_secs(2);

impl<'a> Trial<'a> {
    pub(crate) fn new(
        before: &'a HouseholdIndex,
        after: &'a HouseholdIndex,
        devices: Vec<Device>,
        now: Moment,
    ) -> Self {
        let patterns: BTreeSet<_> = [before, after]
            .into_iter()
            .flat_map(|index| index.household.client_patterns())
            .collect();
        let mut budget = Budget(MAX_WORK);
        let mut classes = BTreeMap::<_, Vec<Device>>::new();
        // With too many patterns, each device is tried by itself until the budget is spent.
        let work = devices.len() * patterns.len();
        let can_join = work < MAX_WORK / 2 && budget.spend(work);
        for (position, device) in devices.into_iter().enumerate() {
            let selections = [device.before, device.after].map(|client| {
                if !can_join {
                    return Vec::new();
                }
                patterns
                    .iter()
                    .filter(|pattern| pattern.matches(&client))
                    .map(|pattern| (*pattern, pattern.matches_trusted(&client)))
                    .collect()
            });
            let filters = device.filters([before, after], now.instant);
            let treatment = filters.map(|filters| filters.map(|filter| filter.treatment()));
            let block = device.filter.as_ref().map(Arc::as_ptr);
            let key = (
                (!can_join).then_some(position),
                device.group(after),
                treatment,
                selections,
                block,
            );
            classes.entry(key).or_default().push(device);
        }
        let classes = classes.into_values().map(Arc::from).collect();
        Self {
            before,
            after,
            now,
            classes,
            budget,
        }
    }

    pub(crate) fn devices(&self) -> impl Iterator<Item = &Device> {
        self.classes.iter().flat_map(|class| class.iter())
    }

    /// Returns whether `rule` allows a name at weekly times that is open at all other times too.
    pub(crate) fn is_open_at_other_times(&mut self, rule: &Rule) -> bool {
        if rule.action == RuleAction::Deny || rule.time.schedules().is_empty() {
            return false;
        }
        let effect = self.effect(&Intent::Rule(Rule {
            time: RuleTime::Lasting,
            ..rule.clone()
        }));
        let mut blocked = effect
            .with(Judgment::Unmet)
            .filter(|finding| !finding.after.is_offline());
        let name = example_name(&rule.names, self.after);
        !effect.is_partial && name.is_some_and(|name| blocked.all(|finding| finding.name != name))
    }

    /// Tries the names that matter for `intent`, now and whenever a timed setting starts or ends. All
    /// calls share one budget.
    pub(crate) fn effect(&mut self, intent: &Intent) -> Effect {
        let (names, is_partial) = names::choose(self, intent);
        let mut timelines = [self.before, self.after].map(|index| Timeline::new(index, &names));
        let mut effect = Effect {
            is_partial,
            ..Effect::default()
        };
        let mut tried = BTreeSet::new();
        let mut delay = Duration::ZERO;
        // A temporary setting can hide a weekly one until it ends.
        let last_end = self
            .before
            .household
            .last_end()
            .max(self.after.household.last_end());
        let horizon = last_end.unwrap_or(self.now.instant) + WEEK;
        loop {
            let moment = self.now.after(delay);
            let rules = timelines
                .each_mut()
                .map(|timeline| timeline.advance(moment, &mut self.budget));
            let indexes = timelines.each_ref().map(Timeline::index);
            let is_due = intent.is_due(&self.after.household, moment);
            let mut next_change = Duration::MAX;
            for (position, class) in self.classes.iter().enumerate() {
                let filters = class[0].filters(indexes, moment.instant);
                next_change = filters
                    .iter()
                    .flatten()
                    .filter_map(|filter| filter.unchanged_for)
                    .fold(next_change, Duration::min);
                let states: Vec<_> = filters
                    .iter()
                    .flatten()
                    .map(|filter| (filter.state.is_offline, filter.pause.is_some()))
                    .collect();
                let is_new = tried.insert((position, rules, is_due, states));
                let names = if is_new { &names[..] } else { &[] };
                let work = 2 * (1 + names.len()) * (DECISION_WORK + self.after.lists.len());
                if !self.budget.spend(work) {
                    return Effect {
                        is_partial: true,
                        ..effect
                    };
                }
                for name in names {
                    let checked = CheckedName::new(name.as_wire(), Rtype::A);
                    let [before, after] = match &filters {
                        Some(filters) => filters
                            .each_ref()
                            .map(|filter| Decision::of(filter, &checked)),
                        None => {
                            indexes.map(|index| Decision::without_directive(class[0].group(index)))
                        }
                    };
                    let judgment = intent.judge(&before, &after, is_due, delay.is_zero());
                    if let Some(judgment) = judgment {
                        let finding = Finding {
                            devices: Arc::clone(class),
                            name: name.clone(),
                            delay,
                            before,
                            after,
                            judgment,
                        };
                        effect.add(position, finding);
                    }
                }
            }
            if intent.is_only_for_now()
                || next_change > horizon.saturating_duration_since(moment.instant)
            {
                return effect;
            }
            delay += next_change + BOUNDARY_MARGIN;
        }
    }
}

impl Device {
    /// Returns a device of a group that no setting selects by itself.
    pub(crate) fn stand_in(group: ClientName, filter: Option<Arc<BlockFilter>>) -> Self {
        let client = ClientIdentity::unnamed(Ipv4Addr::UNSPECIFIED.into());
        Self {
            before: client,
            after: client,
            stands_for: Some(group),
            filter,
        }
    }

    /// Returns its group after the change.
    pub(crate) fn group(&self, after: &HouseholdIndex) -> ClientName {
        self.stands_for
            .unwrap_or_else(|| after.group_of(Some(&self.after)).settings.name)
    }

    /// Returns whether it is in an audience. If that `lifts` a restriction, names from the router do not count.
    pub(crate) fn is_in(&self, audience: &Audience, after: &HouseholdIndex, lifts: bool) -> bool {
        audience.includes(Some(&self.after), &self.group(after), lifts)
    }

    fn filters<'a>(
        &'a self,
        [before, after]: [&'a HouseholdIndex; 2],
        time: Instant,
    ) -> Option<[ClientFilter<'a>; 2]> {
        let directives = self.filter.as_ref()?;
        Some(
            [(before, self.before), (after, self.after)].map(|(index, client)| {
                let mut filter = directives.for_client(index, || client, || time);
                if let Some(group) = self.stands_for.and_then(|name| index.group(name)) {
                    filter.group = group;
                    filter.set_time(time);
                }
                filter
            }),
        )
    }
}

impl Effect {
    /// The number of findings that are kept for each set of devices and each judgment.
    const MAX_EXAMPLES: usize = 8;

    /// Iterates over the findings with a judgment.
    pub(crate) fn with(&self, judgment: Judgment) -> impl Iterator<Item = &Finding> {
        self.findings
            .iter()
            .filter(move |finding| finding.judgment == judgment)
    }

    /// Returns whether no device gets anything that was asked for, at the first time that matters.
    pub(crate) fn achieves_nothing(&self) -> bool {
        self.with(Judgment::Unmet).next().is_some_and(|first| {
            self.findings
                .iter()
                .take_while(|finding| finding.delay <= first.delay)
                .all(|finding| {
                    finding.judgment == Judgment::Unmet
                        || finding.after.setting == DecidingSetting::Exemption
                })
        })
    }

    /// Adds a finding, unless the same setting is known to have that result for the same devices.
    fn add(&mut self, class: usize, new: Finding) {
        let alike = self.examples.entry((class, new.judgment)).or_default();
        let is_known = alike
            .iter()
            .any(|known| self.findings[*known].setting() == new.setting());
        if !is_known && alike.len() < Self::MAX_EXAMPLES {
            alike.push(self.findings.len());
            self.findings.push(new);
        }
    }
}

impl Finding {
    /// Returns the setting that is in the way, or else the one that decided before.
    pub(crate) fn setting(&self) -> &DecidingSetting {
        match self.judgment {
            Judgment::Unmet => &self.after.setting,
            Judgment::Met | Judgment::AlreadyMet | Judgment::Lost => &self.before.setting,
        }
    }
}

impl Budget {
    /// Deducts some work, and returns whether there was enough left.
    fn spend(&mut self, work: usize) -> bool {
        self.0 = self.0.saturating_sub(work);
        self.0 > 0
    }
}

#[cfg(test)]
mod tests;
