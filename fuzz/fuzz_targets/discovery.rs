//! Fuzzes the cluster's discovery packets.

#![no_main]

#[path = "../checks/discovery.rs"]
mod discovery;
#[path = "../../crates/builtin/cluster/src/discovery/packet.rs"]
mod packet;

use libfuzzer_sys::fuzz_target;
use packet::{DiscoveryPacket, DiscoveryPacketSender, MAX_PACKET_SIZE};

fuzz_target!(|input: &[u8]| {
    discovery::check(input);
});
