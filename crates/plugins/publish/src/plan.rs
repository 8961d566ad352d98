//! Computes the changes that bring an external zone in line with the desired records.
//!
//! [`plan`] is a pure function of the desired records, the zone's content and the settings: it has
//! no clock and does no I/O. It changes only RRsets that are *ours*, meaning that their ownership
//! record names our owner id, and RRsets that do not exist yet. Everything else is left alone, and
//! the plan gives the reason.
//!
//! A [`NameChange`] covers everything that happens to one name, so that a change of record type is
//! a single step.

mod goal;
mod name;
mod networks;
mod reverse;
mod scope;
mod takeover;
mod zone_index;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use goal::DesiredZoneNames;
pub use goal::SubstituteTarget;
pub(crate) use goal::{NO_ZONE_REASONS, OTHER_TYPE, published_values};
use name::NameChangePlanner;
pub use networks::{AddressFilter, AddressRange};
use portolan_proto::{Name, Rdata, RrsetRef, Rtype};
use portolan_table::{DesiredRecord, ProviderProperties};
use portolan_zone::Zone;
pub(crate) use reverse::{add_pointers, keep_pointers, waiting_names};
pub use scope::{DomainFilter, PublishNameScope};
use zone_index::ZoneOwnershipIndex;

use crate::ownership;
use crate::ownership::{OwnershipKey, OwnershipNameScheme, RecordAdoptionRule};

/// Read access to the records of a zone as a provider listed them.
pub trait ZoneContent {
    /// Returns the name of the zone apex.
    fn apex(&self) -> &Name;

    /// Returns all RRsets with their owner names.
    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_>;

    /// Returns whether Cloudflare proxies an RRset.
    fn is_proxied(&self, _name: &Name, _rtype: Rtype) -> bool {
        false
    }

    /// Returns the provider-specific properties that a record source has set on an RRset, or `None`
    /// if there are none.
    fn provider_specific(&self, _name: &Name, _rtype: Rtype) -> Option<Arc<ProviderProperties>> {
        None
    }

    /// Returns whether the provider's domain filter accepts `name`.
    fn accepts(&self, _name: &Name) -> bool {
        true
    }
}

/// The changes to make in one zone, and the names that are skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneChangePlan {
    /// The changes, sorted by name.
    pub changes: Vec<NameChange>,
    /// The names that the plan leaves unchanged in whole or in part, with the reason.
    pub skipped: BTreeMap<Name, NameSkipReason>,
    /// The skipped names that the user could publish by taking over their existing records.
    pub claimable: BTreeSet<Name>,
    /// The number of RRsets in the zone that this publisher owns.
    pub owned: usize,
    /// The names at which this publisher owns RRsets.
    pub owned_names: Vec<Name>,
}

/// All changes to the RRsets of one name, applied as a unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameChange {
    /// The name that changes.
    pub name: Name,
    /// The name's RRsets that we own or will own. This includes unchanged ones, which prove that we
    /// own the name.
    pub parts: Vec<RrsetChange>,
    /// Ownership records of other programs that no RRset needs any more.
    pub retired: Vec<OwnershipTxtRrset>,
    /// The published types whose existing RRsets the change does not touch.
    pub untouched: Vec<Rtype>,
}

/// The change to one RRset, as part of a `NameChange`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RrsetChange {
    /// The record type.
    pub rtype: Rtype,
    /// The name of the RRset's ownership record, if it can have one.
    pub ownership_name: Option<Name>,
    /// The current RRset, or `None` if it does not exist.
    pub before: Option<PublishedRrset>,
    /// The TXT ownership record that entitles this publisher to change the RRset, or `None` if
    /// there is none yet.
    pub proof: Option<OwnershipTxtRrset>,
    /// Whether `proof` is our own ownership record, rather than one that is being taken over.
    pub is_owned: bool,
    /// The desired RRset, or `None` to delete it.
    pub after: Option<PublishedRrset>,
}

/// The values, TTL and provider options of one published RRset.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishedRrset {
    /// TTL in seconds.
    pub ttl: u32,
    /// Whether Cloudflare proxies the RRset.
    pub is_proxied: bool,
    /// The provider-specific properties that a record source sets for an external-dns webhook, if
    /// any.
    pub provider_specific: Option<Arc<ProviderProperties>>,
    /// The RDATA of the RRset's records, in ascending order.
    pub data: Vec<Rdata>,
}

/// The TXT RRset that contains an ownership record, exactly as it is in the zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnershipTxtRrset {
    /// The name of the TXT RRset.
    pub name: Name,
    /// The data of all records in the RRset, including unrelated TXT records.
    pub texts: Vec<Box<[u8]>>,
    /// The data of the ownership record itself.
    pub record: Box<[u8]>,
}

/// The kind of change made to a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NameChangeKind {
    /// The name is created.
    Create,
    /// The name gets different values or a different ownership record.
    Update,
    /// The name is deleted.
    Delete,
}

/// The reason why a publisher leaves a name unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameSkipReason {
    /// The category of the reason for skipping the name.
    pub state: NamePublishStatusKind,
    /// A human-readable explanation of why the name is skipped.
    pub why: String,
}

/// The publishing state of a name: published, or the reason why it is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NamePublishStatusKind {
    /// The name is published.
    Published,
    /// The name has a manually created record.
    Manual,
    /// The name's records at the provider belong to another owner id.
    Foreign,
    /// The desired records cannot coexist with an existing or another desired record.
    Conflict,
    /// The name is outside the zones or the scope that the publisher manages.
    Outside,
    /// The name has only addresses that are not published, such as private ones.
    Private,
    /// The name has no address yet, or a source or cluster member that may want it is missing.
    Waiting,
    /// The name's deletion is part of a mass deletion that needs confirmation.
    Held,
    /// The DNS provider refuses the change to the name.
    Refused,
    /// The DNS provider accepts the change but stores different values.
    Unstable,
    /// Another publisher with the same owner id keeps recreating the name.
    Contested,
}

/// The settings that determine which changes a publisher plans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishPlanSettings {
    /// The owner id in our ownership records.
    pub owner: String,
    /// The kinds of changes that are allowed.
    pub policy: SyncPolicy,
    /// The names that may be published.
    pub scope: PublishNameScope,
    /// The record types that may be published.
    pub types: Vec<Rtype>,
    /// The addresses that may be published.
    pub networks: AddressFilter,
    /// The value to publish instead of addresses that `networks` excludes, or `None` to leave them
    /// out.
    pub target: Option<SubstituteTarget>,
    /// The TTL of desired records that specify none, in seconds.
    pub ttl: u32,
    /// The minimum TTL, in seconds.
    pub min_ttl: u32,
    /// The maximum TTL, in seconds.
    pub max_ttl: u32,
    /// The domains whose records Cloudflare proxies unless a record source overrides it; `None` if
    /// the provider has no proxy.
    pub proxied: Option<Vec<DomainFilter>>,
    /// The way in which the publisher records which RRsets it owns.
    pub ownership: RecordOwnershipMode,
    /// The naming scheme of ownership records.
    pub ownership_names: OwnershipNameScheme,
    /// Whether the provider allows a CNAME record at the zone apex.
    pub has_apex_alias: bool,
    /// The limit on how many RRsets one synchronization may delete without the user's confirmation.
    pub max_delete: RrsetDeletionLimit,
    /// The other programs and owner ids whose records are taken over.
    pub adopt: Vec<RecordAdoptionRule>,
    /// The key that decrypts external-dns ownership records during adoption, if one is configured.
    pub ownership_key: Option<OwnershipKey>,
    /// Whether the provider accepts provider-specific properties.
    pub has_provider_specific: bool,
    /// The names whose existing records the user has requested to take over.
    pub take_over: BTreeSet<Name>,
}

/// The way in which a publisher records which RRsets it owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordOwnershipMode {
    /// Ownership is recorded in a separate TXT record.
    Txt,
    /// Ownership is recorded in the record's comment field at the provider.
    Comment,
    /// Ownership is recorded only in the memory of this process.
    None,
}

/// The kinds of changes that a publisher may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Names are created, updated and deleted.
    #[default]
    Sync,
    /// No name is deleted.
    UpsertOnly,
    /// Names are created, but never updated or deleted.
    CreateOnly,
}

/// The limit on how many RRsets one synchronization of a zone may delete without the user's
/// confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RrsetDeletionLimit {
    /// At most this percentage of the RRsets that the publisher owns may be deleted.
    Share(u8),
    /// At most this number of RRsets may be deleted.
    Count(usize),
}

/// The number of RRsets that may always be deleted without confirmation.
const ALWAYS_DELETABLE: usize = 5;

/// Computes the changes that bring `zone` in line with the `desired` records.
pub fn plan<'w>(
    desired: impl IntoIterator<Item = &'w DesiredRecord>,
    zone: &dyn ZoneContent,
    settings: &PublishPlanSettings,
) -> ZoneChangePlan {
    let nodes = ZoneOwnershipIndex::new(zone, settings);
    let planner = NameChangePlanner {
        nodes: &nodes,
        settings,
    };
    let mut plan = ZoneChangePlan::default();
    let mut goals = DesiredZoneNames::merge(desired, zone, settings, |name, mut goal, unknown| {
        planner.keep_unknown(name, &mut goal, unknown);
        let verdict = planner.plan_wanted(name, &goal);
        plan.claimable
            .extend(verdict.is_claimable.then(|| name.clone()));
        plan.skipped
            .extend(verdict.skipped.map(|skipped| (name.clone(), skipped)));
        plan.changes.extend(verdict.change);
    });
    plan.skipped.append(&mut goals.skipped);
    plan.owned_names = nodes.owned().collect();
    plan.owned = plan.owned_names.len();
    plan.owned_names.sort_unstable();
    plan.owned_names.dedup();
    for name in &plan.owned_names {
        let is_left = goals.contains(name) || goals.untouched.contains(name);
        if !is_left && settings.scope.contains(name) && zone.accepts(name) {
            plan.changes.extend(planner.plan_unwanted(name));
        }
    }
    if !settings.adopt.is_empty() {
        plan.skip_adoptable(&nodes, &goals);
    }
    plan.changes
        .sort_unstable_by(|one, other| one.name.cmp(&other.name));
    plan.apply_policy(settings);
    plan
}

impl ZoneContent for Zone {
    fn apex(&self) -> &Name {
        self.apex()
    }

    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_> {
        Box::new(self.rrsets())
    }
}

impl ZoneChangePlan {
    /// Marks as skipped the names that could be adopted from another program but that no source
    /// wants. They are not deleted, because other hosts may share their owner id.
    fn skip_adoptable(&mut self, nodes: &ZoneOwnershipIndex<'_>, goals: &DesiredZoneNames<'_>) {
        for name in nodes.names() {
            if goals.contains(name) || self.skipped.contains_key(name) {
                continue;
            }
            if let Some(owner) = nodes.adoptable(name) {
                let why = format!(
                    "it belongs to the owner {owner}, and no source provides it. It is left \
                     unchanged, and is adopted when a source provides it"
                );
                let state = NamePublishStatusKind::Foreign;
                self.skipped
                    .insert(name.clone(), NameSkipReason { state, why });
            }
        }
    }

    /// Removes the planned changes that the sync policy (such as upsert-only) forbids.
    fn apply_policy(&mut self, settings: &PublishPlanSettings) {
        self.changes.retain(|change| match settings.policy {
            SyncPolicy::Sync => true,
            SyncPolicy::UpsertOnly => change.op() != NameChangeKind::Delete,
            SyncPolicy::CreateOnly => match change.op() {
                NameChangeKind::Create => true,
                NameChangeKind::Update => settings.take_over.contains(&change.name),
                NameChangeKind::Delete => false,
            },
        });
    }

    /// Moves each change for which `skip_reason` returns a reason to the skipped names.
    pub(crate) fn skip_changes(
        &mut self,
        mut skip_reason: impl FnMut(&NameChange) -> Option<NameSkipReason>,
    ) {
        let skipped = &mut self.skipped;
        self.changes.retain(|change| match skip_reason(change) {
            Some(why) => {
                skipped.insert(change.name.clone(), why);
                false
            }
            None => true,
        });
    }

    /// Puts off all updates and deletions, because the incomplete `source` may want the records as they
    /// are. Returns their names.
    pub(crate) fn keep_only_creations(&mut self, source: &str) -> BTreeSet<Name> {
        let mut put_off = BTreeSet::new();
        self.skip_changes(|change| {
            let verb = match change.op() {
                NameChangeKind::Create => return None,
                NameChangeKind::Update => "updated",
                NameChangeKind::Delete => "deleted",
            };
            put_off.insert(change.name.clone());
            Some(NameSkipReason {
                state: NamePublishStatusKind::Waiting,
                why: format!("no name is {verb} while the publisher waits for {source}"),
            })
        });
        put_off
    }

    /// Holds back all deletions for confirmation if they exceed `max`. Deletions of `confirmed`
    /// names always proceed.
    pub fn hold_mass_deletion(&mut self, max: RrsetDeletionLimit, confirmed: &BTreeSet<Name>) {
        let is_open = |change: &&NameChange| {
            change.op() == NameChangeKind::Delete && !confirmed.contains(&change.name)
        };
        let count: usize = self
            .changes
            .iter()
            .filter(is_open)
            .map(|change| change.parts.len())
            .sum();
        let exceeds_limit = match max {
            RrsetDeletionLimit::Share(percent) => count * 100 > self.owned * usize::from(percent),
            RrsetDeletionLimit::Count(limit) => count > limit,
        };
        if count <= ALWAYS_DELETABLE || !exceeds_limit {
            return;
        }
        let why = format!(
            "{count} of this publisher's {} RRsets would be deleted at once, which needs a \
             confirmation",
            self.owned
        );
        self.skip_changes(|change| {
            is_open(&change).then(|| NameSkipReason {
                state: NamePublishStatusKind::Held,
                why: why.clone(),
            })
        });
    }
}

impl NameChange {
    /// Returns whether the change creates, updates or deletes the name.
    pub fn op(&self) -> NameChangeKind {
        let exists = self.parts.iter().any(|part| part.before.is_some());
        let is_wanted = self.parts.iter().any(|part| part.after.is_some());
        match (exists, is_wanted) {
            (_, false) => NameChangeKind::Delete,
            (false, true) => NameChangeKind::Create,
            (true, true) => NameChangeKind::Update,
        }
    }

    /// Returns the name's new RRsets or, for a deletion, the RRsets that are deleted.
    pub fn values(&self) -> impl Iterator<Item = (Rtype, &PublishedRrset)> {
        let is_deletion = self.op() == NameChangeKind::Delete;
        self.parts.iter().filter_map(move |part| {
            let set = if is_deletion {
                part.before.as_ref()
            } else {
                part.after.as_ref()
            };
            Some((part.rtype, set?))
        })
    }
}

impl RrsetChange {
    /// Returns whether both the RRset and its ownership record stay as they are.
    pub fn is_unchanged(&self) -> bool {
        self.before == self.after && self.after.is_some() == self.is_owned
    }
}

impl PublishedRrset {
    /// Returns the values in presentation format.
    pub(crate) fn texts(&self) -> Vec<String> {
        let text = |value: &Rdata| match value {
            Rdata::A(address) => address.to_string(),
            Rdata::Aaaa(address) => address.to_string(),
            Rdata::Cname(name) | Rdata::Ptr(name) => name.to_string(),
        };
        self.data.iter().map(text).collect()
    }

    /// Converts an RRset of a zone. Returns `None` for a type that cannot be published or for
    /// invalid data.
    fn from_rrset(set: RrsetRef<'_>, is_proxied: bool) -> Option<Self> {
        let rtype = set.rtype();
        let mut data: Vec<Rdata> = set
            .rdata()
            .map(|rdata| {
                Some(match rtype {
                    Rtype::A => Rdata::A(<[u8; 4]>::try_from(rdata).ok()?.into()),
                    Rtype::AAAA => Rdata::Aaaa(<[u8; 16]>::try_from(rdata).ok()?.into()),
                    Rtype::CNAME => Rdata::Cname(Name::from_wire(rdata).ok()?),
                    Rtype::PTR => Rdata::Ptr(Name::from_wire(rdata).ok()?),
                    _ => return None,
                })
            })
            .collect::<Option<_>>()?;
        data.sort();
        Some(Self {
            ttl: set.ttl(),
            is_proxied,
            provider_specific: None,
            data,
        })
    }
}

impl OwnershipTxtRrset {
    /// Finds the first record in a TXT RRset from which `owner` extracts an owner id. Returns that
    /// id and a copy of the RRset as proof of ownership, or `None` if no record matches.
    fn find(
        name: &Name,
        set: RrsetRef<'_>,
        owner: impl Fn(&str) -> Option<String>,
    ) -> Option<(String, Self)> {
        let mut texts = set.rdata();
        let (owner, record) = texts.find_map(|rdata| {
            let text = ownership::txt_text(rdata)?;
            Some((owner(&text)?, rdata))
        })?;
        let proof = Self {
            name: name.clone(),
            texts: set.rdata().map(Box::from).collect(),
            record: record.into(),
        };
        Some((owner, proof))
    }
}

impl fmt::Display for NameChangeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        })
    }
}

impl NamePublishStatusKind {
    /// All publishing states of a name.
    pub const ALL: [Self; 11] = [
        Self::Published,
        Self::Manual,
        Self::Foreign,
        Self::Conflict,
        Self::Outside,
        Self::Private,
        Self::Waiting,
        Self::Held,
        Self::Refused,
        Self::Unstable,
        Self::Contested,
    ];
}

impl fmt::Display for NamePublishStatusKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Published => "published",
            Self::Manual => "manual",
            Self::Foreign => "foreign",
            Self::Conflict => "conflict",
            Self::Outside => "outside",
            Self::Private => "private",
            Self::Waiting => "waiting",
            Self::Held => "held",
            Self::Refused => "refused",
            Self::Unstable => "unstable",
            Self::Contested => "contested",
        })
    }
}

#[cfg(test)]
mod properties;
#[cfg(test)]
pub(crate) mod tests;
