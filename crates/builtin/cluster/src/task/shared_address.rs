//! Detects another running member that advertises this member's address.
//!
//! The address alone proves nothing: an earlier process of this host has it too, and is listed for some
//! seconds after a crash. But only a running process can exchange its state with this one.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use portolan_replication::{MemberId, wire};

use crate::gossip::GossipEvent;

/// The members that advertise this member's address, and the evidence that one of them runs.
#[derive(Debug, Default)]
pub(super) struct SharedAddressDetector {
    candidates: VecDeque<MemberId>,
    /// The candidate that has last exchanged its state with this member, and the time.
    running: Option<(MemberId, Instant)>,
}

const MAX_CANDIDATES: usize = 16;

/// The time for which an exchange counts. A seed is joined at least every 30 seconds.
const EVIDENCE_LIFETIME: Duration = Duration::from_secs(40);

impl SharedAddressDetector {
    /// Follows an event of the member `me`, which advertises the address `own`.
    pub(super) fn observe(
        &mut self,
        event: &GossipEvent,
        me: &MemberId,
        own: SocketAddr,
        now: Instant,
    ) {
        match event {
            GossipEvent::Joined(id, address, _) if *address == own && id != me => {
                self.candidates.retain(|known| known != id);
                self.candidates.push_front(id.clone());
                self.candidates.truncate(MAX_CANDIDATES);
            }
            GossipEvent::Exchange(octets) if !self.candidates.is_empty() => {
                if let Some(sender) = wire::exchange_sender(octets)
                    && self.candidates.contains(&sender)
                {
                    self.running = Some((sender, now));
                }
            }
            _ => {}
        }
    }

    /// Returns the other member that has this member's address, if there is one.
    pub(super) fn other_member(&self, now: Instant) -> Option<&MemberId> {
        let (id, heard_at) = self.running.as_ref()?;
        (now < *heard_at + EVIDENCE_LIFETIME).then_some(id)
    }
}
