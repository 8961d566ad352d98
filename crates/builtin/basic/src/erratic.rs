//! The `erratic` directive: deliberately faulty responses for testing clients.

mod setup;

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use portolan_corefile::position::Located;
use portolan_proto::{Class, DecodedReply, Flags, Rcode, ReplyRecord, Rtype, Section};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult};

pub(crate) use self::setup::{FORM, setup};
use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

/// The settings of the `erratic` directive, which drops, truncates or delays responses to test
/// clients. Responses are numbered from 0, and a value of 0 disables the corresponding fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErraticSettings {
    /// One in this many queries gets no response.
    pub drop: u32,
    /// A bit mask: a response is marked as truncated if its sequence number has none of these bits
    /// set. 0 disables truncation.
    pub truncate: u32,
    /// One in this many responses is delayed.
    pub delay: u32,
    /// The length of the delay.
    pub duration: Duration,
}

pub(crate) fn note(_: &ErraticSettings) -> String {
    "drops, truncates or delays responses, for testing".to_owned()
}

pub(crate) fn install(
    erratic: &Located<ErraticSettings>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    handlers.late_stages.push(Arc::new(ErraticStage {
        settings: erratic.value,
        count: AtomicU32::new(0),
    }));
    Ok(())
}

/// A stage that returns the same address for every name and periodically drops, truncates or delays
/// the response.
#[derive(Debug)]
struct ErraticStage {
    settings: ErraticSettings,
    /// The number of queries received so far.
    count: AtomicU32,
}

impl QueryStage for ErraticStage {
    fn plugin(&self) -> &'static str {
        "erratic"
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let settings = &self.settings;
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let is_hit = |amount: u32| amount > 0 && number.is_multiple_of(amount);
        if is_hit(settings.drop) {
            return QueryStageResult::NoResponse;
        }
        let query = request.query;
        let rdata = match query.qtype {
            Rtype::A => Ipv4Addr::new(192, 0, 2, 53).octets().to_vec(),
            Rtype::AAAA => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0x53)
                .octets()
                .to_vec(),
            _ => {
                return QueryStageResult::Failed(
                    "erratic answers only A and AAAA queries".to_owned(),
                );
            }
        };
        let is_truncated = settings.truncate > 0 && number & settings.truncate == 0;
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
        if is_hit(settings.delay) {
            QueryStageResult::Delayed(reply, settings.duration)
        } else {
            QueryStageResult::Reply(reply, None)
        }
    }
}
