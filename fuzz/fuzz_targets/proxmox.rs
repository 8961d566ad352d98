//! Fuzzes the replies of Proxmox.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_proxmox::fuzz::check(input);
});
