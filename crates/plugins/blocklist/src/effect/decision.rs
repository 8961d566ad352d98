//! The decision about one query, with the setting that has made it.

use std::sync::Arc;

use portolan_clients::ClientName;
use portolan_corefile::position::SourcePosition;
use portolan_filtering::filter::{ClientFilter, QueryDecision, RuleOrigin};
use portolan_filtering::subject::CheckedName;
use portolan_household::Audience;
use portolan_household::rule::Rule;
use portolan_proto::Name;

/// The result of a query, and the state of its device.
#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) outcome: Outcome,
    pub(crate) setting: DecidingSetting,
    /// Whether the name is blocked by a list or rule that a pause does not lift.
    pub(crate) is_marked: bool,
    /// The audience of the pause that applies to the device.
    pub(crate) pause: Option<Audience>,
    pub(crate) group: ClientName,
    /// Whether that group uses lists.
    pub(crate) is_filtered: bool,
}

/// The kind of answer, from the least restricted to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Open,
    SafeSearch,
    Blocked,
}

/// The reason for an outcome.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DecidingSetting {
    Rule(Rule),
    /// A name in an `allow` or `deny` property.
    Configured(Name, SourcePosition),
    List {
        name: Arc<str>,
        is_configured: bool,
    },
    Offline(Audience),
    Pause(Audience),
    FilteringOff(ClientName),
    /// `except_clients` selects the device.
    Exemption,
    /// The device's server block has no `blocklist`.
    NoDirective,
    /// No list or rule matches.
    Nothing,
}

impl Decision {
    pub(super) fn of(filter: &ClientFilter<'_>, name: &CheckedName<'_>) -> Self {
        let rules = filter.check_name(name);
        let group = &filter.group.settings;
        let marked = rules.blocking(true);
        let pause = filter.pause.map(|pause| pause.audience.clone());
        let reason_to_pass = || match (rules.allowing(), &pause) {
            (Some(rule), _) => DecidingSetting::of(rule.origin, filter),
            (None, Some(pause)) if rules.strongest_block().is_some() => {
                DecidingSetting::Pause(pause.clone())
            }
            _ if filter.is_exempt => DecidingSetting::Exemption,
            _ if !group.filtering => DecidingSetting::FilteringOff(group.name),
            _ => DecidingSetting::Nothing,
        };
        let (outcome, setting) = match filter.decide(name, &rules) {
            QueryDecision::Offline => (
                Outcome::Blocked,
                DecidingSetting::Offline(filter.offline_audience()),
            ),
            QueryDecision::Blocked(rule) => (
                Outcome::Blocked,
                DecidingSetting::of(marked.unwrap_or(rule).origin, filter),
            ),
            QueryDecision::SafeSearch(_) => (Outcome::SafeSearch, reason_to_pass()),
            QueryDecision::Pass => (Outcome::Open, reason_to_pass()),
        };
        Self {
            outcome,
            setting,
            is_marked: marked.is_some(),
            pause,
            group: group.name,
            is_filtered: group.filtering,
        }
    }

    pub(super) fn without_directive(group: ClientName) -> Self {
        Self {
            outcome: Outcome::Open,
            setting: DecidingSetting::NoDirective,
            is_marked: false,
            pause: None,
            group,
            is_filtered: true,
        }
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.outcome == Outcome::Blocked
    }

    pub(crate) fn is_offline(&self) -> bool {
        matches!(self.setting, DecidingSetting::Offline(_))
    }
}

impl DecidingSetting {
    fn of(origin: RuleOrigin<'_>, filter: &ClientFilter<'_>) -> Self {
        match origin {
            RuleOrigin::Runtime(rule) => Self::Rule(rule.clone()),
            RuleOrigin::Configured(rule) => {
                Self::Configured(rule.name.value.clone(), rule.name.position.clone())
            }
            RuleOrigin::List(list, _) => Self::List {
                name: list.name(),
                is_configured: !filter.group.has_list(list),
            },
        }
    }
}
