//! The facts about why a query is blocked or not.

mod find;

use std::net::IpAddr;
use std::time::Duration;

use portolan_clients::ClientName;
use portolan_corefile::position::SourcePosition;
use portolan_filtering::load::ListLine;
use portolan_household::Audience;
use portolan_household::rule::Rule;
use portolan_proto::{Message, Name, Rtype};

pub(crate) use self::find::explain;

/// A traced query that reached `forward` or `cache`, or was blocked.
#[derive(Clone, Debug)]
pub(crate) struct BlockExplainQuery {
    /// The index of the server block in the active configuration, in file order.
    pub(crate) block: usize,
    /// The name after any rewriting.
    pub(crate) name: Name,
    /// The record type after any rewriting.
    pub(crate) qtype: Rtype,
    /// The client's address.
    pub(crate) client: IpAddr,
    /// Whether the trace was blocked. If so, and the name itself is not, the answer is taken from
    /// the cache or an upstream to find the alias or the address that is.
    pub(crate) is_blocked: bool,
    /// The answer, if an alias was followed into a forwarded zone, so that no single upstream has it.
    pub(crate) followed_answer: Option<Message>,
}

/// The effect of the `blocklist` directives on one query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BlockExplanation {
    /// A rule blocks the queried name.
    Blocked(MatchedRule),
    /// A rule blocks a CNAME target in the answer.
    BlockedAlias {
        /// The target.
        target: Name,
        /// The rule that blocks it.
        rule: MatchedRule,
    },
    /// A rule blocks an address in the answer.
    BlockedAddress {
        /// The address.
        address: IpAddr,
        /// The rule that blocks it.
        rule: MatchedRule,
    },
    /// The client is offline.
    Offline {
        /// The client itself or its group.
        audience: Audience,
        /// The time until it is online again, if that is planned.
        remaining: Option<Duration>,
    },
    /// The client's group has safe search, which replaces the name with an alias.
    SafeSearch { group: ClientName, target: Name },
    /// No rule matches, and the client's group is exempt from all lists.
    Unfiltered { group: ClientName },
    /// A rule allows the queried name.
    Allowed {
        /// The rule that allows it.
        rule: MatchedRule,
        /// The strongest rule that would otherwise block the name, if there is one.
        overridden: Option<MatchedRule>,
    },
    /// Blocking is paused for the client.
    Paused {
        /// The clients of the pause that ends last.
        audience: Audience,
        /// The time until that pause ends.
        remaining: Duration,
        /// The rule that would otherwise block the name, if there is one.
        overridden: Option<MatchedRule>,
    },
}

/// The rule that decides about a name or an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MatchedRule {
    /// A line of a block list or an allow list.
    List {
        /// The short name of the list, such as `ads.txt`.
        name: String,
        /// The line, or `None` if the text of the list is no longer available.
        line: Option<ListLine>,
    },
    /// An `allow` or `deny` property in the configuration.
    Configured {
        /// The name in the property, which may be a parent of the queried one.
        name: Name,
        /// The position of the name.
        position: SourcePosition,
    },
    /// A rule that was added at run time.
    Runtime(Rule),
    /// `rebind_protection` rejects a private address. Allow rules and pauses do not lift this.
    RebindProtection {
        /// The position of the directive.
        position: SourcePosition,
    },
    /// The upstream blocks the name with `0.0.0.0` or `::`, which `rebind_protection` turns into
    /// an ordinary block. Allow rules and pauses do not lift this.
    FilteringUpstream,
}
