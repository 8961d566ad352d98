//! Fuzzes the parsing and answering of client queries.

#![no_main]

#[path = "../checks/query.rs"]
mod query;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| query::check(octets));
