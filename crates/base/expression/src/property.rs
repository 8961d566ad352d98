//! The query properties that conditions can test.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use portolan_proto::Query;

/// The input for evaluating an expression: a query and its connection details.
#[derive(Clone, Copy, Debug)]
pub struct ExpressionInput<'a> {
    /// The query.
    pub query: &'a Query<'a>,
    /// The client's address.
    pub client: SocketAddr,
    /// The local address on which the query was received.
    pub server: SocketAddr,
    /// Whether the query arrived over TCP.
    pub is_tcp: bool,
}

/// A string-valued query property, such as `name()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextQueryProperty {
    /// `name()`: the query name in lower case, with a final dot.
    Name,
    /// `type()`: the mnemonic of the query type, such as `AAAA`.
    Type,
    /// `class()`: the mnemonic of the query class, such as `IN`.
    Class,
    /// `proto()`: `udp` or `tcp`.
    Protocol,
    /// `client_ip()` or `server_ip()`.
    Address(ConnectionSide),
}

/// An integer-valued query property, such as `port()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NumberQueryProperty {
    /// `port()` or `server_port()`.
    Port(ConnectionSide),
    /// `id()` of the message.
    Id,
    /// `opcode()` of the message.
    Opcode,
    /// `size()`: the length of the query in octets.
    Size,
    /// `bufsize()`: the maximum response size in octets.
    ResponseSize,
}

/// The client side or the server side of a query's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionSide {
    Client,
    Server,
}

impl ExpressionInput<'_> {
    /// Returns the client's or the server's IP address, with IPv4-mapped addresses converted to
    /// IPv4.
    pub(crate) fn address(&self, side: ConnectionSide) -> IpAddr {
        self.socket_address(side).ip().to_canonical()
    }

    pub(crate) fn text(&self, fact: TextQueryProperty) -> Cow<'static, str> {
        match fact {
            TextQueryProperty::Name => self.query.qname.to_string().into(),
            TextQueryProperty::Type => match self.query.qtype.mnemonic() {
                Some(mnemonic) => mnemonic.into(),
                None => self.query.qtype.to_string().into(),
            },
            TextQueryProperty::Class => self.query.qclass.to_string().into(),
            TextQueryProperty::Protocol if self.is_tcp => "tcp".into(),
            TextQueryProperty::Protocol => "udp".into(),
            TextQueryProperty::Address(side) => self.address(side).to_string().into(),
        }
    }

    pub(crate) fn number(&self, fact: NumberQueryProperty) -> i64 {
        match fact {
            NumberQueryProperty::Port(side) => self.socket_address(side).port().into(),
            NumberQueryProperty::Id => self.query.id.into(),
            NumberQueryProperty::Opcode => self.query.flags.opcode().0.into(),
            NumberQueryProperty::Size => i64::try_from(self.query.size).unwrap_or(i64::MAX),
            NumberQueryProperty::ResponseSize if self.is_tcp => u16::MAX.into(),
            NumberQueryProperty::ResponseSize => {
                // RFC 6891 §6.2.5: values below 512 are treated as 512.
                let payload = self.query.edns.map_or(0, |edns| edns.udp_payload);
                payload.max(512).into()
            }
        }
    }

    fn socket_address(&self, side: ConnectionSide) -> SocketAddr {
        match side {
            ConnectionSide::Client => self.client,
            ConnectionSide::Server => self.server,
        }
    }
}
