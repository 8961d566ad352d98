//! Helpers for following CNAME chains across stages, and for directives that rewrite CNAME targets.

use std::sync::Arc;

use portolan_proto::{
    DecodedReply, Flags, HEADER_LEN, Message, Name, Query, Rcode, ReplyRecord, Rtype, Section,
};

use crate::{PartialResponse, PartialResponseKind, ResponseRewriter};

/// The CNAME records that led to a name. Prepending them turns the response for that name into a
/// response to the original question.
#[derive(Debug)]
pub(crate) struct CnameChain {
    /// The CNAME records, and the DNSSEC proofs for those synthesized from wildcards.
    records: Vec<ReplyRecord>,
    /// Whether this server is authoritative for the first CNAME.
    is_authoritative: bool,
    /// Whether the client gets the CNAMEs alone if their target fails.
    is_target_optional: bool,
}

impl CnameChain {
    /// Extracts the answer records and DNSSEC proofs from a response that ends in a CNAME.
    pub(crate) fn from_reply(reply: DecodedReply) -> Self {
        let is_authoritative = reply.flags.has(Flags::AUTHORITATIVE);
        let records = reply.records.into_iter();
        Self {
            records: records
                .filter(|r| r.section == Section::Answer || is_proof(r))
                .collect(),
            is_authoritative,
            is_target_optional: false,
        }
    }

    /// Sets whether the client has not asked for the target, and gets the CNAMEs alone if that fails.
    pub(crate) fn with_optional_target(self, is_target_optional: bool) -> Self {
        Self {
            is_target_optional,
            ..self
        }
    }
}

impl ResponseRewriter for CnameChain {
    fn revert(&self, reply: &mut DecodedReply) {
        if self.records.is_empty() {
            return;
        }
        if self.is_target_optional && !matches!(reply.rcode, Rcode::NOERROR | Rcode::NXDOMAIN) {
            reply.rcode = Rcode::NOERROR;
            reply.records.clear();
        }
        reply
            .records
            .retain(|r| !is_proof(r) || !self.records.contains(r));
        reply.records.splice(0..0, self.records.iter().cloned());
        // RFC 1035 §4.1.1: AA refers to the first name. AD is cleared because the prepended CNAMEs
        // were not validated.
        let cleared = Flags::AUTHENTIC_DATA | Flags::AUTHORITATIVE;
        let authoritative = if self.is_authoritative {
            Flags::AUTHORITATIVE
        } else {
            0
        };
        reply.flags = Flags(reply.flags.0 & !cleared | authoritative);
    }
}

/// Returns whether a record is an NSEC or NSEC3 in the authority section, or the signature of one
/// (RFC 4035 §3.1.3.3).
fn is_proof(record: &ReplyRecord) -> bool {
    record.section == Section::Authority
        && matches!(covered_type(record), Rtype::NSEC | Rtype::NSEC3)
}

/// Returns the type of a record, or the type that it signs.
pub(crate) fn covered_type(record: &ReplyRecord) -> Rtype {
    match (record.rtype, record.rdata.first_chunk()) {
        (Rtype::RRSIG, Some(covered)) => Rtype(u16::from_be_bytes(*covered)),
        (rtype, _) => rtype,
    }
}

/// Returns the target of the CNAME record of `owner` in the answer section.
pub(crate) fn cname_target(reply: &DecodedReply, owner: &Name) -> Option<Name> {
    let alias = reply
        .records
        .iter()
        .filter(|record| record.section == Section::Answer)
        .find(|record| record.rtype == Rtype::CNAME && record.owner == *owner)?;
    Name::from_wire(&alias.rdata).ok()
}

/// Returns a copy of the query `message` with its name replaced by the CNAME `target`.
pub(crate) fn query_for_target(target: &Name, message: &[u8], query: &Query<'_>) -> Vec<u8> {
    let qtype = query.qtype.0.to_be_bytes();
    let qclass = query.qclass.0.to_be_bytes();
    let question = [target.as_wire(), &qtype, &qclass].concat();
    with_question(message, query, &question)
}

/// Returns a copy of the query `message` with its question section replaced.
pub(crate) fn with_question(message: &[u8], query: &Query<'_>, question: &[u8]) -> Vec<u8> {
    let (header, rest) = message.split_at(HEADER_LEN.min(message.len()));
    let rest = rest.get(query.question.len()..).unwrap_or_default();
    [header, question, rest].concat()
}

/// Returns the rewritten form of the CNAME `target`, or `None` if no rewrite rule matches it.
pub(crate) fn rewritten_target(
    reverts: &[Arc<dyn ResponseRewriter>],
    target: &Name,
) -> Option<Name> {
    reverts
        .iter()
        .rev()
        .find_map(|revert| revert.redirect(target))
}

/// Returns whether any of the response rewriters can change CNAME targets.
pub(crate) fn may_redirect(reverts: &[Arc<dyn ResponseRewriter>]) -> bool {
    reverts.iter().any(|revert| revert.redirects())
}

/// A CNAME record whose target a rewrite rule matches.
struct MatchedAlias {
    /// The position of the record in the response.
    index: usize,
    /// The target after the rule has been applied.
    target: Name,
    /// The owner of the record, if the rule has left its target unchanged.
    unchanged_owner: Option<Name>,
}

/// Rewrites the first CNAME target that a rewrite rule matches, and returns the response up to that
/// record with the target to resolve. Returns `None` if there is none.
///
/// A rule that leaves the target unchanged counts only with `may_repeat`, and only in a response
/// that is not an error.
pub(crate) fn redirect_first_match(
    reverts: &[Arc<dyn ResponseRewriter>],
    message: &Message,
    may_repeat: bool,
) -> Option<PartialResponse> {
    let may_repeat = may_repeat && matches!(message.rcode(), Rcode::NOERROR | Rcode::NXDOMAIN);
    let mut reply = DecodedReply::from_message(message);
    let first_match = reply
        .records
        .iter_mut()
        .enumerate()
        .filter(|(_, record)| record.section == Section::Answer && record.rtype == Rtype::CNAME)
        .find_map(|(index, record)| {
            let target = Name::from_wire(&record.rdata).ok()?;
            let new_target = rewritten_target(reverts, &target)?;
            if new_target == target {
                return may_repeat.then(|| MatchedAlias {
                    index,
                    target: new_target,
                    unchanged_owner: Some(record.owner.clone()),
                });
            }
            record.rdata = new_target.as_wire().to_vec();
            Some(MatchedAlias {
                index,
                target: new_target,
                unchanged_owner: None,
            })
        });
    let MatchedAlias {
        index,
        target,
        unchanged_owner,
    } = first_match?;

    // The records after the alias describe its old target.
    let rest = reply.records.split_off(index + 1);
    if let Some(alias) = unchanged_owner {
        // The signature and the wildcard proof of an unchanged record stay valid.
        let signs_alias =
            |record: &ReplyRecord| record.owner == alias && covered_type(record) == Rtype::CNAME;
        let valid = rest
            .into_iter()
            .filter(|record| signs_alias(record) || is_proof(record));
        reply.records.extend(valid);
    }
    reply.rcode = Rcode::NOERROR;
    Some(PartialResponse {
        reply,
        target,
        kind: PartialResponseKind::Alias,
    })
}

/// Returns whether a CNAME target that a rewrite rule leaves unchanged is resolved again, for a query
/// that has followed `aliases` CNAMEs. At the limit, the answer is used as it is.
pub(crate) fn may_repeat_lookup(qtype: Rtype, aliases: u8) -> bool {
    !is_answered_by_cname(qtype) && aliases < MAX_ALIASES
}

/// Returns whether a CNAME record itself answers queries of this type, so that it is not followed.
pub(crate) fn is_answered_by_cname(qtype: Rtype) -> bool {
    matches!(qtype, Rtype::CNAME | Rtype::ANY)
}

/// The maximum number of CNAMEs that one query follows from one directive's answer to another's.
pub(crate) const MAX_ALIASES: u8 = 8;
