//! Builds authoritative answers from a zone (RFC 1034 §4.3.2, RFC 4592, RFC 6672).

mod nsec3;
mod signed;

use std::ptr;
use std::sync::Arc;

use portolan_proto::{
    Class, DecodedReply, Flags, MAX_NAME, Name, Rcode, ReplyRecord, RrsetRef, Rtype, Section,
};

use crate::dnssec::chain::cut_above;
use crate::dnssec::reply::UnsignedRrset;
use crate::dnssec::signer::ZoneSigner;
use crate::key::NameSortKey;
use crate::lookup::{ZoneCut, negative_ttl, target_offset};
use crate::nsec3::Nsec3Chain;
use crate::tree::{NameSearchResult, ZoneNode};
use crate::zone::to_record;
use crate::{Zone, ZoneUnavailable, fields};

/// A query of class IN to be answered from a zone.
#[derive(Clone, Copy)]
pub struct ZoneQuery<'q> {
    /// The queried name.
    pub qname: &'q Name,
    /// The queried type.
    pub qtype: Rtype,
    /// Whether the client requests signatures (the DO bit, RFC 3225 §3).
    pub dnssec_ok: bool,
    /// Returns whether another zone of this server is a closer match for a name. A CNAME chain that
    /// reaches such a name leaves this zone.
    pub has_closer_zone: &'q dyn Fn(&Name) -> bool,
}

/// The result of answering a query from a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneAnswer {
    /// The response, complete except for the signatures of `unsigned`.
    pub reply: DecodedReply,
    /// The outcome of the lookup, which determines how the caller may continue outside the zone.
    pub outcome: LookupOutcome,
    /// The RRsets of the response that get their signatures from
    /// [`add_signatures`](crate::dnssec::add_signatures), in the order of its records.
    pub unsigned: Vec<UnsignedRrset>,
}

/// The outcome of looking up a name in a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LookupOutcome {
    /// The reply contains the requested records, or is YXDOMAIN below a DNAME.
    Found,
    /// The name, or the target of its CNAME chain, does not exist or has no records of the type.
    Denied {
        /// Whether `fallthrough` may pass the query to the next stage. This is the case if the name
        /// does not exist, is an empty non-terminal or is the apex.
        passes: bool,
    },
    /// The name does not exist, and the reply contains a compact denial. Its code is NXDOMAIN,
    /// which may only be sent to clients that set the CO flag (RFC 9824 §5.1).
    CompactDenial,
    /// The type is not allowed in queries; the reply is FORMERR (RFC 9824 §3.5).
    InvalidType,
    /// The name is at or below a zone cut, and the reply is a referral. Clients that may use
    /// `forward` get the final answer instead. Glue that does not fit sets TC (RFC 9471 §3.1).
    Referral {
        /// The name to resolve below the cut: the queried name, or the end of its CNAME chain.
        target: Name,
    },
    /// The reply contains a CNAME chain that leaves the zone.
    Outside {
        /// The name to resolve next.
        target: Name,
    },
    /// The CNAME chain loops or is too long; the reply is SERVFAIL.
    Loop,
    /// The zone cannot be served; the reply is SERVFAIL.
    Absent(ZoneUnavailable),
}

/// The state of one lookup in a zone, including the response built so far.
struct AnswerBuilder<'z> {
    zone: &'z Zone,
    apex_node: Option<&'z ZoneNode>,
    qtype: Rtype,
    /// Whether the client requests signatures and the zone can provide them.
    is_signed: bool,
    /// Whether the client requests signatures and NSEC records are available to prove denials.
    has_proofs: bool,
    /// The NSEC3 records to prove a denial with. They take precedence over NSEC records.
    nsec3: Option<&'z Nsec3Chain>,
    /// The zone's signer, if the zone is signed by this server and the client requests signatures.
    signer: Option<&'z Arc<ZoneSigner>>,
    /// Whether NSEC records are synthesized for each query (compact denial, RFC 9824).
    is_compact: bool,
    unsigned: Vec<UnsignedRrset>,
    has_closer_zone: &'z dyn Fn(&Name) -> bool,
    /// The number of bytes that may still be added to the additional section.
    additional_budget: usize,
    reply: DecodedReply,
}

/// The result of looking up one name of a CNAME chain.
enum CnameLookupStep {
    Done(LookupOutcome),
    /// The lookup continues at this CNAME target.
    Alias(Name),
}

impl Zone {
    /// Answers a query, or returns `None` if its name is outside the zone. DS at the apex belongs
    /// to the parent zone (RFC 4035 §3.1.4.1), so query the parent first if this server has it.
    pub fn answer(&self, question: ZoneQuery<'_>) -> Option<ZoneAnswer> {
        let key = NameSortKey::from_name(question.qname, self.apex())?;
        let apex_node = self.tree().node(&[]);
        let has = |rtype| question.dnssec_ok && apex_node.is_some_and(|node| node.has(rtype));
        let signer = if question.dnssec_ok {
            self.signer()
        } else {
            None
        };
        let nsec3 = self
            .nsec3()
            .filter(|it| has(Rtype::RRSIG) && !it.is_empty());
        let mut search = AnswerBuilder {
            zone: self,
            apex_node,
            qtype: question.qtype,
            is_signed: signer.is_some() || has(Rtype::RRSIG),
            has_proofs: signer.is_some() || has(Rtype::NSEC),
            nsec3,
            signer,
            is_compact: self.signer().is_some_and(|signer| signer.is_compact()),
            unsigned: Vec::new(),
            has_closer_zone: question.has_closer_zone,
            additional_budget: MAX_ADDITIONAL_BYTES,
            reply: DecodedReply {
                flags: Flags(Flags::AUTHORITATIVE),
                records: Vec::with_capacity(signer.map_or(0, |_| SIGNED_DENIAL_RECORDS)),
                ..DecodedReply::default()
            },
        };
        let outcome = search.run(question.qname.clone(), key);
        let AnswerBuilder {
            mut reply,
            mut unsigned,
            ..
        } = search;
        if outcome == LookupOutcome::Loop {
            unsigned.clear();
            reply = DecodedReply {
                rcode: Rcode::SERVFAIL,
                ..DecodedReply::default()
            };
        }
        Some(ZoneAnswer {
            reply,
            outcome,
            unsigned,
        })
    }
}

impl AnswerBuilder<'_> {
    /// Looks up `name` and follows its CNAME chain within the zone.
    fn run(&mut self, mut name: Name, mut key: NameSortKey) -> LookupOutcome {
        for _ in 0..=MAX_ALIASES {
            name = match self.step(name, &key) {
                CnameLookupStep::Done(end) => return end,
                CnameLookupStep::Alias(target) => target,
            };
            match NameSortKey::from_name(&name, self.zone.apex()) {
                Some(next) if !(self.has_closer_zone)(&name) => key = next,
                _ => return LookupOutcome::Outside { target: name },
            }
        }
        LookupOutcome::Loop
    }

    /// Looks up one name without following its CNAME.
    fn step(&mut self, name: Name, key: &NameSortKey) -> CnameLookupStep {
        if let Some(step) = self.answer_from_ancestor(&name, key) {
            return step;
        }
        if self.is_compact
            && let Some(step) = self.step_compact(&name, key)
        {
            return step;
        }
        if let Some(chain) = self.nsec3 {
            return self.step_with_nsec3(chain, name, key);
        }
        let matched = self.zone.match_name(key.octets());
        self.deny_after(matched.before);
        if matched.before_wildcard.map(ptr::from_ref) != matched.before.map(ptr::from_ref) {
            self.deny_after(matched.before_wildcard);
        }
        match matched.found {
            NameSearchResult::Node(node) => {
                self.answer_from_node(name, node, key.octets().is_empty())
            }
            NameSearchResult::EmptyNonTerminal => self.finish_negative(Rcode::NOERROR, true),
            NameSearchResult::Missing(_) => self.finish_negative(Rcode::NXDOMAIN, true),
        }
    }

    /// Answers with a referral or a DNAME substitution if a zone cut or a DNAME covers `name`.
    /// Returns `None` otherwise.
    fn answer_from_ancestor(&mut self, name: &Name, key: &NameSortKey) -> Option<CnameLookupStep> {
        let ZoneCut { node, set } = self.zone.find_cut(key.octets(), self.qtype)?;
        if set.rtype() == Rtype::DNAME {
            return Some(self.apply_dname(name, node, set));
        }
        self.add_referral(node, set);
        let target = name.clone();
        Some(CnameLookupStep::Done(LookupOutcome::Referral { target }))
    }

    /// Answers from `node`, which is either the node of `name` or the wildcard that matches it.
    fn answer_from_node(&mut self, name: Name, node: &ZoneNode, is_apex: bool) -> CnameLookupStep {
        if self.qtype == Rtype::RRSIG && self.zone.signer().is_some() {
            self.add_all_signatures(&name, node);
            return CnameLookupStep::Done(LookupOutcome::Found);
        }
        if self.qtype == Rtype::ANY {
            let mut sets = node.sets.iter();
            if self.is_signed
                && let Some(set) = sets.find(|set| set.rtype() != Rtype::RRSIG)
            {
                // RFC 8482 §4.1: a synthesized HINFO record would not validate.
                self.add(Section::Answer, &name, node, set.borrowed());
            } else {
                // RFC 8482 §4.2.
                let record = (Rtype::HINFO, 3600, b"\x07RFC8482\0".to_vec());
                self.push(Section::Answer, &name, record);
            }
            return CnameLookupStep::Done(LookupOutcome::Found);
        }
        if let Some(set) = node.set(self.qtype) {
            self.add(Section::Answer, &name, node, set);
            self.add_addresses(&name, set);
            return CnameLookupStep::Done(LookupOutcome::Found);
        }
        let is_about_alias = matches!(self.qtype, Rtype::RRSIG | Rtype::NSEC);
        if !is_about_alias
            && let Some(set) = node.set(Rtype::CNAME)
            && let Some(rdata) = set.rdata().next()
            && let Ok(target) = Name::from_wire(rdata)
        {
            self.add(Section::Answer, &name, node, set);
            return CnameLookupStep::Alias(target);
        }
        self.deny_at(&name, node);
        self.finish_negative(Rcode::NOERROR, is_apex)
    }

    /// Applies a DNAME substitution to `name` and adds the synthesized CNAME (RFC 6672 §2.2).
    fn apply_dname(&mut self, name: &Name, node: &ZoneNode, set: RrsetRef<'_>) -> CnameLookupStep {
        let owner = node.key.to_name(self.zone.apex());
        self.add(Section::Answer, &owner, node, set);
        let suffix = owner.as_wire().len();
        let prefix = name.as_wire().len().saturating_sub(suffix);
        let prefix = name.as_wire().get(..prefix).unwrap_or_default();
        let rdata = set.rdata().next().unwrap_or_default();
        let wire = [prefix, rdata].concat();
        let target = match Name::from_wire(&wire) {
            Ok(target) if wire.len() <= MAX_NAME => target,
            _ => {
                self.reply.rcode = Rcode::YXDOMAIN;
                return CnameLookupStep::Done(LookupOutcome::Found);
            }
        };
        self.push(Section::Answer, name, (Rtype::CNAME, set.ttl(), wire));
        if self.qtype == Rtype::CNAME {
            return CnameLookupStep::Done(LookupOutcome::Found);
        }
        CnameLookupStep::Alias(target)
    }

    /// Adds a referral: the NS records of a delegation, the DS records or their denial, and glue.
    fn add_referral(&mut self, node: &ZoneNode, servers: RrsetRef<'_>) {
        let owner = node.key.to_name(self.zone.apex());
        if self.reply.records.is_empty() {
            self.reply.flags = Flags::default();
        }
        self.add(Section::Authority, &owner, node, servers);
        if self.is_signed {
            match node.set(Rtype::DS) {
                Some(set) => self.add(Section::Authority, &owner, node, set),
                None => self.deny_at(&owner, node),
            }
        }
        // In-domain glue comes first, because the child zone is unreachable without it (RFC 9471
        // §2).
        let targets = || {
            servers
                .rdata()
                .take(MAX_TARGETS)
                .filter_map(|rdata| Name::from_wire(rdata).ok())
        };
        for target in targets().filter(|target| target.is_within(&owner)) {
            self.add_addresses_of(&target);
        }
        for target in targets().filter(|target| !target.is_within(&owner)) {
            self.add_addresses_of(&target);
        }
    }

    /// Finishes with a negative answer and adds the SOA. A name that was reached through a CNAME
    /// never falls through.
    fn finish_negative(&mut self, rcode: Rcode, may_fall_through: bool) -> CnameLookupStep {
        let is_first = self
            .reply
            .records
            .iter()
            .all(|r| r.section != Section::Answer);
        // RFC 6604 §3: the code is that of the last name.
        self.reply.rcode = rcode;
        if let Some(node) = self.apex_node
            && let Some(set) = node.set(Rtype::SOA)
        {
            let ttl = negative_ttl(set);
            let start = self.reply.records.len();
            self.add(Section::Authority, self.zone.apex(), node, set);
            for record in self.reply.records.iter_mut().skip(start) {
                record.ttl = ttl;
            }
        }
        CnameLookupStep::Done(LookupOutcome::Denied {
            passes: may_fall_through && is_first,
        })
    }

    /// Adds the proof that `name` lacks the queried type, if the zone is signed (RFC 4035
    /// §3.1.3.1). `node` holds the records of `name`.
    fn deny_at(&mut self, name: &Name, node: &ZoneNode) {
        if let Some(chain) = self.nsec3 {
            // The records may be those of a wildcard.
            return self.prove_types(chain, &node.key.to_name(self.zone.apex()));
        }
        match self.has_proofs {
            true if self.is_compact => self.deny_compactly_at(name, node),
            true => self.add_nsec(node),
            false => {}
        }
    }

    /// Adds the NSEC that covers the gap after the node `before`, if the zone is signed (RFC 4035
    /// §3.1.3.2).
    fn deny_after(&mut self, before: Option<&ZoneNode>) {
        if !self.has_proofs {
            return;
        }
        let Some(before) = before else {
            return;
        };
        let zone = self.zone;
        let is_linked = |node: &&ZoneNode| node.has(Rtype::NSEC);
        // Names below a cut have no NSEC, and there may be many of them. Other names can lack one
        // only in a zone that was signed elsewhere.
        let linked = Some(before)
            .filter(is_linked)
            .or_else(|| cut_above(zone, &before.key).filter(is_linked))
            .or_else(|| zone.tree().before(before.key.octets()).find(is_linked));
        if let Some(node) = linked {
            self.add_nsec(node);
        }
    }

    fn add_nsec(&mut self, node: &ZoneNode) {
        if let Some(set) = node.set(Rtype::NSEC) {
            let owner = node.key.to_name(self.zone.apex());
            self.add(Section::Authority, &owner, node, set);
        }
    }

    /// Adds the addresses of the names that records point to (RFC 1034 §4.3.2, step 6).
    fn add_addresses(&mut self, owner: &Name, set: RrsetRef<'_>) {
        let Some(before) = target_offset(set.rtype()) else {
            return;
        };
        let is_service = matches!(set.rtype(), Rtype::SVCB | Rtype::HTTPS);
        for rdata in set.rdata().take(MAX_TARGETS) {
            let name = rdata.get(before..).unwrap_or_default();
            let name = fields::name_length(name).and_then(|length| name.get(..length));
            let Some(Ok(target)) = name.map(Name::from_wire) else {
                continue;
            };
            // RFC 9460 §2.5.2: the target "." means the owner name.
            let target = if is_service && target.is_root() {
                owner
            } else {
                &target
            };
            // RFC 9460 §4.1: priority 0 is an alias, whose target has the parameters.
            if is_service && rdata.starts_with(&[0, 0]) {
                self.add_additional(target, set.rtype());
            }
            self.add_addresses_of(target);
        }
    }

    fn add_addresses_of(&mut self, name: &Name) {
        self.add_additional(name, Rtype::A);
        self.add_additional(name, Rtype::AAAA);
    }

    /// Adds an RRset to the additional section, if it exists and fits the remaining budget.
    fn add_additional(&mut self, name: &Name, rtype: Rtype) {
        let zone = self.zone;
        let node = NameSortKey::from_name(name, zone.apex())
            .and_then(|key| zone.tree().node(key.octets()));
        let Some((node, set)) = node.and_then(|node| Some((node, node.set(rtype)?))) else {
            return;
        };
        if let Some(room) = self.additional_budget.checked_sub(set.as_wire().len()) {
            self.additional_budget = room;
            self.add(Section::Additional, name, node, set);
        }
    }

    /// Adds an RRset and its signatures, unless the reply already contains it.
    fn add(&mut self, section: Section, owner: &Name, node: &ZoneNode, set: RrsetRef<'_>) {
        let is_duplicate = self
            .reply
            .records
            .iter()
            .any(|record| record.rtype == set.rtype() && record.owner == *owner);
        if is_duplicate {
            return;
        }
        let records = set
            .rotated(0)
            .filter_map(|record| to_record(section, owner, record));
        self.reply.records.extend(records);
        if let Some(signer) = self.signer {
            return self.request_signatures(signer, section, owner, node, set);
        }
        if !self.is_signed {
            return;
        }

        let signatures = node.set(Rtype::RRSIG);
        let covered = set.rtype().0.to_be_bytes();
        for rdata in signatures.iter().flat_map(|set| set.rdata()) {
            if rdata.starts_with(&covered) && set.rtype() != Rtype::RRSIG {
                self.push(section, owner, (Rtype::RRSIG, set.ttl(), rdata.to_vec()));
            }
        }
    }

    /// Adds one record, given as type, TTL and RDATA.
    fn push(&mut self, section: Section, owner: &Name, record: (Rtype, u32, Vec<u8>)) {
        let (rtype, ttl, rdata) = record;
        self.reply.records.push(ReplyRecord {
            section,
            owner: owner.clone(),
            rtype,
            class: Class::IN,
            ttl,
            rdata,
        });
    }
}

/// The maximum number of records per RRset whose targets get addresses in the additional section.
/// No message has room for more.
const MAX_TARGETS: usize = 64;

/// The maximum size of the additional section, which leaves room for the largest RRset in one
/// message.
const MAX_ADDITIONAL_BYTES: usize = 8 * 1024;

/// The number of records in a signed denial: the SOA, two NSEC records, and a signature for each.
const SIGNED_DENIAL_RECORDS: usize = 6;

/// The maximum number of CNAMEs that are followed within the zone.
const MAX_ALIASES: usize = 16;

#[cfg(test)]
mod tests;
