//! Applies `acl` and `tsig` to every name that a response reveals.
//!
//! Query filters see only the name in the query. A response can lead on to other names through
//! CNAME and DNAME records, and can carry addresses in its additional section. Those may come from
//! the table, a zone, the cache or an upstream, so they are checked in one place, once the response
//! is complete: a client gets no record that it would be denied if it queried for it directly,
//! except aliases and the authority section.

use std::sync::Arc;

use foldhash::HashMap;
use portolan_proto::{
    DecodedReply, Flags, Message, Name, Qname, Query, Rcode, Rtype, Section, scan_records,
};

use super::routes::{Route, ZoneRoutes};
use crate::DnsRequest;
use crate::pipeline::aliases::{cname_target, covered_type};

/// The access rules of all server blocks of a listener.
#[derive(Debug)]
pub(crate) struct AccessRules {
    /// Copies of the blocks that keep only their view and their rules. Unlike the blocks
    /// themselves, they can be shared by every block without a reference cycle.
    routes: ZoneRoutes,
}

impl AccessRules {
    /// Collects the rules of a listener, or returns `None` if it has none.
    pub(crate) fn from_routes(routes: &ZoneRoutes) -> Option<Arc<Self>> {
        let has_rules = routes.iter().any(|(_, block)| block.has_access_rules());
        has_rules.then(|| {
            // A block may have 100,000 zones, which share one copy.
            let mut copies = HashMap::default();
            let strip = |(zone, block): Route<'_>| {
                let copy = copies
                    .entry(Arc::as_ptr(block))
                    .or_insert_with(|| Arc::new(block.access_rules_only()));
                (zone.clone(), Arc::clone(copy))
            };
            let routes = ZoneRoutes::new(routes.iter().map(strip));
            Arc::new(Self { routes })
        })
    }

    /// Returns whether [`filter`](Self::filter) may remove anything from a response in wire form.
    pub(crate) fn may_apply(response: &[u8], qtype: Rtype) -> bool {
        scan_records(response).any(|record| reveals_more(record.section, record.rtype, qtype))
    }

    /// Removes the records that the client may not see from a response. The query filters have
    /// already checked the name and type of the response's own question. Returns `None` if the
    /// remaining records cannot be encoded.
    pub(crate) fn filter(
        &self,
        request: &DnsRequest<'_>,
        is_signed: bool,
        response: Message,
    ) -> Option<Message> {
        let Some((qname, qtype, qclass)) = response.question() else {
            return Some(response);
        };
        if !response
            .records()
            .any(|record| reveals_more(record.section, record.rtype, qtype))
        {
            return Some(response);
        }

        let qname = qname.to_name();
        let permits = |name: &Name, rtype: Rtype| {
            (name, rtype) == (&qname, qtype) || self.permits(request, is_signed, name.into(), rtype)
        };
        let mut reply = DecodedReply::from_message(&response);
        let before = (reply.records.len(), reply.rcode);
        cut_chain(&mut reply, &qname, |target| permits(target, qtype));
        reply
            .records
            .retain(|record| match (record.section, covered_type(record)) {
                // Validators and caches need the SOA and the proofs, which hold no data of the
                // name.
                (Section::Authority, _) | (Section::Answer, Rtype::CNAME | Rtype::DNAME) => true,
                (_, rtype) => permits(&record.owner, rtype),
            });
        if (reply.records.len(), reply.rcode) == before {
            return Some(response);
        }

        reply.flags.0 &= !Flags::AUTHENTIC_DATA;
        let mut question = qname.as_wire().to_vec();
        question.extend(qtype.0.to_be_bytes());
        question.extend(qclass.0.to_be_bytes());
        reply.to_message(&question)
    }

    /// Returns whether the client of `request` would get an answer for another name and type.
    pub(crate) fn permits(
        &self,
        request: &DnsRequest<'_>,
        is_signed: bool,
        qname: Qname,
        qtype: Rtype,
    ) -> bool {
        let query = &Query {
            qname,
            qtype,
            ..*request.query
        };
        let request = DnsRequest { query, ..*request };
        self.routes.find(&request).is_none_or(|(_, block)| {
            let mut filters = block.query_filters().iter();
            if !filters.all(|filter| filter.permits(&request)) {
                return false;
            }
            is_signed || !block.tsig().is_some_and(|tsig| tsig.requires(query))
        })
    }
}

/// Returns whether a record may reveal more than the name and type that the client queried.
fn reveals_more(section: Section, rtype: Rtype, qtype: Rtype) -> bool {
    match section {
        Section::Answer => rtype != qtype,
        Section::Authority => false,
        Section::Additional => rtype != Rtype::OPT,
    }
}

/// Truncates a CNAME chain at the first target that is not permitted. The CNAME is kept, but
/// everything about its target is removed, including whether it exists.
fn cut_chain(reply: &mut DecodedReply, qname: &Name, permits: impl Fn(&Name) -> bool) {
    let mut owners = vec![qname.clone()];
    while let Some(target) = owners.last().and_then(|owner| cname_target(reply, owner)) {
        let is_loop = owners.contains(&target);
        if is_loop {
            return;
        }
        if !permits(&target) {
            // Keep only the aliases that lead to the target, and hide whether it exists.
            reply.rcode = Rcode::NOERROR;
            reply.records.retain(|record| {
                let is_dname = covered_type(record) == Rtype::DNAME;
                let applies_to = |owner: &Name| {
                    *owner == record.owner || (is_dname && owner.is_within(&record.owner))
                };
                record.section == Section::Answer && owners.iter().any(applies_to)
            });
            return;
        }
        owners.push(target);
    }
}

#[cfg(test)]
mod tests;
