//! What a connection or a datagram begins with: a header ends within it, whatever follows.

#![no_main]

#[path = "../../crates/server/src/proxyproto/header.rs"]
mod header;

use header::Header;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| {
    if let whole @ Header::Whole { length, .. } = Header::read(octets) {
        assert_eq!(Header::read(&octets[..length]), whole);
    }
});
