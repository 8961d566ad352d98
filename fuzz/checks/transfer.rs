//! Checks incoming zone transfers: an accepted zone can be transferred onward and stored unchanged.

use std::sync::{Arc, LazyLock};

use portolan_proto::{Message, Name, Query, ResponseWriter, Rtype};
use portolan_zone::{
    InputFile, TransferContent, TransferDecoder, TransferEncoder, TransferProgress, Zone,
};

static APEX: LazyLock<Name> = LazyLock::new(|| "example.org".parse().expect("a valid name"));

/// The version that incremental transfers start from.
static BASE: LazyLock<Arc<Zone>> = LazyLock::new(|| {
    let text = "$TTL 60\n@ SOA ns admin 1 2 3 4 5\n@ NS ns\nns A 192.0.2.1\nns A 192.0.2.2\n\
                www CNAME ns\n";
    Arc::new(read(text.into()))
});

/// Treats the input as the TCP stream that answers an AXFR, and as one that answers an IXFR.
/// Returns whether a transfer was completed.
pub(crate) fn check(input: &[u8]) -> bool {
    let mut is_complete = false;
    for base in [None, Some(Arc::clone(&BASE))] {
        let is_incremental = base.is_some();
        match receive(base, frames(input)) {
            None | Some(TransferProgress::More) => continue,
            Some(TransferProgress::Unchanged) => assert!(is_incremental),
            Some(TransferProgress::Full(loaded)) => check_zone(loaded.zone),
            Some(TransferProgress::Changed(zone)) => {
                assert!(is_incremental);
                check_zone(*zone);
            }
        }
        is_complete = true;
    }
    is_complete
}

/// Splits a stream into messages. A length beyond the end means the rest, so that most
/// mutations keep the framing intact.
fn frames(mut stream: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    std::iter::from_fn(move || {
        let (length, rest) = stream.split_first_chunk()?;
        let (message, rest) = rest.split_at(rest.len().min(u16::from_be_bytes(*length).into()));
        stream = rest;
        Some(message.to_vec())
    })
}

fn receive(
    base: Option<Arc<Zone>>,
    messages: impl Iterator<Item = Vec<u8>>,
) -> Option<TransferProgress> {
    let mut incoming = TransferDecoder::new(APEX.clone(), base);
    for message in messages {
        match incoming.push(&Message::parse(message).ok()?).ok()? {
            TransferProgress::More => {}
            done => return Some(done),
        }
    }
    None
}

fn check_zone(zone: Zone) {
    let soa = zone.rrset(&APEX, Rtype::SOA).expect("a zone has a SOA");
    assert_eq!(soa.rdata().count(), 1);
    assert!(zone.rrsets().all(|(owner, _)| owner.is_within(&APEX)));
    let records = zone.rrsets().map(|(_, set)| set.rdata().count());
    assert_eq!(records.sum::<usize>(), zone.record_count());

    let mut text = Vec::new();
    zone.write_text(&mut text).expect("a vector takes all");
    assert_same(&zone, &read(text), "stored");

    let zone = Arc::new(zone);
    let query = ResponseWriter::build_query(1, 0, &APEX, Rtype::AXFR);
    let query = Query::read(&query).expect("a valid query");
    let mut outgoing = TransferEncoder::new(&query, TransferContent::Full(Arc::clone(&zone)));
    match receive(None, std::iter::from_fn(|| outgoing.next_message(0))) {
        Some(TransferProgress::Full(loaded)) => assert_same(&zone, &loaded.zone, "passed on"),
        other => panic!("the zone cannot be passed on: {other:?}"),
    }
}

fn assert_same(zone: &Zone, copy: &Zone, how: &str) {
    let records = |zone: &Zone| -> Vec<String> {
        let sets = zone.rrsets();
        sets.map(|(owner, set)| format!("{owner} {:02x?}", set.as_wire()))
            .collect()
    };
    assert!(
        (zone.digest(), zone.soa()) == (copy.digest(), copy.soa()),
        "the zone changes when it is {how}: {:#?} becomes {:#?}",
        records(zone),
        records(copy)
    );
}

fn read(octets: Vec<u8>) -> Zone {
    let name = "zone".into();
    let loaded = Zone::read(&APEX, InputFile { name, octets }, &mut |_, _| {
        Err(String::new())
    });
    loaded.expect("the text is a valid zone").zone
}
