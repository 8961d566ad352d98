//! Rewriting of the EDNS options in queries that are sent to upstreams.

use std::net::{IpAddr, SocketAddr};

use portolan_proto::write_option;
use portolan_server::{DnsRequest, Transport};

/// A rule that adds, replaces or removes an EDNS option in a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdnsOptionRewrite {
    /// The EDNS option code.
    pub code: u16,
    /// The operation on the option.
    pub action: EdnsOptionAction,
    /// The value to put into the option.
    pub data: EdnsOptionValue,
}

/// The operation that a `rewrite edns0` rule performs on an EDNS option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EdnsOptionAction {
    /// Replace the option, or add it if it is missing.
    Set,
    /// Add the option only if it is missing.
    Append,
    /// Replace the option only if it is present.
    Replace,
    /// Remove the option.
    Unset,
}

/// The value that a `rewrite edns0` rule puts into an EDNS option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EdnsOptionValue {
    /// These literal octets.
    Octets(Vec<u8>),
    /// The queried name, as text.
    Qname,
    /// The query type.
    Qtype,
    /// The address of the client.
    ClientIp,
    /// The port of the client.
    ClientPort,
    /// `udp` or `tcp`.
    Protocol,
    /// The address that the query was sent to.
    ServerIp,
    /// The port that the query was sent to.
    ServerPort,
    /// The client's subnet, with the prefix lengths for IPv4 and IPv6.
    Subnet(u8, u8),
}

/// The EDNS options of a query, as pairs of code and data.
#[derive(Debug, Default)]
pub(super) struct EdnsOptionList(Vec<(u16, Vec<u8>)>);

impl EdnsOptionList {
    /// Copies the options that the client sent.
    pub(super) fn from_request(request: &DnsRequest<'_>) -> Self {
        let edns = request.query.edns.iter();
        let options = edns.flat_map(|edns| edns.options.iter());
        Self(options.map(|(code, data)| (code, data.to_vec())).collect())
    }

    /// Applies a rule to the options of a query for `qname`. Returns whether the rule applied.
    pub(super) fn apply(
        &mut self,
        rule: &EdnsOptionRewrite,
        qname: &str,
        request: &DnsRequest<'_>,
    ) -> bool {
        let found = self.0.iter().position(|(code, _)| *code == rule.code);
        match (rule.action, found) {
            (EdnsOptionAction::Append, Some(_)) => return false,
            (EdnsOptionAction::Replace | EdnsOptionAction::Unset, None) => return false,
            (EdnsOptionAction::Unset, Some(_)) => self.0.retain(|(code, _)| *code != rule.code),
            (EdnsOptionAction::Set | EdnsOptionAction::Replace, Some(found)) => {
                let data = rule.data.octets(qname, request);
                self.0.splice(found..=found, [(rule.code, data)]);
            }
            (EdnsOptionAction::Set | EdnsOptionAction::Append, None) => {
                self.0.push((rule.code, rule.data.octets(qname, request)));
            }
        }
        true
    }

    pub(super) fn to_wire(&self) -> Vec<u8> {
        let mut wire = Vec::new();
        for (code, data) in &self.0 {
            write_option(&mut wire, *code, data);
        }
        wire
    }
}

impl EdnsOptionValue {
    /// Returns the option's data for a query.
    fn octets(&self, qname: &str, request: &DnsRequest<'_>) -> Vec<u8> {
        match self {
            Self::Octets(octets) => octets.clone(),
            Self::Qname => qname.as_bytes().to_vec(),
            Self::Qtype => request.query.qtype.0.to_be_bytes().to_vec(),
            Self::ClientIp => address(request.client),
            Self::ClientPort => request.client.port().to_be_bytes().to_vec(),
            Self::Protocol => match request.transport {
                Transport::Udp => b"udp".to_vec(),
                Transport::Tcp | Transport::Tls | Transport::Https | Transport::Quic => {
                    b"tcp".to_vec()
                }
            },
            Self::ServerIp => address(request.local),
            Self::ServerPort => request.local.port().to_be_bytes().to_vec(),
            Self::Subnet(v4, v6) => {
                let is_v4 = request.client.ip().to_canonical().is_ipv4();
                let (family, bits) = if is_v4 { (1, *v4) } else { (2, *v6) };
                subnet(family, bits, address(request.client))
            }
        }
    }
}

fn address(addr: SocketAddr) -> Vec<u8> {
    match addr.ip().to_canonical() {
        IpAddr::V4(v4) => v4.octets().to_vec(),
        IpAddr::V6(v6) => v6.octets().to_vec(),
    }
}

/// Encodes a Client Subnet option: the family, the source and scope prefix lengths, and the address
/// truncated to the prefix with its remaining bits cleared (RFC 7871 §6).
fn subnet(family: u8, bits: u8, mut address: Vec<u8>) -> Vec<u8> {
    address.truncate(usize::from(bits.div_ceil(8)));
    if let Some(last) = address.last_mut()
        && !bits.is_multiple_of(8)
    {
        *last &= 0xff << (8 - bits % 8);
    }
    [&[0, family, bits, 0][..], &address].concat()
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Query, Rtype};

    use super::*;
    use crate::testing::{query_with, request};

    /// Applies `rules` to a query that has option 65001 with the value `x`, and returns the
    /// resulting options.
    fn changed(rules: &[(u16, EdnsOptionAction, EdnsOptionValue)]) -> Vec<(u16, Vec<u8>)> {
        let opt = [0, 41, 4, 208, 0, 0, 0, 0, 0, 5, 0xfd, 0xe9, 0, 1, b'x'];
        let octets = query_with("a.test", Rtype::TXT, portolan_proto::Class::IN, &opt);
        let query = Query::read(&octets).unwrap();
        let request = request(&query);
        let mut options = EdnsOptionList::from_request(&request);
        for (code, action, data) in rules {
            let rule = EdnsOptionRewrite {
                code: *code,
                action: *action,
                data: data.clone(),
            };
            options.apply(&rule, "a.test.", &request);
        }
        options.0
    }

    #[test]
    fn an_option_is_set_appended_replaced_and_removed() {
        use EdnsOptionAction::{Append, Replace, Set, Unset};
        let y = || EdnsOptionValue::Octets(b"y".to_vec());
        for (code, action, expected) in [
            (65001, Set, &[(65001, "y")][..]),
            (65002, Set, &[(65001, "x"), (65002, "y")]),
            (65001, Append, &[(65001, "x")]),
            (65002, Append, &[(65001, "x"), (65002, "y")]),
            (65001, Replace, &[(65001, "y")]),
            (65002, Replace, &[(65001, "x")]),
            (65001, Unset, &[]),
            (65002, Unset, &[(65001, "x")]),
        ] {
            let expected: Vec<_> = expected
                .iter()
                .map(|(code, data)| (*code, data.as_bytes().to_vec()))
                .collect();
            assert_eq!(
                changed(&[(code, action, y())]),
                expected,
                "{action:?} {code}"
            );
        }
    }

    #[test]
    fn options_can_contain_details_of_the_query() {
        for (data, expected) in [
            (EdnsOptionValue::Qname, &b"a.test."[..]),
            (EdnsOptionValue::Qtype, &[0, 16]),
            (EdnsOptionValue::Protocol, b"udp"),
        ] {
            let options = changed(&[(7, EdnsOptionAction::Set, data)]);
            assert_eq!(options.last().unwrap().1, expected);
        }
    }

    #[test]
    fn a_subnet_option_contains_no_host_bits() {
        let v4 = subnet(1, 20, vec![192, 0, 255, 255]);
        assert_eq!(v4, [0, 1, 20, 0, 192, 0, 0xf0]);
        assert_eq!(subnet(1, 24, vec![192, 0, 2, 9]), [0, 1, 24, 0, 192, 0, 2]);
        assert_eq!(subnet(2, 0, vec![0x20; 16]), [0, 2, 0, 0]);
    }
}
