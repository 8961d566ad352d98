//! The precedence among the rules that match a name or an address.

use std::net::IpAddr;

use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, ListLocation};
use portolan_server::BlockResponseKind;

use super::{ClientFilter, ConfiguredRule, UsedList};
use crate::list::SharedList;
use crate::rule::{RuleRank, TypeMatch};
use crate::rule_set::{RuleId, RuleMatch};
use crate::subject::CheckedName;

/// A rule that matches, and its effect.
#[derive(Clone, Copy)]
pub struct RuleVerdict<'a> {
    /// The place where the rule is written.
    pub origin: RuleOrigin<'a>,
    strength: RuleStrength,
    response: BlockResponseKind,
    types: TypeMatch,
}

/// Where a rule is written.
#[derive(Clone, Copy)]
pub enum RuleOrigin<'a> {
    /// A line of a list.
    List(&'a SharedList, RuleId),
    /// An `allow` or `deny` property.
    Configured(&'a ConfiguredRule),
    /// A rule of the settings.
    Runtime(&'a Rule),
}

/// The precedence of a rule, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RuleStrength {
    Blocklist(RuleRank),
    Allowlist,
    /// `allow`, `deny` or a run-time rule. The most specific names win, then the narrowest audience, and
    /// then `allow`.
    Own {
        names: Specificity,
        narrowness: u8,
        allows: bool,
    },
}

/// How closely a rule describes a name, least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Specificity {
    Regex,
    Service,
    /// A name of this length.
    Name(usize),
}

/// The strongest rules of each effect that match a name or an address.
#[derive(Default)]
pub struct StrongestRules<'a> {
    allow: Option<RuleVerdict<'a>>,
    block: Option<RuleVerdict<'a>>,
    /// The strongest deny rule that is marked `always`.
    marked_rule: Option<RuleVerdict<'a>>,
    /// The strongest line of a list with that mark.
    marked_line: Option<RuleVerdict<'a>>,
    /// The strength of what can lift such a line. Neither an allowed service nor the exception of another
    /// publisher can, because the user has not allowed that name.
    chosen_allow: Option<RuleStrength>,
    /// Whether any allow list has the name, even a downloaded one for the whole house.
    is_on_allowlist: bool,
    /// Whether a marked list for particular groups has it, which only `chosen_allow` can lift.
    is_protected: bool,
    /// Whether a rule allows the name only for other record types.
    allows_other_types: bool,
    /// Whether a rule for the client or its group allows the name always, even if another one wins.
    pub(super) lifts_offline_time: bool,
}

impl<'a> ClientFilter<'a> {
    /// Finds the rules for a queried name, whether blocking is paused or not.
    #[inline]
    pub fn check_name(&self, name: &CheckedName<'_>) -> StrongestRules<'a> {
        let mut found = self.check_target(name);
        if let Some(catalog) = self.catalog() {
            let rules = catalog.rules.load();
            rules.find_name(name, false, &mut |matched| {
                if matched.types == TypeMatch::Excluded || rules.holds_back(matched.id) {
                    return;
                }
                let services = rules.services.owners(matched.id);
                for rule in services.flat_map(|id| self.index.rules.of_service(id)) {
                    self.add_runtime(&mut found, rule, matched.types);
                }
            });
        }
        found
    }

    /// Finds the rules for the target of an alias. Services do not count, because their names include
    /// the networks on which other sites are hosted.
    #[inline]
    pub(super) fn check_target(&self, name: &CheckedName<'_>) -> StrongestRules<'a> {
        let mut found = StrongestRules::default();
        for directive in self.directives() {
            for rule in directive.names.enclosing(name.wire()).flatten() {
                let allows = rule.action == RuleAction::Allow;
                let verdict = RuleVerdict {
                    origin: RuleOrigin::Configured(rule),
                    strength: RuleStrength::Own {
                        names: Specificity::Name(rule.name.as_wire().len()),
                        narrowness: Audience::All.narrowness(),
                        allows,
                    },
                    response: directive.response,
                    types: TypeMatch::All,
                };
                found.add(verdict, true);
                found.lifts_offline_time |= allows && !directive.clients.is_empty();
            }
        }
        self.for_each_list(|used| {
            let rules = used.list.rules.load();
            let mut strongest = None;
            rules.find_name(name, used.directive.match_subdomains, &mut |rule| {
                if used.is_allowlist || !rules.holds_back(rule.id) {
                    self.add_listed(&mut found, &mut strongest, used, rule);
                }
            });
            found.add_marked_line(strongest, used);
        });
        self.index.rules.find(name, &mut |rule| {
            self.add_runtime(&mut found, rule, TypeMatch::All);
        });
        found
    }

    /// Returns whether any of the client's lists has a rule for an address, which is rare.
    #[inline]
    pub(super) fn has_address_rules(&self) -> bool {
        let mut has_rules = false;
        self.for_each_list(|used| has_rules |= used.list.has_addresses());
        has_rules
    }

    /// Finds the rules for an address in canonical form.
    #[inline]
    pub(super) fn check_address(&self, address: IpAddr) -> StrongestRules<'a> {
        let mut found = StrongestRules::default();
        self.for_each_list(|used| {
            if used.list.has_addresses() {
                let mut strongest = None;
                used.list.rules.load().find_address(address, &mut |rule| {
                    self.add_listed(&mut found, &mut strongest, used, rule);
                });
                found.add_marked_line(strongest, used);
            }
        });
        found
    }

    fn add_runtime(&self, found: &mut StrongestRules<'a>, rule: &'a Rule, types: TypeMatch) {
        let allows = rule.action == RuleAction::Allow;
        let is_narrow = rule.audience != Audience::All;
        let group = &self.group.settings.name;
        if !rule.audience.includes(self.client.as_ref(), group, allows) {
            return;
        }
        if self.is_exempt && !is_narrow {
            return;
        }
        let Some(directive) = self.main_directive() else {
            return;
        };

        let names = match &rule.names {
            NamePattern::Subdomains(name) | NamePattern::Exact(name) => {
                Specificity::Name(name.as_wire().len())
            }
            NamePattern::Service(_) => Specificity::Service,
            NamePattern::Regex(_) => Specificity::Regex,
        };
        let verdict = RuleVerdict {
            origin: RuleOrigin::Runtime(rule),
            strength: RuleStrength::Own {
                names,
                narrowness: rule.audience.narrowness(),
                allows,
            },
            response: directive.response,
            types,
        };
        found.add(verdict, names != Specificity::Service);
        if !allows && rule.is_always {
            verdict.offer_to(&mut found.marked_rule);
        }
        found.lifts_offline_time |= allows && is_narrow && rule.is_always;
    }

    /// Considers a line of a list. If the list is marked, its `strongest` line so far is kept too.
    fn add_listed(
        &self,
        found: &mut StrongestRules<'a>,
        strongest: &mut Option<RuleVerdict<'a>>,
        used: UsedList<'a>,
        rule: RuleMatch,
    ) {
        // The publisher of a block list must not be able to cancel what the user allows or has marked.
        let mut is_cancelled = false;
        self.for_each_list(|other| {
            if other.is_allowlist == used.is_allowlist && other.list.cancels(rule.id) {
                is_cancelled |=
                    !used.is_always || other.is_trusted() || std::ptr::eq(other.list, used.list);
            }
        });
        if !is_cancelled {
            let verdict = RuleVerdict {
                origin: RuleOrigin::List(used.list, rule.id),
                strength: if used.is_allowlist {
                    RuleStrength::Allowlist
                } else {
                    RuleStrength::Blocklist(rule.rank)
                },
                response: used.directive.response,
                types: rule.types,
            };
            found.add(verdict, used.is_trusted());
            found.is_on_allowlist |= used.is_allowlist && rule.types != TypeMatch::Excluded;
            if used.is_always {
                verdict.offer_to(strongest);
            }
        }
    }
}

impl UsedList<'_> {
    /// Returns whether its exceptions can lift any other list that is marked `always`.
    fn is_trusted(&self) -> bool {
        self.is_allowlist && self.is_chosen || matches!(self.list.location, ListLocation::File(_))
    }
}

impl<'a> StrongestRules<'a> {
    /// Returns the rule that blocks, if one wins. During a pause, only a marked one can.
    #[inline]
    pub fn blocking(&self, is_paused: bool) -> Option<RuleVerdict<'a>> {
        let strongest = self.block?;
        let allow = self.allow.map(|allow| allow.strength);
        let candidates = [
            ((!is_paused).then_some(strongest), allow),
            (self.marked_rule, allow),
            (self.marked_line, self.allow_against(self)),
        ];
        let mut block = candidates
            .into_iter()
            .find_map(|(block, allow)| block.filter(|block| Some(block.strength) > allow))?;
        // NXDOMAIN says that the name has no records of any type (RFC 8020 §2).
        let spares_types = block.types != TypeMatch::All || self.allows_other_types;
        if spares_types && block.response == BlockResponseKind::NxDomain {
            block.response = BlockResponseKind::NoData;
        }
        Some(block)
    }

    /// Returns whether these rules for a queried name allow an answer in which `other` finds a block.
    pub(super) fn lifts(&self, other: &Self) -> bool {
        let is_marked = other.blocking(true).is_some();
        self.allowing().is_some() && (!is_marked || self.allow_against(other).is_some())
    }

    /// Returns the strength with which these rules can lift the marked line of `other`.
    fn allow_against(&self, other: &Self) -> Option<RuleStrength> {
        let is_lifted = self.is_on_allowlist && !other.is_protected;
        self.chosen_allow
            .max(is_lifted.then_some(RuleStrength::Allowlist))
    }

    /// Returns the winning rule if it allows.
    #[inline]
    pub fn allowing(&self) -> Option<RuleVerdict<'a>> {
        let allow = self.allow?;
        if self.blocking(false).is_some() {
            return None;
        }
        Some(allow)
    }

    /// Returns the strongest rule that blocks, even if it does not win.
    pub fn strongest_block(&self) -> Option<RuleVerdict<'a>> {
        self.block
    }

    /// Considers a rule. If it allows and `is_chosen` by a person, it can lift a marked list.
    fn add(&mut self, rule: RuleVerdict<'a>, is_chosen: bool) {
        if !rule.allows() {
            rule.offer_to(&mut self.block);
        } else if rule.types == TypeMatch::Excluded {
            self.allows_other_types = true;
        } else {
            rule.offer_to(&mut self.allow);
            self.chosen_allow = self.chosen_allow.max(is_chosen.then_some(rule.strength));
        }
    }

    /// Considers the strongest line of a marked list, unless that is an exception.
    #[inline]
    fn add_marked_line(&mut self, strongest: Option<RuleVerdict<'a>>, list: UsedList<'_>) {
        if let Some(line) = strongest.filter(|line| !line.allows()) {
            line.offer_to(&mut self.marked_line);
            self.is_protected |= list.is_chosen;
        }
    }
}

impl RuleVerdict<'_> {
    /// Replaces `best` if this rule applies to the record type and is stronger.
    fn offer_to(self, best: &mut Option<Self>) {
        if self.types != TypeMatch::Excluded
            && best.is_none_or(|best| best.strength < self.strength)
        {
            *best = Some(self);
        }
    }

    fn allows(&self) -> bool {
        match self.strength {
            RuleStrength::Blocklist(rank) => rank.is_exception(),
            RuleStrength::Allowlist => true,
            RuleStrength::Own { allows, .. } => allows,
        }
    }

    /// Returns the response to a query that the rule blocks.
    pub fn response(&self) -> BlockResponseKind {
        self.response
    }
}
