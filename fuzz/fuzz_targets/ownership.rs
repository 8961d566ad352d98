//! Ownership records in the zones of other servers.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_publish::mark::fuzz::check(input);
});
