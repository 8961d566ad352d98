//! Removes the names that this server resolves differently from a forwarded answer.
//!
//! An upstream follows aliases itself, so its answer may have records or a denial for a local name, or for
//! a name in a zone that another `forward` names. A router would cache those for that name. The name is
//! therefore left out of the chain ([`splice`]). The alias is followed into a forwarded zone only if the
//! upstream denies its target ([`follow`]). A public alias never leads to local records, because anyone can
//! create one.
//!
//! The cache keeps the answer as it came, since local names change and depend on the client.

mod follow;
mod splice;

use std::iter::successors;
use std::sync::Arc;

pub(crate) use follow::ZoneTarget;
use portolan_proto::{
    Class, DecodedReply, HEADER_LEN, Message, Name, Qname, Query, Rcode, Rtype, Section,
};
use portolan_table::TableSnapshot;
use smallvec::SmallVec;

use crate::local::rules::describes_addresses;
use crate::local::ttl_limit::{AnswerKind, ttl_limit};
use crate::local::{has_name, passing_layer};
use crate::pipeline::aliases::{cname_target, is_answered_by_cname, rewritten_target};
use crate::pipeline::received::ReceivedMessage;
use crate::{
    DnsRequest, PartialResponseKind, PassReason, QueryStage, QueryStageResult, ResponseRewriter,
    RuntimeServerBlock,
};

/// A target of an upstream's alias that this server resolves differently, and what becomes of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublicAlias {
    /// The target is a local name. It is left out of the answer.
    Local(Name),
    /// The target is in a forwarded zone, but the upstream does not deny it. It is left out of the answer.
    Forwarded(Name),
    /// The target is in a forwarded zone, and is looked up there because the upstream denies it.
    Followed(Name),
}

/// The check of the names in the forwarded answer to one query.
#[derive(Clone, Copy)]
pub(crate) struct AliasCheck<'a> {
    pub(crate) block: &'a Arc<RuntimeServerBlock>,
    pub(crate) snapshot: &'a TableSnapshot,
    pub(crate) query: &'a Query<'a>,
    pub(crate) received: &'a ReceivedMessage<'a>,
    /// The rewriters of the response, which may have rules for CNAME targets.
    pub(crate) reverts: &'a [Arc<dyn ResponseRewriter>],
    pub(crate) origin: ChainOrigin,
}

/// The way in which the aliases of a forwarded answer were resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChainOrigin {
    /// One upstream has resolved all of them.
    Upstream,
    /// A target was looked up in its forwarded zone.
    Followed,
    /// A target was resolved for a rule of `rewrite`.
    Rewritten,
}

/// The result of a quick look at the names in an answer.
pub(crate) struct AliasScan {
    /// The largest TTL, in seconds, since a target may soon be a local name.
    pub(crate) max_ttl: u32,
    /// Whether the answer has a name that this server resolves differently.
    pub(crate) has_conflict: bool,
}

/// The place from which the client gets a name if it asks for that name itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NameOrigin {
    /// The upstream that has answered, or one like it. Names that the client may not ask for count
    /// too, so that the answer does not show whether they exist.
    Upstream,
    Local,
    /// The upstream of a zone.
    Zone,
}

/// The target of one alias in a chain.
struct AliasTarget {
    name: Name,
    origin: NameOrigin,
}

/// Returns whether an answer needs an [`AliasCheck`]. That is decided without reading its records.
#[inline]
pub(crate) fn may_have_other_names(query: &Query<'_>, message: &Message) -> bool {
    let wire = message.wire();
    let first_record = wire.get(HEADER_LEN + query.question.len()..);
    let is_plain = match (wire.get(6..HEADER_LEN), first_record) {
        // There are no answer records, and no additional ones.
        (Some([0, 0, _, _, 0, 0]), _) => true,
        // The first record points to the question, and has its type.
        (Some([.., 0, 0]), Some([0xc0, 12, high, low, ..])) => {
            u16::from_be_bytes([*high, *low]) == query.qtype.0
        }
        _ => false,
    };
    // A client that sets DO may validate, and would reject a changed chain.
    !is_plain && !query.dnssec_ok() && query.qclass == Class::IN
}

impl AliasCheck<'_> {
    /// Looks up the other names in an answer, without decoding it.
    pub(crate) fn scan(&self, message: &Message) -> AliasScan {
        let mut scan = AliasScan {
            max_ttl: u32::MAX,
            has_conflict: false,
        };
        if self.origin == ChainOrigin::Rewritten {
            return scan;
        }
        let qtype = self.query.qtype;
        let kind = AnswerKind::forwarded(message);
        for record in message.records() {
            if record.section == Section::Additional {
                scan.has_conflict |= describes_addresses(record.rtype)
                    && record
                        .owner()
                        .is_some_and(|owner| self.is_local(&owner, record.rtype));
            } else if record.rtype == Rtype::CNAME
                && !is_answered_by_cname(qtype)
                && let Some(target) = record.rdata_name()
            {
                self.route(&target, qtype, |block, request| {
                    let question = (&request.query.qname, qtype);
                    let limit = ttl_limit(block.local(), self.snapshot, question, kind, false);
                    scan.max_ttl = scan.max_ttl.min(limit);
                    scan.has_conflict |= self.origin_in(block, request) != NameOrigin::Upstream;
                });
            }
        }
        scan
    }

    /// Limits the TTLs of an answer, and removes the names that this server resolves differently. The
    /// forward policy has to see the answer first, because it may block these names.
    pub(crate) fn apply(&self, message: &mut Message) {
        let scan = self.scan(message);
        message.map_ttls(|ttl| ttl.min(scan.max_ttl));
        if scan.has_conflict
            && let Some(revised) = self.revise(message)
        {
            *message = revised;
        }
    }

    /// Returns the answer without its conflicts, or `None` if it stays as it is.
    #[cold]
    fn revise(&self, message: &Message) -> Option<Message> {
        let mut reply = DecodedReply::from_message(message);
        let count = reply.records.len();
        reply.records.retain(|record| {
            record.section != Section::Additional
                || !describes_addresses(record.rtype)
                || !self.is_local(&record.owner, record.rtype)
        });

        match self.chain(&reply) {
            Some(chain) => {
                if let Some(alias) = chain.iter().find_map(AliasTarget::conflict) {
                    self.report(&alias, message);
                }
                splice::omit_targets(&mut reply, &self.query.qname.to_name(), &chain);
            }
            None => {
                reply.rcode = Rcode::SERVFAIL;
                reply.records.clear();
            }
        }
        if reply.records.len() == count {
            return None;
        }
        reply.to_message(self.query.question)
    }

    /// Returns the targets of the aliases in order, without those that `other_types`, `rewrite` or the
    /// access rules deal with. Returns `None` if the chain loops or is too long.
    fn chain(&self, reply: &DecodedReply) -> Option<Vec<AliasTarget>> {
        let Query { qname, qtype, .. } = self.query;
        let first = cname_target(reply, &qname.to_name());
        let targets: Vec<Name> = successors(first, |owner| cname_target(reply, owner))
            .take(MAX_CHAIN_LENGTH + 1)
            .collect();

        // The alias of a name that is local itself is dropped altogether, by `other_types`.
        let passing = passing_layer(self.block.local(), self.snapshot, qname, *qtype);
        let is_other_type = matches!(passing, Some((_, PassReason::OtherType)));
        let has_rule = targets
            .iter()
            .any(|target| rewritten_target(self.reverts, target).is_some());
        if is_answered_by_cname(*qtype) || is_other_type || has_rule {
            return Some(Vec::new());
        }
        if targets.len() > MAX_CHAIN_LENGTH {
            return None;
        }

        let chain = targets
            .into_iter()
            // The access rules cut the chain there, which they can do only if they see the name.
            .take_while(|name| self.is_permitted(name))
            .map(|name| AliasTarget {
                origin: self.origin_of(&name, *qtype),
                name,
            })
            .collect();
        Some(chain)
    }

    fn is_permitted(&self, name: &Name) -> bool {
        let request = self.received.request(self.query);
        let is_signed = self.received.is_signed;
        self.block
            .access()
            .is_none_or(|rules| rules.permits(&request, is_signed, name.into(), self.query.qtype))
    }

    fn is_local(&self, name: &Name, qtype: Rtype) -> bool {
        self.origin_of(name, qtype) == NameOrigin::Local
    }

    fn origin_of(&self, name: &Name, qtype: Rtype) -> NameOrigin {
        self.route(name, qtype, |block, request| self.origin_in(block, request))
            .unwrap_or(NameOrigin::Upstream)
    }

    /// Calls `act` with the client's query for another name, and with the block that would get it.
    #[inline]
    fn route<T>(
        &self,
        name: &Name,
        qtype: Rtype,
        act: impl FnOnce(&Arc<RuntimeServerBlock>, &DnsRequest<'_>) -> T,
    ) -> Option<T> {
        let mut question: SmallVec<u8, INLINE_QUESTION_SIZE> = SmallVec::from(name.as_wire());
        question.extend(qtype.0.to_be_bytes());
        question.extend(Class::IN.0.to_be_bytes());
        let query = &Query {
            qname: name.into(),
            qtype,
            question: &question,
            ..*self.query
        };
        let request = self.received.request(query);
        // Routing would change reference counts that all threads share.
        if self.block.gets_all_queries() {
            return Some(act(self.block, &request));
        }
        Some(act(&self.block.block_for_target(&request)?, &request))
    }

    /// Returns from where `block` would answer `request`.
    fn origin_in(&self, block: &RuntimeServerBlock, request: &DnsRequest<'_>) -> NameOrigin {
        let origin = match rewritten_name(block, request) {
            Some(qname) if has_name(block.local(), self.snapshot, &qname, Rtype::A) => {
                NameOrigin::Local
            }
            Some(_) => NameOrigin::Upstream,
            None if self.answers_itself(block, request) => NameOrigin::Local,
            None if self.has_zone_upstream(block, request) => NameOrigin::Zone,
            None => NameOrigin::Upstream,
        };
        if origin != NameOrigin::Upstream && block.hides_name(request) && !self.received.is_signed {
            return NameOrigin::Upstream;
        }
        origin
    }

    /// Returns whether the record table, a zone or a stage such as `template` has the name.
    fn answers_itself(&self, block: &RuntimeServerBlock, request: &DnsRequest<'_>) -> bool {
        let Query { qname, qtype, .. } = request.query;
        let mut stages = block.early_stages().iter().chain(block.zones());
        if has_name(block.local(), self.snapshot, qname, *qtype)
            || stages.any(|stage| has_answer(&**stage, request))
        {
            return true;
        }
        // A template may have only the address, which an alias or NXDOMAIN would replace too.
        if *qtype == Rtype::A || block.early_stages().is_empty() {
            return false;
        }
        let has_address = self.route(&qname.to_name(), Rtype::A, |block, request| {
            block
                .early_stages()
                .iter()
                .any(|stage| has_answer(&**stage, request))
        });
        has_address == Some(true)
    }

    /// Returns whether the name is in a zone with another upstream, which the client may use.
    fn has_zone_upstream(&self, block: &RuntimeServerBlock, request: &DnsRequest<'_>) -> bool {
        let (Some(own), Some(resolver)) = (self.block.resolver(), block.resolver()) else {
            return false;
        };
        let has_one_upstream = std::ptr::eq(own, resolver) && own.stanzas().len() == 1;
        if has_one_upstream || self.origin == ChainOrigin::Followed {
            return false;
        }
        let Some(stanza) = resolver.stanza_for(&request.query.qname) else {
            return false;
        };
        let answering = own.stanza_for(&self.query.qname);
        if answering.is_some_and(|answering| Arc::ptr_eq(answering, stanza)) {
            return false;
        }
        let is_for_zone = !stanza.claims(&Qname::default()) || block.is_for_domain_of(request);
        is_for_zone && stanza.allows(request.client.ip())
    }

    fn report(&self, alias: &PublicAlias, answer: &Message) {
        if let Some(log) = &self.block.hooks().log {
            log.log_public_alias(alias, answer);
        }
    }
}

impl AliasTarget {
    fn conflict(&self) -> Option<PublicAlias> {
        match self.origin {
            NameOrigin::Upstream => None,
            NameOrigin::Local => Some(PublicAlias::Local(self.name.clone())),
            NameOrigin::Zone => Some(PublicAlias::Forwarded(self.name.clone())),
        }
    }
}

/// Returns the name that `block` looks up for `request`, if `rewrite` changes it.
#[inline]
fn rewritten_name(block: &RuntimeServerBlock, request: &DnsRequest<'_>) -> Option<Qname> {
    let may_rewrite = block
        .query_filters()
        .iter()
        .any(|filter| !filter.controls_access() && filter.may_apply(request));
    if !may_rewrite {
        return None;
    }
    let name = request.query.qname.to_name();
    let rewritten = block.rewritten(&name, request.query.qtype);
    (rewritten != name).then(|| Qname::from(&rewritten))
}

/// Returns whether a stage keeps `request` from the upstreams.
fn has_answer(stage: &dyn QueryStage, request: &DnsRequest<'_>) -> bool {
    if !stage.may_answer(request) {
        return false;
    }
    match stage.answer(request) {
        QueryStageResult::Next | QueryStageResult::Denied(_) => false,
        QueryStageResult::Chase(partial) => partial.kind != PartialResponseKind::Referral,
        _ => true,
    }
}

/// The maximum number of aliases in a chain with a conflict. Resolvers give up much earlier.
const MAX_CHAIN_LENGTH: usize = 32;

/// The size up to which a question is built without a heap allocation, in octets.
const INLINE_QUESTION_SIZE: usize = 128;
