//! Fuzzes the cluster's discovery packets.

#![no_main]

#[path = "../checks/discovery.rs"]
mod discovery;
#[expect(dead_code, reason = "the rest of the cluster is not compiled")]
#[path = "../../crates/plugins/cluster/src/member.rs"]
mod member;
#[path = "../../crates/plugins/cluster/src/discovery/packet.rs"]
mod packet;

use libfuzzer_sys::fuzz_target;
use packet::{DiscoveryPacket, DiscoveryPacketSender, MAX_PACKET_SIZE};

fuzz_target!(|input: &[u8]| {
    discovery::check(input);
});
