//! The `whoami` directive: responds with the client's address and port.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;
use portolan_proto::{Class, DecodedReply, Flags, Name, Rcode, ReplyRecord, Rtype, Section};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult, Transport};

use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("whoami");

pub(crate) fn note((): &()) -> String {
    "answers".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}

pub(crate) fn install(
    _: &Located<()>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    handlers.late_stages.push(Arc::new(WhoamiStage));
    Ok(())
}

/// A stage that answers every query with the client's address and port, in the additional section
/// with TTL 0.
#[derive(Clone, Copy, Debug)]
struct WhoamiStage;

impl QueryStage for WhoamiStage {
    fn plugin(&self) -> &'static str {
        "whoami"
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let qname = request.query.qname.to_name();
        let (rtype, address) = match request.client.ip() {
            IpAddr::V4(v4) => (Rtype::A, v4.octets().to_vec()),
            IpAddr::V6(v6) => (Rtype::AAAA, v6.octets().to_vec()),
        };
        let record = |owner, rtype, rdata| ReplyRecord {
            section: Section::Additional,
            owner,
            rtype,
            class: Class::IN,
            ttl: 0,
            rdata,
        };
        let service = service_name(&qname, request.transport);
        let mut records = vec![record(qname, rtype, address)];
        if let Some(service) = service {
            // RFC 2782: priority, weight, port, target; the target is the root.
            let [p0, p1] = request.client.port().to_be_bytes();
            records.push(record(service, Rtype::SRV, vec![0, 0, 0, 0, p0, p1, 0]));
        }
        let reply = DecodedReply {
            rcode: Rcode::NOERROR,
            flags: Flags(Flags::AUTHORITATIVE),
            records,
        };
        QueryStageResult::Reply(reply, None)
    }
}

/// Returns `qname` prefixed with `_udp` or `_tcp`, or `None` if that is too long.
fn service_name(qname: &Name, transport: Transport) -> Option<Name> {
    let label: &[u8] = match transport {
        Transport::Udp => b"\x04_udp",
        Transport::Tcp | Transport::Tls | Transport::Https | Transport::Quic => b"\x04_tcp",
    };
    Name::from_wire(&[label, qname.as_wire()].concat()).ok()
}

#[cfg(test)]
mod tests;
