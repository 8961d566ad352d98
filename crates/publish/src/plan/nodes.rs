//! The content of a zone, and whose it is.

use std::hash::BuildHasher as _;
use std::hash::RandomState;

use portolan_proto::Name;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;

use super::Content;
use super::Kept;
use super::Proof;
use super::Set;
use super::Settings;
use super::State;
use crate::mark;

/// The names of a zone.
pub(super) struct Nodes<'z> {
    /// The name that all others are below.
    apex: &'z Name,
    /// The zone.
    zone: &'z dyn Content,
    /// Its RRsets.
    sets: Vec<(Name, RrsetRef<'z>)>,
    /// The hash of each one's name and its place, sorted: numbers compare faster than names.
    index: Vec<(u64, usize)>,
    /// Makes the hashes.
    hasher: RandomState,
    /// Whether the zone hands anything over to other servers.
    has_cuts: bool,
    /// Who we are, and whose records are taken over.
    settings: &'z Settings,
}

/// Whose an RRset is. That may be said of one that is not there.
#[derive(Clone, Debug)]
pub(super) enum Holder {
    /// Nobody has marked it.
    Nobody,
    /// We have.
    Us(Proof),
    /// A program has whose records are taken over, and here is who and how. A mark may
    /// stand for all types of the name.
    Before(String, Vec<Proof>),
    /// The user has asked to take it over. These marks of other owners are deleted.
    Claimed(Vec<Proof>),
    /// It cannot become ours.
    Other(Kept),
}

/// A mark at a place where one of the programs in `adopt` keeps its marks.
pub(super) struct OtherMark {
    owner: String,
    pub(super) proof: Proof,
    /// Whether `adopt` names its owner.
    is_adopted: bool,
    /// Whether it has the program's current format.
    is_current: bool,
}

// === impl Nodes ===

impl<'z> Nodes<'z> {
    /// Takes a zone.
    pub(super) fn of(zone: &'z dyn Content, settings: &'z Settings) -> Self {
        let (sets, hasher): (Vec<_>, _) = (zone.rrsets().collect(), RandomState::new());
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

    /// Its names, each once a type.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.sets.iter().map(|(name, _)| name)
    }

    /// The RRsets of a name.
    fn at(&self, name: &Name) -> impl Iterator<Item = RrsetRef<'z>> {
        let hash = self.hasher.hash_one(name);
        let first = self.index.partition_point(|it| it.0 < hash);
        let alike = self
            .index
            .iter()
            .skip(first)
            .take_while(move |it| it.0 == hash);
        alike.filter_map(move |(_, at)| {
            let (owner, set) = self.sets.get(*at)?;
            (owner == name).then_some(*set)
        })
    }

    /// The name of the zone.
    pub(super) fn apex(&self) -> &Name {
        self.apex
    }

    /// The types that a name has.
    pub(super) fn types(&self, name: &Name) -> impl Iterator<Item = Rtype> {
        self.at(name).map(|set| set.rtype())
    }

    /// The values of a name and type that is published.
    pub(super) fn set(&self, name: &Name, rtype: Rtype) -> Option<Set> {
        let set = Set::read(self.raw(name, rtype)?, self.zone.is_proxied(name, rtype))?;
        Some(Set {
            provider_specific: self.zone.provider_specific(name, rtype),
            ..set
        })
    }

    /// The RRset of a name and type.
    fn raw(&self, name: &Name, rtype: Rtype) -> Option<RrsetRef<'z>> {
        self.at(name).find(|set| set.rtype() == rtype)
    }

    /// Whether another zone begins at a name or above it, or a DNAME above it hides it.
    pub(super) fn is_hidden(&self, name: &Name) -> bool {
        let mut at = self.has_cuts.then(|| name.clone());
        while let Some(here) = at.filter(|here| here.is_within(self.apex)) {
            let has = |rtype| self.raw(&here, rtype).is_some();
            if here != *self.apex && has(Rtype::NS) || here != *name && has(Rtype::DNAME) {
                return true;
            }
            at = here.parent();
        }
        false
    }

    /// Whose an RRset is, whose mark belongs at a `place`.
    pub(super) fn holder(&self, name: &Name, rtype: Rtype, place: Option<&Name>) -> Holder {
        let Some(place) = place else {
            return Holder::Nobody;
        };
        let at_place = self.raw(place, Rtype::TXT);
        let mut own = at_place.and_then(|set| Proof::find(place, set, plain));
        if let Some((_, proof)) = own.take_if(|(owner, _)| *owner == self.settings.owner) {
            return match proof.texts.len() {
                1 => Holder::Us(proof),
                _ => other(
                    State::Manual,
                    format!("{place} has other TXT records in addition to the ownership record"),
                ),
            };
        }
        let (owner, proofs) = self.before(name, rtype);
        let is_taken_over = |proof: &Proof| proof.name == *place && proof.texts.len() == 1;
        let is_free = at_place.is_none() || proofs.iter().any(is_taken_over);
        match (own, owner) {
            _ if self.raw(place, Rtype::CNAME).is_some() => other(
                State::Conflict,
                format!("{place}, where its ownership record belongs, is a CNAME record"),
            ),
            (_, Some(owner)) if is_free && !proofs.is_empty() => Holder::Before(owner, proofs),
            (Some((owner, _)), _) | (None, Some(owner)) => {
                other(State::Foreign, format!("it belongs to the owner {owner}"))
            }
            (None, None) if !is_free => other(
                State::Manual,
                format!(
                    "{place}, where its ownership record belongs, already has an unrelated TXT \
                     record"
                ),
            ),
            (None, None) => Holder::Nobody,
        }
    }

    /// The marks of other programs: their owner, and those that are taken over, if they are.
    ///
    /// external-dns leaves marks of its old format behind, and reads one only where there is no
    /// current one. Such a mark does not reserve a type that the name does not have.
    pub(super) fn before(&self, name: &Name, rtype: Rtype) -> (Option<String>, Vec<Proof>) {
        let mut marks = self.other_marks(name, rtype);
        marks.retain(|it| it.is_current || it.is_adopted || self.raw(name, rtype).is_some());
        let deciding = marks.iter().max_by_key(|it| (it.is_current, it.is_adopted));
        let owner = deciding.map(|it| it.owner.clone());
        let is_adopted = deciding.is_some_and(|it| it.is_adopted);
        let adopted = marks.into_iter().filter(|it| is_adopted && it.is_adopted);
        let mut proofs: Vec<Proof> = adopted.map(|it| it.proof).collect();
        proofs.dedup();
        (owner, proofs)
    }

    /// Returns the marks that the programs in `adopt` have for an RRset, whoever owns them.
    pub(super) fn other_marks(&self, name: &Name, rtype: Rtype) -> Vec<OtherMark> {
        let mut marks = Vec::new();
        for adopted in &self.settings.adopt {
            let heritage = adopted.program.heritage();
            let read = |text: &str| {
                let seal = self.settings.seal.as_ref();
                let opened = seal.and_then(|seal| seal.open(text));
                mark::owner(opened.as_deref().unwrap_or(text), heritage)
            };
            for (index, place) in adopted.program.places(name, rtype).iter().enumerate() {
                let set = self.raw(place, Rtype::TXT);
                let found = set.and_then(|set| Proof::find(place, set, read));
                marks.extend(found.map(|(owner, proof)| OtherMark {
                    is_adopted: owner == adopted.owner,
                    is_current: index == 0,
                    owner,
                    proof,
                }));
            }
        }
        marks
    }

    /// Returns the marks to delete when an RRset is taken over, or `None` if a record other than a
    /// mark occupies the `place` of ours.
    pub(super) fn claim(&self, name: &Name, rtype: Rtype, place: &Name) -> Option<Vec<Proof>> {
        if self.raw(place, Rtype::CNAME).is_some() {
            return None;
        }
        // A mark of the old format may be the current mark of another name.
        let marks = self.other_marks(name, rtype).into_iter();
        let marks = marks.filter(|it| it.is_current || it.is_adopted);
        let mut proofs: Vec<Proof> = marks.map(|it| it.proof).collect();
        if let Some(set) = self.raw(place, Rtype::TXT) {
            let (_, proof) = Proof::find(place, set, plain).filter(|it| it.1.texts.len() == 1)?;
            proofs.push(proof);
        }
        Some(proofs)
    }

    /// The names of RRsets that are ours, each once a type, also where only the mark is
    /// left.
    pub(super) fn owned(&self) -> impl Iterator<Item = Name> {
        let usual = mark::rdata(&mark::text(&self.settings.owner));
        let texts = self
            .sets
            .iter()
            .filter(|(_, set)| set.rtype() == Rtype::TXT);
        texts.filter_map(move |(place, set)| {
            let (name, rtype) = self.settings.places.marked(place)?;
            let is_ours = set.rdata().eq([&*usual])
                || matches!(self.holder(&name, rtype, Some(place)), Holder::Us(_));
            is_ours.then_some(name)
        })
    }

    /// The owner of a record that would be taken over if it were wanted.
    pub(super) fn adoptable(&self, name: &Name) -> Option<String> {
        let types = self
            .types(name)
            .filter(|rtype| self.settings.types.contains(rtype));
        let mut holders = types
            .map(|rtype| self.holder(name, rtype, self.settings.places.of(name, rtype).as_ref()));
        holders.find_map(|holder| match holder {
            Holder::Before(owner, _) => Some(owner),
            _ => None,
        })
    }
}

/// The owner that one of our marks names, or one of external-dns in its place.
fn plain(text: &str) -> Option<String> {
    mark::owner(text, "external-dns")
}

/// What cannot become ours.
fn other(state: State, why: String) -> Holder {
    Holder::Other(Kept { state, why })
}
