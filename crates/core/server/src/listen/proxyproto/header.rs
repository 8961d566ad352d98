//! Headers of the PROXY protocol, versions 1 and 2.

use std::net::SocketAddr;

use proxy_header::{Error, ParseConfig, ProxyHeader};

/// The result of parsing the start of some data as a PROXY protocol header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParsedProxyHeader {
    /// The data does not start with a header.
    Absent,
    /// The data may be the start of a header.
    Incomplete,
    /// The data has a header's signature, but the header is invalid or too long.
    Malformed,
    /// A complete header.
    Complete {
        /// The length of the header in octets.
        length: usize,
        /// The client's address; `None` if the proxy connects on its own behalf.
        client: Option<SocketAddr>,
    },
}

impl ParsedProxyHeader {
    /// Parses the start of a connection or a datagram.
    pub(crate) fn read(octets: &[u8]) -> Self {
        if !SIGNATURES.iter().any(|it| octets.starts_with(it)) {
            let is_start_of_signature = SIGNATURES.iter().any(|it| it.starts_with(octets));
            return if is_start_of_signature {
                Self::Incomplete
            } else {
                Self::Absent
            };
        }
        match ProxyHeader::parse(octets, ParseConfig::default()) {
            Ok((header, length)) => {
                let client = header
                    .proxied_address()
                    .map(|addresses| addresses.source)
                    .map(|source| SocketAddr::new(source.ip().to_canonical(), source.port()));
                Self::Complete { length, client }
            }
            Err(Error::BufferTooShort) if octets.len() < MAX_LENGTH => Self::Incomplete,
            Err(_) => Self::Malformed,
        }
    }
}

/// The signatures of version 1 and version 2 headers.
const SIGNATURES: [&[u8]; 2] = [b"PROXY ", b"\r\n\r\n\0\r\nQUIT\n"];

/// The maximum length of a header, in octets.
const MAX_LENGTH: usize = 4096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_incomplete_up_to_its_last_octet() {
        let v2 = |rest: &[u8]| [SIGNATURES[1], rest].concat();
        for (header, client) in [
            (
                b"PROXY TCP4 192.0.2.7 192.0.2.1 9 53\r\n".to_vec(),
                Some("192.0.2.7:9"),
            ),
            (
                b"PROXY TCP6 ::ffff:c000:207 ::1 9 53\r\n".to_vec(),
                Some("192.0.2.7:9"),
            ),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
            (
                v2(b"\x21\x12\0\x0f\xc0\0\x02\x07\xc0\0\x02\x01\0\x09\0\x35\x04\0\0"),
                Some("192.0.2.7:9"),
            ),
            (v2(b"\x20\0\0\0"), None),
        ] {
            let length = header.len();
            let client = client.map(|it| it.parse().unwrap());
            for cut in 0..length {
                assert_eq!(
                    ParsedProxyHeader::read(&header[..cut]),
                    ParsedProxyHeader::Incomplete,
                    "{cut} of {header:?}"
                );
            }
            let followed = [&header[..], b"query"].concat();
            assert_eq!(
                ParsedProxyHeader::read(&followed),
                ParsedProxyHeader::Complete { length, client }
            );
        }
    }

    #[test]
    fn only_a_signature_makes_octets_a_malformed_header() {
        assert_eq!(
            ParsedProxyHeader::read(b"PRI * HTTP/2.0"),
            ParsedProxyHeader::Absent
        );
        assert_eq!(
            ParsedProxyHeader::read(b"PROXY TCP4 a b c d\r\n"),
            ParsedProxyHeader::Malformed
        );
        let endless = [SIGNATURES[1], b"\x21\x11\xff\xff", &[0; MAX_LENGTH]].concat();
        assert_eq!(
            ParsedProxyHeader::read(&endless),
            ParsedProxyHeader::Malformed
        );
    }
}
