//! Fuzzes the parsing and relaying of upstream responses.

#![no_main]

#[path = "../checks/message.rs"]
mod message;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| message::check(octets));
