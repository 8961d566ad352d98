//! Compares the parsing of master files and the answers with BIND's.

mod answers;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use portolan_proto::Name;
use portolan_testkit::program;
use portolan_zone::{Zone, disk};

/// A record for comparison: owner, type, TTL and lowercased RDATA.
type ComparableRecord = (String, u16, u32, Vec<u8>);

#[test]
#[ignore = "needs bind"]
fn files_are_read_as_bind_reads_them() {
    for (file, min_records) in [("types.db", 80), ("syntax.db", 45), ("minimum.db", 4)] {
        let expected = compiled(file);
        assert!(expected.len() >= min_records, "{file}: {}", expected.len());
        let found = read(file);
        let missing: Vec<_> = expected.difference(&found).collect();
        let more: Vec<_> = found.difference(&expected).collect();
        assert!(
            missing.is_empty() && more.is_empty(),
            "{file}: {missing:#?} {more:#?}"
        );
    }
}

#[test]
#[ignore = "needs bind"]
fn the_sample_file_contains_every_type_that_bind_reads() {
    let checker = program::find("named-rrchecker").expect("it is there");
    let listed = Command::new(checker).arg("-T").output().expect("it runs");
    let listed = String::from_utf8(listed.stdout).expect("text");
    assert!(listed.lines().count() > 80, "{listed}");
    let sample = include_str!("../zones/types.db");
    // BIND knows these two, but refuses a zone that contains them.
    let known: BTreeSet<&str> = sample.split_whitespace().chain(["MD", "MF"]).collect();
    let missing: Vec<_> = listed.lines().filter(|it| !known.contains(it)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// Parses a file with this crate and returns its records.
fn read(file: &str) -> BTreeSet<ComparableRecord> {
    let apex: Name = APEX.parse().expect("a name");
    let source = disk::open(&directory().join(file)).expect("the file is there");
    let loaded = Zone::read(&apex, source, &mut disk::include).expect("the file is right");
    let mut records = BTreeSet::new();
    for (owner, set) in loaded.zone.rrsets() {
        for rdata in set.rdata() {
            records.insert((
                owner.to_string(),
                set.rtype().0,
                set.ttl(),
                rdata.to_ascii_lowercase(),
            ));
        }
    }
    records
}

/// Parses a file with BIND and returns its records.
fn compiled(file: &str) -> BTreeSet<ComparableRecord> {
    let compiler = program::find("named-compilezone").expect("it is there");
    let ignored_checks = ["-k", "-n", "-m", "-r", "-M", "-S", "-T", "-W"]
        .into_iter()
        .flat_map(|check| [check, "ignore"]);
    let output = Command::new(compiler)
        .current_dir(directory())
        .args(["-i", "none"])
        .args(ignored_checks)
        .args(["-q", "-F", "raw", "-o", "-", APEX, file])
        .output()
        .expect("it can be run");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{file}: {stderr}");
    raw_records(&output.stdout)
}

/// Reads BIND's raw format: a header, then RRset after RRset, all numbers in network
/// order.
fn raw_records(mut raw: &[u8]) -> BTreeSet<ComparableRecord> {
    // Format, version, time of the dump, flags, serial of the source, last transfer.
    take(&mut raw, 24);
    let mut records = BTreeSet::new();
    while !raw.is_empty() {
        // Total length and class.
        take(&mut raw, 6);
        let rtype = number(&mut raw, 2);
        take(&mut raw, 2);
        let ttl = number(&mut raw, 4);
        let count = number(&mut raw, 4);
        let length = number(&mut raw, 2);
        let owner = Name::from_wire(take(&mut raw, length)).expect("a name");
        for _ in 0..count {
            let length = number(&mut raw, 2);
            let rdata = take(&mut raw, length).to_ascii_lowercase();
            let rtype = u16::try_from(rtype).expect("two octets");
            let ttl = u32::try_from(ttl).expect("four octets");
            records.insert((owner.to_string(), rtype, ttl, rdata));
        }
    }
    records
}

/// Consumes a big-endian number of `length` bytes.
fn number(raw: &mut &[u8], length: usize) -> usize {
    take(raw, length)
        .iter()
        .fold(0, |number, octet| number << 8 | usize::from(*octet))
}

fn take<'r>(raw: &mut &'r [u8], length: usize) -> &'r [u8] {
    let (octets, rest) = raw.split_at(length);
    *raw = rest;
    octets
}

/// Returns the directory of the sample zone files.
fn directory() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/zones")
}

/// The apex of all sample zones.
const APEX: &str = "example.org";
