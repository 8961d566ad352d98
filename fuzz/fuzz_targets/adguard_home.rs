//! Fuzzes the import from AdGuard Home.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_import::fuzz_adguard_home(input);
});
