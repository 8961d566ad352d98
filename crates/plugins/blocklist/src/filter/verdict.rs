//! The precedence among the rules that match a name or an address.

use std::net::IpAddr;

use portolan_household::Audience;
use portolan_household::rule::{Rule, RuleAction};
use portolan_proto::Name;
use portolan_server::BlockResponseKind;

use super::{ClientFilter, ConfiguredRule, FilterDirective, UsedList};
use crate::list::SharedList;
use crate::rule::{RuleRank, TypeMatch};
use crate::rule_set::{RuleId, RuleMatch};
use crate::subject::CheckedName;

/// A rule that matches, and its effect.
#[derive(Clone, Copy)]
pub(crate) struct RuleVerdict<'a> {
    pub(crate) origin: RuleOrigin<'a>,
    strength: RuleStrength,
    response: BlockResponseKind,
    types: TypeMatch,
}

/// Where a rule is written.
#[derive(Clone, Copy)]
pub(crate) enum RuleOrigin<'a> {
    List(&'a SharedList, RuleId),
    Configured(&'a ConfiguredRule),
    Runtime(&'a Rule),
}

/// The precedence of a rule, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RuleStrength {
    Blocklist(RuleRank),
    Allowlist,
    /// `allow`, `deny` or a run-time rule. The longest name wins, then the narrowest audience, and
    /// then `allow`.
    Own {
        /// The length of the name, or `None` for a regular expression.
        length: Option<usize>,
        narrowness: u8,
        allows: bool,
    },
}

/// The strongest rules of each effect that match a name or an address.
#[derive(Default)]
pub(crate) struct StrongestRules<'a> {
    allow: Option<RuleVerdict<'a>>,
    block: Option<RuleVerdict<'a>>,
    /// Whether a rule allows the name only for other record types.
    allows_other_types: bool,
    /// Whether a rule for the client or its group allows the name, even if another one wins.
    pub(super) has_narrow_allow: bool,
}

impl<'a> ClientFilter<'a> {
    /// Finds the rules for a name, whether blocking is paused or not.
    #[inline]
    pub(crate) fn check_name(&self, name: &CheckedName<'_>) -> StrongestRules<'a> {
        let mut found = StrongestRules::default();
        for directive in self.directives() {
            for rule in directive.names.enclosing(name.wire()).flatten() {
                let (origin, name) = (RuleOrigin::Configured(rule), Some(&rule.name.value));
                found.add(RuleVerdict::own(
                    origin,
                    name,
                    &Audience::All,
                    rule.action,
                    directive,
                ));
                found.has_narrow_allow |=
                    rule.action == RuleAction::Allow && !directive.clients.is_empty();
            }
        }
        self.for_each_list(|used| {
            let rules = used.list.rules.load();
            let mut add = |rule: RuleMatch| {
                if used.is_allowlist || !rules.holds_back(rule.id) {
                    self.add_listed(&mut found, used, rule);
                }
            };
            rules.find_name(name, used.directive.match_subdomains, &mut add);
        });
        self.index.rules.find(name, &mut |rule| {
            let (allows, is_narrow) = (
                rule.action == RuleAction::Allow,
                rule.audience != Audience::All,
            );
            if rule
                .audience
                .includes(self.client.as_ref(), &self.group.settings.name, allows)
                && (is_narrow || !self.is_exempt)
                && let Some(directive) = self.main_directive()
            {
                let (origin, name) = (RuleOrigin::Runtime(rule), rule.names.name());
                found.add(RuleVerdict::own(
                    origin,
                    name,
                    &rule.audience,
                    rule.action,
                    directive,
                ));
                found.has_narrow_allow |= allows && is_narrow;
            }
        });
        found
    }

    /// Finds the rules for an address in canonical form.
    #[inline]
    pub(super) fn check_address(&self, address: IpAddr) -> StrongestRules<'a> {
        let mut found = StrongestRules::default();
        self.for_each_list(|used| {
            if used.list.has_addresses() {
                let mut add = |rule| self.add_listed(&mut found, used, rule);
                used.list.rules.load().find_address(address, &mut add);
            }
        });
        found
    }

    fn add_listed(&self, found: &mut StrongestRules<'a>, used: UsedList<'a>, rule: RuleMatch) {
        // The publisher of a block list must not be able to cancel what the user allows.
        let mut is_cancelled = false;
        self.for_each_list(|other| {
            is_cancelled |= other.is_allowlist == used.is_allowlist && other.list.cancels(rule.id);
        });
        if !is_cancelled {
            found.add(RuleVerdict {
                origin: RuleOrigin::List(used.list, rule.id),
                strength: match used.is_allowlist {
                    true => RuleStrength::Allowlist,
                    false => RuleStrength::Blocklist(rule.rank),
                },
                response: used.directive.response,
                types: rule.types,
            });
        }
    }
}

impl<'a> StrongestRules<'a> {
    /// Returns the winning rule if it blocks.
    #[inline]
    pub(crate) fn blocking(&self) -> Option<RuleVerdict<'a>> {
        let mut block = self.block.filter(|_| self.allowing().is_none())?;
        // NXDOMAIN says that the name has no records of any type (RFC 8020 §2).
        let spares_types = block.types != TypeMatch::All || self.allows_other_types;
        if spares_types && block.response == BlockResponseKind::NxDomain {
            block.response = BlockResponseKind::NoData;
        }
        Some(block)
    }

    /// Returns the winning rule if it allows.
    #[inline]
    pub(crate) fn allowing(&self) -> Option<RuleVerdict<'a>> {
        let wins =
            |allow: &RuleVerdict<'_>| self.block.is_none_or(|it| it.strength < allow.strength);
        self.allow.filter(wins)
    }

    /// Returns the strongest rule that blocks, even if it does not win.
    pub(crate) fn strongest_block(&self) -> Option<RuleVerdict<'a>> {
        self.block
    }

    /// Considers a rule. Among equally strong ones, the first stays.
    fn add(&mut self, rule: RuleVerdict<'a>) {
        let allows = match rule.strength {
            RuleStrength::Blocklist(rank) => rank.is_exception(),
            RuleStrength::Allowlist => true,
            RuleStrength::Own { allows, .. } => allows,
        };
        let best = if allows {
            &mut self.allow
        } else {
            &mut self.block
        };
        if rule.types == TypeMatch::Excluded {
            self.allows_other_types |= allows;
        } else if best.is_none_or(|best| best.strength < rule.strength) {
            *best = Some(rule);
        }
    }
}

impl<'a> RuleVerdict<'a> {
    fn own(
        origin: RuleOrigin<'a>,
        name: Option<&Name>,
        audience: &Audience,
        action: RuleAction,
        directive: &FilterDirective,
    ) -> Self {
        Self {
            origin,
            strength: RuleStrength::Own {
                length: name.map(|name| name.as_wire().len()),
                narrowness: audience.narrowness(),
                allows: action == RuleAction::Allow,
            },
            response: directive.response,
            types: TypeMatch::All,
        }
    }

    /// Returns the response to a query that the rule blocks.
    pub(crate) fn response(&self) -> BlockResponseKind {
        self.response
    }
}
