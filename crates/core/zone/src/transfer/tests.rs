use std::fmt::Write as _;
use std::sync::Arc;

use portolan_proto::{Message, Name, Query, Rcode, ResponseWriter, Rtype};

use super::*;
use crate::{InputFile, MAX_OCTETS, MAX_RECORDS, Zone, ZoneJournal};

/// Builds the zone `example.org` with a SOA and the given records.
fn zone(serial: u32, records: &str) -> Arc<Zone> {
    let source = InputFile {
        name: "db".into(),
        octets: format!("$TTL 60\n@ SOA ns a.b {serial} 2 3 4 5\n{records}").into_bytes(),
    };
    let loaded = Zone::read(&apex(), source, &mut |_, _| Err(String::new()));
    Arc::new(loaded.unwrap().zone)
}

fn apex() -> Name {
    "example.org".parse().unwrap()
}

/// Encodes a transfer with room for a signature, and parses its messages.
fn messages(content: TransferContent) -> Vec<Message> {
    let mut query = Vec::new();
    let question = b"\x07Example\x03org\0\0\xfc\0\x01";
    ResponseWriter::query(&mut query, 7, 0x0100, question, Some((1232, true)));
    let mut outgoing = TransferEncoder::new(&Query::read(&query).unwrap(), content);
    let messages = std::iter::from_fn(|| outgoing.next_message(100));
    let parse = |message: Vec<u8>| {
        assert!(message.len() <= 16 * 1024 - 100, "{}", message.len());
        assert_eq!(message[..4], [0, 7, 0x85, 0]);
        let message = Message::parse(message).unwrap();
        assert!(message.has_edns());
        message
    };
    messages.map(parse).collect()
}

/// Decodes the messages of a transfer, as a secondary does.
fn decode(
    base: Option<&Arc<Zone>>,
    messages: &[Message],
) -> Result<TransferProgress, TransferError> {
    let mut incoming = TransferDecoder::new(apex(), base.cloned());
    let mut progress = TransferProgress::More;
    for message in messages {
        assert!(matches!(progress, TransferProgress::More), "{progress:?}");
        progress = incoming.push(message)?;
    }
    Ok(progress)
}

#[test]
fn a_full_transfer_reproduces_the_zone() {
    let mut records = String::from(
        "@ NS ns\n@ MX 10 mail\nmail A 192.0.2.1\n*.x CNAME mail\n\
         _sip._tcp SRV 0 5 5060 mail\nd DNAME other\nxexample A 192.0.2.2\n\
         far CNAME notexample.org.\nodd TYPE65280 \\# 3 abcdef\n",
    );
    let text = "t".repeat(250);
    for n in 0..3000 {
        writeln!(records, "host{n} A 192.0.2.1\nhost{n} TXT {text}").unwrap();
    }
    // A record that fills a message by itself.
    let texts = format!("\"{text}\" ").repeat(120);
    writeln!(records, "large 7 TXT {texts}").unwrap();
    for (zone, min_messages) in [
        (zone(1, ""), 1),
        (zone(1, "@ NS ns\n"), 1),
        (zone(9, &records), 50),
    ] {
        let mut query = Vec::new();
        let question = b"\x07example\x03org\0\0\xfc\0\x01";
        ResponseWriter::query(&mut query, 7, 0, question, None);
        let content = TransferContent::Full(Arc::clone(&zone));
        let mut outgoing = TransferEncoder::new(&Query::read(&query).unwrap(), content);
        let messages: Vec<_> = std::iter::from_fn(|| outgoing.next_message(0))
            .map(|m| Message::parse(m).unwrap())
            .collect();
        assert!(messages.len() >= min_messages, "{}", messages.len());
        let Ok(TransferProgress::Full(loaded)) = decode(None, &messages) else {
            panic!("it is not whole");
        };
        // Without name servers there is a warning.
        let has_servers = zone.rrset(&apex(), Rtype::NS).is_some();
        assert_eq!(
            loaded.warnings.is_empty(),
            has_servers,
            "{:?}",
            loaded.warnings
        );
        assert_eq!(loaded.zone.soa(), zone.soa());
        assert_eq!(loaded.zone.digest(), zone.digest());
    }
}

#[test]
fn the_records_of_a_name_that_spans_messages_are_each_sent_once() {
    let records: String = (0..2_500)
        .map(|n| format!("many A 10.0.{}.{}\n", n / 256, n % 256))
        .collect();
    let zone = zone(1, &format!("{records}many TXT text\nnext TXT text\n"));
    let messages = messages(TransferContent::Full(Arc::clone(&zone)));
    assert_eq!(messages.len(), 3);
    let sent: usize = messages.iter().map(|it| it.records().count()).sum();
    assert_eq!(sent, 2_504);
    let Ok(TransferProgress::Full(loaded)) = decode(None, &messages) else {
        panic!("it is not whole");
    };
    assert_eq!(loaded.zone.digest(), zone.digest());
}

#[test]
fn names_within_the_zone_are_compressed() {
    let records: String = (0..1000)
        .map(|n| format!("h{n:03} A 192.0.2.1\n"))
        .collect();
    let messages = messages(TransferContent::Full(zone(1, &records)));
    let octets: usize = messages.iter().map(|message| message.wire().len()).sum();
    // Each record has a four-byte label, a pointer, ten bytes of fixed fields and the address.
    assert!(octets < 1000 * (5 + 2 + 10 + 4) + 300, "{octets}");
}

#[test]
fn changes_arrive_in_order() {
    let versions = [
        zone(1, "a A 192.0.2.1\nb A 192.0.2.1\n"),
        zone(2, "a A 192.0.2.2\nb A 192.0.2.1\n"),
        zone(4, "a A 192.0.2.2\nc CNAME a\n"),
    ];
    let [first, others @ ..] = &versions;
    let journal = others
        .iter()
        .fold(ZoneJournal::new(Arc::clone(first)), |journal, zone| {
            journal.with_version(Arc::clone(zone))
        });
    let last = &versions[2];
    for base in &versions[..2] {
        let steps = journal.since(base.soa().serial).unwrap();
        let messages = messages(TransferContent::Incremental(Arc::clone(last), steps));
        let Ok(TransferProgress::Changed(zone)) = decode(Some(base), &messages) else {
            panic!("there are no changes");
        };
        assert_eq!((zone.digest(), zone.soa()), (last.digest(), last.soa()));
        // A different zone with the same serial needs a full transfer.
        let other = self::zone(base.soa().serial, "x A 192.0.2.9\n");
        assert_eq!(
            decode(Some(&other), &messages).unwrap_err(),
            TransferError::BaseMismatch
        );
        assert!(decode(None, &messages).is_err());
    }
}

#[test]
fn a_lone_soa_means_unchanged_or_starts_a_transfer() {
    let soa = messages(TransferContent::Soa(zone(2, "a A 192.0.2.1\n")));
    assert_eq!((soa.len(), soa[0].records().count()), (1, 1));
    for (base, is_unchanged) in [
        (Some(2), true),
        (Some(3), true),
        (Some(1), false),
        (None, false),
    ] {
        let base = base.map(|serial| zone(serial, ""));
        let progress = decode(base.as_ref(), &soa).unwrap();
        assert_eq!(
            matches!(progress, TransferProgress::Unchanged),
            is_unchanged,
            "{base:?}"
        );
        assert_eq!(
            matches!(progress, TransferProgress::More),
            !is_unchanged,
            "{base:?}"
        );
    }
}

/// Builds a response with the given answer records, all of class IN.
fn response(rcode: Rcode, answers: &[(&[u8], Rtype, &[u8])]) -> Message {
    let count = u8::try_from(answers.len()).unwrap();
    let mut wire = vec![
        0,
        0,
        0x80,
        u8::try_from(rcode.0).unwrap(),
        0,
        0,
        0,
        count,
        0,
        0,
        0,
        0,
    ];
    for (owner, rtype, rdata) in answers {
        wire.extend_from_slice(owner);
        wire.extend_from_slice(&rtype.0.to_be_bytes());
        wire.extend_from_slice(&[0, 1, 0, 0, 0, 60, 0, u8::try_from(rdata.len()).unwrap()]);
        wire.extend_from_slice(rdata);
    }
    Message::parse(wire).unwrap()
}

#[test]
fn invalid_transfers_are_rejected() {
    let name: &[u8] = b"\x07example\x03org\0";
    let [one, two, three] = [1, 2, 3].map(|serial| {
        let mut rdata = [0; 22];
        rdata[5] = serial;
        rdata
    });
    let soa = |rdata| -> (&[u8], Rtype, &[u8]) { (name, Rtype::SOA, rdata) };
    let address: (&[u8], Rtype, &[u8]) = (name, Rtype::A, &[192, 0, 2, 1]);
    let base = zone(1, "");
    for (answers, expected) in [
        (&[][..], "no answer records"),
        (&[address], "begin with the SOA"),
        (
            &[(b"\0", Rtype::SOA, &two[..]), soa(&two)],
            "begin with the SOA",
        ),
        (&[soa(&two), address, soa(&three)], "a different SOA"),
        (
            &[soa(&two), address, soa(&two), address],
            "follows the final SOA",
        ),
        (
            &[soa(&three), soa(&one), soa(&two), soa(&one)],
            "a change is missing",
        ),
        // The SOA of the local version differs.
        (
            &[soa(&two), soa(&one), soa(&two), soa(&two)],
            "do not match",
        ),
        (
            &[soa(&two), (name, Rtype::A, &[1, 2, 3]), soa(&two)],
            "invalid RDATA for type A",
        ),
        (&[soa(&two), (name, Rtype::AXFR, &[]), soa(&two)], "AXFR"),
    ] {
        let error = decode(Some(&base), &[response(Rcode::NOERROR, answers)]).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}: {expected}");
    }
    let refused = decode(Some(&base), &[response(Rcode::REFUSED, &[])]).unwrap_err();
    assert_eq!(refused.to_string(), "the primary answers REFUSED");
}

/// Returns a decoder that has received the opening SOA.
fn started_decoder() -> TransferDecoder {
    let mut incoming = TransferDecoder::new(apex(), None);
    incoming
        .push(&messages(TransferContent::Soa(zone(1, "")))[0])
        .unwrap();
    incoming
}

#[test]
fn a_transfer_with_too_many_records_is_refused() {
    let address: (&[u8], Rtype, &[u8]) = (b"\0", Rtype::A, &[192, 0, 2, 1]);
    let mut incoming = started_decoder();
    let message = response(Rcode::NOERROR, &[address; 250]);
    for _ in 0..MAX_RECORDS / 250 {
        incoming.push(&message).unwrap();
    }
    let one_more = response(Rcode::NOERROR, &[address]);
    assert_eq!(
        incoming.push(&one_more).unwrap_err(),
        TransferError::TooLarge
    );
}

#[test]
fn a_transfer_with_too_many_bytes_is_refused() {
    let answer = response(Rcode::NOERROR, &[(b"\0", Rtype::A, &[192, 0, 2, 1])]);
    // An additional record of 60,000 bytes, which is counted towards the limit but not stored.
    let mut wire = answer.wire().to_vec();
    wire[11] = 1;
    wire.extend([0, 0xff, 0, 0, 1, 0, 0, 0, 0, 0xea, 0x60]);
    wire.extend(vec![0; 60_000]);
    let mut incoming = started_decoder();
    let message = Message::parse(wire).unwrap();
    for _ in 0..MAX_OCTETS / message.wire().len() {
        incoming.push(&message).unwrap();
    }
    assert_eq!(
        incoming.push(&message).unwrap_err(),
        TransferError::TooLarge
    );
}
