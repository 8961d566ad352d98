//! The rules and pauses that are added at run time, and their form in the shared settings.
//!
//! | Key | Value |
//! |---|---|
//! | `block/rule/NAME`, `block/rule/NAME CLIENT` | `allow` or `deny` |
//! | `block/pause/`, `block/pause/CLIENT` | `pause`, with a lifetime |
//!
//! Other keys and values are ignored, because a member of a later release may have written them.

use std::time::Instant;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use portolan_clients::{ClientId, ClientIdentity, ClientPattern};
use portolan_proto::{Name, SuffixMap};
use portolan_runtime::clock::now;
use portolan_state::{ActiveSetting, SharedSettings};

use crate::status::{BlockingPause, RuleAction, RuntimeRule};

/// The shared settings, with an index of their rules and pauses for queries.
#[derive(Debug)]
pub(crate) struct OverrideStore {
    pub(crate) settings: SharedSettings,
    pub(crate) current: ArcSwap<RuntimeOverrides>,
    /// Held while `current` is replaced, so that an older state cannot replace a newer one.
    update: Mutex<()>,
}

/// An immutable state of the rules and pauses.
#[derive(Debug, Default)]
pub(crate) struct RuntimeOverrides {
    /// The rules, ordered by key.
    pub(crate) rules: Vec<OverrideRule>,
    /// The indexes in `rules` by name.
    by_name: SuffixMap<Vec<usize>>,
    pub(crate) pauses: Vec<OverridePause>,
    pub(crate) selection: ClientSelection,
}

/// The information about a client that is needed to match some patterns, in increasing order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClientSelection {
    #[default]
    Nothing,
    Address,
    /// The name or the MAC address, which are found in the background.
    Lookup,
}

#[derive(Debug)]
pub(crate) struct OverrideRule {
    pub(crate) rule: RuntimeRule,
    pub(crate) client: Option<ClientPattern>,
}

#[derive(Debug)]
pub(crate) struct OverridePause {
    pub(crate) client: Option<ClientPattern>,
    pub(crate) ends: Instant,
    author: String,
}

pub(crate) const PAUSE_VALUE: &str = "pause";

const RULE_PREFIX: &str = "block/rule/";

const PAUSE_PREFIX: &str = "block/pause/";

pub(crate) fn rule_key(name: &Name, client: Option<&ClientPattern>) -> String {
    match client {
        Some(client) => format!("{RULE_PREFIX}{name} {client}"),
        None => format!("{RULE_PREFIX}{name}"),
    }
}

pub(crate) fn pause_key(client: Option<&ClientPattern>) -> String {
    let client = client.map(ToString::to_string).unwrap_or_default();
    format!("{PAUSE_PREFIX}{client}")
}

impl OverrideStore {
    pub(crate) fn new(settings: SharedSettings) -> Self {
        Self {
            settings,
            current: ArcSwap::default(),
            update: Mutex::default(),
        }
    }

    /// Makes queries use the current settings.
    pub(crate) fn reload(&self) {
        let _update = self.update.lock();
        let snapshot = self.settings.snapshot();
        let overrides = RuntimeOverrides::new(snapshot.active(now()));
        self.current.store(overrides.into());
    }

    /// Follows the changes of other members, and drops the pauses that have ended. Never returns.
    pub(crate) async fn follow(&self) {
        let mut changes = self.settings.subscribe();
        loop {
            self.reload();
            let first_end = self.current.load().pauses.iter().map(|it| it.ends).min();
            match first_end {
                Some(end) => drop(tokio::time::timeout_at(end.into(), changes.changed()).await),
                None => drop(changes.changed().await),
            }
        }
    }
}

impl RuntimeOverrides {
    pub(crate) fn new<'a>(settings: impl Iterator<Item = ActiveSetting<'a>>) -> Self {
        let mut overrides = Self::default();
        for setting in settings {
            overrides.rules.extend(OverrideRule::parse(&setting));
            overrides.pauses.extend(OverridePause::parse(&setting));
        }
        for (index, entry) in overrides.rules.iter().enumerate() {
            let same_name = overrides
                .by_name
                .get_or_insert_with(&entry.rule.name, Vec::new);
            same_name.push(index);
        }
        let clients = overrides.rules.iter().map(|it| &it.client);
        let clients = clients.chain(overrides.pauses.iter().map(|it| &it.client));
        overrides.selection = ClientSelection::of(clients.flatten());
        overrides
    }

    /// Iterates over the rules for a name in wire form and a client.
    #[inline]
    pub(crate) fn rules_for(
        &self,
        name: &[u8],
        client: Option<&ClientIdentity>,
    ) -> impl Iterator<Item = &OverrideRule> {
        let indexes = self.by_name.enclosing(name).flatten();
        let rules = indexes.filter_map(|&index| self.rules.get(index));
        rules.filter(move |entry| {
            entry.client.as_ref().is_none_or(|pattern| {
                client.is_some_and(|client| match entry.rule.action {
                    RuleAction::Allow => pattern.matches_trusted(client),
                    RuleAction::Deny => pattern.matches(client),
                })
            })
        })
    }

    /// Returns the client's pause that ends last, if it has one that has not ended.
    #[inline]
    pub(crate) fn pause_for(&self, client: Option<&ClientIdentity>) -> Option<&OverridePause> {
        let selects =
            |pattern: &ClientPattern| client.is_some_and(|it| pattern.matches_trusted(it));
        self.pauses
            .iter()
            .filter(|pause| pause.client.as_ref().is_none_or(selects))
            .max_by_key(|pause| pause.ends)
            .filter(|pause| pause.ends > now())
    }
}

impl ClientSelection {
    pub(crate) fn of<'a>(patterns: impl Iterator<Item = &'a ClientPattern>) -> Self {
        let needs = patterns.map(|pattern| match pattern {
            ClientPattern::Id(ClientId::Network(_)) => Self::Address,
            ClientPattern::Id(ClientId::Mac(_)) | ClientPattern::Name(_) => Self::Lookup,
        });
        needs.max().unwrap_or_default()
    }
}

impl OverrideRule {
    fn parse(setting: &ActiveSetting<'_>) -> Option<Self> {
        let key = setting.key.strip_prefix(RULE_PREFIX)?;
        let (name, client) = match key.split_once(' ') {
            Some((name, client)) => (name, Some(client)),
            None => (key, None),
        };
        let mut actions = [RuleAction::Allow, RuleAction::Deny].into_iter();
        Some(Self {
            rule: RuntimeRule {
                action: actions.find(|action| action.as_str() == setting.value)?,
                name: Name::from_host(name).ok()?,
                client: client.map(str::to_owned),
                author: setting.author.to_owned(),
            },
            client: client.map(str::parse).transpose().ok()?,
        })
    }
}

impl OverridePause {
    fn parse(setting: &ActiveSetting<'_>) -> Option<Self> {
        let client = setting.key.strip_prefix(PAUSE_PREFIX)?;
        let client = Some(client).filter(|client| !client.is_empty());
        Some(Self {
            client: client.map(str::parse).transpose().ok()?,
            ends: setting.expires.filter(|_| setting.value == PAUSE_VALUE)?,
            author: setting.author.to_owned(),
        })
    }

    pub(crate) fn describe(&self, now: Instant) -> BlockingPause {
        BlockingPause {
            client: self.client.as_ref().map(ToString::to_string),
            remaining: self.ends.saturating_duration_since(now),
            author: self.author.clone(),
        }
    }
}
