//! An index of a zone's RRsets, and the lookup of their owners.

use std::hash::{BuildHasher as _, RandomState};

use portolan_proto::{Name, RrsetRef, Rtype};

use super::{
    NamePublishStatusKind, NameSkipReason, OwnershipTxtRrset, PublishPlanSettings, PublishedRrset,
    ZoneContent,
};
use crate::ownership;

/// An index over the RRsets of a listed zone that also determines who owns each.
pub(super) struct ZoneOwnershipIndex<'z> {
    apex: &'z Name,
    zone: &'z dyn ZoneContent,
    sets: Vec<(Name, RrsetRef<'z>)>,
    /// The hash of each RRset's name with its index in `sets`, sorted. Hashes compare faster than
    /// names.
    index: Vec<(u64, usize)>,
    hasher: RandomState,
    /// Whether the zone contains any delegation or DNAME record.
    has_cuts: bool,
    settings: &'z PublishPlanSettings,
}

/// The owner of an RRset. An RRset that does not exist can still have an ownership record.
#[derive(Clone, Debug)]
pub(super) enum RrsetOwner {
    /// There is no ownership record.
    Unowned,
    /// This publisher owns the RRset.
    Us(OwnershipTxtRrset),
    /// The RRset belongs to another program whose records we are configured to adopt; holds its
    /// owner id and ownership records. One such record may cover all types of the name.
    Adoptable(String, Vec<OwnershipTxtRrset>),
    /// The user has requested a takeover, which deletes these ownership records of other owners.
    Claimed(Vec<OwnershipTxtRrset>),
    /// The RRset cannot become ours, for this reason.
    Other(NameSkipReason),
}

/// An ownership record of another program, such as external-dns, that the `adopt` setting lists.
pub(super) struct ForeignOwnershipRecord {
    owner: String,
    pub(super) proof: OwnershipTxtRrset,
    /// Whether the `adopt` setting lists the record's owner id, so that its RRset may become ours.
    is_adopted: bool,
    /// Whether the record's name follows the program's current naming scheme.
    is_current: bool,
}

impl<'z> ZoneOwnershipIndex<'z> {
    pub(super) fn new(zone: &'z dyn ZoneContent, settings: &'z PublishPlanSettings) -> Self {
        let sets: Vec<_> = zone.rrsets().collect();
        let hasher = RandomState::new();
        let mut index: Vec<_> = sets
            .iter()
            .map(|(name, _)| hasher.hash_one(name))
            .zip(0..)
            .collect();
        index.sort_unstable();
        let has_cuts = sets.iter().any(|(name, set)| {
            set.rtype() == Rtype::DNAME || set.rtype() == Rtype::NS && name != zone.apex()
        });
        Self {
            index,
            hasher,
            has_cuts,
            apex: zone.apex(),
            zone,
            sets,
            settings,
        }
    }

    /// Returns the zone's names, once per RRset.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.sets.iter().map(|(name, _)| name)
    }

    /// Returns the RRsets at `name`.
    fn at(&self, name: &Name) -> impl Iterator<Item = RrsetRef<'z>> {
        let hash = self.hasher.hash_one(name);
        let first = self.index.partition_point(|it| it.0 < hash);
        self.index
            .iter()
            .skip(first)
            .take_while(move |it| it.0 == hash)
            .filter_map(move |(_, at)| {
                let (owner, set) = self.sets.get(*at)?;
                (owner == name).then_some(*set)
            })
    }

    pub(super) fn apex(&self) -> &Name {
        self.apex
    }

    pub(super) fn types(&self, name: &Name) -> impl Iterator<Item = Rtype> {
        self.at(name).map(|set| set.rtype())
    }

    /// Returns the RRset of a name and type, or `None` if it is missing or its type cannot be
    /// published.
    pub(super) fn set(&self, name: &Name, rtype: Rtype) -> Option<PublishedRrset> {
        let set = PublishedRrset::from_rrset(
            self.raw_rrset(name, rtype)?,
            self.zone.is_proxied(name, rtype),
        )?;
        Some(PublishedRrset {
            provider_specific: self.zone.provider_specific(name, rtype),
            ..set
        })
    }

    fn raw_rrset(&self, name: &Name, rtype: Rtype) -> Option<RrsetRef<'z>> {
        self.at(name).find(|set| set.rtype() == rtype)
    }

    /// Returns whether `name` is at or below a delegation, or below a DNAME record.
    pub(super) fn is_hidden(&self, name: &Name) -> bool {
        let mut at = self.has_cuts.then(|| name.clone());
        while let Some(here) = at.filter(|here| here.is_within(self.apex)) {
            let has = |rtype| self.raw_rrset(&here, rtype).is_some();
            let is_delegated = here != *self.apex && has(Rtype::NS);
            let is_redirected = here != *name && has(Rtype::DNAME);
            if is_delegated || is_redirected {
                return true;
            }
            at = here.parent();
        }
        false
    }

    /// Determines the owner of an RRset whose ownership record belongs at `ownership_name`.
    pub(super) fn owner_of(
        &self,
        name: &Name,
        rtype: Rtype,
        ownership_name: Option<&Name>,
    ) -> RrsetOwner {
        let Some(ownership_name) = ownership_name else {
            return RrsetOwner::Unowned;
        };
        let txt_rrset = self.raw_rrset(ownership_name, Rtype::TXT);
        let mut own = txt_rrset
            .and_then(|set| OwnershipTxtRrset::find(ownership_name, set, parse_plain_owner));
        if let Some((_, proof)) = own.take_if(|(owner, _)| *owner == self.settings.owner) {
            return match proof.texts.len() {
                1 => RrsetOwner::Us(proof),
                _ => unavailable(
                    NamePublishStatusKind::Manual,
                    format!(
                        "{ownership_name} has other TXT records in addition to the ownership record"
                    ),
                ),
            };
        }
        let (owner, proofs) = self.foreign_owner(name, rtype);
        let is_taken_over =
            |proof: &OwnershipTxtRrset| proof.name == *ownership_name && proof.texts.len() == 1;
        let is_free = txt_rrset.is_none() || proofs.iter().any(is_taken_over);
        match (own, owner) {
            _ if self.raw_rrset(ownership_name, Rtype::CNAME).is_some() => unavailable(
                NamePublishStatusKind::Conflict,
                format!("{ownership_name}, where its ownership record belongs, is a CNAME record"),
            ),
            (_, Some(owner)) if is_free && !proofs.is_empty() => {
                RrsetOwner::Adoptable(owner, proofs)
            }
            (Some((owner, _)), _) | (None, Some(owner)) => unavailable(
                NamePublishStatusKind::Foreign,
                format!("it belongs to the owner {owner}"),
            ),
            (None, None) if !is_free => unavailable(
                NamePublishStatusKind::Manual,
                format!(
                    "{ownership_name}, where its ownership record belongs, already has an \
                     unrelated TXT record"
                ),
            ),
            (None, None) => RrsetOwner::Unowned,
        }
    }

    /// Returns the owner id that other programs record for an RRset and, if the `adopt` setting
    /// lists that owner, its ownership records.
    ///
    /// external-dns leaves records of its old format behind, and reads one only if there is no
    /// current one. Such a record does not reserve a type that the name does not have.
    pub(super) fn foreign_owner(
        &self,
        name: &Name,
        rtype: Rtype,
    ) -> (Option<String>, Vec<OwnershipTxtRrset>) {
        let mut records = self.foreign_records(name, rtype);
        records
            .retain(|it| it.is_current || it.is_adopted || self.raw_rrset(name, rtype).is_some());
        let deciding = records
            .iter()
            .max_by_key(|it| (it.is_current, it.is_adopted));
        let owner = deciding.map(|it| it.owner.clone());
        let is_adopted = deciding.is_some_and(|it| it.is_adopted);
        let mut proofs: Vec<OwnershipTxtRrset> = records
            .into_iter()
            .filter(|it| is_adopted && it.is_adopted)
            .map(|it| it.proof)
            .collect();
        proofs.dedup();
        (owner, proofs)
    }

    /// Returns the ownership records that the programs listed in the `adopt` setting keep for an
    /// RRset, regardless of their owner id.
    pub(super) fn foreign_records(&self, name: &Name, rtype: Rtype) -> Vec<ForeignOwnershipRecord> {
        let mut records = Vec::new();
        for adopted in &self.settings.adopt {
            let heritage = adopted.program.heritage();
            let read = |text: &str| {
                let key = self.settings.ownership_key.as_ref();
                let opened = key.and_then(|key| key.decrypt(text));
                ownership::owner_id(opened.as_deref().unwrap_or(text), heritage)
            };
            for (index, ownership_name) in adopted
                .program
                .ownership_names(name, rtype)
                .iter()
                .enumerate()
            {
                let set = self.raw_rrset(ownership_name, Rtype::TXT);
                let found = set.and_then(|set| OwnershipTxtRrset::find(ownership_name, set, read));
                records.extend(found.map(|(owner, proof)| ForeignOwnershipRecord {
                    is_adopted: owner == adopted.owner,
                    is_current: index == 0,
                    owner,
                    proof,
                }));
            }
        }
        records
    }

    /// Returns the ownership records to delete when an RRset is taken over, or `None` if an
    /// unrelated record occupies `ownership_name`.
    pub(super) fn claim(
        &self,
        name: &Name,
        rtype: Rtype,
        ownership_name: &Name,
    ) -> Option<Vec<OwnershipTxtRrset>> {
        if self.raw_rrset(ownership_name, Rtype::CNAME).is_some() {
            return None;
        }
        // An ownership record in the old format may be the current one of another name.
        let mut proofs: Vec<OwnershipTxtRrset> = self
            .foreign_records(name, rtype)
            .into_iter()
            .filter(|record| record.is_current || record.is_adopted)
            .map(|record| record.proof)
            .collect();
        if let Some(set) = self.raw_rrset(ownership_name, Rtype::TXT) {
            let (_, proof) = OwnershipTxtRrset::find(ownership_name, set, parse_plain_owner)
                .filter(|it| it.1.texts.len() == 1)?;
            proofs.push(proof);
        }
        Some(proofs)
    }

    /// Returns the names of the RRsets that we own, once per type, including those of which only
    /// the ownership record is left.
    pub(super) fn owned(&self) -> impl Iterator<Item = Name> {
        let usual = ownership::txt_rdata(&ownership::text(&self.settings.owner));
        self.sets
            .iter()
            .filter(|(_, set)| set.rtype() == Rtype::TXT)
            .filter_map(move |(ownership_name, set)| {
                let (name, rtype) = self.settings.ownership_names.owned_name(ownership_name)?;
                let is_ours = set.rdata().eq([&*usual])
                    || matches!(
                        self.owner_of(&name, rtype, Some(ownership_name)),
                        RrsetOwner::Us(_)
                    );
                is_ours.then_some(name)
            })
    }

    /// Returns the owner id of a record at `name` that would be adopted if the name were desired.
    pub(super) fn adoptable(&self, name: &Name) -> Option<String> {
        self.types(name)
            .filter(|rtype| self.settings.types.contains(rtype))
            .find_map(|rtype| {
                let ownership_name = self.settings.ownership_names.name_for(name, rtype);
                match self.owner_of(name, rtype, ownership_name.as_ref()) {
                    RrsetOwner::Adoptable(owner, _) => Some(owner),
                    _ => None,
                }
            })
    }
}

/// Extracts the owner id from an unencrypted ownership record in our format, which is that of
/// external-dns.
fn parse_plain_owner(text: &str) -> Option<String> {
    ownership::owner_id(text, "external-dns")
}

fn unavailable(state: NamePublishStatusKind, why: String) -> RrsetOwner {
    RrsetOwner::Other(NameSkipReason { state, why })
}
