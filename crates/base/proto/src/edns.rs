//! The OPT pseudo-record (RFC 6891).

use crate::{ExtendedDnsError, Rcode, Rtype};

/// Option code of the name server identifier (RFC 5001 §2.3).
pub const OPTION_NSID: u16 = 3;

/// Option code of the client's subnet (RFC 7871 §6).
pub const OPTION_SUBNET: u16 = 8;

/// Option code of edns-tcp-keepalive (RFC 7828 §3.1).
pub const OPTION_TCP_KEEPALIVE: u16 = 11;

/// Option code of an extended DNS error (RFC 8914 §2).
pub const OPTION_EDE: u16 = 15;

/// The parsed contents of an OPT record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edns<'a> {
    /// The largest UDP payload that the sender accepts, in octets. The value is not clamped.
    pub udp_payload: u16,
    /// Upper eight bits of the extended RCODE.
    pub extended_rcode: u8,
    /// EDNS version.
    pub version: u8,
    /// The DO bit: the sender wants DNSSEC records (RFC 3225).
    pub dnssec_ok: bool,
    /// The CO bit: the sender accepts NXDOMAIN with a compact denial of existence (RFC 9824 §5.1).
    pub compact_ok: bool,
    /// The options, known to be well-formed.
    pub options: EdnsOptions<'a>,
}

/// The contents of the OPT record to write into a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdnsReply<'a> {
    /// The largest UDP payload that this server accepts, in octets.
    pub udp_payload: u16,
    /// The extended error and its text. The text is truncated to 255 octets.
    pub ede: Option<(ExtendedDnsError, &'a str)>,
    /// The idle timeout of the connection, in units of 100 ms (RFC 7828 §3.1).
    pub tcp_keepalive: Option<u16>,
    /// The name server identifier (RFC 5001).
    pub nsid: Option<&'a [u8]>,
    /// The CO bit (RFC 9824 §5.1).
    pub compact_ok: bool,
}

/// The options of an OPT record, in wire form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdnsOptions<'a>(&'a [u8]);

impl<'a> Edns<'a> {
    /// Reads the class, TTL and data of an OPT record; `None` if the options
    /// are malformed.
    pub(crate) fn read(class: u16, ttl: u32, rdata: &'a [u8]) -> Option<Self> {
        let [extended_rcode, version, high, _] = ttl.to_be_bytes();
        Some(Self {
            udp_payload: class,
            extended_rcode,
            version,
            dnssec_ok: high & 0x80 != 0,
            compact_ok: high & 0x40 != 0,
            options: EdnsOptions::read(rdata)?,
        })
    }
}

impl EdnsReply<'_> {
    /// Returns a copy that omits the extended error text if the full record would exceed `room`
    /// octets.
    pub(crate) fn shrunk_to_fit(&self, room: usize) -> Self {
        if self.wire_len() <= room {
            return *self;
        }
        Self {
            ede: self.ede.map(|(ede, _)| (ede, "")),
            ..*self
        }
    }

    /// Returns the encoded length of the OPT record in octets.
    pub(crate) fn wire_len(&self) -> usize {
        let ede = self.ede.map_or(0, |(_, text)| 6 + ede_text(text).len());
        let nsid = self.nsid.map_or(0, |name| 4 + name.len());
        11 + ede + self.tcp_keepalive.map_or(0, |_| 6) + nsid
    }

    /// Appends the OPT record to `out`.
    pub(crate) fn write_to(&self, out: &mut Vec<u8>, rcode: Rcode, dnssec_ok: bool) {
        out.push(0);
        out.extend_from_slice(&Rtype::OPT.0.to_be_bytes());
        out.extend_from_slice(&self.udp_payload.to_be_bytes());
        // RFC 6891 §6.1.3: upper bits of the RCODE, version 0, DO, CO, zero. The
        // DO bit is echoed (RFC 3225 §3).
        out.push(u8::try_from(rcode.0 >> 4 & 0xff).unwrap_or(0));
        let flags = u8::from(dnssec_ok) << 7 | u8::from(self.compact_ok) << 6;
        out.extend_from_slice(&[0, flags, 0]);
        let length = u16::try_from(self.wire_len() - 11).unwrap_or(0);
        out.extend_from_slice(&length.to_be_bytes());
        if let Some(timeout) = self.tcp_keepalive {
            out.extend_from_slice(&OPTION_TCP_KEEPALIVE.to_be_bytes());
            out.extend_from_slice(&[0, 2]);
            out.extend_from_slice(&timeout.to_be_bytes());
        }
        if let Some(name) = self.nsid {
            out.extend_from_slice(&OPTION_NSID.to_be_bytes());
            out.extend_from_slice(&u16::try_from(name.len()).unwrap_or(0).to_be_bytes());
            out.extend_from_slice(name);
        }
        if let Some((ede, text)) = self.ede {
            let text = ede_text(text);
            out.extend_from_slice(&OPTION_EDE.to_be_bytes());
            let length = u16::try_from(2 + text.len()).unwrap_or(2);
            out.extend_from_slice(&length.to_be_bytes());
            out.extend_from_slice(&ede.0.to_be_bytes());
            out.extend_from_slice(text);
        }
    }
}

impl<'a> EdnsOptions<'a> {
    /// Wraps options in wire form. Returns `None` if their lengths do not add up.
    pub(crate) fn read(rdata: &'a [u8]) -> Option<Self> {
        let mut rest = rdata;
        while !rest.is_empty() {
            rest = split_option(rest)?.2;
        }
        Some(Self(rdata))
    }

    /// Iterates over the options as pairs of code and data.
    pub fn iter(self) -> impl Iterator<Item = (u16, &'a [u8])> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (code, data, tail) = split_option(rest)?;
            rest = tail;
            Some((code, data))
        })
    }

    /// Returns the data of the first option with the given code.
    pub fn find(self, code: u16) -> Option<&'a [u8]> {
        self.iter()
            .find(|(found, _)| *found == code)
            .map(|(_, data)| data)
    }
}

/// Appends options in wire form to a message that ends with an OPT without options.
pub fn append_options(message: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = message.len();
    write(message);
    let length = u16::try_from(message.len() - start).unwrap_or(0);
    // The last two octets of an empty OPT record are its RDLENGTH.
    let length_at = start
        .checked_sub(2)
        .and_then(|at| message.get_mut(at..start));
    if let Some(octets) = length_at {
        octets.copy_from_slice(&length.to_be_bytes());
    }
}

/// Appends an option in wire form. Data longer than 65,535 octets is omitted.
pub fn write_option(out: &mut Vec<u8>, code: u16, data: &[u8]) {
    let length = u16::try_from(data.len());
    let data = if length.is_ok() { data } else { &[] };
    out.extend_from_slice(&code.to_be_bytes());
    out.extend_from_slice(&length.unwrap_or(0).to_be_bytes());
    out.extend_from_slice(data);
}

/// Splits off the first option and returns its code, its data and the remaining octets.
fn split_option(octets: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let (head, tail) = octets.split_first_chunk::<4>()?;
    let [c0, c1, l0, l1] = *head;
    let (data, rest) = tail.split_at_checked(usize::from(u16::from_be_bytes([l0, l1])))?;
    Some((u16::from_be_bytes([c0, c1]), data, rest))
}

/// Truncates an error text to `MAX_EDE_TEXT` octets at a character boundary (RFC 8914 §2 requires
/// UTF-8).
fn ede_text(text: &str) -> &[u8] {
    let (head, _) = text.split_at(text.floor_char_boundary(MAX_EDE_TEXT));
    head.as_bytes()
}

/// Maximum length of an extended error text, in octets.
const MAX_EDE_TEXT: usize = 255;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_found_by_code() {
        let rdata = [0, 10, 0, 2, 7, 7, 0, 11, 0, 0];
        let options = EdnsOptions::read(&rdata).unwrap();
        assert_eq!(options.find(10), Some(&[7, 7][..]));
        assert_eq!(options.find(OPTION_TCP_KEEPALIVE), Some(&[][..]));
        assert_eq!(options.find(3), None);
    }

    #[test]
    fn options_whose_lengths_do_not_add_up_are_refused() {
        for rdata in [&[0u8][..], &[0, 10, 0], &[0, 10, 0, 2, 7]] {
            assert_eq!(EdnsOptions::read(rdata), None, "{rdata:?}");
        }
    }
}
