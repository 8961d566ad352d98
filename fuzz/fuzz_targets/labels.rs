//! Fuzzes the labels and environment variables of containers.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    portolan_docker::fuzz_labels(input);
});
