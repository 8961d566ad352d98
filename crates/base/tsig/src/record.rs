//! Encoding and decoding of the TSIG record (RFC 8945 §4.2), and the input to its MAC.

use portolan_proto::{Class, HEADER_LEN, Name, Rtype};
use ring::hmac;

use crate::TsigAlgorithm;

/// The RDATA of a TSIG record.
#[derive(Clone, Debug)]
pub(crate) struct TsigRdata<'a> {
    /// Name of the algorithm.
    pub(crate) algorithm: Name,
    /// The signing time, as Unix time in seconds.
    pub(crate) time: u64,
    /// The allowed clock difference in seconds.
    pub(crate) fudge: u16,
    pub(crate) mac: &'a [u8],
    /// The message ID at signing time. A forwarder may have changed the ID in the header.
    pub(crate) original_id: u16,
    /// The TSIG error code, or 0.
    pub(crate) error: u16,
    /// The server's time if the error is BADTIME, otherwise empty.
    pub(crate) other: &'a [u8],
}

impl<'a> TsigRdata<'a> {
    pub(crate) fn read(rdata: &'a [u8]) -> Option<Self> {
        let mut end = 0;
        while let length @ 1.. = usize::from(*rdata.get(end)?) {
            end += 1 + length;
        }
        let (algorithm, rest) = rdata.split_at_checked(end + 1)?;
        let (time, rest) = rest.split_first_chunk::<6>()?;
        let [t0, t1, t2, t3, t4, t5] = *time;
        let (fudge, rest) = number(rest)?;
        let (length, rest) = number(rest)?;
        let (mac, rest) = rest.split_at_checked(length.into())?;
        let (original_id, rest) = number(rest)?;
        let (error, rest) = number(rest)?;
        let (length, other) = number(rest)?;
        (other.len() == usize::from(length)).then_some(Self {
            algorithm: Name::from_wire(algorithm).ok()?,
            time: u64::from_be_bytes([0, 0, t0, t1, t2, t3, t4, t5]),
            fudge,
            mac,
            original_id,
            error,
            other,
        })
    }

    /// Appends a TSIG record with this RDATA to a message and increments ARCOUNT.
    pub(crate) fn append(&self, key: &Name, message: &mut Vec<u8>) {
        message.extend_from_slice(key.as_wire());
        message.extend_from_slice(&Rtype::TSIG.0.to_be_bytes());
        message.extend_from_slice(&Class::ANY.0.to_be_bytes());
        // RFC 8945 §4.2: the TTL is 0.
        message.extend_from_slice(&[0; 4]);
        let mut rdata = self.algorithm.as_wire().to_vec();
        rdata.extend_from_slice(&self.timers());
        push_with_length(self.mac, &mut rdata);
        rdata.extend_from_slice(&self.original_id.to_be_bytes());
        rdata.extend_from_slice(&self.error.to_be_bytes());
        push_with_length(self.other, &mut rdata);
        push_with_length(&rdata, message);
        change_count(message, |count| count.wrapping_add(1));
    }

    /// Returns the TSIG variables that are signed with the first message of each side (RFC 8945
    /// §4.3.3).
    pub(crate) fn variables(&self, key: &Name) -> Vec<u8> {
        let mut octets = key.as_wire().to_vec();
        octets.extend_from_slice(&Class::ANY.0.to_be_bytes());
        octets.extend_from_slice(&[0; 4]);
        octets.extend_from_slice(self.algorithm.as_wire());
        octets.extend_from_slice(&self.timers());
        octets.extend_from_slice(&self.error.to_be_bytes());
        push_with_length(self.other, &mut octets);
        octets
    }

    /// Returns the TSIG timers that are signed with subsequent messages (RFC 8945 §5.3.1).
    pub(crate) fn timers(&self) -> [u8; 8] {
        let [.., t0, t1, t2, t3, t4, t5] = self.time.to_be_bytes();
        let [f0, f1] = self.fudge.to_be_bytes();
        [t0, t1, t2, t3, t4, t5, f0, f1]
    }

    /// Digests a message as it was before this record was appended at `start`.
    pub(crate) fn digest_message(&self, message: &[u8], start: usize, context: &mut hmac::Context) {
        let mut header = message.get(..HEADER_LEN).unwrap_or_default().to_vec();
        if let Some(id) = header.first_chunk_mut() {
            *id = self.original_id.to_be_bytes();
        }
        change_count(&mut header, |count| count.wrapping_sub(1));
        context.update(&header);
        context.update(message.get(HEADER_LEN..start).unwrap_or_default());
    }
}

/// Digests the previous MAC with its length prefix (RFC 8945 §4.3.1).
pub(crate) fn digest_mac(mac: &[u8], context: &mut hmac::Context) {
    let mut octets = Vec::with_capacity(2 + mac.len());
    push_with_length(mac, &mut octets);
    context.update(&octets);
}

/// Returns the maximum length of a TSIG record in octets.
pub(crate) fn max_record_len(key: &Name, algorithm: TsigAlgorithm) -> usize {
    // Name, type, class, TTL, length; then the data with a time of six octets.
    let data = algorithm.wire().len() + 8 + 2 + algorithm.length() + 6 + 6;
    key.as_wire().len() + 10 + data
}

/// Splits a big-endian `u16` off the front.
fn number(octets: &[u8]) -> Option<(u16, &[u8])> {
    let (number, rest) = octets.split_first_chunk()?;
    Some((u16::from_be_bytes(*number), rest))
}

/// Appends octets with a two-octet length prefix.
fn push_with_length(octets: &[u8], out: &mut Vec<u8>) {
    // All inputs are far shorter than 65,535 octets.
    let length = u16::try_from(octets.len()).unwrap_or(u16::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(octets);
}

/// Applies `change` to the ARCOUNT field of a message header.
pub(crate) fn change_count(message: &mut [u8], change: impl FnOnce(u16) -> u16) {
    let count = message.get_mut(HEADER_LEN - 2..HEADER_LEN);
    if let Some(count) = count.and_then(<[u8]>::first_chunk_mut) {
        *count = change(u16::from_be_bytes(*count)).to_be_bytes();
    }
}
