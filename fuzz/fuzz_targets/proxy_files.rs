//! Fuzzes the files of nginx and Caddy.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_proxies::fuzz::check(input);
});
