//! What happens to one name.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::Rtype;

use super::Change;
use super::Kept;
use super::Ownership;
use super::Part;
use super::Proof;
use super::Set;
use super::Settings;
use super::State;
use super::goal::Goal;
use super::nodes::Holder;
use super::nodes::Nodes;
use crate::mark;

/// Decides about names.
pub(super) struct Judge<'a> {
    /// What is there.
    pub(super) nodes: &'a Nodes<'a>,
    /// What may be done.
    pub(super) settings: &'a Settings,
}

/// What becomes of a name.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// What changes.
    pub(super) change: Option<Change>,
    /// Why it is not all that is wanted.
    pub(super) kept: Option<Kept>,
    /// Whether a takeover would replace the records that block it.
    pub(super) is_claimable: bool,
}

/// What a name has of one type.
pub(super) struct Held {
    /// The type.
    pub(super) rtype: Rtype,
    /// Where its mark belongs.
    pub(super) place: Option<Name>,
    /// The values.
    set: Option<Set>,
    /// Whose they are.
    pub(super) holder: Holder,
}

// === impl Judge ===

impl Judge<'_> {
    /// Returns what a wanted name has of each published type.
    pub(super) fn all_held(&self, name: &Name, goal: &Goal) -> Vec<Held> {
        let mut held: Vec<Held> = mark::types(name)
            .map(|rtype| self.held(name, rtype))
            .collect();
        if self.settings.ownership == Ownership::None {
            // Without marks, a record that is as we would write it counts as written by us.
            for held in held.iter_mut().filter(|held| held.is_unmarked(goal)) {
                held.holder = Holder::Before(self.settings.owner.clone(), Vec::new());
            }
        }
        held
    }

    /// Compares what a name has with its goal.
    pub(super) fn compare(&self, name: &Name, goal: &Goal, held: &[Held]) -> Verdict {
        let place = held.first().and_then(|held| held.place.as_ref());
        if self.nodes.is_hidden(name) || place.is_some_and(|place| self.nodes.is_hidden(place)) {
            let why = "the zone delegates or redirects it (NS or DNAME), so a record here would \
                       have no effect";
            return Verdict::keep(State::Outside, why.to_owned());
        }
        match goal {
            Goal::Addresses(sets) => self.addresses(name, sets, held),
            Goal::Alias { targets, empty } => self.alias(name, targets, empty, held),
        }
    }

    /// Adds our RRsets of `unknown` types to a goal that has none of them, as they are.
    pub(super) fn keep_unknown(&self, name: &Name, goal: &mut Goal, unknown: &BTreeSet<Rtype>) {
        let Goal::Addresses(sets) = goal else {
            return;
        };
        for held in unknown.iter().map(|rtype| self.held(name, *rtype)) {
            if let (Holder::Us(_), Some(set)) = (held.holder, held.set) {
                sets.entry(held.rtype).or_insert(set);
            }
        }
    }

    /// What becomes of a name that nobody wants any more.
    pub(super) fn unwanted(&self, name: &Name) -> Option<Change> {
        let held: Vec<Held> = mark::types(name)
            .map(|rtype| self.held(name, rtype))
            .collect();
        let parts = held.iter().filter(|held| self.has(held.rtype));
        let parts = parts.filter_map(|held| held.part(None)).collect();
        self.change(name, parts, &held)
    }

    /// What a name has of a type.
    fn held(&self, name: &Name, rtype: Rtype) -> Held {
        let place = self.settings.places.of(name, rtype);
        Held {
            rtype,
            set: self.nodes.set(name, rtype),
            holder: self.nodes.holder(name, rtype, place.as_ref()),
            place,
        }
    }

    /// Whether a type is published.
    pub(super) fn has(&self, rtype: Rtype) -> bool {
        self.settings.types.contains(&rtype)
    }

    /// A name with addresses. Those of both families are one matter: if one is not ours, the
    /// other is not created, unless `types` leaves that one out.
    fn addresses(&self, name: &Name, sets: &BTreeMap<Rtype, Set>, held: &[Held]) -> Verdict {
        let [.., alias] = held else {
            return Verdict::default();
        };
        let mut managed = held.iter().filter(|held| self.has(held.rtype));
        let mut blocked = managed.find_map(|held| held.blocks(sets.contains_key(&held.rtype)));
        let mut wanted = held.iter().filter(|held| sets.contains_key(&held.rtype));
        if let Some(kept) = &mut blocked
            && !sets.is_empty()
            && wanted.all(|held| held.set.is_some() && self.may_delete(held))
        {
            kept.why
                .push_str(", and remains alongside the published addresses");
        }
        let may_go = self.may_delete(alias) && blocked.is_none();
        if alias.set.is_some() && !may_go {
            let why = "address records cannot coexist with its CNAME record".to_owned();
            let state = State::Conflict;
            return Verdict::new(None, blocked.or(Some(Kept { state, why })));
        }
        // The usual case, which needs no parts to be put together.
        let stays = |held: &Held| {
            held.set.as_ref() == sets.get(&held.rtype)
                && held.set.is_some() == matches!(held.holder, Holder::Us(_))
        };
        if self.settings.adopt.is_empty() && held.iter().all(stays) {
            return Verdict::new(None, blocked);
        }
        let parts = held.iter().filter_map(|held| {
            let wanted = sets.get(&held.rtype);
            // What is there and ours may change, and what is not there may come if nothing is
            // in its way.
            let may_change = match (&held.holder, wanted) {
                (Holder::Us(_) | Holder::Claimed(_), None) => true,
                (Holder::Us(_) | Holder::Before(..) | Holder::Claimed(_), Some(_))
                    if held.set.is_some() =>
                {
                    true
                }
                (_, wanted) => wanted.is_some() && blocked.is_none(),
            };
            if !self.has(held.rtype) || !may_change {
                return None;
            }
            held.part(wanted.cloned())
        });
        let parts: Vec<Part> = parts.collect();
        Verdict::new(self.change(name, parts, held), blocked)
    }

    fn may_delete(&self, held: &Held) -> bool {
        matches!(held.holder, Holder::Us(_) | Holder::Claimed(_)) && self.has(held.rtype)
    }

    /// A name that is an alias, beside which nothing else may be (RFC 1034 §3.6.2).
    fn alias(&self, name: &Name, targets: &BTreeSet<Name>, empty: &Set, held: &[Held]) -> Verdict {
        if name == self.nodes.apex() && !self.settings.has_apex_alias {
            let why = "the zone apex cannot be a CNAME record: give it addresses";
            return Verdict::keep(State::Conflict, why.to_owned());
        }
        let [addresses @ .., alias] = held else {
            return Verdict::default();
        };
        let is_apex = name == self.nodes.apex();
        let is_beside = |rtype: &Rtype| {
            // A provider answers an alias at the apex with addresses, beside all that is there.
            // It also allows whatever stands beside an existing alias, such as an old mark.
            let is_fine = BESIDE.contains(rtype) || is_apex || alias.set.is_some();
            held.iter().all(|held| held.rtype != *rtype) && !is_fine
        };
        if let Some(rtype) = self.nodes.types(name).find(is_beside) {
            let why = format!("a CNAME record cannot coexist with its record of type {rtype}");
            return Verdict::keep(State::Conflict, why);
        }
        let blocked = addresses.iter().find_map(|held| match held.holder {
            _ if self.may_delete(held) => None,
            _ if held.set.is_none() && !self.has(held.rtype) => None,
            Holder::Us(_) | Holder::Nobody | Holder::Before(..) if held.set.is_some() => {
                Some(Kept {
                    state: State::Conflict,
                    why: format!(
                        "a CNAME record cannot coexist with its record of type {}",
                        held.rtype
                    ),
                })
            }
            _ => held.blocks(false),
        });
        if let Some(kept) = blocked.or_else(|| alias.blocks(true)) {
            return Verdict::new(None, Some(kept));
        }
        let is_there = |target: &&Name| {
            let value = Rdata::Cname((*target).clone());
            alias
                .set
                .as_ref()
                .is_some_and(|set| set.data.contains(&value))
        };
        let target = targets.iter().find(is_there).or_else(|| targets.first());
        let wanted = target.map(|target| Set {
            data: [Rdata::Cname(target.clone())].into(),
            ..empty.clone()
        });
        let gone = addresses.iter().filter_map(|held| match held.holder {
            Holder::Us(_) | Holder::Claimed(_) => held.part(None),
            _ => None,
        });
        let parts = gone.chain(alias.part(wanted)).collect();
        Verdict::new(self.change(name, parts, held), None)
    }

    /// The change of these parts, if there is one. Marks of other programs go with it that
    /// no type needs any more.
    fn change(&self, name: &Name, mut parts: Vec<Part>, held: &[Held]) -> Option<Change> {
        let is_ours = |rtype: Rtype| parts.iter().any(|part| part.rtype == rtype);
        let mut retired: Vec<Proof> = Vec::new();
        let mut needed: Vec<Proof> = Vec::new();
        let untouched = held
            .iter()
            .filter(|it| it.set.is_some() && !is_ours(it.rtype));
        let untouched: Vec<Rtype> = untouched.map(|held| held.rtype).collect();
        if parts.iter().any(|part| part.after.is_some()) {
            for held in held {
                if untouched.contains(&held.rtype) {
                    let marks = self.nodes.other_marks(name, held.rtype);
                    needed.extend(marks.into_iter().map(|it| it.proof));
                } else if let Holder::Claimed(proofs) = &held.holder {
                    retired.extend_from_slice(proofs);
                } else {
                    retired.extend(self.nodes.before(name, held.rtype).1);
                }
            }
            retired.sort_by(|one, other| one.name.cmp(&other.name));
            retired.dedup();
            retired.retain(|proof| !needed.contains(proof));
        }
        let is_idle = retired.is_empty() && parts.iter().all(Part::stays);
        if !is_idle {
            parts.shrink_to_fit();
        }
        (!is_idle && !parts.is_empty()).then(|| Change {
            name: name.clone(),
            parts,
            retired,
            untouched,
        })
    }
}

// === impl Verdict ===

impl Verdict {
    fn new(change: Option<Change>, kept: Option<Kept>) -> Self {
        Self {
            change,
            kept,
            is_claimable: false,
        }
    }

    /// Leaves a name alone.
    fn keep(state: State, why: String) -> Self {
        Self::new(None, Some(Kept { state, why }))
    }
}

// === impl Held ===

impl Held {
    /// Whether it is what is wanted, and nobody has marked it.
    fn is_unmarked(&self, goal: &Goal) -> bool {
        let (Holder::Nobody, Some(set)) = (&self.holder, &self.set) else {
            return false;
        };
        match goal {
            Goal::Addresses(sets) => sets.get(&self.rtype).is_some_and(|it| it.data == set.data),
            Goal::Alias { targets, .. } => set
                .data
                .iter()
                .all(|value| matches!(value, Rdata::Cname(name) if targets.contains(name))),
        }
    }

    /// Why the name cannot have what is wanted because of this type, which may be wanted
    /// itself.
    fn blocks(&self, is_wanted: bool) -> Option<Kept> {
        match &self.holder {
            Holder::Us(_) | Holder::Claimed(_) => None,
            Holder::Other(kept) => Some(kept.clone()),
            Holder::Before(..) if is_wanted || self.set.is_none() => None,
            Holder::Before(owner, _) => Some(Kept {
                state: State::Foreign,
                why: format!(
                    "its record of type {} belongs to the owner {owner}",
                    self.rtype
                ),
            }),
            Holder::Nobody if self.set.is_none() => None,
            Holder::Nobody if self.rtype == Rtype::CNAME && !is_wanted => Some(Kept {
                state: State::Conflict,
                why: "it is a CNAME record that this publisher did not create".to_owned(),
            }),
            Holder::Nobody => Some(Kept {
                state: State::Manual,
                why: format!(
                    "its record of type {} was not created by this publisher",
                    self.rtype
                ),
            }),
        }
    }

    /// Its part in a change; none if there is nothing and nothing is to be.
    fn part(&self, after: Option<Set>) -> Option<Part> {
        let (proof, is_marked) = match &self.holder {
            Holder::Us(proof) => (Some(proof.clone()), true),
            Holder::Before(_, proofs) | Holder::Claimed(proofs) => (proofs.first().cloned(), false),
            Holder::Nobody | Holder::Other(_) => (None, false),
        };
        // What is not ours does not go.
        let is_claimed = matches!(self.holder, Holder::Claimed(_)) && self.set.is_some();
        let is_ours = is_marked || is_claimed || after.is_some();
        is_ours.then(|| Part {
            rtype: self.rtype,
            place: self.place.clone(),
            before: self.set.clone(),
            proof,
            is_marked,
            after,
        })
    }
}

/// Types that an alias may have beside it: those that sign it (RFC 4035 §2.5).
const BESIDE: [Rtype; 3] = [Rtype::RRSIG, Rtype::NSEC, Rtype::NSEC3];
