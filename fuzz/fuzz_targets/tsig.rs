//! Fuzzes the TSIG records of requests and responses.

#![no_main]

#[path = "../checks/tsig.rs"]
mod tsig;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    tsig::check(input);
});
