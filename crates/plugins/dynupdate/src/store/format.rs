//! The stored form of the RRsets of one name, which all stores use.
//!
//! It is a JSON array with one object for each RRset. The values are RDATA in base64:
//! `[{"type":1,"ttl":300,"values":["wAACCQ=="],"author":"key dhcp","time":1800000000,"client":"192.0.2.1"}]`.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_proto::{Name, Rrset, Rtype};
use portolan_zone::{is_valid_rdata, type_name};
use serde::{Deserialize, Serialize};

use crate::records::{ChangeOrigin, DynamicRrset, encode_rrset, unix_seconds};
use crate::update::types::{is_allowed_with_cname, is_meta, is_singleton};

#[derive(Serialize, Deserialize)]
struct StoredRrset {
    #[serde(rename = "type")]
    rtype: u16,
    ttl: u32,
    values: Vec<String>,
    author: String,
    /// The time of the last change, in seconds since 1970.
    time: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client: Option<IpAddr>,
}

/// The last second of the year 9999, after which a time cannot be displayed.
const MAX_TIME: u64 = 253_402_300_799;

/// The size of a record without its owner and RDATA.
pub(crate) const RECORD_OVERHEAD: usize = 10;

/// Encodes the RRsets of a name.
pub(crate) fn encode_rrsets(sets: &[DynamicRrset]) -> Vec<u8> {
    let stored = sets.iter().map(|set| StoredRrset {
        rtype: set.rtype().0,
        ttl: set.rrset.ttl(),
        values: (set.rrset.borrowed().rdata())
            .map(|it| STANDARD.encode(it))
            .collect(),
        author: set.origin.author.clone(),
        time: unix_seconds(set.origin.time),
        client: set.origin.client,
    });
    serde_json::to_vec(&stored.collect::<Vec<_>>()).expect("numbers and strings are valid JSON")
}

/// Decodes and validates the RRsets of a name, or describes what is wrong with them.
pub(crate) fn decode_rrsets(json: &[u8], is_apex: bool) -> Result<Vec<DynamicRrset>, String> {
    let stored: Vec<StoredRrset> = serde_json::from_slice(json).map_err(|it| it.to_string())?;
    if stored.is_empty() {
        return Err("it contains no RRset".to_owned());
    }
    let sets: Vec<DynamicRrset> = stored
        .into_iter()
        .map(decode_rrset)
        .collect::<Result<_, _>>()?;
    validate(&sets, is_apex).map(|()| sets)
}

/// Checks the RRsets of a name. Everything passes this both before it is written and when it is
/// read, so a store never accepts what it would reject later.
pub(crate) fn validate(sets: &[DynamicRrset], is_apex: bool) -> Result<(), String> {
    for DynamicRrset { rrset, .. } in sets {
        let rtype = rrset.rtype();
        let records = rrset.borrowed();
        let has_too_many = is_singleton(rtype) && rrset.len() > 1;
        if is_meta(rtype)
            || records.as_wire().len() > Rrset::MAX_WIRE
            || has_too_many
            || !records.rdata().all(|rdata| is_valid_rdata(rtype, rdata))
        {
            return Err(invalid(rtype));
        }
    }
    let has = |rtype| sets.iter().any(|set| set.rtype() == rtype);
    let has_data = is_apex || sets.iter().any(|set| !is_allowed_with_cname(set.rtype()));
    let fault = if !sets.is_sorted_by(|a, b| a.rtype() < b.rtype()) {
        "the RRsets are not sorted by type"
    } else if has(Rtype::SOA) && !is_apex {
        "it contains an SOA record below the apex"
    } else if has(Rtype::CNAME) && has_data {
        // RFC 1034 §3.6.2.
        "it contains a CNAME record beside other data"
    } else {
        return Ok(());
    };
    Err(fault.to_owned())
}

/// Returns an upper bound of the bytes that a name and its RRsets take in a commit.
pub(crate) fn stored_size(name: &Name, sets: &[DynamicRrset]) -> usize {
    // In text, a byte of a name takes at most 4 characters, and one of an author at most 6. The
    // overhead of a record covers its padding and punctuation.
    let size = |set: &DynamicRrset| {
        set.rrset.borrowed().as_wire().len() * 4 / 3 + set.origin.author.len() * 6 + 160
    };
    name.as_wire().len() * 4 + sets.iter().map(size).sum::<usize>()
}

fn decode_rrset(stored: StoredRrset) -> Result<DynamicRrset, String> {
    let rtype = Rtype(stored.rtype);
    let values: Vec<Vec<u8>> = stored
        .values
        .iter()
        .map(|it| STANDARD.decode(it))
        .collect::<Result<_, _>>()
        .map_err(|_| invalid(rtype))?;
    let size: usize = values.iter().map(|it| it.len() + RECORD_OVERHEAD).sum();
    if !(1..=Rrset::MAX_WIRE).contains(&size) {
        return Err(invalid(rtype));
    }
    Ok(DynamicRrset {
        rrset: encode_rrset(rtype, stored.ttl, values.iter().map(Vec::as_slice)),
        origin: Arc::new(ChangeOrigin {
            author: stored.author,
            time: UNIX_EPOCH + Duration::from_secs(stored.time.min(MAX_TIME)),
            client: stored.client,
        }),
    })
}

fn invalid(rtype: Rtype) -> String {
    format!("the {} RRset is invalid", type_name(rtype))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = concat!(
        r#"[{"type":1,"ttl":300,"values":["wAACCQ=="],"#,
        r#""author":"key dhcp","time":1800000000,"client":"192.0.2.1"}]"#
    );

    #[test]
    fn the_documented_form_is_read_and_written() {
        let sets = decode_rrsets(SAMPLE.as_bytes(), false).unwrap();
        assert_eq!(
            sets[0].rrset.borrowed().rdata().next(),
            Some(&[192, 0, 2, 9][..])
        );
        assert_eq!(encode_rrsets(&sets), SAMPLE.as_bytes());
        assert!(stored_size(&Name::root(), &sets) >= SAMPLE.len());
    }

    #[test]
    fn invalid_rrsets_are_rejected() {
        for (old, new) in [
            ("wAACCQ==", "wAAC"),
            ("wAACCQ==", "!"),
            ("\"wAACCQ==\"", ""),
            ("\"type\":1", "\"type\":255"),
            ("}]", "}"),
        ] {
            let json = SAMPLE.replace(old, new);
            assert!(decode_rrsets(json.as_bytes(), false).is_err(), "{json}");
        }
    }
}
