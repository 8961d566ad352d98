//! Benchmarks of lookup, update and build time and of memory per name, at four table sizes.
//!
//! Each result is the best of several single-threaded rounds. Memory is the growth of the resident
//! set, including the builder's own data, while the table is filled the way hosts files fill it. A
//! batch is 32 names that are looked up together.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::{Name, Rdata, Rtype};
use portolan_table::{
    LayerLookupResult, NameEntries, RecordRow, RecordSource, RecordTable, SourceRecordsUpdate,
    TableBuilder, TableLayerId, TableLayerOptions,
};

/// Prints the measurements.
#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() {
    let columns = [
        "names",
        "bytes/name",
        "hit ns",
        "batch ns",
        "miss ns",
        "wildcard ns",
        "load ns",
        "change us",
        "build ms",
    ];
    println!("{}", columns.map(|column| format!("{column:>12}")).concat());
    // All tables are kept until the end, so that the next one cannot reuse freed memory.
    let mut filled: BTreeMap<u32, FilledTable> =
        SIZES.iter().map(|&size| (size, fill(size))).collect();
    for (size, filled) in &mut filled {
        let cells = [
            f64::from(*size),
            filled.bytes_per_name,
            lookup(filled, &shuffled(*size, host), is_answer),
            batch(filled, &shuffled(*size, host)),
            lookup(
                filled,
                &shuffled(*size, |number| name(&format!("no{number}.example.net"))),
                is_unknown,
            ),
            lookup(
                filled,
                &shuffled(*size, |number| name(&format!("x{number}.wild.example.org"))),
                is_answer,
            ),
            load(filled),
            change(filled),
            filled.build,
        ];
        println!("{}", cells.map(|cell| format!("{cell:>12.1}")).concat());
    }
}

/// A populated table with its builder and build statistics.
struct FilledTable {
    table: Arc<RecordTable>,
    builder: TableBuilder,
    /// The memory used per name, in bytes.
    bytes_per_name: f64,
    /// The build time in milliseconds, with one publish per thousand names.
    build: f64,
}

/// Fills a table with names of one address each, and one wildcard.
fn fill(size: u32) -> FilledTable {
    let before = resident();
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    builder.add_layer(LAYER, TableLayerOptions::default());
    let numbers: Vec<u32> = (0..size).collect();
    let start = now();
    for chunk in numbers.chunks(1_000) {
        let first = chunk.first().copied().unwrap_or_default();
        builder.apply(SourceRecordsUpdate {
            layer: LAYER,
            source: RecordSource::file(
                &portolan_table::SourceKind::FILE,
                format!("/etc/hosts.d/{first}").into(),
            ),
            rows: chunk
                .iter()
                .map(|&number| address(host(number), number))
                .collect(),
        });
        builder.publish();
    }
    let build = nanoseconds(start.elapsed()) / 1e6;
    drop(numbers);
    let bytes_per_name = f64::from(resident().saturating_sub(before)) * 1024.0 / f64::from(size);
    builder.apply(SourceRecordsUpdate {
        layer: LAYER,
        source: RecordSource::config(),
        rows: vec![address(name("*.wild.example.org"), 0)],
    });
    builder.publish();
    FilledTable {
        table,
        builder,
        bytes_per_name,
        build,
    }
}

/// Measures one lookup, in nanoseconds.
fn lookup(
    filled: &FilledTable,
    qnames: &[Name],
    is_expected: fn(&LayerLookupResult<'_>) -> bool,
) -> f64 {
    let snapshot = filled.table.load();
    best_of_rounds(|| {
        let start = now();
        for qname in qnames.iter().cycle().take(LOOKUPS) {
            let found = snapshot.lookup(LAYER, black_box(qname.as_wire()), Rtype::A);
            assert!(is_expected(black_box(&found)));
        }
        nanoseconds(start.elapsed()) / per(LOOKUPS)
    })
}

/// Measures one lookup within a batch, in nanoseconds.
fn batch(filled: &FilledTable, qnames: &[Name]) -> f64 {
    let snapshot = filled.table.load();
    best_of_rounds(|| {
        let start = now();
        let mut count = 0;
        for qnames in qnames.chunks(BATCH).cycle().take(LOOKUPS / BATCH) {
            let mut wires = [&[][..]; BATCH];
            for (wire, qname) in wires.iter_mut().zip(qnames) {
                *wire = black_box(qname.as_wire());
            }
            let wires = wires.get(..qnames.len()).unwrap_or_default();
            let mut entries = [NameEntries::default(); BATCH];
            snapshot.find_all(wires, &mut entries);
            for (qname, entries) in wires.iter().zip(entries) {
                let found = snapshot.lookup_in(entries, LAYER, qname, Rtype::A);
                assert!(is_answer(black_box(&found)));
            }
            count += qnames.len();
        }
        nanoseconds(start.elapsed()) / per(count)
    })
}

/// Measures loading and releasing the current snapshot, in nanoseconds.
fn load(filled: &FilledTable) -> f64 {
    best_of_rounds(|| {
        let start = now();
        for _ in 0..LOOKUPS {
            black_box(filled.table.load().serial());
        }
        nanoseconds(start.elapsed()) / per(LOOKUPS)
    })
}

/// Measures adding or removing a container until readers see it, in microseconds.
fn change(filled: &mut FilledTable) -> f64 {
    best_of_rounds(|| {
        let start = now();
        for number in 0..CHANGES {
            for rows in [vec![address(container(number), number)], Vec::new()] {
                filled.builder.apply(SourceRecordsUpdate {
                    layer: LAYER,
                    source: RecordSource::new(
                        &portolan_table::SourceKind::FILE,
                        "local".into(),
                        number.to_string().into(),
                    ),
                    rows,
                });
                assert!(filled.builder.publish());
            }
        }
        nanoseconds(start.elapsed()) / f64::from(CHANGES) / 2.0 / 1_000.0
    })
}

/// Returns the minimum of several measurements, since other load on the machine only adds time.
fn best_of_rounds(measure: impl FnMut() -> f64) -> f64 {
    std::iter::repeat_with(measure)
        .take(ROUNDS)
        .fold(f64::INFINITY, f64::min)
}

/// Generates names in an order unrelated to the table's layout.
fn shuffled(size: u32, name: impl Fn(u32) -> Name) -> Vec<Name> {
    // 7919 is prime and no divisor of the sizes: each number comes once.
    (0..size)
        .map(|number| name(u32::try_from(u64::from(number) * 7919 % u64::from(size)).unwrap_or(0)))
        .collect()
}

fn host(number: u32) -> Name {
    name(&format!("host{number:06}.example.org"))
}

/// Returns a container name that differs from all host names.
fn container(number: u32) -> Name {
    name(&format!("web{number}.example.org"))
}

fn name(text: &str) -> Name {
    text.parse().expect("the names here are names")
}

fn address(owner: Name, number: u32) -> RecordRow {
    RecordRow::new(owner, Rdata::A(Ipv4Addr::from(0x0a00_0000 + number)), 60)
}

fn is_answer(found: &LayerLookupResult<'_>) -> bool {
    matches!(found, LayerLookupResult::Answer(_))
}

fn is_unknown(found: &LayerLookupResult<'_>) -> bool {
    matches!(found, LayerLookupResult::Unknown)
}

/// Returns the resident set size in KiB.
fn resident() -> u32 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .and_then(|rest| rest.split_whitespace().next())
        .and_then(|kib| kib.parse().ok())
        .unwrap_or(0)
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn now() -> Instant {
    Instant::now()
}

fn nanoseconds(span: Duration) -> f64 {
    span.as_secs_f64() * 1e9
}

/// Converts a count to a divisor.
fn per(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// The layer of all names.
const LAYER: TableLayerId = TableLayerId(0);

const SIZES: [u32; 4] = [1_000, 10_000, 100_000, 1_000_000];

/// Lookups in one round.
const LOOKUPS: usize = 200_000;

/// Names that are looked up together.
const BATCH: usize = 32;

/// Containers in one round.
const CHANGES: u32 = 500;

/// Rounds of each measurement.
const ROUNDS: usize = 25;
