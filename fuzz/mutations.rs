//! Runs the check of a fuzz target without a fuzzer: on its seeds, and on mutations of them
//! that are the same in every run.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

/// A seeded random number generator whose sequence does not depend on the version of a crate.
struct SplitMix64(u64);

/// Bytes that are boundaries of numbers, or syntax in one of the text formats.
const SPECIAL: &[u8] = b"\x00\x01\x3f\x40\x7f\x80\xc0\xff\n\t \"\\.,:;=*{}()09";

/// Runs `check` on the seeds of `target` and on `cases` mutations. `check` returns whether
/// the parser accepted the input.
///
/// Every seed has to be accepted unless its name starts with `bad-`, so that a change of a
/// format cannot leave the fuzzer with seeds that reach nothing.
pub(crate) fn run(target: &str, cases: usize, check: impl Fn(&[u8]) -> bool) {
    let accepts = |input: &[u8]| {
        catch_unwind(AssertUnwindSafe(|| check(input)))
            .unwrap_or_else(|_| panic!("{target} fails on b\"{}\"", input.escape_ascii()))
    };
    let seeds = read_seeds(target);
    for (name, seed) in &seeds {
        assert_eq!(accepts(seed), !name.starts_with("bad-"), "seed {name}");
    }
    let mut random = SplitMix64(0);
    let mut accepted = 0;
    for (_, seed) in seeds.iter().cycle().take(cases) {
        let mut input = seed.clone();
        for _ in 0..=random.below(3) {
            let (_, donor) = &seeds[random.below(seeds.len())];
            mutate(&mut input, donor, &mut random);
        }
        accepted += usize::from(accepts(&input));
    }
    assert!(
        0 < accepted && accepted < cases,
        "{accepted} of {cases} mutations were accepted"
    );
}

impl SplitMix64 {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from(mixed >> 32).expect("32 bits fit") % bound
    }
}

fn read_seeds(target: &str) -> Vec<(String, Vec<u8>)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/seeds");
    let entries = fs::read_dir(directory.join(target)).expect("the target has seeds");
    let mut seeds: Vec<_> = entries
        .map(|entry| {
            let entry = entry.expect("the directory is readable");
            let seed = fs::read(entry.path()).expect("the seed is readable");
            (entry.file_name().to_string_lossy().into_owned(), seed)
        })
        .collect();
    seeds.sort();
    seeds
}

fn mutate(input: &mut Vec<u8>, donor: &[u8], random: &mut SplitMix64) {
    let start = random.below(input.len() + 1);
    let end = input.len().min(start + 1 + random.below(16));
    let special = SPECIAL[random.below(SPECIAL.len())];
    match (random.below(8), input.get_mut(start)) {
        (0..=2, Some(byte)) => *byte ^= 1 << random.below(8),
        (3, Some(byte)) => *byte = special,
        (4, _) => input.insert(start, special),
        (5, _) => drop(input.drain(start..end)),
        (6, _) => input.truncate(start),
        _ => {
            let piece = donor.iter().skip(random.below(donor.len() + 1));
            input.splice(start..start, piece.take(random.below(48)).copied());
        }
    }
}
