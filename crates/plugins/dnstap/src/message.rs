//! Encoding of the messages in `dnstap.proto`. They are only written and use three wire types, so a
//! hand-written encoder is less code than declaring them for a Protocol Buffers library.

use std::net::{IpAddr, SocketAddr};
use std::time::SystemTime;

use portolan_server::Transport;

use crate::frame;

/// An encoder of dnstap messages, with the server metadata that each message carries.
#[derive(Clone, Debug)]
pub(crate) struct DnstapEncoder {
    /// Name of the server.
    pub(crate) identity: String,
    /// The server's version.
    pub(crate) version: String,
    /// Free-form text; omitted if empty.
    pub(crate) extra: String,
    /// Whether the DNS messages themselves are included.
    pub(crate) full: bool,
}

/// A client's query and its response, as logged by dnstap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientExchange<'a> {
    /// The client's address.
    pub(crate) client: SocketAddr,
    /// The local address on which the query was received.
    pub(crate) local: SocketAddr,
    /// The transport that the client used.
    pub(crate) transport: Transport,
    /// The query in wire form.
    pub(crate) query: &'a [u8],
    /// The time at which the query arrived.
    pub(crate) query_time: SystemTime,
    /// The response; empty if there was none.
    pub(crate) response: &'a [u8],
    /// The time at which the response was sent.
    pub(crate) response_time: SystemTime,
}

/// The type of a dnstap message, as `Message.Type` in `dnstap.proto`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DnstapMessageType {
    /// A query received from a client: `CLIENT_QUERY` in `dnstap.proto`.
    Query = 5,
    /// A response sent to a client: `CLIENT_RESPONSE` in `dnstap.proto`.
    Response = 6,
}

/// A minimal Protocol Buffers encoder for the fields of one message.
#[derive(Default)]
struct ProtobufWriter(Vec<u8>);

impl DnstapEncoder {
    /// Encodes a frame for the query, and one for the response if there was one.
    pub(crate) fn encode(&self, exchange: &ClientExchange<'_>) -> Vec<u8> {
        let mut frames = Vec::new();
        let response = (!exchange.response.is_empty()).then_some(DnstapMessageType::Response);
        for kind in [DnstapMessageType::Query].into_iter().chain(response) {
            let mut dnstap = ProtobufWriter::default();
            dnstap.octets(1, self.identity.as_bytes());
            dnstap.octets(2, self.version.as_bytes());
            dnstap.octets(3, self.extra.as_bytes());
            dnstap.octets(14, &self.message(exchange, kind).0);
            // `DnstapSettings.Type` has this one value.
            dnstap.number(15, 1);
            frame::append(&mut frames, &dnstap.0);
        }
        frames
    }

    /// Encodes the inner `Message` of `dnstap.proto`.
    fn message(&self, exchange: &ClientExchange<'_>, kind: DnstapMessageType) -> ProtobufWriter {
        let ClientExchange { client, local, .. } = exchange;
        let mut message = ProtobufWriter::default();
        message.number(1, kind as u64);
        message.number(2, if client.is_ipv4() { 1 } else { 2 });
        message.number(3, socket_protocol(exchange.transport));
        message.address(4, client.ip());
        message.number(6, client.port().into());
        // A message has one address family, and behind a proxy the client's may differ from ours.
        if client.is_ipv4() == local.is_ipv4() {
            message.address(5, local.ip());
            message.number(7, local.port().into());
        }
        message.time(8, exchange.query_time);
        if kind == DnstapMessageType::Response {
            message.time(12, exchange.response_time);
        }
        match kind {
            _ if !self.full => {}
            DnstapMessageType::Query => message.octets(10, exchange.query),
            DnstapMessageType::Response => message.octets(14, exchange.response),
        }
        message
    }
}

/// Returns the number of a transport in `SocketProtocol` of `dnstap.proto`.
fn socket_protocol(transport: Transport) -> u64 {
    match transport {
        Transport::Udp => 1,
        Transport::Tcp => 2,
        Transport::Tls => 3,
        Transport::Https => 4,
        Transport::Quic => 7,
    }
}

impl ProtobufWriter {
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

    /// Appends an IP address as a field of octets.
    fn address(&mut self, field: u64, address: IpAddr) {
        match address {
            IpAddr::V4(v4) => self.octets(field, &v4.octets()),
            IpAddr::V6(v6) => self.octets(field, &v6.octets()),
        }
    }

    /// Appends a timestamp as two fields: the seconds as `field`, and the nanoseconds as the next
    /// field number, of wire type `I32`.
    fn time(&mut self, field: u64, time: SystemTime) {
        let time = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.number(field, time.as_secs());
        self.varint((field + 1) << 3 | 5);
        self.0.extend(time.subsec_nanos().to_le_bytes());
    }

    /// Appends a base-128 varint.
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.0.push((value & 0x7f) as u8);
    }
}
