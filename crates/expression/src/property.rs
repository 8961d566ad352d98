//! What can be asked about a query.

use std::borrow::Cow;
use std::net::IpAddr;
use std::net::SocketAddr;

use portolan_proto::Query;

/// A query, and where it came from.
#[derive(Clone, Copy, Debug)]
pub struct ExpressionInput<'a> {
    /// The query.
    pub query: &'a Query<'a>,
    /// Who asks.
    pub client: SocketAddr,
    /// Where it was received.
    pub server: SocketAddr,
    /// Whether it came over TCP.
    pub is_tcp: bool,
}

/// A fact that is a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextProperty {
    /// `name()`: in lower case, with a final dot.
    Name,
    /// `type()`: the mnemonic.
    Type,
    /// `class()`: the mnemonic.
    Class,
    /// `proto()`: `udp` or `tcp`.
    Protocol,
    /// `client_ip()` or `server_ip()`.
    Address(ConnectionSide),
}

/// A fact that is a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NumberProperty {
    /// `port()` or `server_port()`.
    Port(ConnectionSide),
    /// `id()` of the message.
    Id,
    /// `opcode()` of the message.
    Opcode,
    /// `size()`: octets of the message.
    Size,
    /// `bufsize()`: octets that a response may have.
    ResponseSize,
}

/// An end of the way of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionSide {
    /// Who asks.
    Client,
    /// Who is asked.
    Server,
}

// === impl Facts ===

impl ExpressionInput<'_> {
    /// The address of an end.
    pub(crate) fn address(&self, side: ConnectionSide) -> IpAddr {
        self.socket_address(side).ip().to_canonical()
    }

    /// A fact that is a text.
    pub(crate) fn text(&self, fact: TextProperty) -> Cow<'static, str> {
        match fact {
            TextProperty::Name => self.query.qname.to_string().into(),
            TextProperty::Type => match self.query.qtype.mnemonic() {
                Some(mnemonic) => mnemonic.into(),
                None => self.query.qtype.to_string().into(),
            },
            TextProperty::Class => self.query.qclass.to_string().into(),
            TextProperty::Protocol if self.is_tcp => "tcp".into(),
            TextProperty::Protocol => "udp".into(),
            TextProperty::Address(side) => self.address(side).to_string().into(),
        }
    }

    /// A fact that is a number.
    pub(crate) fn number(&self, fact: NumberProperty) -> i64 {
        match fact {
            NumberProperty::Port(side) => self.socket_address(side).port().into(),
            NumberProperty::Id => self.query.id.into(),
            NumberProperty::Opcode => self.query.flags.opcode().0.into(),
            NumberProperty::Size => i64::try_from(self.query.size).unwrap_or(i64::MAX),
            NumberProperty::ResponseSize if self.is_tcp => u16::MAX.into(),
            NumberProperty::ResponseSize => {
                // RFC 6891 §6.2.5: less than 512 counts as 512.
                let payload = self.query.edns.map_or(0, |edns| edns.udp_payload);
                payload.max(512).into()
            }
        }
    }

    /// Address and port of an end.
    fn socket_address(&self, side: ConnectionSide) -> SocketAddr {
        match side {
            ConnectionSide::Client => self.client,
            ConnectionSide::Server => self.server,
        }
    }
}
