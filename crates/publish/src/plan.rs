//! What has to change in a zone so that others are told what sources want.
//!
//! [`plan`] is a function of wishes, the content of the zone and the settings: it has no
//! clock and does no I/O. It changes what is *ours*, an RRset whose mark names our owner,
//! and what is there no more than in name. Everything else stays, and the plan says why.
//!
//! A [`Change`] is all that happens to one name, so that another type is one step.

mod goal;
mod name;
mod networks;
mod reverse;
mod scope;
mod takeover;
mod zone_index;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use portolan_feed::DesiredRecord;
use portolan_feed::ProviderSpecific;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_zone::Zone;

use crate::ownership;
use crate::ownership::AdoptionRule;
use crate::ownership::OwnershipKey;
use crate::ownership::OwnershipNames;

pub(crate) use goal::NO_ZONE_REASONS;
pub(crate) use goal::OTHER_TYPE;
pub use goal::SubstituteTarget;
pub(crate) use goal::published_values;
pub use networks::AddressFilter;
pub use networks::AddressRange;
pub(crate) use reverse::add_pointers;
pub(crate) use reverse::keep_pointers;
pub(crate) use reverse::waiting_names;
pub use scope::DomainFilter;
pub use scope::NameScope;

use goal::ZoneGoals;
use name::NamePlanner;
use zone_index::ZoneIndex;

/// What is in a zone.
pub trait ZoneContent {
    /// The name that all others are below.
    fn apex(&self) -> &Name;

    /// All RRsets with their owners.
    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_>;

    /// Whether Cloudflare proxies an RRset.
    fn is_proxied(&self, _name: &Name, _rtype: Rtype) -> bool {
        false
    }

    /// Returns the provider-specific properties that a source has given to an RRset.
    fn provider_specific(&self, _name: &Name, _rtype: Rtype) -> Option<Arc<ProviderSpecific>> {
        None
    }

    /// Whether the provider takes care of a name.
    fn accepts(&self, _name: &Name) -> bool {
        true
    }
}

/// What is to change, and what is left alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZonePlan {
    /// The changes, by name.
    pub changes: Vec<NameChange>,
    /// The names that are left alone, or a part of them, and why.
    pub skipped: BTreeMap<Name, SkipReason>,
    /// Those of the kept names whose existing records a takeover would replace.
    pub claimable: BTreeSet<Name>,
    /// How many RRsets of the zone are ours.
    pub owned: usize,
    /// The names that have them.
    pub owned_names: Vec<Name>,
}

/// Everything that happens to one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameChange {
    /// The name.
    pub name: Name,
    /// Its RRsets that are ours, or become so; also those that stay as they are, which
    /// prove that the name is ours.
    pub parts: Vec<RrsetChange>,
    /// Marks of other programs that no RRset needs any more.
    pub retired: Vec<OwnershipProof>,
    /// The published types whose existing RRsets the change does not touch.
    pub untouched: Vec<Rtype>,
}

/// One RRset of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RrsetChange {
    /// Its type.
    pub rtype: Rtype,
    /// Where its mark belongs.
    pub ownership_name: Option<Name>,
    /// What is there.
    pub before: Option<RecordSet>,
    /// The mark that says that it is ours; none if there is none yet.
    pub proof: Option<OwnershipProof>,
    /// Whether that is our own mark, and not one that is taken over.
    pub is_owned: bool,
    /// What is to be there.
    pub after: Option<RecordSet>,
}

/// The values of a name and type.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RecordSet {
    /// TTL in seconds.
    pub ttl: u32,
    /// Whether Cloudflare proxies it.
    pub is_proxied: bool,
    /// The properties that a source gives it for a webhook.
    pub provider_specific: Option<Arc<ProviderSpecific>>,
    /// The values, in ascending order.
    pub data: Vec<Rdata>,
}

/// The TXT RRset of a mark, as it is in the zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnershipProof {
    /// Its name.
    pub name: Name,
    /// The data of its records; several where other texts stand beside the mark.
    pub texts: Vec<Box<[u8]>>,
    /// The one that is the mark.
    pub record: Box<[u8]>,
}

/// What happens to a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChangeOp {
    /// It comes into being.
    Create,
    /// It gets other values, or another mark.
    Update,
    /// It goes.
    Delete,
}

/// Why a name is left alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkipReason {
    /// In a word.
    pub state: NameState,
    /// In a sentence.
    pub why: String,
}

/// What becomes of a name that is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NameState {
    /// Others are told.
    Published,
    /// Somebody has made a record by hand.
    Manual,
    /// It belongs to another owner.
    Foreign,
    /// What is there, or wanted too, cannot stand beside it.
    Conflict,
    /// It is in no zone that is worked in.
    Outside,
    /// Its addresses are not for others.
    Private,
    /// It has no address yet, or a member that may want it is missing.
    Waiting,
    /// It would be deleted together with many others.
    Held,
    /// The server does not take it.
    Refused,
    /// The server changes what it is told.
    Unstable,
    /// Somebody else creates it again and again as ours.
    Contested,
}

/// What a publisher may do, and how.
#[derive(Clone, Debug)]
pub struct PlanSettings {
    /// Who we are in the zone.
    pub owner: String,
    /// Which changes are made.
    pub policy: SyncPolicy,
    /// Which names are published.
    pub scope: NameScope,
    /// Which types are.
    pub types: Vec<Rtype>,
    /// Which addresses are.
    pub networks: AddressFilter,
    /// What is published in the place of the others.
    pub target: Option<SubstituteTarget>,
    /// TTL of what has none, in seconds.
    pub ttl: u32,
    /// The least TTL.
    pub min_ttl: u32,
    /// The greatest TTL.
    pub max_ttl: u32,
    /// The names that are proxied unless a source says otherwise; `None` without a proxy.
    pub proxied: Option<Vec<DomainFilter>>,
    /// What says that a record is ours.
    pub ownership: OwnershipMode,
    /// Where marks are.
    pub ownership_names: OwnershipNames,
    /// Whether a zone may be an alias itself.
    pub has_apex_alias: bool,
    /// How much may be deleted at a time.
    pub max_delete: DeletionLimit,
    /// Whose records are taken over.
    pub adopt: Vec<AdoptionRule>,
    /// What marks that are taken over may be encrypted with.
    pub ownership_key: Option<OwnershipKey>,
    /// Whether the provider accepts provider-specific properties.
    pub has_provider_specific: bool,
    /// The names whose existing records the user has asked to take over.
    pub take_over: BTreeSet<Name>,
}

/// What says that a record is ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnershipMode {
    /// A TXT record.
    Txt,
    /// Its comment.
    Comment,
    /// Only the memory of this process.
    None,
}

/// Which changes are made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncPolicy {
    /// All.
    #[default]
    Sync,
    /// No name is deleted.
    UpsertOnly,
    /// What is there stays as it is.
    CreateOnly,
}

/// How much may be deleted at a time without being asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionLimit {
    /// So many percent of what is ours.
    Share(u8),
    /// So many RRsets.
    Count(usize),
}

/// So many RRsets may always be deleted.
const ALWAYS_DELETABLE: usize = 5;

/// What has to change in a zone.
pub fn plan<'w>(
    desired: impl IntoIterator<Item = &'w DesiredRecord>,
    zone: &dyn ZoneContent,
    settings: &PlanSettings,
) -> ZonePlan {
    let nodes = ZoneIndex::new(zone, settings);
    let planner = NamePlanner {
        nodes: &nodes,
        settings,
    };
    let mut plan = ZonePlan::default();
    let mut goals = ZoneGoals::merge(desired, zone, settings, |name, mut goal, unknown| {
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

// === impl Zone ===

impl ZoneContent for Zone {
    fn apex(&self) -> &Name {
        self.apex()
    }

    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_> {
        Box::new(self.rrsets())
    }
}

// === impl Plan ===

impl ZonePlan {
    /// Lists what was another program's and is not wanted: other hosts may share its owner.
    fn skip_adoptable(&mut self, nodes: &ZoneIndex<'_>, goals: &ZoneGoals<'_>) {
        for name in nodes.names() {
            if goals.contains(name) || self.skipped.contains_key(name) {
                continue;
            }
            if let Some(owner) = nodes.adoptable(name) {
                let why = format!(
                    "it belongs to the owner {owner}, and no source provides it. It is left \
                     unchanged, and is adopted when a source provides it"
                );
                let state = NameState::Foreign;
                self.skipped.insert(name.clone(), SkipReason { state, why });
            }
        }
    }

    /// Leaves out what the policy forbids.
    fn apply_policy(&mut self, settings: &PlanSettings) {
        self.changes.retain(|change| match settings.policy {
            SyncPolicy::Sync => true,
            SyncPolicy::UpsertOnly => change.op() != ChangeOp::Delete,
            SyncPolicy::CreateOnly => match change.op() {
                ChangeOp::Create => true,
                ChangeOp::Update => settings.take_over.contains(&change.name),
                ChangeOp::Delete => false,
            },
        });
    }

    /// Leaves out a change, and says why.
    pub(crate) fn skip_changes(
        &mut self,
        mut skip_reason: impl FnMut(&NameChange) -> Option<SkipReason>,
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

    /// Holds deletions back if they are many: somebody has to confirm them. Those of
    /// `confirmed` names go.
    pub fn hold_mass_deletion(&mut self, max: DeletionLimit, confirmed: &BTreeSet<Name>) {
        let is_open = |change: &&NameChange| {
            change.op() == ChangeOp::Delete && !confirmed.contains(&change.name)
        };
        let open = self.changes.iter().filter(is_open);
        let count: usize = open.map(|change| change.parts.len()).sum();
        let exceeds_limit = match max {
            DeletionLimit::Share(percent) => count * 100 > self.owned * usize::from(percent),
            DeletionLimit::Count(limit) => count > limit,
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
            is_open(&change).then(|| SkipReason {
                state: NameState::Held,
                why: why.clone(),
            })
        });
    }
}

// === impl Change ===

impl NameChange {
    /// What happens to the name.
    pub fn op(&self) -> ChangeOp {
        let exists = self.parts.iter().any(|part| part.before.is_some());
        let is_wanted = self.parts.iter().any(|part| part.after.is_some());
        match (exists, is_wanted) {
            (_, false) => ChangeOp::Delete,
            (false, true) => ChangeOp::Create,
            (true, true) => ChangeOp::Update,
        }
    }

    /// The values that the name gets, or loses if it gets none.
    pub fn values(&self) -> impl Iterator<Item = (Rtype, &RecordSet)> {
        let is_deletion = self.op() == ChangeOp::Delete;
        self.parts.iter().filter_map(move |part| {
            let set = match is_deletion {
                true => part.before.as_ref(),
                false => part.after.as_ref(),
            };
            Some((part.rtype, set?))
        })
    }
}

// === impl Part ===

impl RrsetChange {
    /// Whether nothing of it changes.
    pub fn is_unchanged(&self) -> bool {
        self.before == self.after && self.after.is_some() == self.is_owned
    }
}

// === impl Set ===

impl RecordSet {
    /// The values as people write them.
    pub(crate) fn texts(&self) -> Vec<String> {
        let text = |value: &Rdata| match value {
            Rdata::A(address) => address.to_string(),
            Rdata::Aaaa(address) => address.to_string(),
            Rdata::Cname(name) | Rdata::Ptr(name) => name.to_string(),
        };
        self.data.iter().map(text).collect()
    }

    /// An RRset of a zone; none of a type that is not published.
    fn from_rrset(set: RrsetRef<'_>, is_proxied: bool) -> Option<Self> {
        let rtype = set.rtype();
        let data = set.rdata().map(|rdata| {
            Some(match rtype {
                Rtype::A => Rdata::A(<[u8; 4]>::try_from(rdata).ok()?.into()),
                Rtype::AAAA => Rdata::Aaaa(<[u8; 16]>::try_from(rdata).ok()?.into()),
                Rtype::CNAME => Rdata::Cname(Name::from_wire(rdata).ok()?),
                Rtype::PTR => Rdata::Ptr(Name::from_wire(rdata).ok()?),
                _ => return None,
            })
        });
        let mut data: Vec<Rdata> = data.collect::<Option<_>>()?;
        data.sort();
        Some(Self {
            ttl: set.ttl(),
            is_proxied,
            provider_specific: None,
            data,
        })
    }
}

// === impl Proof ===

impl OwnershipProof {
    /// The mark in a TXT RRset, read by `owner`, with the owner that it names.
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

// === impl Op ===

impl fmt::Display for ChangeOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        })
    }
}

// === impl State ===

impl NameState {
    /// All of them.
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

impl fmt::Display for NameState {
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
