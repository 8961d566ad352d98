//! The `whoami` directive: reports the client's address as the server sees it.

use std::net::IpAddr;

use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Flags;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::DnsRequest;
use crate::Stage;
use crate::StageResult;
use crate::Transport;

/// A stage that answers every query with the client's address and port, in the additional section
/// with TTL 0.
#[derive(Clone, Copy, Debug)]
pub struct WhoamiStage;

impl Stage for WhoamiStage {
    fn plugin(&self) -> &'static str {
        "whoami"
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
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
        StageResult::Reply(reply, None)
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
