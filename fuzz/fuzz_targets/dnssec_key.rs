//! Fuzzes the two files of a DNSSEC key.

#![no_main]

#[path = "../checks/dnssec_key.rs"]
mod dnssec_key;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    dnssec_key::check(input);
});
