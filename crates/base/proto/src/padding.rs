//! EDNS padding, which keeps the length of an encrypted message from revealing its content (RFC
//! 7830, RFC 8467).

use crate::Rtype;
use crate::edns::write_option;
use crate::query::{HEADER_LEN, skip_name};

/// Option code of EDNS padding (RFC 7830 §3).
pub const OPTION_PADDING: u16 = 12;

/// Pads a message to a multiple of `block` octets. A message that does not end with an OPT record
/// is left unchanged.
pub fn pad(message: &mut Vec<u8>, block: u16) {
    let block = usize::from(block.max(1));
    let Some(length_at) = last_opt(message) else {
        return;
    };
    // Code and length of the option take four octets.
    let missing = (message.len() + 4).next_multiple_of(block) - message.len() - 4;
    if message.len() + 4 + missing > usize::from(u16::MAX) {
        return;
    }
    write_option(message, OPTION_PADDING, &vec![0; missing]);
    let length = u16::try_from(message.len() - length_at - 2).unwrap_or_default();
    if let Some(octets) = message.get_mut(length_at..length_at + 2) {
        octets.copy_from_slice(&length.to_be_bytes());
    }
}

/// Returns the offset of the OPT record's RDLENGTH field, or `None` if the last record is not an
/// OPT.
fn last_opt(message: &[u8]) -> Option<usize> {
    let header = message.first_chunk::<HEADER_LEN>()?;
    let [_, _, _, _, q0, q1, a0, a1, n0, n1, r0, r1] = *header;
    let mut at = HEADER_LEN;
    for _ in 0..u16::from_be_bytes([q0, q1]) {
        at = skip_name(message, at)? + 4;
    }
    let counts = [[a0, a1], [n0, n1], [r0, r1]].map(u16::from_be_bytes);
    let mut last = None;
    for _ in 0..counts.into_iter().map(u32::from).sum::<u32>() {
        let fixed = skip_name(message, at)?;
        let [t0, t1, _, _, _, _, _, _, l0, l1] = *message.get(fixed..)?.first_chunk::<10>()?;
        last = (Rtype(u16::from_be_bytes([t0, t1])) == Rtype::OPT).then_some(fixed + 8);
        at = fixed + 10 + usize::from(u16::from_be_bytes([l0, l1]));
    }
    if at != message.len() {
        return None;
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ResponseWriter;

    #[test]
    fn lengths_are_multiples_of_a_block() {
        let question = b"\x03www\x07example\0\0\x01\0\x01";
        for extra in [0, 1, 420, 421, 422, 423, 424, 500] {
            let mut message = Vec::new();
            ResponseWriter::query(&mut message, 7, 0, question, Some((1232, false)));
            crate::append_options(&mut message, |message| {
                write_option(message, 65001, &vec![1; extra]);
            });
            let before = message.len();
            pad(&mut message, 468);
            assert_eq!(message.len() % 468, 0, "{extra}");
            assert!(message.len() - before < 468 + 4, "{extra}");
            let query = crate::Query::read(&message).unwrap();
            let kept = query.edns.unwrap().options.find(65001).unwrap();
            assert_eq!(kept, vec![1; extra]);
        }
    }

    #[test]
    fn messages_without_an_opt_stay_as_they_are() {
        let mut message = Vec::new();
        ResponseWriter::query(&mut message, 7, 0, b"\0\0\x01\0\x01", None);
        for mut message in [message, vec![1, 2, 3], vec![0xff; 40], Vec::new()] {
            let before = message.clone();
            pad(&mut message, 468);
            assert_eq!(message, before);
        }
    }
}
