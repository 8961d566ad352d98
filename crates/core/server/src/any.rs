//! The `any` directive: minimal responses to queries of type ANY.

use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Flags;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::DnsRequest;
use crate::Stage;
use crate::StageResult;

/// A stage that answers every query of type ANY with one small HINFO record (RFC 8482 §4.2).
#[derive(Clone, Copy, Debug)]
pub struct MinimalAnyStage;

impl Stage for MinimalAnyStage {
    fn plugin(&self) -> &'static str {
        "any"
    }

    fn allows_fast_path(&self) -> bool {
        true
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
        let query = request.query;
        if query.qtype != Rtype::ANY || query.qclass != Class::IN {
            return StageResult::Next;
        }
        let reply = DecodedReply {
            rcode: Rcode::NOERROR,
            flags: Flags::default(),
            records: vec![ReplyRecord {
                section: Section::Answer,
                owner: query.qname.to_name(),
                rtype: Rtype::HINFO,
                class: Class::IN,
                ttl: 8482,
                rdata: b"\x0dANY obsoleted\x0cSee RFC 8482".to_vec(),
            }],
        };
        StageResult::Reply(reply, None)
    }
}
