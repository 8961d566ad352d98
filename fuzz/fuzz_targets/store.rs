//! Fuzzes the stored files of secondary zones.

#![no_main]

#[path = "../scratch.rs"]
mod scratch;

use libfuzzer_sys::fuzz_target;
use portolan_authority::ZoneStore;

fuzz_target!(|input: &[u8]| {
    ZoneStore::new(scratch::DIRECTORY.clone()).fuzz(input);
});
