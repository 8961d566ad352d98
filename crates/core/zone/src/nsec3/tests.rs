//! The index of NSEC3 records. The proofs themselves are compared with BIND's in `tests/bind`.

use portolan_proto::{Rcode, Section};

use super::*;
use crate::{InputFile, Zone, ZoneDiff, ZoneQuery};

/// The hashes of `example`, `a.example` and `ns1.example` in RFC 5155 appendix A.
const APEX: &str = "0p9mhaveqvm6t7vbl5lop2u3t2rp3tom";
const A: &str = "35mthgpgcu1qg68fab165klnsnk3dpvl";
const NS1: &str = "2t7b4g4vsa5smi47k61mv5bv1a22bojr";

const PARAMETERS: &str = "@ NSEC3PARAM 1 0 12 aabbccdd\n";

/// Returns the signed zone `example` with further lines.
fn zone(lines: &str) -> Zone {
    let text = format!(
        "$TTL 60\n@ SOA a b 1 2 3 4 5\n@ RRSIG SOA 13 1 60 20300101000000 20200101000000 1 @ AAAA\n\
         a A 192.0.2.1\nns1 A 192.0.2.2\n{lines}"
    );
    let source = InputFile {
        name: "db".into(),
        octets: text.into_bytes(),
    };
    let loaded = Zone::read(&"example".parse().unwrap(), source, &mut |_, _| {
        Err(String::new())
    });
    loaded.unwrap().zone
}

/// Returns NSEC3 records. Their next hashes play no part in finding them.
fn chain(parameters: &str, hashes: &[&str]) -> String {
    hashes
        .iter()
        .map(|hash| format!("{hash} NSEC3 1 0 {parameters} {APEX} A\n"))
        .collect()
}

/// Returns the response code for a TXT query, and the hashes of the NSEC3 records in the response.
fn query(zone: &Zone, label: &str, dnssec_ok: bool) -> (Rcode, Vec<String>) {
    let question = ZoneQuery {
        qname: &format!("{label}.example").parse().unwrap(),
        qtype: Rtype::TXT,
        dnssec_ok,
        has_closer_zone: &|_| false,
    };
    let reply = zone.answer(question).unwrap().reply;
    let hashes = reply
        .records
        .iter()
        .filter(|record| record.section == Section::Authority && record.rtype == Rtype::NSEC3)
        .map(|record| record.owner.to_string().replace(".example.", ""))
        .collect();
    (reply.rcode, hashes)
}

#[test]
fn the_proofs_come_from_the_cheapest_chain_without_flags() {
    let zone = zone(&format!(
        "{PARAMETERS}@ NSEC3PARAM 1 0 13 -\n@ NSEC3PARAM 1 1 0 -\n@ NSEC3PARAM 2 0 0 -\n{}{}",
        chain("12 aabbccdd", &[APEX, A, NS1]),
        chain("13 -", &[&"v".repeat(32)]),
    ));
    assert_eq!(zone.check_nsec3(), Ok(()));
    assert_eq!(
        query(&zone, "a", true),
        (Rcode::NOERROR, vec![A.to_owned()])
    );
    assert_eq!(query(&zone, "NS1", true).1, [NS1]);
    // The hash of `*.example` begins with j, and that of `x.example` with b.
    assert_eq!(query(&zone, "x", true).1, [APEX, A]);
}

#[test]
fn the_owner_of_an_nsec3_record_does_not_exist() {
    let zone = zone(&format!(
        "{PARAMETERS}{}",
        chain("12 aabbccdd", &[APEX, A, NS1])
    ));
    assert_eq!(query(&zone, A, false), (Rcode::NXDOMAIN, vec![]));
    assert_eq!(query(&zone, A, true).0, Rcode::NXDOMAIN);
}

#[test]
fn an_incremental_change_gives_the_answers_of_a_full_transfer() {
    let own = |hashes| chain("12 aabbccdd", hashes);
    let versions = [
        String::new(),
        format!("{PARAMETERS}{}", own(&[APEX, NS1])),
        format!("{PARAMETERS}{}x A 192.0.2.3\n", own(&[APEX, A, NS1])),
        format!("{PARAMETERS}{}{A} A 192.0.2.4\n", own(&[APEX, A])),
        format!(
            "@ NSEC3PARAM 1 0 0 -\n{}{}",
            own(&[APEX]),
            chain("0 -", &[NS1])
        ),
    ]
    .map(|lines| zone(&lines));
    for old in &versions {
        for new in &versions {
            let changed = ZoneDiff::between(old, new, 100)
                .unwrap()
                .apply(old)
                .unwrap();
            for label in ["a", "ns1", "x", "y.x", A, NS1] {
                assert_eq!(
                    query(&changed, label, true),
                    query(new, label, true),
                    "{label}"
                );
            }
        }
    }
}

#[test]
fn a_chain_that_proves_nothing_is_an_error() {
    for lines in [
        PARAMETERS.to_owned(),
        format!("{PARAMETERS}{}", chain("12 aabbccdd", &[A, NS1])),
        format!("{PARAMETERS}{}", chain("12 aabb", &[APEX])),
        "@ NSEC3PARAM 2 0 0 -\n".to_owned(),
    ] {
        assert_eq!(
            zone(&lines).check_nsec3(),
            Err(Nsec3Error::NoChain),
            "{lines}"
        );
    }
    assert_eq!(
        zone(&format!("{PARAMETERS}@ NSEC a SOA\n")).check_nsec3(),
        Ok(())
    );
}

#[test]
fn names_are_not_hashed_beyond_the_limit_of_iterations() {
    let zone = zone(&format!(
        "@ NSEC3PARAM 1 0 151 -\n{}",
        chain("151 -", &[APEX, A, NS1])
    ));
    assert_eq!(zone.check_nsec3(), Err(Nsec3Error::TooManyIterations(151)));
    for number in 0..50 {
        let expected = (Rcode::NXDOMAIN, vec![A.to_owned()]);
        assert_eq!(query(&zone, &format!("n{number}"), true), expected);
    }
}
