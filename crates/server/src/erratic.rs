//! The `erratic` directive: bad answers, so that clients can be tested.

use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering;
use std::time::Duration;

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

/// Has the same address for every name, and does something to the response every now and
/// then. Responses are counted from 0; an amount of 0 is none.
#[derive(Debug, Default)]
pub struct ErraticStage {
    /// One in so many queries has no response.
    pub drop: u32,
    /// Responses whose number has no bit in common with this are marked as truncated.
    pub truncate: u32,
    /// One in so many responses comes late.
    pub delay: u32,
    /// How late.
    pub duration: Duration,
    /// How many queries there were.
    pub count: AtomicU32,
}

// === impl Erratic ===

impl Stage for ErraticStage {
    fn plugin(&self) -> &'static str {
        "erratic"
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let is_hit = |amount: u32| amount > 0 && number.is_multiple_of(amount);
        if is_hit(self.drop) {
            return StageResult::NoResponse;
        }
        let query = request.query;
        let rdata = match query.qtype {
            Rtype::A => Ipv4Addr::new(192, 0, 2, 53).octets().to_vec(),
            Rtype::AAAA => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0x53)
                .octets()
                .to_vec(),
            _ => return StageResult::Failed("erratic answers only A and AAAA queries".to_owned()),
        };
        let is_truncated = self.truncate > 0 && number & self.truncate == 0;
        let truncated = if is_truncated { Flags::TRUNCATED } else { 0 };
        let reply = DecodedReply {
            rcode: Rcode::NOERROR,
            flags: Flags(Flags::AUTHORITATIVE | truncated),
            records: vec![ReplyRecord {
                section: Section::Answer,
                owner: query.qname.to_name(),
                rtype: query.qtype,
                class: Class::IN,
                ttl: 0,
                rdata,
            }],
        };
        if is_hit(self.delay) {
            StageResult::Delayed(reply, self.duration)
        } else {
            StageResult::Reply(reply, None)
        }
    }
}
