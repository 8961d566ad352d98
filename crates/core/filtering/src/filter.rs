//! The `blocklist` directives of one server block, and the decisions that they make together with
//! the household's settings.
//!
//! Nothing here locks or allocates, unless a name is blocked or matches a regular expression.

mod answer;
mod records;
mod verdict;

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::{ClientIdentity, ClientPattern};
use portolan_corefile::position::{Located, SourcePosition};
use portolan_household::offline::OfflineState;
use portolan_household::pause::Pause;
use portolan_household::rule::RuleAction;
use portolan_household::{Audience, ListLocation};
use portolan_proto::{Name, SuffixMap};
use portolan_server::BlockResponseKind;

pub use self::answer::AnswerFinding;
pub use self::verdict::{RuleOrigin, RuleVerdict, StrongestRules};
use crate::index::{ClientSelection, HouseholdIndex, IndexedGroup};
use crate::list::SharedList;
use crate::safe_search;
use crate::subject::CheckedName;

/// The `blocklist` directives of a server block, in file order.
#[derive(Debug)]
pub struct BlockFilter {
    directives: Vec<FilterDirective>,
    selection: ClientSelection,
}

/// The settings of a `blocklist` directive that decide about queries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FilterSettings {
    /// The lists whose rules block.
    pub blocklists: Vec<Located<ListLocation>>,
    /// The lists whose rules all allow.
    pub allowlists: Vec<Located<ListLocation>>,
    /// The domains that are never blocked.
    pub allow: Vec<Located<Name>>,
    /// The domains that are always blocked.
    pub deny: Vec<Located<Name>>,
    /// The clients to which the directive applies; empty for all.
    pub clients: Vec<ClientPattern>,
    /// The clients to which the directive does not apply.
    pub except_clients: Vec<ClientPattern>,
    /// Whether bare names and hosts lines include their subdomains.
    pub match_subdomains: bool,
    /// The response to a blocked query.
    pub response: BlockResponseKind,
    /// The domains that may have private addresses, or `None` if all may.
    pub rebind_protection: Option<Vec<Name>>,
}

/// One directive with its lists.
#[derive(Debug)]
pub struct FilterDirective {
    /// The place of the directive in the configuration.
    pub position: SourcePosition,
    pub(crate) response: BlockResponseKind,
    blocklists: Vec<Arc<SharedList>>,
    allowlists: Vec<Arc<SharedList>>,
    names: SuffixMap<Vec<ConfiguredRule>>,
    clients: Vec<ClientPattern>,
    except_clients: Vec<ClientPattern>,
    match_subdomains: bool,
    /// The domains that may have private addresses, or `None` if all may.
    rebind_exemptions: Option<SuffixMap<()>>,
}

/// A list as it applies to a client.
#[derive(Clone, Copy)]
struct UsedList<'a> {
    list: &'a SharedList,
    is_allowlist: bool,
    /// Whether it also blocks during a pause.
    is_always: bool,
    /// Whether it was given to the client or its group by name, and not to the whole house.
    is_chosen: bool,
    /// The directive that decides how the list matches and blocks.
    directive: &'a FilterDirective,
}

/// A name in an `allow` or `deny` property.
#[derive(Debug)]
pub struct ConfiguredRule {
    /// The name, with its place in the configuration.
    pub name: Located<Name>,
    action: RuleAction,
}

/// The directives and settings that apply to one client at one moment.
pub struct ClientFilter<'a> {
    filter: &'a BlockFilter,
    index: &'a HouseholdIndex,
    /// The client, or `None` if nothing depends on it.
    pub client: Option<ClientIdentity>,
    /// The client's group.
    pub group: &'a IndexedGroup,
    /// Whether the client is offline, by itself or with its group.
    pub state: OfflineState,
    /// The pause that lifts unmarked lists and rules. Of several, it is the one that ends last.
    pub pause: Option<&'a Pause>,
    /// The time until the pause ends, the state changes, or a rule starts or ends.
    pub unchanged_for: Option<Duration>,
    /// One bit for each directive that applies.
    applying: u64,
    /// Whether no directive applies, and `except_clients` is the reason for at least one.
    pub is_exempt: bool,
    /// Whether the client's name or MAC address matters and is not known for certain yet.
    pub is_pending: bool,
}

/// The decision about a query, before any answer is known.
pub enum QueryDecision<'a> {
    /// The client is offline.
    Offline,
    /// This rule blocks the name.
    Blocked(RuleVerdict<'a>),
    /// The name is answered with this alias.
    SafeSearch(Name),
    /// The query is forwarded.
    Pass,
}

impl BlockFilter {
    /// Creates the filter for at most 64 directives.
    pub fn new(directives: Vec<FilterDirective>) -> Self {
        let patterns = directives
            .iter()
            .flat_map(|directive| directive.clients.iter().chain(&directive.except_clients));
        Self {
            selection: ClientSelection::of(patterns),
            directives,
        }
    }

    /// Iterates over the lists of all directives, each with its effect.
    pub fn lists(&self) -> impl Iterator<Item = (&SharedList, RuleAction)> {
        self.directives.iter().flat_map(|directive| {
            let blocking = directive
                .blocklists
                .iter()
                .map(|list| (&**list, RuleAction::Deny));
            let allowing = directive
                .allowlists
                .iter()
                .map(|list| (&**list, RuleAction::Allow));
            blocking.chain(allowing)
        })
    }

    /// Iterates over the names in all `allow` and `deny` properties.
    pub fn configured_names(&self) -> impl Iterator<Item = &Name> {
        self.directives
            .iter()
            .flat_map(|directive| directive.names.values())
            .flatten()
            .map(|rule| &rule.name.value)
    }

    /// Returns whether a bare name in a list matches its subdomains for every client.
    pub fn matches_subdomains(&self) -> bool {
        self.directives
            .iter()
            .all(|directive| directive.match_subdomains)
    }

    /// Selects what applies to a client. `identify` and `clock` are called only if they matter.
    #[inline]
    pub fn for_client<'a>(
        &'a self,
        index: &'a HouseholdIndex,
        identify: impl FnOnce() -> ClientIdentity,
        clock: impl FnOnce() -> Instant,
    ) -> ClientFilter<'a> {
        let selection = self.selection.max(index.selection);
        let client = (selection != ClientSelection::Nothing).then(identify);
        let mut applying = u64::MAX;
        let mut is_excepted = false;
        if let Some(client) = &client {
            applying = 0;
            for (bit, directive) in (0..u64::BITS).zip(&self.directives) {
                let selected = &directive.clients;
                let excepted = &directive.except_clients;
                if !selected.is_empty() && !selected.iter().any(|it| it.matches(client)) {
                    continue;
                }
                if excepted.iter().any(|it| it.matches_trusted(client)) {
                    is_excepted = true;
                } else {
                    applying |= 1 << bit;
                }
            }
        }
        // An IPv6 address is selected by the IPv4 address of its device, which is looked up too.
        let needs_lookup =
            |it: &ClientIdentity| selection == ClientSelection::Lookup || it.address.is_ipv6();
        let mut filter = ClientFilter {
            filter: self,
            index,
            group: index.group_of(client.as_ref()),
            state: OfflineState::default(),
            pause: None,
            unchanged_for: None,
            applying,
            is_exempt: is_excepted && applying == 0,
            is_pending: client
                .as_ref()
                .is_some_and(|it| it.is_pending && needs_lookup(it)),
            client,
        };
        if index.is_timed {
            filter.set_time(clock());
        }
        filter
    }
}

impl ClientFilter<'_> {
    /// Returns the client if the decision depends on a lookup that has not finished.
    #[inline]
    pub(crate) fn pending_client(&self) -> Option<&ClientIdentity> {
        if self.is_pending {
            self.client.as_ref()
        } else {
            None
        }
    }
}

impl FilterDirective {
    /// Indexes a directive's settings. `list` returns the list at a location.
    pub fn new(
        settings: &FilterSettings,
        position: &SourcePosition,
        mut list: impl FnMut(&Located<ListLocation>) -> Arc<SharedList>,
    ) -> Self {
        let mut names = SuffixMap::default();
        for (action, written) in [
            (RuleAction::Allow, &settings.allow),
            (RuleAction::Deny, &settings.deny),
        ] {
            for name in written.iter().cloned() {
                let same_name = names.get_or_insert_with(&name, || Vec::with_capacity(1));
                same_name.push(ConfiguredRule { name, action });
            }
        }
        let mut lists =
            |locations: &[Located<ListLocation>]| locations.iter().map(&mut list).collect();
        Self {
            position: position.clone(),
            response: settings.response,
            blocklists: lists(&settings.blocklists),
            allowlists: lists(&settings.allowlists),
            names,
            clients: settings.clients.clone(),
            except_clients: settings.except_clients.clone(),
            match_subdomains: settings.match_subdomains,
            rebind_exemptions: settings.rebind_protection.as_ref().map(|domains| {
                let mut exemptions = SuffixMap::default();
                for domain in domains {
                    exemptions.get_or_insert_with(domain, || ());
                }
                exemptions
            }),
        }
    }
}

impl<'a> ClientFilter<'a> {
    /// Decides about a query. Offline time comes first, then rules and lists, and then safe search.
    #[inline]
    pub fn decide(&self, name: &CheckedName<'_>, rules: &StrongestRules<'a>) -> QueryDecision<'a> {
        // The answer for a canary name tells a device for hours that it may bypass this server.
        let is_paused = self.pause.is_some() && !name.is_canary();
        if self.state.is_offline && !rules.lifts_offline_time {
            QueryDecision::Offline
        } else if let Some(rule) = rules.blocking(is_paused) {
            QueryDecision::Blocked(rule)
        } else if self.group.settings.safe_search
            && let Some(alias) = safe_search::alias(name)
        {
            QueryDecision::SafeSearch(alias)
        } else {
            QueryDecision::Pass
        }
    }

    /// Returns whether one of the client's block lists is being loaded for the first time.
    #[inline]
    pub(crate) fn is_loading(&self) -> bool {
        let mut is_loading = false;
        self.for_each_list(|used| is_loading |= !used.is_allowlist && used.list.is_loading());
        is_loading || self.catalog().is_some_and(SharedList::is_loading)
    }

    /// Returns the catalog of services if a rule for a service may apply.
    #[inline]
    fn catalog(&self) -> Option<&'a SharedList> {
        if !self.group.has_services {
            return None;
        }
        Some(&self.index.catalog.as_ref()?.list)
    }

    /// Returns a value that is equal for the clients whose group and directives treat them alike.
    pub fn treatment(&self) -> impl Ord + use<> {
        let is_server = self
            .client
            .is_some_and(|client| self.index.is_unnamed_server(&client));
        (
            self.group.settings.name,
            self.applying,
            self.is_exempt,
            is_server,
        )
    }

    /// Returns the client if it has an offline time of its own, and otherwise its group.
    pub fn offline_audience(&self) -> Audience {
        let own = self.index.household.exceptions().iter().find(|exception| {
            exception.is_offline() && self.client.is_some_and(|client| exception.selects(&client))
        });
        own.map_or(Audience::Group(self.group.settings.name), |own| {
            own.audience()
        })
    }

    /// Returns the directive whose properties apply to the settings: the client's first, or else
    /// the block's first.
    #[inline]
    pub(crate) fn main_directive(&self) -> Option<&'a FilterDirective> {
        self.directives()
            .next()
            .or_else(|| self.filter.directives.first())
    }

    /// Applies the pauses and offline times that are in effect at `now`.
    #[inline]
    pub fn set_time(&mut self, now: Instant) {
        let client = self.client.as_ref();
        let group = &self.group.settings.name;
        self.pause = self
            .index
            .household
            .pauses()
            .iter()
            .map(|pause| &pause.value)
            .filter(|pause| now < pause.until && pause.audience.includes(client, group, true))
            .max_by_key(|pause| pause.until);
        self.state = self.index.state_in(self.group, client, now);
        // A TTL of 0 would keep nothing in any cache during the last second of a pause.
        let resumes = self.pause.map(|pause| pause.until + Duration::from_secs(1));
        let change = [resumes, self.state.until, self.group.rules_change]
            .into_iter()
            .flatten()
            .min();
        self.unchanged_for = change.map(|change| change.saturating_duration_since(now));
    }

    /// Calls `visit` for each list that applies: those of the directives, then those of the
    /// settings.
    #[inline]
    fn for_each_list(&self, mut visit: impl FnMut(UsedList<'a>)) {
        if !self.group.settings.filtering {
            return;
        }
        let mut visit =
            |list: &'a Arc<SharedList>, is_allowlist, is_always, is_chosen, directive| {
                visit(UsedList {
                    list,
                    is_allowlist,
                    is_always,
                    is_chosen,
                    directive,
                });
            };
        for directive in self.directives() {
            for (lists, is_allowlist) in [
                (&directive.blocklists, false),
                (&directive.allowlists, true),
            ] {
                lists.iter().for_each(|list| {
                    visit(
                        list,
                        is_allowlist,
                        false,
                        !directive.clients.is_empty(),
                        directive,
                    );
                });
            }
        }
        for added in self
            .group
            .lists
            .iter()
            .filter(|it| it.is_chosen || !self.is_exempt)
        {
            if let Some(directive) = self.main_directive() {
                visit(
                    &added.list,
                    added.is_allowlist,
                    added.is_always,
                    added.is_chosen,
                    directive,
                );
            }
        }
    }

    #[inline]
    fn directives(&self) -> impl Iterator<Item = &'a FilterDirective> + use<'a> {
        let applying = self.applying;
        (0..u64::BITS)
            .zip(&self.filter.directives)
            .filter_map(move |(bit, directive)| (applying >> bit & 1 == 1).then_some(directive))
    }
}
