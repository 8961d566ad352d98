//! Fuzzes PROXY protocol headers: a complete header parses the same way regardless of what follows
//! it.

#![no_main]

#[path = "../../crates/core/server/src/listen/proxyproto/header.rs"]
mod header;

use header::ParsedProxyHeader;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| {
    if let whole @ ParsedProxyHeader::Complete { length, .. } = ParsedProxyHeader::read(octets) {
        assert_eq!(ParsedProxyHeader::read(&octets[..length]), whole);
    }
});
