//! Builders for raw message parts, without validation so that seeds can be malformed.

/// Builds a header with the counts of the question, answer, authority and additional sections.
pub(crate) fn header(flags: u16, counts: [u16; 4]) -> Vec<u8> {
    [0x1234, flags]
        .into_iter()
        .chain(counts)
        .flat_map(u16::to_be_bytes)
        .collect()
}

/// Encodes a name without compression.
pub(crate) fn name(text: &str) -> Vec<u8> {
    let mut octets: Vec<u8> = text
        .split('.')
        .filter(|label| !label.is_empty())
        .flat_map(|label| {
            let length = u8::try_from(label.len()).expect("seeds are short");
            [&[length], label.as_bytes()].concat()
        })
        .collect();
    octets.push(0);
    octets
}

pub(crate) fn question(owner: &str, qtype: u16) -> Vec<u8> {
    [
        name(owner),
        qtype.to_be_bytes().to_vec(),
        IN.to_be_bytes().to_vec(),
    ]
    .concat()
}

/// Builds a record. `owner` is in wire form and may be a pointer.
pub(crate) fn record(owner: &[u8], rtype: u16, rdata: &[u8]) -> Vec<u8> {
    let length = u16::try_from(rdata.len())
        .expect("seeds are short")
        .to_be_bytes();
    [
        owner,
        &rtype.to_be_bytes(),
        &IN.to_be_bytes(),
        &300_u32.to_be_bytes(),
        &length,
        rdata,
    ]
    .concat()
}

/// Builds an OPT record. `above` is the upper half of the TTL field: extended RCODE and version.
pub(crate) fn opt(payload: u16, above: u16, flags: u16, options: &[u8]) -> Vec<u8> {
    let length = u16::try_from(options.len()).expect("seeds are short");
    let words = [OPT, payload, above, flags, length];
    let mut octets = vec![0];
    octets.extend(words.into_iter().flat_map(u16::to_be_bytes));
    octets.extend_from_slice(options);
    octets
}

pub(crate) fn option(code: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(value.len()).expect("seeds are short");
    [&code.to_be_bytes(), &length.to_be_bytes(), value].concat()
}

/// A pointer to an offset of the message.
pub(crate) fn pointer(offset: u16) -> Vec<u8> {
    (0xc000 | offset).to_be_bytes().to_vec()
}

/// The offset of the query name.
pub(crate) const QNAME: u16 = 12;

/// Class IN.
const IN: u16 = 1;

/// Type OPT.
const OPT: u16 = 41;
