//! Tests that compare the two paths for names in zones.

use portolan_zone::{InputFile, Zone, ZoneMap, ZoneUnavailable};

use super::*;
use crate::{ClientNetworks, ServedZones, ZoneQueryStage};

proptest! {
    #[test]
    fn both_paths_give_the_same_responses_from_zones(
        messages in vec(zone_message(), 1..32),
        parts in parts(),
        has_parts: bool,
        adds_name_servers: bool,
        has_networks: bool,
    ) {
        let parts = if has_parts { parts } else { Vec::new() };
        let responder = |is_fast| {
            PathFixture::with_blocks(&test_table(), is_fast, |block| {
                let mut block = with_zones(with_components(&parts, block), adds_name_servers);
                let loopback = ClientNetworks::Configured(vec!["127.0.0.0/8".parse().unwrap()]);
                block.local[0].networks = has_networks.then_some(loopback);
                block
            })
        };
        let mut fast = responder(true);
        let mut general = responder(false);
        let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
        let responses = fast.query_batch(&messages).into_iter().zip(general.query_batch(&messages));
        for (message, (fast, general)) in messages.iter().zip(responses) {
            prop_assert_eq!(fast.0, general.0, "{:?}", message);
        }
        // With a query log, queries are timed individually, so the duration metrics differ.
        if !parts.contains(&TestComponent::Log) {
            prop_assert_eq!(fast.metrics_text(), general.metrics_text());
        }
    }
}

#[test]
fn both_paths_agree_on_every_name_and_type_of_the_zones() {
    let mut fast = fixture(true);
    let mut general = fixture(false);
    for opt in [
        Vec::new(),
        encode_opt(512, 0, &[]),
        encode_opt(1232, 0x80, &[]),
    ] {
        for (owner, qtype) in OWNERS.iter().flat_map(|owner| TYPES.map(|it| (owner, it))) {
            let message = query_with(owner, qtype, Class::IN, &opt);
            let responses = [&mut fast, &mut general].map(|path| path.query(&message).0);
            assert_eq!(responses[0], responses[1], "{owner} {qtype} {opt:?}");
        }
    }
}

#[test]
fn unsigned_answers_and_denials_from_zones_take_the_fast_path() {
    let mut responder = fixture(true);
    for (owner, qtype, expected) in [
        ("www.z.test", Rtype::A, true),
        ("pair.z.test", Rtype::A, true),
        ("x.wild.z.test", Rtype::A, true),
        ("www.z.test", Rtype::AAAA, true),
        ("wild.z.test", Rtype::A, true),
        ("none.z.test", Rtype::A, true),
        ("z.test", Rtype::SOA, true),
        ("www.signed.test", Rtype::A, true),
        ("one.test", Rtype::A, true),
        ("alias.z.test", Rtype::A, false),
        ("z.test", Rtype::MX, false),
        ("x.cut.z.test", Rtype::A, false),
        ("none.second.test", Rtype::A, false),
        ("x.absent.test", Rtype::A, false),
    ] {
        let message = query_with(owner, qtype, Class::IN, &typical_opt());
        assert_eq!(responder.query(&message).1, expected, "{owner} {qtype}");
    }
}

fn fixture(is_fast: bool) -> PathFixture {
    PathFixture::with_blocks(&test_table(), is_fast, |block| with_zones(block, true))
}

/// Adds a stage that serves the test zones. Unknown names of `second.test` fall through.
fn with_zones(block: ServerBlockComponents, adds_name_servers: bool) -> ServerBlockComponents {
    static ZONES: LazyLock<Arc<ZoneMap>> = LazyLock::new(|| Arc::new(build_zones()));
    let served = ServedZones::default();
    served.set_current(Arc::clone(&ZONES));
    let zones = vec![name("second.test")];
    let fallthrough = vec![(name("second.test"), Some(Fallthrough { zones }))];
    let stage = ZoneQueryStage::new("file", served, fallthrough);
    ServerBlockComponents {
        zones: vec![Arc::new(stage.with_name_servers(adds_name_servers))],
        ..block
    }
}

fn build_zones() -> ZoneMap {
    let signed = format!("{ZONE}@ RRSIG SOA 13 2 60 20300131000000 20291231235959 7 a. AQID\n");
    // The SOA record fits into 512 octets only beside a short question.
    let label = "x".repeat(60);
    let long_soa = format!("@ 9 SOA {label}.{label}.{label} {label}.{label}.y{label} 1 2 3 4 60\n");
    let mut zones = ZoneMap::default();
    zones.insert(name("absent.test"), Err(ZoneUnavailable::NotReady));
    for (apex, text) in [
        ("z.test", ZONE),
        ("child.z.test", ZONE),
        ("second.test", ZONE),
        ("signed.test", &signed),
        ("long.test", &long_soa),
    ] {
        let source = InputFile {
            name: "db".into(),
            octets: text.into(),
        };
        let loaded = Zone::read(&name(apex), source, &mut |_, _| Err(String::new())).unwrap();
        zones.insert(name(apex), Ok(Arc::new(loaded.zone)));
    }
    zones
}

fn zone_message() -> impl Strategy<Value = Vec<u8>> {
    let qtype = prop_oneof![Just(Rtype::A), prop::sample::select(&TYPES[..])];
    message_for(prop::sample::select(OWNERS), qtype)
}

/// A zone with every kind of answer. `some` has the most addresses that leave room for the NS
/// records, and `fits` the most that fit into 512 octets.
const ZONE: &str = "$TTL 300
@ SOA Ns hostmaster 1 2 3 4 60
@ NS ns
@ NS Ns.Example.Org.
@ A 192.0.2.1
@ MX 10 www
ns A 192.0.2.53
www A 192.0.2.2
www TXT one
www TXT two
pair A 192.0.2.3
pair A 127.0.0.3
pair AAAA 2001:db8::1
pair AAAA 2001:db8::2
*.wild A 192.0.2.4
a.*.empty A 192.0.2.5
alias CNAME www
*.aliases CNAME www
cut NS ns.cut
ns.cut A 192.0.2.6
moved DNAME z.test.
$GENERATE 1-15 some A 192.0.2.$
$GENERATE 1-16 more A 192.0.2.$
$GENERATE 1-30 fits A 192.0.2.$
$GENERATE 1-59 many A 192.0.2.$
";

const OWNERS: &[&str] = &[
    "z.test",
    "Z.tEst",
    "www.z.test",
    "x.www.z.test",
    "pair.z.test",
    "wild.z.test",
    "x.wild.z.test",
    "*.wild.z.test",
    "x.empty.z.test",
    "alias.z.test",
    "x.aliases.z.test",
    "cut.z.test",
    "x.cut.z.test",
    "moved.z.test",
    "www.moved.z.test",
    "some.z.test",
    "more.z.test",
    "fits.z.test",
    "many.z.test",
    "none.z.test",
    "\x00\x01.z.test",
    "child.z.test",
    "www.child.z.test",
    "second.test",
    "www.second.test",
    "none.second.test",
    LONGEST,
    "www.signed.test",
    "none.signed.test",
    "long.test",
    "none.long.test",
    "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.long.test",
    "x.absent.test",
    "one.test",
    "none.test",
];

const TYPES: [Rtype; 13] = [
    Rtype::A,
    Rtype::AAAA,
    Rtype::TXT,
    Rtype::CNAME,
    Rtype::DNAME,
    Rtype::SOA,
    Rtype::NS,
    Rtype::MX,
    Rtype::DS,
    Rtype::NSEC,
    Rtype::RRSIG,
    Rtype::ANY,
    Rtype::AXFR,
];
