//! The typed description of a source, which follows the last field of a message with records.
//!
//! An item has its kind, ID and name, its state, its place with the line, its link, its backend and the origin of its
//! addresses. The last two may be missing. A fact that a receiver cannot read is left out, and so are further octets.

use portolan_table::{
    AddressOrigin, ItemFacts, ItemLink, ItemPlace, ItemState, OriginItem, PageUrl, SitePort,
};

use super::WireError;
use super::read::WireReader;
use super::write::{write_number, write_octets, write_text};

/// The maximum size of an encoded item, including the fields of later releases.
pub(super) const MAX_ITEM: usize = 4_096;

/// The maximum length of a kind or an ID, in octets.
const MAX_WORD: usize = 128;

/// The maximum length of a name or a place, in octets. Either can be a path.
const MAX_PATH: usize = 1_024;

/// The maximum length of a backend, in octets.
const MAX_BACKEND: usize = 300;

/// The first octet of a link.
mod link {
    pub(super) const HTTP_SITE: u8 = 1;
    pub(super) const HTTPS_SITE: u8 = 2;
    pub(super) const PAGE: u8 = 3;
    pub(super) const PROBABLE_HTTP_SITE: u8 = 4;
    pub(super) const PROBABLE_HTTPS_SITE: u8 = 5;
}

pub(super) fn encode(item: &OriginItem) -> Box<[u8]> {
    let mut out = Vec::new();
    write_text(&mut out, end_of(&item.kind, MAX_WORD));
    write_text(&mut out, end_of(&item.id, MAX_WORD));
    write_text(&mut out, end_of(&item.name, MAX_PATH));
    out.push(match item.facts.state {
        ItemState::Running => 0,
        ItemState::Unhealthy => 1,
        ItemState::Restarting => 2,
        ItemState::Stopped => 3,
    });

    let place = item.facts.place.as_ref();
    let place_name = place.map_or("", |place| &place.name);
    let line = place.and_then(|place| place.line).unwrap_or(0);
    write_text(&mut out, end_of(place_name, MAX_PATH));
    write_number(&mut out, line.into());

    let link = item.facts.link.as_ref().map(encode_link);
    write_octets(&mut out, &link.unwrap_or_default());
    let backend = item.facts.backend.as_deref();
    let origin = item.facts.address_origin.map(|origin| match origin {
        AddressOrigin::Reported => 1,
        AddressOrigin::Neighbor => 2,
        AddressOrigin::Configured => 3,
    });
    if backend.is_some() || origin.is_some() {
        write_text(&mut out, end_of(backend.unwrap_or_default(), MAX_BACKEND));
    }
    out.extend(origin);
    out.into()
}

pub(super) fn decode(octets: &[u8]) -> Result<OriginItem, WireError> {
    let mut reader = WireReader::new(octets);
    let kind = read_printable(&mut reader, MAX_WORD)?;
    let id = read_printable(&mut reader, MAX_WORD)?;
    let name = read_printable(&mut reader, MAX_PATH)?;
    let state = match reader.read_number()? {
        1 => ItemState::Unhealthy,
        2 => ItemState::Restarting,
        3 => ItemState::Stopped,
        _ => ItemState::Running,
    };

    let place_name = read_printable(&mut reader, MAX_PATH)?;
    let line = u32::try_from(reader.read_number()?).unwrap_or(0);
    let place = (!place_name.is_empty()).then(|| ItemPlace {
        name: place_name.into(),
        line: (line != 0).then_some(line),
    });

    let link = decode_link(reader.read_octets()?);
    let backend = read_printable(&mut reader, MAX_BACKEND)
        .ok()
        .filter(|backend| !backend.is_empty())
        .map(Into::into);
    let address_origin = match reader.read_number() {
        Ok(1) => Some(AddressOrigin::Reported),
        Ok(2) => Some(AddressOrigin::Neighbor),
        Ok(3) => Some(AddressOrigin::Configured),
        _ => None,
    };
    Ok(OriginItem {
        kind,
        id,
        name,
        facts: ItemFacts {
            place,
            link,
            backend,
            state,
            address_origin,
        },
    })
}

fn encode_link(link: &ItemLink) -> Vec<u8> {
    let (code, port) = match link {
        ItemLink::Site(port) if port.is_https => (link::HTTPS_SITE, port),
        ItemLink::Site(port) => (link::HTTP_SITE, port),
        ItemLink::ProbableSite(port) if port.is_https => (link::PROBABLE_HTTPS_SITE, port),
        ItemLink::ProbableSite(port) => (link::PROBABLE_HTTP_SITE, port),
        ItemLink::Page(url) => return [&[link::PAGE], url.as_str().as_bytes()].concat(),
    };
    [&[code][..], &port.number.to_be_bytes()].concat()
}

fn decode_link(octets: &[u8]) -> Option<ItemLink> {
    let (&code, rest) = octets.split_first()?;
    let port = |is_https| {
        let number = u16::from_be_bytes(*rest.first_chunk()?);
        Some(SitePort { number, is_https })
    };
    match code {
        link::HTTP_SITE => port(false).map(ItemLink::Site),
        link::HTTPS_SITE => port(true).map(ItemLink::Site),
        link::PROBABLE_HTTP_SITE => port(false).map(ItemLink::ProbableSite),
        link::PROBABLE_HTTPS_SITE => port(true).map(ItemLink::ProbableSite),
        link::PAGE => PageUrl::new(str::from_utf8(rest).ok()?).map(ItemLink::Page),
        _ => None,
    }
}

/// Reads a text, with a replacement for each control character and each octet that is not UTF-8.
fn read_printable(reader: &mut WireReader<'_>, max: usize) -> Result<Box<str>, WireError> {
    let text = String::from_utf8_lossy(reader.read_octets()?).replace(char::is_control, "\u{fffd}");
    Ok(end_of(&text, max).into())
}

/// Returns at most `max` octets of a text. The end of a path says more than its start.
fn end_of(text: &str, max: usize) -> &str {
    let start = text.ceil_char_boundary(text.len().saturating_sub(max));
    text.split_at(start).1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_path_keeps_its_end_its_line_and_its_link() {
        for (folders, length) in [(100, 506), (1_000, MAX_PATH)] {
            let mut item = site();
            let path = format!("{}/sites", "/long".repeat(folders));
            item.facts.place.as_mut().unwrap().name = path.as_str().into();

            let facts = decode(&encode(&item)).unwrap().facts;
            let place = facts.place.unwrap();
            assert!(path.ends_with(&*place.name));
            assert_eq!(place.name.len(), length);
            assert_eq!(place.line, Some(12));
            assert_eq!(facts.link, item.facts.link);
        }
    }

    #[test]
    fn the_origin_of_the_addresses_arrives_with_or_without_a_backend() {
        for (backend, origin) in [
            (None, AddressOrigin::Reported),
            (None, AddressOrigin::Neighbor),
            (Some("nas:80".into()), AddressOrigin::Configured),
        ] {
            let mut item = site();
            item.facts.backend = backend;
            item.facts.address_origin = Some(origin);
            assert_eq!(decode(&encode(&item)), Ok(item));
        }
    }

    #[test]
    fn the_largest_item_leaves_room_for_later_fields() {
        let long = "é".repeat(MAX_ITEM);
        let url = format!("{:a<1$}", "http://", PageUrl::MAX_LENGTH);
        let place = ItemPlace {
            name: long.as_str().into(),
            line: Some(u32::MAX),
        };
        let item = OriginItem {
            kind: long.as_str().into(),
            id: long.as_str().into(),
            name: long.as_str().into(),
            facts: ItemFacts {
                place: Some(place),
                link: Some(ItemLink::Page(PageUrl::new(&url).unwrap())),
                backend: Some(long.as_str().into()),
                state: ItemState::Stopped,
                address_origin: Some(AddressOrigin::Configured),
            },
        };
        assert!(encode(&item).len() + 700 < MAX_ITEM);
    }

    #[test]
    fn a_link_that_is_invalid_or_unknown_is_left_out() {
        let mut expected = site();
        expected.facts.link = None;
        for link in [
            &b"\x0d\x03javascript:x"[..],
            b"\x02\x03\xff",
            b"\x02\x02\x01",
            b"\x01\x63",
        ] {
            let octets = [b"\x04site\0\x01w\x01\x02/f\x0c", link].concat();
            assert_eq!(decode(&octets).as_ref(), Ok(&expected), "{link:?}");
        }
    }

    #[test]
    fn the_state_and_the_fields_of_a_later_release_are_skipped() {
        let mut expected = site();
        expected.facts.state = ItemState::Running;
        let octets = b"\x04site\0\x01w\x63\x02/f\x0c\x03\x02\x01\xbb\0\x63\x03new";
        assert_eq!(decode(octets), Ok(expected));
    }

    #[test]
    fn received_texts_are_printable_and_limited() {
        let mut octets = Vec::new();
        write_text(&mut octets, &"k".repeat(1_000));
        octets.extend(b"\x01\xff\x05a\x1b[2J\0\x02/\n\0\0");
        let item = decode(&octets).unwrap();
        assert_eq!(item.kind.len(), MAX_WORD);
        assert_eq!(&*item.id, "\u{fffd}");
        assert_eq!(&*item.name, "a\u{fffd}[2J");
        assert_eq!(&*item.facts.place.unwrap().name, "/\u{fffd}");
    }

    fn site() -> OriginItem {
        let place = ItemPlace {
            name: "/f".into(),
            line: Some(12),
        };
        let port = SitePort {
            number: 443,
            is_https: true,
        };
        OriginItem {
            kind: "site".into(),
            id: "".into(),
            name: "w".into(),
            facts: ItemFacts {
                place: Some(place),
                link: Some(ItemLink::Site(port)),
                backend: None,
                address_origin: None,
                state: ItemState::Unhealthy,
            },
        }
    }
}
