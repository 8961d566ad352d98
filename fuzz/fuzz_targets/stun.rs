//! Fuzzes the responses of STUN servers.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_wan::fuzz_stun(input);
});
