//! Chooses the names with which a change is tried: those of the changed setting, and those of each
//! other setting that overlaps it.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::HashSet;
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::list::SharedList;
use portolan_filtering::rule::TypeMatch;
use portolan_filtering::rule_set::RuleSet;
use portolan_filtering::subject::CheckedName;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::service::{COMMON_SERVICES, ServiceId};
use portolan_household::{Audience, Stored};
use portolan_proto::{Name, Rtype};

use super::{Budget, Intent, Trial};

/// A test whether the changed setting matches a name.
type Scope<'a> = Box<dyn Fn(&Name) -> bool + 'a>;

struct NameChoice<'a> {
    names: Vec<Name>,
    is_partial: bool,
    scope: Scope<'a>,
    budget: &'a mut Budget,
}

const MAX_NAMES: usize = 600;

/// The number of names that stand for those of a list which nothing else matches.
const NAMES_PER_LIST: usize = 3;

/// The number of rules for all clients that stand for the others when a client changes.
const GENERAL_RULES: usize = 32;

/// The work of testing whether a name is in the scope.
const SCOPE_WORK: usize = 3;

/// The work of compiling a regular expression to find its example.
const REGEX_WORK: usize = 3_000;

/// Returns a name that stands for the Internet. It is never sent to an upstream.
pub(crate) fn ordinary_name() -> Name {
    "any-site.com".parse().unwrap_or_else(|_| Name::root())
}

/// Returns the first name with which a pattern is tried.
pub(crate) fn example_name(pattern: &NamePattern, index: &HouseholdIndex) -> Option<Name> {
    let catalog = index.catalog_rules();
    let mut choice = NameChoice {
        names: Vec::new(),
        is_partial: false,
        scope: scope_of(pattern, &catalog),
        budget: &mut Budget(super::MAX_WORK),
    };
    choice.add_pattern(pattern, &catalog);
    choice.names.into_iter().next()
}

/// Returns the names to try, those of the changed setting first, and whether a limit has left some out.
pub(super) fn choose(trial: &mut Trial<'_>, intent: &Intent) -> (Vec<Name>, bool) {
    if intent.is_only_for_now() {
        return (vec![ordinary_name()], false);
    }
    let before = trial.before;
    let after = trial.after;
    let filters: BTreeMap<_, _> = trial
        .classes
        .iter()
        .filter_map(|class| class[0].filter.as_ref())
        .map(|filter| (Arc::as_ptr(filter), filter))
        .collect();
    // The catalog stops when the last rule for a service is removed.
    let catalog = if after.catalog.is_some() {
        after.catalog_rules()
    } else {
        before.catalog_rules()
    };
    let mut choice = NameChoice {
        names: Vec::new(),
        is_partial: false,
        scope: Box::new(|_| true),
        budget: &mut trial.budget,
    };
    let mut own_list = None;
    let action = match intent {
        Intent::Rule(rule) | Intent::Removal(rule) => {
            choice.scope = scope_of(&rule.names, &catalog);
            choice.add_pattern(&rule.names, &catalog);
            if matches!(intent, Intent::Removal(_)) {
                return (choice.names, choice.is_partial);
            }
            Some(rule.action)
        }
        Intent::List(list, _) => {
            let rules = after
                .running_lists()
                .map(|running| &running.list)
                .find(|running| running.location == list.location())
                .map(|list| list.rules.load_full())
                .unwrap_or_default();
            let has_subdomains = filters.values().all(|filter| filter.matches_subdomains());
            let listed = Arc::clone(own_list.insert(rules));
            choice.scope =
                Box::new(move |name| is_listed(&listed, name, list.is_allowlist, has_subdomains));
            Some(list.action())
        }
        _ => {
            let names = [ordinary_name()]
                .into_iter()
                .chain("www.google.com".parse());
            choice.add(names, MAX_NAMES);
            None
        }
    };

    let lists = filters
        .values()
        .flat_map(|filter| filter.lists())
        .chain(added_lists(after));
    let opposite = opposite_lists(lists, action);
    let rules = match action {
        Some(action) => opposite_rules(after, action),
        None => rules_for_clients(before),
    };
    choice.is_partial |= !choice.budget.spend(after.household.rules().len() / 4);
    if let Some(own) = own_list {
        choice.is_partial |= own.samples.is_partial && action == Some(RuleAction::Allow);
        let named = rules.iter().filter_map(|rule| rule.names.name());
        let configured = filters
            .values()
            .flat_map(|filter| filter.configured_names());
        choice.add_list(&own, named.chain(configured), &opposite);
    }
    for filter in filters.values() {
        choice.add(
            filter.configured_names().flat_map(with_subdomain),
            MAX_NAMES,
        );
    }
    // No list wins against a rule for a name, so without a change there is nothing to find in one.
    let beats_lists = matches!(intent, Intent::Rule(rule) if rule.names.name().is_some())
        && std::ptr::eq(before, after);
    if !beats_lists {
        let is_blocklist = matches!(intent, Intent::List(own, _) if !own.is_allowlist);
        for list in &opposite {
            choice.is_partial |= list.samples.is_partial && is_blocklist;
            choice.add(list.samples.iter(), NAMES_PER_LIST);
        }
    }
    // A regular expression yields to a rule for a name or a service, so that needs no example of it.
    let beats_regexes = matches!(intent, Intent::Rule(rule) if rule.names.expression().is_none());
    for rule in rules
        .iter()
        .filter(|rule| !beats_regexes || rule.names.expression().is_none())
    {
        choice.add_pattern(&rule.names, &catalog);
    }
    choice.add_below_exact_rules(after);
    (choice.names, choice.is_partial)
}

impl NameChoice<'_> {
    /// Adds some names of a list, and those that are below the names of `rules` or in `other` lists.
    fn add_list<'n>(
        &mut self,
        list: &RuleSet,
        rules: impl Iterator<Item = &'n Name>,
        others: &[Arc<RuleSet>],
    ) {
        let samples: Vec<_> = list.samples.iter().collect();
        self.add(samples.iter().cloned(), NAMES_PER_LIST);
        let mut rules: HashSet<_> = rules.collect();
        self.budget.spend(rules.len() + samples.len() * SCOPE_WORK);
        let below = samples
            .iter()
            .filter(|name| name.ancestors().any(|above| rules.remove(&above)));
        self.add(below.cloned(), MAX_NAMES);
        for other in others {
            if self.budget.spend(samples.len()) {
                let shared = samples
                    .iter()
                    .filter(|name| is_listed(other, name, true, true));
                self.add(shared.cloned(), NAMES_PER_LIST);
            }
        }
    }

    fn add_pattern(&mut self, pattern: &NamePattern, catalog: &RuleSet) {
        match pattern {
            _ if self.names.len() == MAX_NAMES => self.is_partial = true,
            NamePattern::Exact(name) => self.add([name.clone()], 1),
            NamePattern::Subdomains(name) => self.add(with_subdomain(name), 2),
            NamePattern::Service(id) => {
                let mut names: Vec<_> = catalog
                    .services
                    .get(id)
                    .into_iter()
                    .flat_map(|service| service.samples.iter())
                    .collect();
                // The first name is the example that people see, so it should be one that they know.
                names.sort_by_key(|name| !name.labels().eq([id.as_str().as_bytes(), b"com"]));
                self.add(names, MAX_NAMES);
            }
            // Half of the budget is kept for the decisions.
            NamePattern::Regex(expression) if self.budget.0 > super::MAX_WORK / 2 => {
                self.budget.spend(REGEX_WORK);
                let parts = expression.syntax().ok().zip(expression.compile());
                self.add(parts.and_then(|(syntax, regex)| syntax.example(&regex)), 1);
            }
            NamePattern::Regex(_) => self.is_partial = true,
        }
    }

    /// Adds a name below each chosen name that has an exact rule. That rule hides what other settings
    /// do, so the name cannot stand for its subdomains.
    fn add_below_exact_rules(&mut self, index: &HouseholdIndex) {
        let chosen: HashSet<_> = self.names.iter().collect();
        let below: Vec<_> = index
            .household
            .rules()
            .iter()
            .filter_map(|rule| match &rule.names {
                NamePattern::Exact(name) if chosen.contains(name) => name.wildcard_child(),
                _ => None,
            })
            .collect();
        self.add(below, MAX_NAMES);
    }

    /// Adds the first `count` names that are in the scope.
    fn add(&mut self, names: impl IntoIterator<Item = Name>, mut count: usize) {
        for name in names {
            if self.names.len() == MAX_NAMES || !self.budget.spend(SCOPE_WORK) {
                self.is_partial = true;
                return;
            } else if (self.scope)(&name) && !self.names.contains(&name) {
                self.names.push(name);
                count -= 1;
                if count == 0 {
                    return;
                }
            }
        }
    }
}

/// Returns a name, and one below it, which an exact rule does not match.
fn with_subdomain(name: &Name) -> impl Iterator<Item = Name> + use<> {
    [name.clone()].into_iter().chain(name.wildcard_child())
}

fn scope_of<'a>(pattern: &'a NamePattern, catalog: &'a RuleSet) -> Scope<'a> {
    match pattern {
        NamePattern::Exact(own) => Box::new(move |name| name == own),
        NamePattern::Subdomains(own) => Box::new(|name| name.is_within(own)),
        NamePattern::Regex(expression) => {
            let regex = expression.compile();
            Box::new(move |name| {
                let name = CheckedName::new(name.as_wire(), Rtype::A);
                regex
                    .as_ref()
                    .is_some_and(|regex| regex.is_match(name.text()))
            })
        }
        NamePattern::Service(id) => Box::new(move |name| services_of(name, catalog).contains(&id)),
    }
}

fn services_of<'a>(name: &Name, catalog: &'a RuleSet) -> Vec<&'a ServiceId> {
    let mut services = Vec::new();
    catalog.find_name(
        &CheckedName::new(name.as_wire(), Rtype::A),
        false,
        &mut |rule| {
            if !catalog.holds_back(rule.id) {
                services.extend(catalog.services.owners(rule.id));
            }
        },
    );
    services
}

/// Returns the service of which `name` is a web site, and not merely one host such as a tracker. The
/// common services are recognized before the catalog has been downloaded.
pub(crate) fn service_of_site(name: &Name, catalog: &RuleSet) -> Option<ServiceId> {
    let site = match name.labels().next()? {
        b"www" | b"m" => name.parent()?,
        _ => name.clone(),
    };
    let of_parent = services_of(&site.parent()?, catalog);
    let listed = services_of(&site, catalog)
        .into_iter()
        .filter(|id| !of_parent.contains(id));
    let id = COMMON_SERVICES
        .iter()
        .map(|(id, _)| *id)
        .filter(|id| site.label_count() == 2 && site.labels().next() == Some(id.as_bytes()))
        .chain(listed.map(ServiceId::as_str))
        .next()?;
    id.parse().ok()
}

/// Returns whether a list by itself would decide about a name.
fn is_listed(list: &RuleSet, name: &Name, is_allowlist: bool, has_subdomains: bool) -> bool {
    let mut strongest = None;
    list.find_name(
        &CheckedName::new(name.as_wire(), Rtype::A),
        has_subdomains,
        &mut |rule| {
            let applies = rule.types != TypeMatch::Excluded && !list.cancels(rule.id);
            if applies && (is_allowlist || !list.holds_back(rule.id)) {
                strongest = strongest.max(Some(rule.rank));
            }
        },
    );
    strongest.is_some_and(|rank| is_allowlist || !rank.is_exception())
}

fn added_lists(index: &HouseholdIndex) -> impl Iterator<Item = (&SharedList, RuleAction)> {
    index
        .lists
        .iter()
        .filter_map(|added| Some((&*added.running.as_ref()?.list, added.settings.action())))
}

/// Returns the rules of the lists that are not empty and have another effect than `action`.
fn opposite_lists<'a>(
    lists: impl Iterator<Item = (&'a SharedList, RuleAction)>,
    action: Option<RuleAction>,
) -> Vec<Arc<RuleSet>> {
    lists
        .filter(|(_, own)| Some(*own) != action)
        .map(|(list, _)| list.rules.load_full())
        .filter(|rules| !rules.is_empty())
        .collect()
}

fn opposite_rules(index: &HouseholdIndex, action: RuleAction) -> Vec<&Arc<Stored<Rule>>> {
    index
        .household
        .rules()
        .iter()
        .filter(|rule| rule.action != action)
        .collect()
}

/// Returns the rules that a device may gain or lose with its name. Those for all clients go together.
fn rules_for_clients(index: &HouseholdIndex) -> Vec<&Arc<Stored<Rule>>> {
    let (general, mut narrow): (Vec<_>, Vec<_>) = index
        .household
        .rules()
        .iter()
        .partition(|rule| rule.audience == Audience::All);
    narrow.extend(
        general
            .into_iter()
            .filter(|rule| rule.action == RuleAction::Deny)
            .take(GENERAL_RULES),
    );
    narrow
}
