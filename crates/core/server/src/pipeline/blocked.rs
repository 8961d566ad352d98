//! Responses to queries that a [`ForwardPolicy`](crate::ForwardPolicy) blocks.

use portolan_proto::{ExtendedDnsError, NegativeSoa, Query, Rcode, ResponseWriter, Rtype, Section};
use smallvec::SmallVec;

use crate::pipeline::answerer::Answerer;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::writer::ResponseParams;
use crate::{BlockResponseKind, BlockedResponse};

/// Writes the response to a blocked query.
pub(crate) fn write(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    blocked: BlockedResponse,
) -> QueryOutcome {
    let BlockedResponse { kind, ttl, reason } = blocked;
    let rcode = match kind {
        BlockResponseKind::NxDomain => Rcode::NXDOMAIN,
        BlockResponseKind::NoData | BlockResponseKind::Null => Rcode::NOERROR,
        BlockResponseKind::Refused => Rcode::REFUSED,
    };
    let edns = params
        .with_ede(ExtendedDnsError::BLOCKED, &reason.list)
        .edns();
    let mut writer =
        ResponseWriter::new(out, query, params.head(rcode, false), params.limit, &edns);
    match (kind, query.qtype) {
        (BlockResponseKind::Refused, _) => {}
        (BlockResponseKind::Null, Rtype::A | Rtype::AAAA) => {
            let record = null_address_record(query.qtype, ttl);
            writer.record(Section::Answer, ResponseWriter::QNAME, &record);
        }
        // The queried name owns the SOA, so that the response says nothing about other names.
        _ => writer.soa(NegativeSoa {
            apex: ResponseWriter::QNAME,
            apex_length: query.qname.as_wire().len(),
            serial: 1,
            negative_ttl: ttl,
        }),
    }
    writer.finish(query, rcode, &edns);
    QueryOutcome {
        blocked: Some(reason),
        ..QueryOutcome::new(Answerer::Blocklist, rcode)
    }
}

/// Encodes an A or AAAA record with the unspecified address, without its owner.
fn null_address_record(rtype: Rtype, ttl: u32) -> SmallVec<u8, 32> {
    let length: u8 = if rtype == Rtype::A { 4 } else { 16 };
    let [r0, r1] = rtype.0.to_be_bytes();
    let [t0, t1, t2, t3] = ttl.to_be_bytes();
    let mut record = SmallVec::from(&[r0, r1, 0, 1, t0, t1, t2, t3, 0, length]);
    record.resize(record.len() + usize::from(length), 0);
    record
}
