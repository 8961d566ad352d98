//! Fuzzes TSIG key files.

#![no_main]

#[path = "../scratch.rs"]
mod scratch;
#[path = "../checks/tsig_key.rs"]
mod tsig_key;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    tsig_key::check(&scratch::DIRECTORY, input);
});
