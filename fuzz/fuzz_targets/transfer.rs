//! Fuzzes incoming zone transfers.

#![no_main]

#[path = "../checks/transfer.rs"]
mod transfer;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    transfer::check(input);
});
