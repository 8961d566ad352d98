//! The members to which direct messages can be sent.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use portolan_replication::MemberId;
use portolan_state::MemberFailureReason;

use super::frame::{DirectMessage, DirectMessageContent, DirectMessageHeader};
use crate::gossip::GossipNode;

/// The other members at one moment, with the means to reach them.
#[derive(Debug)]
pub(crate) struct MemberRoster {
    pub(crate) me: MemberId,
    pub(crate) gossip: Arc<GossipNode>,
    /// Whether messages are encrypted and authenticated.
    pub(crate) has_secret: bool,
    /// The addresses of the live members.
    pub(crate) live: BTreeMap<MemberId, SocketAddr>,
    /// The members that have failed or left, and have not returned.
    pub(crate) absent: Vec<MemberId>,
}

impl MemberRoster {
    /// Creates a roster without other members.
    pub(crate) fn alone(me: &MemberId, gossip: &Arc<GossipNode>, has_secret: bool) -> Self {
        Self {
            me: me.clone(),
            gossip: Arc::clone(gossip),
            has_secret,
            live: BTreeMap::new(),
            absent: Vec::new(),
        }
    }

    /// Returns the address of a member, or the reason why it may not be sent a direct message.
    pub(super) fn address_of(&self, id: &MemberId) -> Result<SocketAddr, MemberFailureReason> {
        match self.live.get(id) {
            None => Err(MemberFailureReason::Unreachable),
            Some(_) if !self.has_secret => Err(MemberFailureReason::NoSecret),
            Some(address) => Ok(*address),
        }
    }

    /// Sends a direct message: checksums as a datagram, and everything else over TCP.
    pub(super) async fn send(
        &self,
        to: &MemberId,
        content: DirectMessageContent,
        body: Bytes,
    ) -> Result<(), MemberFailureReason> {
        let address = self.address_of(to)?;
        let is_reliable = !matches!(content, DirectMessageContent::Checksums(_));
        let header = DirectMessageHeader {
            from: self.me.to_string(),
            to: to.to_string(),
            content,
        };
        let message = DirectMessage { header, body }.encode();
        self.gossip
            .send(address, is_reliable, message)
            .await
            .map_err(|error| {
                tracing::debug!(member = to.name(), %error, "cannot send a direct message");
                MemberFailureReason::Unreachable
            })
    }
}
