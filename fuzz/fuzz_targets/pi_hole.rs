//! Fuzzes the import from Pi-hole.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_import::fuzz_pi_hole(input);
});
