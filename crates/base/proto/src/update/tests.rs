use super::*;

/// A pointer to the name in the zone section.
const ZONE: &[u8] = b"\xc0\x0c";

const OPT: &[u8] = b"\0\0\x29\x04\xd0\0\0\0\0\0\0";

/// Builds an update of `Lan.` from the records of its three sections.
fn update(sections: [&[&[u8]]; 3]) -> Vec<u8> {
    let mut message = b"\0\x07\x28\0\0\x01".to_vec();
    for records in sections {
        message.extend(u16::try_from(records.len()).unwrap().to_be_bytes());
    }
    message.extend(b"\x03Lan\0\0\x06\0\x01");
    message.extend(sections.concat().concat());
    message
}

fn record(owner: &[u8], rtype: Rtype, class: Class, rdata: &[u8]) -> Vec<u8> {
    let length = u16::try_from(rdata.len()).unwrap();
    let fixed = [rtype.0, class.0, 0, 60, length].map(u16::to_be_bytes);
    [owner, fixed.as_flattened(), rdata].concat()
}

/// Returns the data that the parser yields for an addition, which another record follows.
fn parsed_rdata(rtype: Rtype, rdata: &[u8]) -> Result<Vec<u8>, UpdateFormatError> {
    let message = update([&[], &[&record(ZONE, rtype, Class::IN, rdata)], &[OPT]]);
    Ok(UpdateMessage::read(&message)?.updates.remove(0).rdata)
}

#[test]
fn records_keep_their_section_and_order() {
    let absent = record(b"\x02PC\xc0\x0c", Rtype::ANY, Class::NONE, b"");
    let delete = record(b"\xc0\x15", Rtype::CNAME, Class::ANY, b"");
    let add = record(b"\xc0\x15", Rtype::A, Class::IN, &[192, 0, 2, 1]);
    let message = update([&[&absent], &[&delete, &add], &[&add, OPT]]);
    let expected = |section, rtype, class, rdata: &[u8]| ReplyRecord {
        section,
        owner: "pc.lan".parse().unwrap(),
        rtype,
        class,
        ttl: 60,
        rdata: rdata.to_vec(),
    };
    assert_eq!(
        UpdateMessage::read(&message),
        Ok(UpdateMessage {
            zone: "lan".parse().unwrap(),
            zone_class: Class::IN,
            prerequisites: vec![expected(Section::Answer, Rtype::ANY, Class::NONE, b"")],
            updates: vec![
                expected(Section::Authority, Rtype::CNAME, Class::ANY, b""),
                expected(Section::Authority, Rtype::A, Class::IN, &[192, 0, 2, 1]),
            ],
        })
    );
    let query = Query::read_update(&message).unwrap();
    assert_eq!(query.question, b"\x03Lan\0\0\x06\0\x01");
    assert_eq!((query.id, query.edns.unwrap().udp_payload), (7, 1232));
}

#[test]
fn names_in_rdata_are_decompressed() {
    for (rtype, before, names, after) in [
        (Rtype::CNAME, &b""[..], 1, &b""[..]),
        (Rtype::MX, b"\0\x0a", 1, b""),
        (Rtype::SRV, b"\0\0\0\0\xc0\x0c", 1, b""),
        (Rtype::SOA, b"", 2, &[0xc0; 20]),
        (Rtype::NAPTR, b"\0\x01\0\x02\x01s\x03sip\0", 1, b""),
        (Rtype(17), b"", 2, b""),
        (Rtype(26), b"\0\x01", 2, b""),
        // Other types may contain octets that only look like a pointer.
        (Rtype::TXT, b"\x02\xc0\x0c", 0, b""),
        (Rtype(65280), ZONE, 0, b""),
    ] {
        let with = |name: &[u8]| [before, &name.repeat(names), after].concat();
        let parsed = parsed_rdata(rtype, &with(b"\x01X\xc0\x0c"));
        assert_eq!(parsed, Ok(with(b"\x01X\x03Lan\0")), "{rtype}");
    }
}

#[test]
fn malformed_names_in_rdata_are_rejected() {
    let label = [&[63][..], &[b'x'; 63]].concat();
    let long = [&label.repeat(4)[..], b"\0"].concat();
    let oversized = [ZONE, &[0; 65_533]].concat();
    for (rtype, rdata, why) in [
        (Rtype::CNAME, &b"\xc0\x21"[..], "points to itself"),
        (Rtype::CNAME, b"\xc0\x23", "points ahead"),
        (Rtype::CNAME, b"\xc0\x04", "points into the header"),
        (Rtype::CNAME, b"\x01a", "continues in the next record"),
        (Rtype::CNAME, b"\x40\0", "has a label of an unknown kind"),
        (Rtype::PTR, &long, "is too long"),
        (Rtype::MX, b"\0", "ends in its preference"),
        (Rtype::SOA, ZONE, "has only one name"),
        (Rtype::NAPTR, b"\0\x01\0\x02\x09s", "ends in a string"),
        (Rtype(30), &oversized, "outgrows its length field"),
    ] {
        let expected = Err(UpdateFormatError::Rdata(rtype));
        assert_eq!(parsed_rdata(rtype, rdata), expected, "{rtype} {why}");
    }
}

#[test]
fn a_malformed_structure_is_rejected_with_its_reason() {
    let changed = |at: usize, octet| {
        let mut message = update([&[], &[], &[]]);
        message[at] = octet;
        message
    };
    let looping = record(b"\x01a\xc0\x15", Rtype::A, Class::ANY, b"");
    for (message, expected) in [
        (changed(2, 0xa8), UpdateFormatError::Header),
        (changed(2, 0), UpdateFormatError::Header),
        (changed(5, 0), UpdateFormatError::Zone),
        (changed(5, 2), UpdateFormatError::Zone),
        (changed(12, 0xc0), UpdateFormatError::Zone),
        (changed(18, 1), UpdateFormatError::ZoneType(Rtype::A)),
        (changed(8, 0xff), UpdateFormatError::Record),
        (update([&[], &[&looping], &[]]), UpdateFormatError::Record),
        (update([&[], &[OPT], &[]]), UpdateFormatError::Opt),
        (update([&[], &[], &[OPT, OPT]]), UpdateFormatError::Opt),
        (
            [update([&[], &[], &[]]), vec![0]].concat(),
            UpdateFormatError::TrailingData,
        ),
    ] {
        assert_eq!(
            UpdateMessage::read(&message),
            Err(expected),
            "{message:02x?}"
        );
    }
}

#[test]
fn no_prefix_of_an_update_is_accepted() {
    let add = record(ZONE, Rtype::MX, Class::IN, b"\0\x0a\xc0\x0c");
    let message = update([&[&add], &[&add], &[OPT]]);
    assert!(UpdateMessage::read(&message).is_ok());
    for length in 0..message.len() {
        assert!(UpdateMessage::read(&message[..length]).is_err(), "{length}");
    }
}
