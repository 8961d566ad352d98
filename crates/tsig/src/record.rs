//! The record that has a signature (RFC 8945 §4.2), and what is signed.

use portolan_proto::Class;
use portolan_proto::HEADER_LEN;
use portolan_proto::Name;
use portolan_proto::Rtype;
use ring::hmac;

use crate::TsigAlgorithm;

/// The data of a TSIG record.
#[derive(Clone, Debug)]
pub(crate) struct TsigRdata<'a> {
    /// Name of the algorithm.
    pub(crate) algorithm: Name,
    /// When the message was signed, in seconds since 1970.
    pub(crate) time: u64,
    /// By how many seconds the clocks may differ.
    pub(crate) fudge: u16,
    /// The signature.
    pub(crate) mac: &'a [u8],
    /// The id that was signed: a server between may have changed that of the message.
    pub(crate) original_id: u16,
    /// Why a request was refused.
    pub(crate) error: u16,
    /// The time of the server, if that is why.
    pub(crate) other: &'a [u8],
}

// === impl Tsig ===

impl<'a> TsigRdata<'a> {
    /// Reads the data.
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

    /// Appends a record with this data to a message, and counts it.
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

    /// The variables that are signed with the first message of each side (RFC 8945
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

    /// The variables that are signed with the further messages (RFC 8945 §5.3.1).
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

/// Digests a signature that others follow (RFC 8945 §4.3.1).
pub(crate) fn digest_mac(mac: &[u8], context: &mut hmac::Context) {
    let mut octets = Vec::with_capacity(2 + mac.len());
    push_with_length(mac, &mut octets);
    context.update(&octets);
}

/// Most octets of a record that signs.
pub(crate) fn max_record_len(key: &Name, algorithm: TsigAlgorithm) -> usize {
    // Name, type, class, TTL, length; then the data with a time of six octets.
    let data = algorithm.wire().len() + 8 + 2 + algorithm.length() + 6 + 6;
    key.as_wire().len() + 10 + data
}

/// Reads a number of two octets.
fn number(octets: &[u8]) -> Option<(u16, &[u8])> {
    let (number, rest) = octets.split_first_chunk()?;
    Some((u16::from_be_bytes(*number), rest))
}

/// Appends octets behind their number.
fn push_with_length(octets: &[u8], out: &mut Vec<u8>) {
    // Each has a bound that is far lower.
    let length = u16::try_from(octets.len()).unwrap_or(u16::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(octets);
}

/// Changes the number of additional records that a header tells.
pub(crate) fn change_count(message: &mut [u8], change: impl FnOnce(u16) -> u16) {
    let count = message.get_mut(HEADER_LEN - 2..HEADER_LEN);
    if let Some(count) = count.and_then(<[u8]>::first_chunk_mut) {
        *count = change(u16::from_be_bytes(*count)).to_be_bytes();
    }
}
