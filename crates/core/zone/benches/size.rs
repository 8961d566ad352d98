//! Measures load time, memory use and the time to change one name, for zones with a thousand and a
//! million names.
//!
//! The two zones are changed alternately, so that the ratio does not depend on the speed of the
//! machine. Each change imitates a container: it adds or removes a name that is not in the zone
//! file.

use std::alloc::System;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use portolan_proto::{Name, Rdata, Rrset};
use portolan_zone::{InputFile, MergedZone, OverlayRrsets, Zone};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const SIZES: [u32; 2] = [1_000, 1_000_000];

/// The number of changes that are timed together.
const CHANGES_PER_ROUND: u32 = 200;

const ROUNDS: u32 = 50;

#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() {
    println!(
        "{:>10}{:>10}{:>20}{:>12}",
        "records", "load s", "octets a record", "change us"
    );
    let mut zones = SIZES.map(|size| {
        let text = zone_file(size);
        let length = text.len();
        let start = now();
        let before = allocated_bytes();
        let merged = MergedZone::new(load(text));
        let octets = allocated_bytes() - before;
        (size, start.elapsed(), octets, length, merged, Duration::MAX)
    });
    for round in 0..ROUNDS {
        for (size, .., merged, least) in &mut zones {
            let names: Vec<_> = (0..CHANGES_PER_ROUND)
                .map(|n| nth_change(*size, round * CHANGES_PER_ROUND + n))
                .collect();
            let start = now();
            for (name, claims) in names {
                let (next, _) = merged.with_claims(&BTreeMap::from([(name, claims)]), &[]);
                *merged = next;
            }
            *least = start.elapsed().min(*least);
        }
    }
    for (size, load, octets, length, _, change) in &zones {
        let each = octets / f64::from(*size);
        let more = each - to_f64(*length) / f64::from(*size);
        let change = change.as_secs_f64() * 1e6 / f64::from(CHANGES_PER_ROUND);
        let octets = format!("{each:.0} (file {more:+.0})");
        println!(
            "{size:>10}{:>10.2}{octets:>20}{change:>12.2}",
            load.as_secs_f64()
        );
    }
    let [(.., small), (.., large)] = &zones;
    println!(
        "ratio of the changes: {:.2}",
        large.as_secs_f64() / small.as_secs_f64()
    );
}

/// Generates a zone file with `size` records.
fn zone_file(size: u32) -> Vec<u8> {
    let mut text = "$TTL 300\n@ SOA ns a 1 2 3 4 60\n@ NS ns\n".to_owned();
    for number in 2..size {
        let [_, a, b, c] = number.to_be_bytes();
        writeln!(text, "host{number} A 10.{a}.{b}.{c}").expect("a text grows");
    }
    text.into_bytes()
}

fn load(octets: Vec<u8>) -> Zone {
    let source = InputFile {
        name: "db".into(),
        octets,
    };
    let apex = "example.org".parse().expect("a name");
    Zone::read(&apex, source, &mut |_, _| Err(String::new()))
        .expect("a zone")
        .zone
}

/// Returns a pseudo-random name in the zone and a container's claims for it, which are empty for
/// odd values of `number`.
fn nth_change(size: u32, number: u32) -> (Name, OverlayRrsets) {
    let index = (number / 2).wrapping_mul(2_654_435_761) % size;
    let name = format!("host{index}-app.example.org").parse();
    let address = Rdata::A([192, 0, 2, 1].into());
    let sets = if number.is_multiple_of(2) {
        Rrset::encode([&address], 60)
    } else {
        None
    };
    let claims = OverlayRrsets {
        after: vec![sets.into_iter().collect()],
        ..OverlayRrsets::default()
    };
    (name.expect("a name"), claims)
}

/// Returns the number of bytes that are currently allocated.
fn allocated_bytes() -> f64 {
    let stats = ALLOCATOR.stats();
    to_f64(
        stats
            .bytes_allocated
            .saturating_sub(stats.bytes_deallocated),
    )
}

fn to_f64(octets: usize) -> f64 {
    f64::from(u32::try_from(octets).unwrap_or(u32::MAX))
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn now() -> Instant {
    Instant::now()
}
