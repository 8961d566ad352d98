//! DNSSEC tests that cannot be run against other programs: arbitrary sequences of changes, months
//! of simulated time, and unusual key files.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_proto::{Name, Rtype};
use proptest::prelude::*;

use super::*;
use crate::{InputFile, ParseError, Zone, ZoneAnswer, ZoneQuery};

#[test]
fn a_key_is_read_however_it_was_saved() {
    // As dnssec-dsfromkey prints it.
    let ds = "example.org. IN DS 45947 15 2 5D890588E3802658162F9489FCC5DBC8C411263D64B5A792F1F31BA8F292F966";
    for (from, to) in [
        ("\n", "\n"),
        ("\n", "\r\n"),
        ("\n", " \n\n"),
        (" ", "\t"),
        ("\n", " ; mine\n"),
    ] {
        let key = read(&PUBLIC.replace(from, to), &PRIVATE.replace(from, to)).unwrap();
        assert_eq!(key.ds_line(&name("example.org")), ds);
    }
}

#[test]
fn key_errors_have_a_position_and_do_not_reveal_the_secret() {
    for (from, to, expected) in [
        ("257 3", "385 3", "K.key:1:1: expected one DNSKEY"),
        ("3 15", "3 16", "K.key:1:1: algorithm 16"),
        (
            "3T46",
            "4T46",
            "K.private:3:13: this is not the private key",
        ),
        ("3T46", "?T46", "K.private:3:13: expected a line"),
        ("PrivateKey", "Key", "K.private: expected a line"),
        (
            "v1.3",
            "v1.3\nDelete: 20270101",
            "K.private:2:9: expected a time",
        ),
        (
            "v1.3",
            "v1.3\nRevoke: 20270101000000",
            "K.private:2:9: revoked keys are not supported",
        ),
    ] {
        let message = read(&PUBLIC.replace(from, to), &PRIVATE.replace(from, to))
            .unwrap_err()
            .to_string();
        assert!(
            message.starts_with(expected) && !message.contains("FA56"),
            "{message}"
        );
    }
}

#[test]
fn timing_metadata_determines_the_state_of_a_key() {
    for (times, expected) in [
        ("", (true, true)),
        ("Created<", (false, false)),
        ("Publish<", (true, false)),
        ("Publish>Activate>", (false, false)),
        ("Activate>", (true, false)),
        ("Publish>Activate<", (true, true)),
        ("Activate<Inactive<Delete>", (true, false)),
        ("Activate<Delete<", (false, false)),
    ] {
        let lines = times
            .replace('<', ": 20200101000000\n")
            .replace('>', ": 20400101000000\n");
        let timing = read(PUBLIC, &format!("{PRIVATE}{lines}")).unwrap().timing;
        assert_eq!(
            (timing.is_published(NOW), timing.is_active(NOW)),
            expected,
            "{times}"
        );
    }
}

#[test]
fn the_successor_of_a_long_name_skips_none() {
    // This apex leaves room for a label of three octets.
    let apex = name(&format!("{0}.{0}.{0}.{1}", "x".repeat(63), "x".repeat(57)));
    let below = |labels: &[u8]| Name::from_wire(&[labels, apex.as_wire()].concat()).unwrap();
    for (labels, next) in [
        (&b"\x01a"[..], &b"\x01\0\x01a"[..]),
        (b"\x02ab", b"\x03ab\0"),
        (b"\x03abc", b"\x03abd"),
        (b"\x03ab@", b"\x03ab["),
        (b"\x03a\xff\xff", b"\x01b"),
        (b"\x01\xff\x01a", b"\x02a\0"),
        (b"\x03\xff\xff\xff", b""),
    ] {
        assert_eq!(nsec::successor(&below(labels), &apex), below(next));
    }
}

#[test]
fn each_subset_of_an_rrset_is_signed_once_regardless_of_order_and_ttl() {
    let fixture = SignerFixture::default();
    let plain = zone(DAY, "$GENERATE 1-3 @ A 192.0.2.$\n");
    let chained = NsecChainedZone::new(&plain, &fixture.signer(&plain, NOW), None);
    let question = ZoneQuery {
        qname: plain.apex(),
        qtype: Rtype::A,
        dnssec_ok: true,
        has_closer_zone: &|_| false,
    };
    for turn in 0..12 {
        let ZoneAnswer {
            mut reply,
            unsigned,
            ..
        } = chained.zone().answer(question).unwrap();
        reply.records.remove(turn % 3);
        reply.records.rotate_left(turn % 2);
        let ttl = if turn < 6 { 5 } else { 60 };
        reply.records.iter_mut().for_each(|record| record.ttl = ttl);
        for missing in add_signatures(&mut reply.clone(), unsigned.clone(), NOW).unwrap() {
            missing.sign(NOW).unwrap();
        }
        assert!(
            add_signatures(&mut reply, unsigned, NOW)
                .unwrap()
                .is_empty()
        );
        let signature = &reply.records[2];
        assert_eq!(
            (signature.ttl, &signature.rdata[4..8]),
            (ttl, &[0, 0, 0, 60][..])
        );
    }
    assert_eq!(fixture.signatures_created(), 3);
}

#[test]
fn records_are_signed_in_lower_case_in_order_and_once() {
    let [mixed, plain] = [
        &[&b"\0A\x02BB\0"[..], b"\0A\x01c\0", b"\0A\x02bb\0"][..],
        &[b"\0A\x01c\0", b"\0A\x02bb\0"],
    ]
    .map(|rdata| {
        let mut set = canonical::CanonicalRrset::new();
        set.fill(1, &name("a"), Rtype::MX, 5, &mut rdata.iter().copied());
        set
    });
    let head = &b"\x01a\0\0\x0f\0\x01\0\0\0\x05\0"[..];
    assert_eq!(
        mixed.records(),
        [head, b"\x05\0A\x01c\0", head, b"\x06\0A\x02bb\0"].concat()
    );
    assert_eq!(mixed.identity(), plain.identity());
}

#[test]
fn each_gap_of_a_large_zone_is_denied_by_the_name_or_the_cut_before_it() {
    let plain = zone(
        DAY,
        "$GENERATE 1000-2999 n$ NS a\n$GENERATE 2000-2999 glue.n$ A 192.0.2.1\n",
    );
    let chained = NsecChainedZone::new(&plain, &SignerFixture::default().signer(&plain, NOW), None);
    for number in 1000..3000 {
        let question = ZoneQuery {
            qname: &name(&format!("n{number}x.example.org")),
            qtype: Rtype::A,
            dnssec_ok: true,
            has_closer_zone: &|_| false,
        };
        let records = chained.zone().answer(question).unwrap().reply.records;
        assert_eq!(records[0].owner, name(&format!("n{number}.example.org")));
    }
}

#[test]
fn signatures_always_outlast_the_expiry_of_a_secondary_zone() {
    for (expire, renewals) in [(7 * DAY, 8..=9), (28 * DAY, 2..=2)] {
        let fixture = SignerFixture::default();
        let plain = zone(expire, "a A 192.0.2.1\n");
        let mut before = None;
        for now in (NOW..NOW + 60 * DAY).step_by(3_600) {
            let chained = NsecChainedZone::new(&plain, &fixture.signer(&plain, now), None);
            let signed = SignedZone::new(
                &Arc::new(chained.zone().clone()),
                before.as_ref(),
                &|| true,
                now,
            )
            .unwrap();
            for (_, set) in signed
                .zone()
                .rrsets()
                .filter(|(_, set)| set.rtype() == Rtype::RRSIG)
            {
                let mut expiries = set
                    .rdata()
                    .map(|it| u32::from_be_bytes(it[8..12].try_into().unwrap()));
                assert!(expiries.all(|expiry| expiry >= signed.expiry()));
            }
            assert!(signed.expiry() >= now + expire + 3_600);
            before = Some(signed);
        }
        // The zone has five RRsets.
        assert!(
            renewals.contains(&(fixture.signatures_created() / 5 - 1)),
            "{}",
            fixture.signatures_created()
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn incremental_signing_equals_signing_from_scratch(
        toggles in prop::collection::vec(
            r"([ab*]\.){0,2}[abc] (A 192\.0\.2\.1|TXT x|TXT y|NS n|DNAME d)\n",
            1..24,
        ),
    ) {
        let fixture = SignerFixture::default();
        let mut lines = Vec::new();
        let signer = fixture.signer(&zone(DAY, ""), NOW);
        let sign = |chained: &NsecChainedZone, before: Option<&SignedZone>| {
            SignedZone::new(&Arc::new(chained.zone().clone()), before, &|| true, NOW).unwrap()
        };
        let mut chained = None;
        let mut signed = None;
        // Each line is added, and later removed.
        for line in toggles.iter().chain(&toggles) {
            match lines.iter().position(|it| it == line) {
                Some(at) => drop(lines.remove(at)),
                None => lines.push(line.clone()),
            }
            let plain = zone(DAY, &lines.concat());
            let kept = NsecChainedZone::new(&plain, &signer, chained.as_ref());
            let version = sign(&kept, signed.as_ref());
            let anew = sign(&NsecChainedZone::new(&plain, &signer, None), None);
            prop_assert_eq!(version.zone().digest(), anew.zone().digest());
            chained = Some(kept);
            signed = Some(version);
        }
    }
}

/// The key, cache and signature counter that the signers of a test share.
struct SignerFixture {
    keys: [Arc<ZoneKey>; 1],
    cache: Arc<SignatureCache>,
    signatures_created: Arc<AtomicUsize>,
}

impl Default for SignerFixture {
    fn default() -> Self {
        Self {
            keys: [Arc::new(read(PUBLIC, PRIVATE).unwrap())],
            cache: Arc::default(),
            signatures_created: Arc::default(),
        }
    }
}

impl SignerFixture {
    fn signer(&self, zone: &Zone, now: u32) -> Arc<ZoneSigner> {
        let policy = SigningPolicy {
            is_compact: false,
            has_cds: false,
            is_shared: true,
            max_negative_ttl: 5,
            earliest: 0,
            cache: Arc::clone(&self.cache),
        };
        let made = Arc::clone(&self.signatures_created);
        let count = Box::new(move |count| {
            made.fetch_add(count, Ordering::Relaxed);
        });
        Arc::new(ZoneSigner::new(
            zone.apex(),
            zone.soa().expire,
            &self.keys,
            policy,
            count,
            now,
        ))
    }

    fn signatures_created(&self) -> usize {
        self.signatures_created.load(Ordering::Relaxed)
    }
}

/// Parses a key from the contents of its two files.
fn read(public: &str, private: &str) -> Result<ZoneKey, ParseError> {
    ZoneKey::read(source("K.key", public), source("K.private", private))
}

/// Builds the zone `example.org` with a SOA and the given records.
fn zone(expire: u32, records: &str) -> Zone {
    let source = source(
        "db",
        &format!("$TTL 60\n@ SOA a b 1 2 3 {expire} 60\n{records}"),
    );
    Zone::read(&name("example.org"), source, &mut |_, _| Err(String::new()))
        .unwrap()
        .zone
}

fn source(name: &str, text: &str) -> InputFile {
    InputFile {
        name: name.into(),
        octets: text.into(),
    }
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// The `.key` file of a key that was generated for these tests.
const PUBLIC: &str =
    "example.org. IN DNSKEY 257 3 15 1L5cGo2pq/HxszB51+uCPY2EXEZyeobUdhiuMWPdXV8=\n";

/// The `.private` file of the test key.
const PRIVATE: &str = "Private-key-format: v1.3
Algorithm: 15 (ED25519)
PrivateKey: 3T46FA56RLbSoU6agcbEPv/06VT+YM84T5C6bKRIHuY=
";

/// A time in 2027.
const NOW: u32 = 1_800_000_000;

const DAY: u32 = 86_400;
