//! What a zone answers (RFC 1034 §4.3.2, RFC 4592, RFC 6672).

mod nsec3;
mod signed;

use std::ptr;
use std::sync::Arc;

use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Flags;
use portolan_proto::MAX_NAME;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::Unavailable;
use crate::Zone;
use crate::dnssec::chain::cut_above;
use crate::dnssec::reply::UnsignedRrset;
use crate::dnssec::signer::Signer;
use crate::fields;
use crate::key;
use crate::key::NameKey;
use crate::nsec3::Nsec3Chain;
use crate::tree::NameSearchResult;
use crate::tree::ZoneNode;
use crate::zone::to_record;

/// A question of class IN.
#[derive(Clone, Copy)]
pub struct ZoneQuery<'q> {
    /// Its name.
    pub qname: &'q Name,
    /// Its type.
    pub qtype: Rtype,
    /// Whether signatures are wanted (DO, RFC 3225 §3).
    pub dnssec_ok: bool,
    /// Whether another zone of this server is closer to a name than this one: aliases
    /// that lead there leave the zone.
    pub has_closer_zone: &'q dyn Fn(&Name) -> bool,
}

/// What a zone says to a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneAnswer {
    /// The response, fit to be sent once it is signed.
    pub reply: DecodedReply,
    /// How the search ended, and what may be done beyond the zone.
    pub outcome: LookupOutcome,
    /// The RRsets of the response that get their signatures from
    /// [`add_signatures`](crate::dnssec::add_signatures), in the order of its records.
    pub unsigned: Vec<UnsignedRrset>,
}

/// How the search for a name ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LookupOutcome {
    /// With the records asked for, or with YXDOMAIN below a DNAME.
    Found,
    /// The name, or the one that it is an alias of, has no such records, or does not
    /// exist. `passes` tells whether `fallthrough` sends the question on to the next
    /// stage: the name does not exist, has nothing but names below it, or is the apex.
    Denied {
        /// Whether the question may go on.
        passes: bool,
    },
    /// The name does not exist, and a compact denial says so. The reply is NXDOMAIN, which only
    /// clients may get that set the CO flag (RFC 9824 §5.1).
    CompactDenial,
    /// Nobody may ask for this type; the reply is FORMERR (RFC 9824 §3.5).
    InvalidType,
    /// At a zone cut: the reply names its servers. Who may use `forward` gets the
    /// answer itself. Glue that does not fit sets TC (RFC 9471 §3.1).
    Referral {
        /// The name to ask about below the cut: that of the question, or the end of its
        /// aliases.
        target: Name,
    },
    /// The reply has aliases that lead to this name outside of the zone.
    Outside {
        /// The name to go on with.
        target: Name,
    },
    /// Aliases lead in a circle, or there are too many; the reply is SERVFAIL.
    Loop,
    /// The zone is not there; the reply is SERVFAIL.
    Absent(Unavailable),
}

/// A search under way.
struct AnswerBuilder<'z> {
    /// The zone.
    zone: &'z Zone,
    /// The records of its apex.
    apex_node: Option<&'z ZoneNode>,
    /// Type of the question.
    qtype: Rtype,
    /// Whether signatures are wanted and there.
    is_signed: bool,
    /// Whether there are NSEC records to prove a denial with.
    has_proofs: bool,
    /// The NSEC3 records to prove a denial with. They take precedence over NSEC records.
    nsec3: Option<&'z Nsec3Chain>,
    /// What signs the answer, if the zone is signed here and signatures are wanted.
    signer: Option<&'z Arc<Signer>>,
    /// Whether NSEC records are made for each question.
    is_compact: bool,
    /// The RRsets that are to be signed.
    unsigned: Vec<UnsignedRrset>,
    /// Whether another zone is closer to a name.
    has_closer_zone: &'z dyn Fn(&Name) -> bool,
    /// Octets that may still be added beside the answer.
    additional_budget: usize,
    /// The response so far.
    reply: DecodedReply,
}

/// What a step of the search gives.
enum LookupStep {
    /// The search is over.
    Done(LookupOutcome),
    /// An alias leads on.
    Alias(Name),
}

// === impl Zone ===

impl Zone {
    /// Answers a question; `None` if its name is not within the zone. DS at the apex
    /// is a matter of the zone above (RFC 4035 §3.1.4.1): ask that one first, if it is
    /// served here.
    pub fn answer(&self, question: ZoneQuery<'_>) -> Option<ZoneAnswer> {
        let key = NameKey::from_name(question.qname, self.apex())?;
        let apex_node = self.tree().node(&[]);
        let has = |rtype| question.dnssec_ok && apex_node.is_some_and(|node| node.has(rtype));
        let signer = self.signer().filter(|_| question.dnssec_ok);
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

// === impl Search ===

impl AnswerBuilder<'_> {
    /// Follows aliases to their end.
    fn run(&mut self, mut name: Name, mut key: NameKey) -> LookupOutcome {
        for _ in 0..=MAX_ALIASES {
            name = match self.step(name, &key) {
                LookupStep::Done(end) => return end,
                LookupStep::Alias(target) => target,
            };
            match NameKey::from_name(&name, self.zone.apex()) {
                Some(next) if !(self.has_closer_zone)(&name) => key = next,
                _ => return LookupOutcome::Outside { target: name },
            }
        }
        LookupOutcome::Loop
    }

    /// Looks one name up.
    fn step(&mut self, name: Name, key: &NameKey) -> LookupStep {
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
        let tree = self
            .zone
            .nsec3()
            .map_or_else(|| self.zone.tree(), Nsec3Chain::names);
        let octets = key.octets();
        let (found, before) = tree.locate(octets);
        match found {
            NameSearchResult::Node(node) => self.answer_from_node(name, node, octets.is_empty()),
            NameSearchResult::EmptyNonTerminal => {
                self.deny_after(before);
                self.finish_negative(Rcode::NOERROR, true)
            }
            NameSearchResult::Missing(encloser) => {
                let encloser = octets.get(..encloser).unwrap_or_default();
                let wildcard = key::wildcard(encloser);
                // RFC 4592 §3.3.1: the wildcard next below the closest encloser, or none.
                let (found, before_wildcard) = tree.locate(&wildcard);
                self.deny_after(before);
                if before_wildcard.map(ptr::from_ref) != before.map(ptr::from_ref) {
                    self.deny_after(before_wildcard);
                }
                match found {
                    NameSearchResult::Node(node) => self.answer_from_node(name, node, false),
                    NameSearchResult::EmptyNonTerminal => {
                        self.finish_negative(Rcode::NOERROR, true)
                    }
                    NameSearchResult::Missing(_) => self.finish_negative(Rcode::NXDOMAIN, true),
                }
            }
        }
    }

    /// Answers from above a name: by a zone cut, or a DNAME.
    fn answer_from_ancestor(&mut self, name: &Name, key: &NameKey) -> Option<LookupStep> {
        if !self.zone.has_cuts() {
            return None;
        }
        let tree = self.zone.tree();
        let path = std::iter::once(&[][..]).chain(key.path());
        for above in path {
            let is_here = above.len() == key.octets().len();
            let Some(node) = tree.node(above) else {
                continue;
            };
            // RFC 4035 §3.1.4.1, §2.3: DS and the NSEC beside it are of this side of the cut.
            let is_parental = match self.qtype {
                Rtype::DS => is_here,
                Rtype::NSEC => is_here && node.has(Rtype::NSEC),
                _ => false,
            };
            let is_ours = above.is_empty() || is_parental;
            if let Some(servers) = node.set(Rtype::NS).filter(|_| !is_ours) {
                self.add_referral(node, servers);
                let target = name.clone();
                return Some(LookupStep::Done(LookupOutcome::Referral { target }));
            }
            if let Some(set) = node.set(Rtype::DNAME).filter(|_| !is_here) {
                return Some(self.apply_dname(name, node, set));
            }
        }
        None
    }

    /// Answers with the records of a name, or of the wildcard that it has them from.
    fn answer_from_node(&mut self, name: Name, node: &ZoneNode, is_apex: bool) -> LookupStep {
        if self.qtype == Rtype::RRSIG && self.zone.signer().is_some() {
            self.add_all_signatures(&name, node);
            return LookupStep::Done(LookupOutcome::Found);
        }
        if self.qtype == Rtype::ANY {
            let mut sets = node.sets.iter();
            if self.is_signed
                && let Some(set) = sets.find(|set| set.rtype() != Rtype::RRSIG)
            {
                // RFC 8482 §4.1: a HINFO record that is made up would not validate.
                self.add(Section::Answer, &name, node, set.borrowed());
            } else {
                // RFC 8482 §4.2.
                let record = (Rtype::HINFO, 3600, b"\x07RFC8482\0".to_vec());
                self.push(Section::Answer, &name, record);
            }
            return LookupStep::Done(LookupOutcome::Found);
        }
        if let Some(set) = node.set(self.qtype) {
            self.add(Section::Answer, &name, node, set);
            self.add_addresses(&name, set);
            return LookupStep::Done(LookupOutcome::Found);
        }
        let is_about_alias = matches!(self.qtype, Rtype::RRSIG | Rtype::NSEC);
        let alias = node.set(Rtype::CNAME).filter(|_| !is_about_alias);
        let target = alias.and_then(|set| Name::from_wire(set.rdata().next()?).ok());
        if let (Some(set), Some(target)) = (alias, target) {
            self.add(Section::Answer, &name, node, set);
            return LookupStep::Alias(target);
        }
        self.deny_at(&name, node);
        self.finish_negative(Rcode::NOERROR, is_apex)
    }

    /// Puts the end of a name in the place that a DNAME says (RFC 6672 §2.2).
    fn apply_dname(&mut self, name: &Name, node: &ZoneNode, set: RrsetRef<'_>) -> LookupStep {
        let owner = node.key.to_name(self.zone.apex());
        self.add(Section::Answer, &owner, node, set);
        let suffix = owner.as_wire().len();
        let prefix = name.as_wire().len().saturating_sub(suffix);
        let prefix = name.as_wire().get(..prefix).unwrap_or_default();
        let rdata = set.rdata().next().unwrap_or_default();
        let wire = [prefix, rdata].concat();
        let target = Name::from_wire(&wire)
            .ok()
            .filter(|_| wire.len() <= MAX_NAME);
        let Some(target) = target else {
            self.reply.rcode = Rcode::YXDOMAIN;
            return LookupStep::Done(LookupOutcome::Found);
        };
        self.push(Section::Answer, name, (Rtype::CNAME, set.ttl(), wire));
        if self.qtype == Rtype::CNAME {
            return LookupStep::Done(LookupOutcome::Found);
        }
        LookupStep::Alias(target)
    }

    /// Names the servers of the zone below a cut.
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
        // Glue below the cut first: without it nobody gets there (RFC 9471 §2).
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

    /// Ends with a denial. A name behind aliases is denied for good.
    fn finish_negative(&mut self, rcode: Rcode, may_fall_through: bool) -> LookupStep {
        let is_first = self
            .reply
            .records
            .iter()
            .all(|r| r.section != Section::Answer);
        // RFC 6604 §3: the code is that of the last name.
        self.reply.rcode = rcode;
        let (zone, top) = (self.zone, self.apex_node);
        if let Some((node, set)) = top.and_then(|node| Some((node, node.set(Rtype::SOA)?))) {
            // RFC 2308 §3: absence is believed as long as the lesser of both says.
            let ttl = set.ttl().min(zone.soa().minimum);
            let start = self.reply.records.len();
            self.add(Section::Authority, zone.apex(), node, set);
            for record in self.reply.records.iter_mut().skip(start) {
                record.ttl = ttl;
            }
        }
        LookupStep::Done(LookupOutcome::Denied {
            passes: may_fall_through && is_first,
        })
    }

    /// Proves that a name lacks a type, where the zone is signed (RFC 4035 §3.1.3.1). `node` has
    /// its records.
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

    /// Proves the gap behind a name, where the zone is signed (RFC 4035 §3.1.3.2).
    fn deny_after(&mut self, before: Option<&ZoneNode>) {
        let Some(before) = before.filter(|_| self.has_proofs) else {
            return;
        };
        let (zone, is_linked) = (self.zone, |node: &&ZoneNode| node.has(Rtype::NSEC));
        // Names below a cut have no NSEC, and may be many. Only in a zone that was signed
        // elsewhere can others lack it.
        let linked = Some(before)
            .filter(is_linked)
            .or_else(|| cut_above(zone, &before.key).filter(is_linked))
            .or_else(|| zone.tree().before(before.key.octets()).find(is_linked));
        if let Some(node) = linked {
            self.add_nsec(node);
        }
    }

    /// Adds the NSEC of a name.
    fn add_nsec(&mut self, node: &ZoneNode) {
        if let Some(set) = node.set(Rtype::NSEC) {
            let owner = node.key.to_name(self.zone.apex());
            self.add(Section::Authority, &owner, node, set);
        }
    }

    /// Adds the addresses of the names that records point to (RFC 1034 §4.3.2, step 6).
    fn add_addresses(&mut self, owner: &Name, set: RrsetRef<'_>) {
        let before = match set.rtype().0 {
            // NS
            2 => 0,
            // MX AFSDB RT KX SVCB HTTPS
            15 | 18 | 21 | 36 | 64 | 65 => 2,
            // SRV
            33 => 6,
            _ => return,
        };
        let is_service = matches!(set.rtype(), Rtype::SVCB | Rtype::HTTPS);
        for rdata in set.rdata().take(MAX_TARGETS) {
            let name = rdata.get(before..).unwrap_or_default();
            let name = fields::name_length(name).and_then(|length| name.get(..length));
            let Some(Ok(target)) = name.map(Name::from_wire) else {
                continue;
            };
            // RFC 9460 §2.5.2: the root stands for the owner.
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

    /// Adds the addresses of a name of the zone.
    fn add_addresses_of(&mut self, name: &Name) {
        self.add_additional(name, Rtype::A);
        self.add_additional(name, Rtype::AAAA);
    }

    /// Adds what a name of the zone has of a type.
    fn add_additional(&mut self, name: &Name, rtype: Rtype) {
        let zone = self.zone;
        let node =
            NameKey::from_name(name, zone.apex()).and_then(|key| zone.tree().node(key.octets()));
        let Some((node, set)) = node.and_then(|node| Some((node, node.set(rtype)?))) else {
            return;
        };
        if let Some(room) = self.additional_budget.checked_sub(set.as_wire().len()) {
            self.additional_budget = room;
            self.add(Section::Additional, name, node, set);
        }
    }

    /// Adds an RRset, and what signs it.
    fn add(&mut self, section: Section, owner: &Name, node: &ZoneNode, set: RrsetRef<'_>) {
        let is_duplicate =
            |record: &ReplyRecord| record.rtype == set.rtype() && record.owner == *owner;
        if self.reply.records.iter().any(is_duplicate) {
            return;
        }
        let records = set
            .rotated(0)
            .filter_map(|record| to_record(section, owner, record));
        self.reply.records.extend(records);
        if let Some(signer) = self.signer {
            return self.request_signatures(signer, section, owner, node, set);
        }
        let signatures = node.set(Rtype::RRSIG).filter(|_| self.is_signed);
        let covered = set.rtype().0.to_be_bytes();
        for rdata in signatures.iter().flat_map(|set| set.rdata()) {
            if rdata.starts_with(&covered) && set.rtype() != Rtype::RRSIG {
                self.push(section, owner, (Rtype::RRSIG, set.ttl(), rdata.to_vec()));
            }
        }
    }

    /// Adds a record: type, TTL and data.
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

/// Most records of a set whose targets get their addresses added. No message has room
/// for more.
const MAX_TARGETS: usize = 64;

/// Most octets that are added beside the answer: with the largest RRset they fit a message.
const MAX_ADDITIONAL_BYTES: usize = 8 * 1024;

/// Records of a signed denial: the SOA, two NSEC records, and a signature of each.
const SIGNED_DENIAL_RECORDS: usize = 6;

/// Most aliases that are followed within the zone.
const MAX_ALIASES: usize = 16;

#[cfg(test)]
mod tests;
