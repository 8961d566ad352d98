//! Fuzzes the parsing and answering of UPDATE messages.

#![no_main]

#[path = "../checks/update.rs"]
mod update;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    update::check(input);
});
