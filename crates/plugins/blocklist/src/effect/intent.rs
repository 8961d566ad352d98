//! The purpose of a change, and the judgment whether a query serves it.

use portolan_clients::ClientName;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::list::List;
use portolan_household::rule::{Rule, RuleAction};
use portolan_household::{Audience, Household, Moment};

use super::{DecidingSetting, Decision, Device};

/// The result that a request asks for.
#[derive(Clone, Debug)]
pub(crate) enum Intent {
    /// The rule decides about its names during its time.
    Rule(Rule),
    /// The names of this rule get the opposite result.
    Removal(Rule),
    /// The list decides about its names, for those of its groups that are in the audience.
    List(List, Audience),
    Pause(Audience),
    Resume(Audience),
    Offline(Audience),
    Online(Audience),
    /// The options of a group reach its devices. The reply itself says which it has lost.
    Group(ClientName),
    /// A client is named, moved or removed. The reply itself says how the two groups differ.
    Client {
        name: ClientName,
        from: ClientName,
        to: ClientName,
    },
}

/// The relation of a query's result to an intent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Judgment {
    /// The change gives it the result that was asked for.
    Met,
    /// It had that result before too.
    AlreadyMet,
    Unmet,
    /// It has lost a restriction that the request does not address.
    Lost,
}

impl Intent {
    /// Returns the clients that the request names, and whether it lifts a restriction for them.
    pub(crate) fn audience(&self) -> (Audience, bool) {
        match self {
            Self::Rule(rule) | Self::Removal(rule) => {
                (rule.audience.clone(), rule.action == RuleAction::Allow)
            }
            Self::Pause(audience) | Self::Resume(audience) => (audience.clone(), true),
            Self::List(_, audience) | Self::Offline(audience) | Self::Online(audience) => {
                (audience.clone(), false)
            }
            Self::Group(name) => (Audience::Group(*name), false),
            Self::Client { .. } => (Audience::All, false),
        }
    }

    /// Returns whether the change can affect a device.
    pub(crate) fn concerns(&self, device: &Device, after: &HouseholdIndex) -> bool {
        let (audience, lifts) = self.audience();
        match self {
            Self::Client { name, .. } => {
                device.before.name != device.after.name || device.after.name == Some(*name)
            }
            Self::Offline(Audience::Group(_)) if after.is_unnamed_server(&device.after) => false,
            _ => device.is_in(&audience, after, lifts),
        }
    }

    /// Returns whether the request is about the present state of devices, and not about names.
    pub(super) fn is_only_for_now(&self) -> bool {
        !matches!(
            self,
            Self::Rule(_) | Self::Removal(_) | Self::List(..) | Self::Client { .. }
        )
    }

    /// Returns whether the request asks for anything at a moment.
    pub(super) fn is_due(&self, household: &Household, moment: Moment) -> bool {
        match self {
            Self::Rule(rule) | Self::Removal(rule) => household.is_within_time(rule, moment),
            _ => true,
        }
    }

    /// Judges the decisions about one query. Returns `None` if they do not matter.
    pub(super) fn judge(
        &self,
        before: &Decision,
        after: &Decision,
        is_due: bool,
        is_now: bool,
    ) -> Option<Judgment> {
        if after.outcome < before.outcome && !self.addresses(before, after) {
            return Some(Judgment::Lost);
        }
        if !is_due {
            return None;
        }
        if !self.is_met_by(after, is_now)? {
            return Some(Judgment::Unmet);
        }
        if self.is_met_by(before, is_now) == Some(true) {
            return Some(Judgment::AlreadyMet);
        }
        Some(Judgment::Met)
    }

    fn is_met_by(&self, decision: &Decision, is_now: bool) -> Option<bool> {
        let is_reached = decision.setting != DecidingSetting::NoDirective;
        let is_blocked = decision.is_blocked();
        let is_offline = decision.is_offline();
        match self {
            Self::Rule(rule) if is_offline && is_now && rule.action == RuleAction::Allow => {
                Some(false)
            }
            // Offline time hides the effect of rules and lists, which needs no warning.
            Self::Rule(_) | Self::Removal(_) | Self::List(..) if is_offline => None,
            Self::Rule(rule) => Some(is_blocked == (rule.action == RuleAction::Deny)),
            Self::Removal(rule) => Some(is_blocked == (rule.action == RuleAction::Allow)),
            Self::List(list, audience) => {
                // A list for all groups is not expected to reach those that do not filter.
                let is_chosen =
                    list.groups.names_explicitly(decision.group) || *audience != Audience::All;
                let is_expected =
                    list.applies_to(decision.group) && (is_chosen || decision.is_filtered);
                let is_bypassed = matches!(
                    decision.setting,
                    DecidingSetting::FilteringOff(_)
                        | DecidingSetting::Exemption
                        | DecidingSetting::NoDirective
                );
                is_expected
                    .then_some(is_blocked != list.is_allowlist && !(is_chosen && is_bypassed))
            }
            // A pause for all clients is not expected to reach a block without the directive.
            Self::Pause(Audience::All) if !is_reached => None,
            Self::Pause(_) => Some(decision.pause.is_some() && !is_offline),
            Self::Resume(_) => Some(decision.pause.is_none()),
            Self::Offline(_) => Some(is_offline),
            Self::Online(_) => Some(is_reached && !is_offline),
            Self::Group(_) => Some(is_reached),
            Self::Client { .. } => None,
        }
    }

    /// Returns whether the request or its reply accounts for a restriction that has ended.
    fn addresses(&self, before: &Decision, after: &Decision) -> bool {
        match (self, &before.setting) {
            (Self::Rule(new), DecidingSetting::Rule(old))
                if old.is_for(&new.names, &new.audience) =>
            {
                true
            }
            (Self::Rule(new), DecidingSetting::Rule(old))
                if old.audience.narrowness() > new.audience.narrowness() =>
            {
                false
            }
            (Self::Rule(new), _) => !before.is_marked || new.audience != Audience::All,
            (Self::List(list, _), _) if list.is_allowlist => !before.is_marked,
            // The reply itself names the groups that have lost the list.
            (Self::List(list, _), _) => !list.applies_to(before.group),
            (Self::Client { from, to, .. }, setting) => {
                let is_of_device = match setting {
                    DecidingSetting::Rule(Rule { audience, .. })
                    | DecidingSetting::Offline(audience) => audience.pattern().is_some(),
                    DecidingSetting::List { is_configured, .. } => {
                        *is_configured && after.is_filtered
                    }
                    setting => matches!(setting, DecidingSetting::Configured(..)),
                };
                let is_exempt = after.setting == DecidingSetting::Exemption;
                from != to
                    && (before.group, after.group) == (*from, *to)
                    && !is_of_device
                    && !is_exempt
            }
            _ => true,
        }
    }
}
