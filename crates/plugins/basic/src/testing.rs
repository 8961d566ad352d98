//! Helpers shared by the tests of this crate.

use std::net::Ipv4Addr;
use std::net::SocketAddr;

use portolan_proto::Class;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rdata;
use portolan_proto::Rtype;
use portolan_server::DnsRequest;
use portolan_server::Transport;

/// Builds a query as a stub resolver sends it: RD set, no EDNS, ID 7, and the name's case
/// preserved.
pub(crate) fn query(name: &str, qtype: Rtype) -> Vec<u8> {
    query_with(name, qtype, Class::IN, &[])
}

/// Builds a query in `class`. A nonempty `opt` is appended as an OPT record, given without its
/// owner name.
pub(crate) fn query_with(name: &str, qtype: Rtype, class: Class, opt: &[u8]) -> Vec<u8> {
    let mut out = b"\0\x07\x01\0\0\x01\0\0\0\0\0".to_vec();
    out.push(u8::from(!opt.is_empty()));
    for label in name.split('.').filter(|label| !label.is_empty()) {
        out.push(u8::try_from(label.len()).unwrap());
        out.extend_from_slice(label.as_bytes());
    }
    out.push(0);
    out.extend_from_slice(&qtype.0.to_be_bytes());
    out.extend_from_slice(&class.0.to_be_bytes());
    if !opt.is_empty() {
        out.push(0);
        out.extend_from_slice(opt);
    }
    out
}

pub(crate) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Returns A RDATA for `192.0.2.<last>`.
pub(crate) fn a(last: u8) -> Rdata {
    Rdata::A(Ipv4Addr::new(192, 0, 2, last))
}

pub(crate) fn cname(target: &str) -> Rdata {
    Rdata::Cname(name(target))
}

/// Wraps a query as if it came over UDP from 127.0.0.1, port 4000.
pub(crate) fn request<'a>(query: &'a Query<'a>) -> DnsRequest<'a> {
    DnsRequest {
        query,
        client: SocketAddr::from((Ipv4Addr::LOCALHOST, 4000)),
        local: SocketAddr::from((Ipv4Addr::LOCALHOST, 54)),
        transport: Transport::Udp,
    }
}
