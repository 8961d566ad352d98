//! Encodes changes as dynamic updates with prerequisites (RFC 2136).
//!
//! The prerequisites require that the ownership records that we saw are still there, and that
//! nothing exists where a record is created. The server applies each message atomically.

use std::collections::BTreeSet;

use portolan_proto::{Class, Name, Rtype};

use crate::ownership;
use crate::plan::{NameChange, RrsetChange};

/// The prerequisites and operations of an RFC 2136 update message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DynamicUpdate {
    pub(crate) prerequisites: Vec<UpdatePrerequisite>,
    /// The operations, in the order in which they are applied.
    pub(crate) edits: Vec<UpdateOperation>,
}

/// A condition that must hold for an update to be applied (RFC 2136 §2.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpdatePrerequisite {
    /// The name has no records at all.
    NoName(Name),
    /// The name has no records of a type.
    NoSet(Name, Rtype),
    /// The name has these TXT records and no others.
    Texts(Name, Vec<Box<[u8]>>),
}

/// One operation in the update section (RFC 2136 §2.5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpdateOperation {
    /// Adds a record. A CNAME record replaces the existing one.
    Add(Name, Rtype, u32, Vec<u8>),
    /// Deletes all records of a name.
    DeleteName(Name),
    /// Deletes an RRset.
    DeleteSet(Name, Rtype),
    /// Deletes one TXT record.
    DeleteText(Name, Box<[u8]>),
}

/// The types that must be absent at a name before a CNAME record is created there. A and AAAA must
/// be absent too, unless we own those RRsets.
const CNAME_CONFLICTS: [Rtype; 18] = [
    Rtype::TXT,
    Rtype::MX,
    Rtype::SRV,
    Rtype::HTTPS,
    Rtype::SVCB,
    Rtype::CAA,
    Rtype::SSHFP,
    Rtype::TLSA,
    Rtype::NS,
    Rtype::DS,
    Rtype::PTR,
    Rtype::NAPTR,
    Rtype::DNAME,
    Rtype::URI,
    Rtype::LOC,
    Rtype::HINFO,
    Rtype::OPENPGPKEY,
    Rtype::SPF,
];

const ADDRESS_TYPES: [Rtype; 2] = [Rtype::A, Rtype::AAAA];

impl DynamicUpdate {
    /// Builds the update that applies `change`.
    pub(crate) fn from_change(change: &NameChange, owner: &str) -> Self {
        let mut update = Self::default();
        update.require_ownership(change);
        let exists = |part: &&RrsetChange| part.before.is_some();
        let part_of = |rtype: Rtype| change.parts.iter().find(|part| part.rtype == rtype);
        let name = &change.name;
        for proof in &change.retired {
            update.edits.push(match proof.texts.len() {
                1 => UpdateOperation::DeleteSet(proof.name.clone(), Rtype::TXT),
                _ => UpdateOperation::DeleteText(proof.name.clone(), proof.record.clone()),
            });
        }

        let alias = part_of(Rtype::CNAME).filter(|part| part.after.is_some());
        let addresses = change
            .parts
            .iter()
            .filter(|part| part.rtype != Rtype::CNAME);
        let replaces_addresses =
            alias.is_some() && addresses.clone().any(|part| part.before.is_some());
        if let Some(alias) = alias.filter(|alias| alias.before.is_none()) {
            if replaces_addresses {
                let none = CNAME_CONFLICTS
                    .iter()
                    .chain(&ADDRESS_TYPES)
                    .filter(|rtype| part_of(**rtype).filter(exists).is_none())
                    .chain([&alias.rtype])
                    .map(|rtype| UpdatePrerequisite::NoSet(name.clone(), *rtype));
                update.prerequisites.extend(none);
                // A server that signs the zone drops the alias if only the address RRsets are
                // deleted.
                update.edits.push(UpdateOperation::DeleteName(name.clone()));
            } else {
                update
                    .prerequisites
                    .push(UpdatePrerequisite::NoName(name.clone()));
            }
        }
        let is_created = |part: &RrsetChange| part.before.is_none() && part.after.is_some();
        if alias.is_none() && change.parts.iter().any(is_created) {
            let is_known = |rtype: &Rtype| {
                part_of(*rtype).filter(exists).is_some() || change.untouched.contains(rtype)
            };
            let none = ownership::publishable_types(name)
                .filter(|rtype| !is_known(rtype))
                .map(|rtype| UpdatePrerequisite::NoSet(name.clone(), rtype));
            update.prerequisites.extend(none);
        }

        // Deletions come first, to make room for the additions.
        for part in change.parts.iter().filter(|part| part.after.is_none()) {
            if part.before.is_some() && !replaces_addresses {
                let gone = UpdateOperation::DeleteSet(name.clone(), part.rtype);
                update.edits.push(gone);
            }
            if part.is_owned
                && let Some(ownership_name) = &part.ownership_name
            {
                let gone = UpdateOperation::DeleteSet(ownership_name.clone(), Rtype::TXT);
                update.edits.push(gone);
            }
        }
        for part in &change.parts {
            update.write_rrset(name, part, owner);
        }
        update
    }

    /// Adds prerequisites that the ownership records we saw are unchanged, and that none exists
    /// where we create one.
    fn require_ownership(&mut self, change: &NameChange) {
        let proofs = change.parts.iter().filter_map(|part| part.proof.as_ref());
        let mut seen = BTreeSet::new();
        for proof in proofs.chain(&change.retired) {
            if seen.insert(&proof.name) {
                let texts = UpdatePrerequisite::Texts(proof.name.clone(), proof.texts.clone());
                self.prerequisites.push(texts);
            }
        }
        let free = change
            .parts
            .iter()
            .filter(|part| part.after.is_some() && !part.is_owned)
            .filter_map(|part| part.ownership_name.clone())
            .filter(|ownership_name| !seen.contains(ownership_name))
            .map(|ownership_name| UpdatePrerequisite::NoSet(ownership_name, Rtype::TXT));
        self.prerequisites.extend(free);
    }

    /// Adds the operations that write the desired RRset and its ownership record.
    fn write_rrset(&mut self, name: &Name, part: &RrsetChange, owner: &str) {
        let Some(after) = &part.after else {
            return;
        };
        if part.before.as_ref() != Some(after) {
            if part.before.is_some() && part.rtype != Rtype::CNAME {
                self.edits
                    .push(UpdateOperation::DeleteSet(name.clone(), part.rtype));
            }
            for value in &after.data {
                let mut rdata = Vec::new();
                value.write_to(&mut rdata);
                let add = UpdateOperation::Add(name.clone(), part.rtype, after.ttl, rdata);
                self.edits.push(add);
            }
        }
        if !part.is_owned
            && let Some(ownership_name) = &part.ownership_name
        {
            let text = ownership::txt_rdata(&ownership::text(owner));
            let add = UpdateOperation::Add(ownership_name.clone(), Rtype::TXT, after.ttl, text);
            self.edits.push(add);
        }
    }

    /// Replaces the deletion of a whole name with deletions of only our RRsets, because a zone that
    /// was not listed may have other types at that name. `change` is the change that this update
    /// applies.
    ///
    /// Knot DNS ignores a CNAME record added in the same message, since it conflicts with the
    /// signatures of the deleted records. The returned follow-up update creates the alias if the
    /// name is empty.
    pub(crate) fn narrow_deletion(&mut self, change: &NameChange) -> Option<Self> {
        let index = self
            .edits
            .iter()
            .position(|edit| matches!(edit, UpdateOperation::DeleteName(_)))?;
        let gone = change
            .parts
            .iter()
            .filter(|part| part.before.is_some())
            .map(|part| UpdateOperation::DeleteSet(change.name.clone(), part.rtype));
        self.edits.splice(index..=index, gone);

        let aliases = self
            .edits
            .iter()
            .filter(|edit| matches!(edit, UpdateOperation::Add(_, Rtype::CNAME, ..)))
            .cloned()
            .collect();
        Some(Self {
            prerequisites: vec![UpdatePrerequisite::NoName(change.name.clone())],
            edits: aliases,
        })
    }

    /// Merges another update into this one, so that the server applies both or neither.
    pub(crate) fn append(&mut self, other: Self) {
        self.prerequisites.extend(other.prerequisites);
        self.edits.extend(other.edits);
    }

    /// Returns the encoded size of the update's records, in octets.
    pub(crate) fn len(&self) -> usize {
        let mut octets = Vec::new();
        self.write(&mut octets);
        octets.len()
    }

    /// Encodes the update as a message for the zone `apex`.
    pub(crate) fn message(&self, id: u16, apex: &Name) -> Vec<u8> {
        let prerequisites = self
            .prerequisites
            .iter()
            .map(|prerequisite| match prerequisite {
                UpdatePrerequisite::Texts(_, texts) => texts.len(),
                UpdatePrerequisite::NoName(_) | UpdatePrerequisite::NoSet(..) => 1,
            });
        let count = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        let counts = [count(prerequisites.sum()), count(self.edits.len())];
        let mut octets = Vec::new();
        // RFC 2136 §2.2: opcode 5, and no flags.
        for number in [id, 5 << 11, 1, counts[0], counts[1], 0] {
            octets.extend_from_slice(&number.to_be_bytes());
        }
        octets.extend_from_slice(apex.as_wire());
        octets.extend_from_slice(&Rtype::SOA.0.to_be_bytes());
        octets.extend_from_slice(&Class::IN.0.to_be_bytes());
        self.write(&mut octets);
        octets
    }

    fn write(&self, out: &mut Vec<u8>) {
        for prerequisite in &self.prerequisites {
            match prerequisite {
                UpdatePrerequisite::NoName(name) => {
                    push(out, name, Rtype::ANY, Class::NONE, 0, &[]);
                }
                UpdatePrerequisite::NoSet(name, rtype) => {
                    push(out, name, *rtype, Class::NONE, 0, &[]);
                }
                UpdatePrerequisite::Texts(name, texts) => {
                    for text in texts {
                        push(out, name, Rtype::TXT, Class::IN, 0, text);
                    }
                }
            }
        }
        for edit in &self.edits {
            match edit {
                UpdateOperation::Add(name, rtype, ttl, rdata) => {
                    push(out, name, *rtype, Class::IN, *ttl, rdata);
                }
                UpdateOperation::DeleteName(name) => {
                    push(out, name, Rtype::ANY, Class::ANY, 0, &[]);
                }
                UpdateOperation::DeleteSet(name, rtype) => {
                    push(out, name, *rtype, Class::ANY, 0, &[]);
                }
                UpdateOperation::DeleteText(name, text) => {
                    push(out, name, Rtype::TXT, Class::NONE, 0, text);
                }
            }
        }
    }
}

fn push(out: &mut Vec<u8>, name: &Name, rtype: Rtype, class: Class, ttl: u32, rdata: &[u8]) {
    out.extend_from_slice(name.as_wire());
    out.extend_from_slice(&rtype.0.to_be_bytes());
    out.extend_from_slice(&class.0.to_be_bytes());
    out.extend_from_slice(&ttl.to_be_bytes());
    let length = u16::try_from(rdata.len()).unwrap_or_default();
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(rdata);
}
