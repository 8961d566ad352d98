//! The messages of `dnstap.proto`. They are only ever written, with three wire types: less
//! code than a library for Protocol Buffers would need to declare them.

use std::net::IpAddr;
use std::net::SocketAddr;
use std::time::SystemTime;

use crate::frame;

/// What messages say beside the exchange.
#[derive(Clone, Debug)]
pub struct Format {
    /// Name of the server.
    pub identity: String,
    /// Its version.
    pub version: String,
    /// Any text; left out if it is empty.
    pub extra: String,
    /// Whether the DNS messages themselves are included.
    pub full: bool,
}

/// A query of a client, and its response.
#[derive(Clone, Copy, Debug)]
pub struct Exchange<'a> {
    /// Who asked.
    pub client: SocketAddr,
    /// Where.
    pub local: SocketAddr,
    /// How.
    pub protocol: Protocol,
    /// The query.
    pub query: &'a [u8],
    /// When it came.
    pub asked: SystemTime,
    /// The response; empty if there was none.
    pub response: &'a [u8],
    /// When it went.
    pub answered: SystemTime,
}

/// `SocketProtocol`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// UDP.
    Udp = 1,
    /// TCP.
    Tcp = 2,
    /// DNS over TLS.
    Tls = 3,
    /// DNS over HTTPS.
    Https = 4,
    /// DNS over QUIC.
    Quic = 7,
}

/// `Message.Type`
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// `CLIENT_QUERY`
    Query = 5,
    /// `CLIENT_RESPONSE`
    Response = 6,
}

/// The fields of a message so far.
#[derive(Default)]
struct Fields(Vec<u8>);

// === impl Format ===

impl Format {
    /// The frame of the query, and that of the response if there was one.
    pub fn encode(&self, exchange: &Exchange<'_>) -> Vec<u8> {
        let mut frames = Vec::new();
        let response = (!exchange.response.is_empty()).then_some(Kind::Response);
        for kind in [Kind::Query].into_iter().chain(response) {
            let mut dnstap = Fields::default();
            dnstap.octets(1, self.identity.as_bytes());
            dnstap.octets(2, self.version.as_bytes());
            dnstap.octets(3, self.extra.as_bytes());
            dnstap.octets(14, &self.message(exchange, kind).0);
            // `Dnstap.Type` has this one value.
            dnstap.number(15, 1);
            frame::append(&mut frames, &dnstap.0);
        }
        frames
    }

    /// A `Message`.
    fn message(&self, exchange: &Exchange<'_>, kind: Kind) -> Fields {
        let Exchange { client, local, .. } = exchange;
        let mut message = Fields::default();
        message.number(1, kind as u64);
        message.number(2, if client.is_ipv4() { 1 } else { 2 });
        message.number(3, exchange.protocol as u64);
        message.address(4, client.ip());
        message.number(6, client.port().into());
        // A message has one family; behind a proxy the client may have another than we.
        if client.is_ipv4() == local.is_ipv4() {
            message.address(5, local.ip());
            message.number(7, local.port().into());
        }
        message.time(8, exchange.asked);
        if kind == Kind::Response {
            message.time(12, exchange.answered);
        }
        match kind {
            _ if !self.full => {}
            Kind::Query => message.octets(10, exchange.query),
            Kind::Response => message.octets(14, exchange.response),
        }
        message
    }
}

// === impl Fields ===

impl Fields {
    /// Appends a field of wire type `VARINT`.
    fn number(&mut self, field: u64, value: u64) {
        self.varint(field << 3);
        self.varint(value);
    }

    /// Appends a field of wire type `LEN`, unless it is empty.
    fn octets(&mut self, field: u64, octets: &[u8]) {
        if !octets.is_empty() {
            self.varint(field << 3 | 2);
            self.varint(octets.len() as u64);
            self.0.extend(octets);
        }
    }

    /// Appends an address.
    fn address(&mut self, field: u64, address: IpAddr) {
        match address {
            IpAddr::V4(v4) => self.octets(field, &v4.octets()),
            IpAddr::V6(v6) => self.octets(field, &v6.octets()),
        }
    }

    /// Appends seconds, and nanoseconds as the next field, of wire type `I32`.
    fn time(&mut self, field: u64, time: SystemTime) {
        let time = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.number(field, time.as_secs());
        self.varint((field + 1) << 3 | 5);
        self.0.extend(time.subsec_nanos().to_le_bytes());
    }

    /// Appends a number, seven bits an octet.
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.0.push((value & 0x7f) as u8);
    }
}
