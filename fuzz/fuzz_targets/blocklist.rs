//! Fuzzes the parser of block lists.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_filtering::fuzz::check(input);
});
