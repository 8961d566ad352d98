//! Fuzzes the ownership records found in other servers' zones.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_publish::ownership::fuzz::check(input);
});
