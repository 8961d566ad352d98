//! The response filter of pools: applies weights and `answer N`, and shortens the TTL of negative
//! answers within zones.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::Guard;
use portolan_corefile::position::Located;
use portolan_proto::{
    DecodedReply, Message, Name, Rcode, Rdata, ReplyRecord, Rtype, Section, address_from_rdata,
};
use portolan_server::{DnsRequest, ResponseFilter};
use portolan_targets::{PoolDefinition, SHORT_TTL};
use portolan_zone::ZoneAnswer;

use crate::resolved::SharedPool;

/// A response filter that selects and orders the addresses of a block's pools, which it indexes by
/// name.
#[derive(Debug)]
struct PoolResponseFilter(HashMap<Name, SharedPool>);

/// Returns the response filter that selects and orders the addresses of a server block's pools, or
/// `None` if they need none, which keeps the block on the fast path. `has_zones` is whether the
/// block serves zones, and `aliases` maps a name to its equivalents in aliases of those zones.
pub fn response_filter(
    configured: &[Located<Arc<PoolDefinition>>],
    resolved: &[SharedPool],
    has_zones: bool,
    aliases: impl Fn(&Name) -> Vec<Name>,
) -> Option<Arc<dyn ResponseFilter>> {
    let may_be_empty =
        |pool: &PoolDefinition| !pool.checks.is_empty() || pool.is_public() || pool.has_hosts();
    if !configured
        .iter()
        .any(|pool| pool.needs_selection() || has_zones && may_be_empty(pool))
    {
        return None;
    }
    let mut pools = HashMap::new();
    for pool in resolved {
        for name in &pool.load().names {
            pools.insert(name.clone(), Arc::clone(pool));
            for other in aliases(name) {
                pools.entry(other).or_insert_with(|| Arc::clone(pool));
            }
        }
    }
    Some(Arc::new(PoolResponseFilter(pools)))
}

impl PoolResponseFilter {
    /// Returns the pool for `name`, or for the closest wildcard above it.
    fn find(&self, name: &Name) -> Option<Guard<Arc<PoolDefinition>>> {
        let pool = self.0.get(name).or_else(|| {
            name.ancestors()
                .skip(1)
                .find_map(|name| self.0.get(&name.wildcard_child()?))
        });
        pool.map(|pool| pool.load())
    }
}

impl ResponseFilter for PoolResponseFilter {
    fn finish(&self, request: &DnsRequest<'_>, response: &mut Message) {
        let query = request.query;
        if !matches!(query.qtype, Rtype::A | Rtype::AAAA) || response.rcode() != Rcode::NOERROR {
            return;
        }
        let answers = |rtype| {
            response
                .records()
                .filter(move |it| it.section == Section::Answer && it.rtype == rtype)
        };
        let target = answers(Rtype::CNAME)
            .last()
            .and_then(|alias| alias.rdata_name());
        let Some(pool) = self.find(&target.unwrap_or_else(|| query.qname.to_name())) else {
            return;
        };
        let count = answers(query.qtype).count();
        if count == 0 {
            response.cap_ttls(Section::Authority, SHORT_TTL);
        } else if count > 1 && pool.needs_selection() {
            let mut reply = DecodedReply::from_message(response);
            select_addresses(&pool, &mut reply, query.qtype, rand::random());
            if let Some(drawn) = reply.to_message(query.question) {
                *response = drawn;
            }
        }
    }

    fn select_records(&self, request: &DnsRequest<'_>, answer: &mut ZoneAnswer) {
        let ZoneAnswer {
            reply, unsigned, ..
        } = answer;
        // Answers that are not signed here are selected last, from the addresses that
        // `localise_queries` leaves.
        if unsigned.is_empty() {
            return;
        }
        // A signature made for the regular TTL is also valid for the short one.
        for set in unsigned {
            if matches!(set.rtype, Rtype::A | Rtype::AAAA)
                && set.ttl == SHORT_TTL
                && let Some(pool) = self.find(&set.owner)
            {
                set.ttl = set.ttl.max(pool.ttl);
            }
        }
        let query = request.query;
        if query.dnssec_ok()
            && matches!(query.qtype, Rtype::A | Rtype::AAAA)
            && let Some(first) = reply.records.iter().find(|it| is_answer(it, query.qtype))
            && let Some(pool) = self.find(&first.owner).filter(|pool| pool.answer.is_some())
        {
            // A query that waited for a signature is restarted, and must select the same addresses.
            let hash = self.0.hasher().hash_one((query.id, request.client));
            select_addresses(&pool, reply, query.qtype, (hash >> 32) as u32);
        }
    }
}

/// Replaces the addresses of an answer with the pool's selection. A signed RRset is only reordered,
/// never reduced.
fn select_addresses(pool: &PoolDefinition, reply: &mut DecodedReply, qtype: Rtype, random: u32) {
    let addresses: Vec<IpAddr> = reply
        .records
        .iter()
        .filter(|record| is_answer(record, qtype))
        .filter_map(|record| address_from_rdata(&record.rdata))
        .collect();
    let is_signed = reply
        .records
        .iter()
        .any(|it| is_answer(it, Rtype::RRSIG) && it.rdata.starts_with(&qtype.0.to_be_bytes()));
    let mut drawn = pool
        .select_addresses(&addresses, random)
        .filter(|drawn| !is_signed || drawn.len() == addresses.len())
        .unwrap_or(addresses)
        .into_iter();
    reply.records.retain_mut(|record| {
        if !is_answer(record, qtype) {
            return true;
        }
        record.rdata.clear();
        drawn
            .next()
            .inspect(|address| Rdata::from(*address).write_to(&mut record.rdata))
            .is_some()
    });
}

/// Returns whether a record is in the answer section and has type `rtype`.
fn is_answer(record: &ReplyRecord, rtype: Rtype) -> bool {
    record.section == Section::Answer && record.rtype == rtype
}
