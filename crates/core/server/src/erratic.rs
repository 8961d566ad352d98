//! The `erratic` directive: deliberately faulty responses for testing clients.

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

/// A stage that returns the same address for every name and periodically drops, truncates or delays
/// the response. Queries are numbered from 0. A setting of 0 disables that fault.
#[derive(Debug, Default)]
pub struct ErraticStage {
    /// Drop one in this many queries.
    pub drop: u32,
    /// A bit mask: responses whose number has none of these bits set are marked as truncated.
    pub truncate: u32,
    /// Delay one in this many responses.
    pub delay: u32,
    /// The length of the delay.
    pub duration: Duration,
    /// The number of queries received so far.
    pub count: AtomicU32,
}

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
