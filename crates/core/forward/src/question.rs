//! A client's question, and the encoding and matching of the upstream query for it.

use std::sync::Arc;

use portolan_proto::{
    Class, Flags, HEADER_LEN, MAX_NAME, Message, Name, OPTION_TCP_KEEPALIVE, Opcode, Qname, Query,
    Rcode, ResponseWriter, Rtype, append_options, write_option,
};

/// A client's question, with the flags and options that shape the query to an upstream.
///
/// The name is stored twice, in lower case and with the client's letter case; [`Self::with_name`]
/// changes both.
#[derive(Clone, Debug)]
pub struct Question {
    /// The query name, in lower case.
    pub qname: Qname,
    /// The query type.
    pub qtype: Rtype,
    /// The query class.
    pub qclass: Class,
    /// The client's RD bit, which is copied upstream.
    pub recursion_desired: bool,
    /// The client's DO bit, which is copied upstream and is part of the cache key.
    pub dnssec_ok: bool,
    /// The client's CD bit, which is copied upstream and is part of the cache key.
    pub checking_disabled: bool,
    /// The transport that the client used.
    pub transport: Transport,
    /// The EDNS options to pass upstream, in wire form, without the hop-by-hop ones. They are part
    /// of the cache key.
    pub(crate) options: Option<Arc<[u8]>>,
    /// The number of stanzas that the client may use, if `next` could pass the query to one that it
    /// may not. This is part of the cache key.
    pub(crate) stanza_limit: Option<u8>,
    /// The question section in wire form, with the client's letter case.
    octets: [u8; MAX_NAME + 4],
    /// The number of valid octets in `octets`.
    length: usize,
}

/// The transport of a query: UDP or TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Transport {
    /// One datagram each way.
    Udp,
    /// A connection with a length prefix before each message (RFC 1035 §4.2.2).
    Tcp,
}

/// The transport to an upstream, which determines the hop-by-hop EDNS options of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamProtocol {
    Udp,
    Tcp,
    Tls,
    Https,
}

/// The block size to which queries are padded (RFC 8467 §4.1).
const PADDING_BLOCK: usize = 128;

/// The code of the EDNS padding option (RFC 7830 §3).
const OPTION_PADDING: u16 = 12;

/// The classification of a received datagram with respect to a pending query.
pub(crate) enum UdpResponseMatch {
    /// A response to the query.
    Answer(Message),
    /// A bare header with an error code, from a server that could not parse the query.
    HeaderError,
    /// A datagram that does not match the query or cannot be parsed.
    Stray,
}

impl Question {
    /// Extracts the question and flags from a client's query.
    pub fn from_query(query: &Query<'_>, transport: Transport) -> Self {
        let mut question = Self::default();
        question.refill(query, transport);
        question
    }

    /// Overwrites this question with that of a client's query, reusing the storage.
    pub fn refill(&mut self, query: &Query<'_>, transport: Transport) {
        self.qname.copy_from(&query.qname);
        self.qtype = query.qtype;
        self.qclass = query.qclass;
        self.recursion_desired = query.flags.has(Flags::RECURSION_DESIRED);
        self.dnssec_ok = query.dnssec_ok();
        self.checking_disabled = query.flags.has(Flags::CHECKING_DISABLED);
        self.transport = transport;
        self.options = None;
        self.stanza_limit = None;
        self.set_wire(query.question);
    }

    /// Copies the client's EDNS options with these `codes`, to be passed upstream. All other
    /// options are dropped.
    pub fn pass_options(&mut self, query: &Query<'_>, codes: &[u16]) {
        let options = query
            .edns
            .iter()
            .flat_map(|edns| edns.options.iter())
            .filter(|(code, _)| codes.contains(code));
        let mut passed = Vec::new();
        for (code, data) in options {
            write_option(&mut passed, code, data);
        }
        self.options = (!passed.is_empty()).then(|| passed.into());
    }

    /// Creates a question that originates from this server, with UDP as its transport, RD set and
    /// no other flag.
    pub fn new(name: &Name, qtype: Rtype, qclass: Class) -> Self {
        let mut question = Self {
            qname: Qname::from(name),
            qtype,
            qclass,
            recursion_desired: true,
            ..Self::default()
        };
        question.set_wire_name(name);
        question
    }

    /// Returns a copy of this question for another name, such as the target of an alias.
    pub fn with_name(&self, name: &Name) -> Self {
        let mut question = self.clone();
        question.qname = Qname::from(name);
        question.set_wire_name(name);
        question
    }

    /// Returns the question section in wire form, with the client's letter case.
    pub fn octets(&self) -> &[u8] {
        self.octets.get(..self.length).unwrap_or_default()
    }

    /// Writes the query for an upstream. `edns` is the UDP payload size to advertise; without it,
    /// the query has no options.
    pub(crate) fn write_query(
        &self,
        out: &mut Vec<u8>,
        id: u16,
        edns: Option<u16>,
        protocol: UpstreamProtocol,
    ) {
        // RFC 6840 §5.7: setting AD requests AD in the response, which the cache keeps for clients
        // that want it.
        let mut bits = Flags::AUTHENTIC_DATA;
        if self.recursion_desired {
            bits |= Flags::RECURSION_DESIRED;
        }
        // RFC 6840 §5.9: CD is copied, the client validates.
        if self.checking_disabled {
            bits |= Flags::CHECKING_DISABLED;
        }
        let edns = edns.map(|payload| (payload, self.dnssec_ok));
        ResponseWriter::query(out, id, bits, self.octets(), edns);
        if edns.is_some() {
            append_options(out, |out| self.write_options(out, protocol));
        }
    }

    /// Appends the EDNS options to the query in `out`.
    fn write_options(&self, out: &mut Vec<u8>, protocol: UpstreamProtocol) {
        if let Some(options) = &self.options {
            out.extend_from_slice(options);
        }
        if protocol.requests_keepalive() {
            write_option(out, OPTION_TCP_KEEPALIVE, &[]);
        }
        if protocol.pads() {
            let length = out.len() + 4;
            let padding = length.next_multiple_of(PADDING_BLOCK) - length;
            write_option(out, OPTION_PADDING, &[0; PADDING_BLOCK][..padding]);
        }
    }

    /// Returns whether `message` is a response to this question with the message id `id`; see
    /// [`is_answered_by`].
    pub(crate) fn is_answered_by(&self, message: &[u8], id: u16) -> bool {
        is_answered_by(self.octets(), message, id)
    }

    /// Classifies a datagram with respect to the query with the message id `id`.
    pub(crate) fn match_response(&self, datagram: &[u8], id: u16) -> UdpResponseMatch {
        match_response(self.octets(), datagram, id)
    }

    /// Returns a copy with the letter case of the name randomized (draft-vixie-dnsext-dns0x20).
    pub(crate) fn in_random_case(&self) -> Self {
        let mut question = self.clone();
        let mut random_bits = [0_u8; MAX_NAME.div_ceil(8)];
        rand::fill(&mut random_bits);
        let name_length = question.length.saturating_sub(4);
        for (index, octet) in question.octets.iter_mut().take(name_length).enumerate() {
            let upper = random_bits.get(index / 8).copied().unwrap_or_default() >> (index % 8) & 1;
            // Label lengths are at most 63, so none is mistaken for a letter.
            if octet.is_ascii_alphabetic() {
                *octet = octet.to_ascii_lowercase() ^ upper << 5;
            }
        }
        question
    }

    /// Returns whether a response echoes the question with exactly the same letter case.
    pub(crate) fn is_echoed_exactly(&self, message: &[u8]) -> bool {
        message.get(HEADER_LEN..HEADER_LEN + self.length) == Some(self.octets())
    }

    /// Stores the question section in wire form.
    fn set_wire(&mut self, question: &[u8]) {
        if let Some(target) = self.octets.get_mut(..question.len()) {
            target.copy_from_slice(question);
            self.length = question.len();
        }
    }

    /// Encodes and stores the question section for `name`.
    fn set_wire_name(&mut self, name: &Name) {
        let mut octets = name.as_wire().to_vec();
        octets.extend_from_slice(&self.qtype.0.to_be_bytes());
        octets.extend_from_slice(&self.qclass.0.to_be_bytes());
        self.set_wire(&octets);
    }
}

/// An empty question, as storage for `refill`.
impl Default for Question {
    fn default() -> Self {
        Self {
            qname: Qname::default(),
            qtype: Rtype(0),
            qclass: Class::IN,
            recursion_desired: false,
            dnssec_ok: false,
            checking_disabled: false,
            transport: Transport::Udp,
            options: None,
            stanza_limit: None,
            octets: [0; MAX_NAME + 4],
            length: 0,
        }
    }
}

impl UpstreamProtocol {
    /// Returns the name that Go and CoreDNS use for it in errors and metrics.
    pub(crate) fn network_name(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::Tls => "tcp-tls",
            Self::Https => "https",
        }
    }

    /// Returns whether the query carries the TCP keepalive option. RFC 7828 §3.2.1 forbids it over
    /// UDP, and HTTP has its own mechanism.
    fn requests_keepalive(self) -> bool {
        matches!(self, Self::Tcp | Self::Tls)
    }

    /// Returns whether the query is padded to a multiple of [`PADDING_BLOCK`] to hide its length.
    fn pads(self) -> bool {
        matches!(self, Self::Tls | Self::Https)
    }
}

/// Classifies a datagram with respect to the query with this `question` section and message `id`.
pub(crate) fn match_response(question: &[u8], datagram: &[u8], id: u16) -> UdpResponseMatch {
    if is_answered_by(question, datagram, id) {
        Message::parse(datagram.to_vec()).map_or(UdpResponseMatch::Stray, UdpResponseMatch::Answer)
    } else if is_header_error(datagram, id) {
        UdpResponseMatch::HeaderError
    } else {
        bare_refusal(question, datagram, id)
            .map_or(UdpResponseMatch::Stray, UdpResponseMatch::Answer)
    }
}

/// Returns the response to `question` that `message` stands for, if that is a bare header with this `id` and
/// REFUSED. Unbound answers so to the clients that its `access-control` does not admit.
pub(crate) fn bare_refusal(question: &[u8], message: &[u8], id: u16) -> Option<Message> {
    if !response_body(message, id)?.is_empty() || response_rcode(message, id)? != Rcode::REFUSED {
        return None;
    }
    let id_and_flags = message.get(..4)?;
    let counts = [0, 1, 0, 0, 0, 0, 0, 0];
    Message::parse([id_and_flags, &counts, question].concat()).ok()
}

/// Returns whether `message` is a response to `question`: QR is set, and the id, name, type and
/// class match (RFC 5452 §9.1). The name's letter case is ignored.
fn is_answered_by(question: &[u8], message: &[u8], id: u16) -> bool {
    let Some(body) = response_body(message, id) else {
        return false;
    };
    let received = body
        .get(..question.len())
        .and_then(<[u8]>::split_last_chunk::<4>);
    let Some((sent, received)) = question.split_last_chunk::<4>().zip(received) else {
        return false;
    };
    has_question(message) && sent.0.eq_ignore_ascii_case(received.0) && sent.1 == received.1
}

/// Returns whether `message` is a bare header with this `id` and FORMERR, SERVFAIL or NOTIMP, as a
/// server without EDNS may send.
pub(crate) fn is_header_error(message: &[u8], id: u16) -> bool {
    response_body(message, id).is_some_and(<[u8]>::is_empty)
        && message
            .get(3)
            .is_some_and(|octet| matches!(octet & 0x0f, 1 | 2 | 4))
}

/// Returns the octets after the header, if `message` is a response with this `id`.
pub(crate) fn response_body(message: &[u8], id: u16) -> Option<&[u8]> {
    let (header, body) = message.split_first_chunk::<HEADER_LEN>()?;
    let [i0, i1, f0, f1, ..] = *header;
    let flags = Flags(u16::from_be_bytes([f0, f1]));
    // RFC 1035 §4.1.1: the opcode of a response is that of its query.
    let response = flags.has(Flags::RESPONSE) && flags.opcode() == Opcode::QUERY;
    (response && u16::from_be_bytes([i0, i1]) == id).then_some(body)
}

/// Returns the response code, if `message` is a response with this `id`.
pub(crate) fn response_rcode(message: &[u8], id: u16) -> Option<Rcode> {
    response_body(message, id)?;
    let code = message.get(3)? & 0x0f;
    Some(Rcode(u16::from(code)))
}

/// Returns whether a message has exactly one question.
fn has_question(message: &[u8]) -> bool {
    message.get(4..6) == Some(&[0, 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_matches_in_any_letter_case() {
        let question = question("Www.Example.org", Rtype::HTTPS);
        let message = response(7, b"\x03wWW\x07eXAMPLE\x03ORG\0\0\x41\0\x01");
        assert!(question.is_answered_by(&message, 7));
    }

    #[test]
    fn a_response_that_differs_does_not_match() {
        let question = question("www.example.org", Rtype::HTTPS);
        for (message, why) in [
            (
                response(8, b"\x03www\x07example\x03org\0\0\x41\0\x01"),
                "id",
            ),
            (
                response(7, b"\x03www\x07example\x03com\0\0\x41\0\x01"),
                "name",
            ),
            (
                response(7, b"\x03www\x07example\x03org\0\0\x61\0\x01"),
                "type, other case of the octet",
            ),
            (
                response(7, b"\x03www\x07example\x03org\0\0\x41\0\x03"),
                "class",
            ),
            (response(7, b"\x03www\x07example\x03org\0\0\x41\0"), "cut"),
            (response(7, b""), "no question"),
            (b"\0\x07\x80\0".to_vec(), "short"),
        ] {
            assert!(!question.is_answered_by(&message, 7), "{why}");
        }
        let mut query = response(7, b"\x03www\x07example\x03org\0\0\x41\0\x01");
        query[2] = 0;
        assert!(!question.is_answered_by(&query, 7), "QR is not set");
        // A response to an update, not to a query.
        query[2] = 0xa8;
        assert!(!question.is_answered_by(&query, 7), "opcode");
    }

    #[test]
    fn a_bare_refusal_answers_the_query_with_its_id() {
        let name = "example.org".parse().unwrap();
        let question = Question::new(&name, Rtype::A, Class::IN);
        let bare = [0, 7, 0x81, 5, 0, 0, 0, 0, 0, 0, 0, 0];
        let UdpResponseMatch::Answer(message) = question.match_response(&bare, 7) else {
            panic!("the refusal was not recognized");
        };
        assert_eq!(message.rcode(), Rcode::REFUSED);
        assert!(message.has_question(&name, Rtype::A, Class::IN));
        assert!(matches!(
            question.match_response(&bare, 8),
            UdpResponseMatch::Stray
        ));
    }

    #[test]
    fn a_bare_format_error_is_distinguished_from_other_headers() {
        let mut bare = b"\0\x07\x80\x01\0\0\0\0\0\0\0\0".to_vec();
        assert!(is_header_error(&bare, 7));
        assert!(!is_header_error(&bare, 8));
        bare[3] = 5;
        assert!(!is_header_error(&bare, 7));
    }

    #[test]
    fn a_query_copies_do_cd_and_rd_and_offers_1232() {
        let mut question = question("example.org", Rtype::A);
        question.dnssec_ok = true;
        question.checking_disabled = true;
        let mut out = Vec::new();
        question.write_query(&mut out, 0x1234, Some(1232), UpstreamProtocol::Udp);
        let query = Query::read(&out).unwrap();
        assert_eq!(query.id, 0x1234);
        assert!(
            query
                .flags
                .has(Flags::RECURSION_DESIRED | Flags::CHECKING_DISABLED | Flags::AUTHENTIC_DATA)
        );
        assert_eq!(query.edns.unwrap().udp_payload, 1232);
        assert!(query.dnssec_ok());
        question.recursion_desired = false;
        question.write_query(&mut out, 1, None, UpstreamProtocol::Tls);
        let query = Query::read(&out).unwrap();
        assert!(!query.flags.has(Flags::RECURSION_DESIRED));
        assert!(query.edns.is_none());
    }

    #[test]
    fn padded_queries_have_a_multiple_of_128_octets_and_can_be_read() {
        for (length, hop) in (1..=63).flat_map(|length| {
            [
                (length, UpstreamProtocol::Tls),
                (length, UpstreamProtocol::Https),
            ]
        }) {
            let name = format!("{}.example.org", "a".repeat(length));
            let mut out = Vec::new();
            question(&name, Rtype::A).write_query(&mut out, 7, Some(1232), hop);
            assert_eq!(out.len(), 128, "{name}");
            let query = Query::read(&out).unwrap();
            let padding = query.edns.unwrap().options.find(OPTION_PADDING).unwrap();
            assert!(padding.iter().all(|&octet| octet == 0));
        }
        let name = [["a"; 31].join("a"), ["b"; 31].join("b")].join(".");
        let mut out = Vec::new();
        question(&name, Rtype::A).write_query(&mut out, 7, Some(1232), UpstreamProtocol::Tls);
        assert_eq!(out.len(), 256);
    }

    #[test]
    fn the_keepalive_option_is_sent_only_over_tcp_and_tls() {
        let question = question("example.org", Rtype::A);
        for (hop, asks) in [
            (UpstreamProtocol::Udp, false),
            (UpstreamProtocol::Tcp, true),
            (UpstreamProtocol::Tls, true),
            (UpstreamProtocol::Https, false),
        ] {
            let mut out = Vec::new();
            question.write_query(&mut out, 7, Some(1232), hop);
            let options = Query::read(&out).unwrap().edns.unwrap().options;
            // RFC 7828 §3.2.1: the option has no timeout in a query.
            let expected = asks.then_some(&[][..]);
            assert_eq!(options.find(OPTION_TCP_KEEPALIVE), expected, "{hop:?}");
        }
    }

    #[test]
    fn case_randomization_changes_only_the_letter_case() {
        let plain = question("www.Example-1.org", Rtype::HTTPS);
        let mut spellings = std::collections::BTreeSet::new();
        for _ in 0..50 {
            let random = plain.in_random_case();
            assert!(random.octets().eq_ignore_ascii_case(plain.octets()));
            let (_, sent) = random.octets().split_last_chunk::<4>().unwrap();
            let (_, type_and_class) = plain.octets().split_last_chunk::<4>().unwrap();
            assert_eq!(sent, type_and_class);
            let echo = response(7, random.octets());
            assert!(random.is_answered_by(&echo, 7) && random.is_echoed_exactly(&echo));
            let lower = response(7, &random.octets().to_ascii_lowercase());
            assert!(!random.is_echoed_exactly(&lower) || random.octets() == &lower[12..]);
            spellings.insert(random.octets().to_vec());
        }
        assert!(spellings.len() > 40, "{}", spellings.len());
    }

    #[test]
    fn with_name_keeps_the_type_and_flags() {
        let mut question = question("a.example", Rtype::AAAA);
        question.checking_disabled = true;
        let other = question.with_name(&"b.example.org".parse().unwrap());
        assert_eq!(other.octets(), b"\x01b\x07example\x03org\0\0\x1c\0\x01");
        assert!(other.checking_disabled);
    }

    fn question(name: &str, qtype: Rtype) -> Question {
        Question::new(&name.parse().unwrap(), qtype, Class::IN)
    }

    /// Builds a response with one question, or with none if `question` is empty.
    fn response(id: u16, question: &[u8]) -> Vec<u8> {
        let mut message = id.to_be_bytes().to_vec();
        message.extend_from_slice(&[0x80, 0, 0, u8::from(!question.is_empty())]);
        message.extend_from_slice(&[0; 6]);
        message.extend_from_slice(question);
        message
    }
}
