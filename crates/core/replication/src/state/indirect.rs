//! Keeps the records of a member whose heartbeats arrive only through other members, as those of
//! another spoke do in a VPN whose hub does not forward.
//!
//! Most random digests are lost in such a network, and the failure detector keeps suspecting healthy
//! members. So their heartbeats are requested from a member that can be reached, and outweigh a report
//! of their death.

use std::time::{Duration, Instant};

use super::member::RemoteMember;
use super::{ReplicationActions, ReplicationState};
use crate::member::MemberId;
use crate::wire::{AntiEntropyDigestEntry, RecordSetVersion};

/// The number of unanswered requests for its heartbeat after which a member counts as out of reach.
const MAX_UNANSWERED_REQUESTS: usize = 10;

/// The age up to which a heartbeat that another member has passed on proves that its owner runs.
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(5);

impl ReplicationState {
    /// Returns the members that are running, but are heard only through others.
    pub fn indirect_members(&self, now: Instant) -> impl Iterator<Item = &MemberId> {
        let limit = self.max_unheard_beats() + MAX_UNANSWERED_REQUESTS;
        let indirect = self.members.iter().filter(move |(_, member)| {
            member.is_online()
                && member.unheard_beats > limit
                && now < member.last_seen + MAX_HEARTBEAT_AGE
        });
        indirect.map(|(id, _)| id)
    }

    /// Requests the heartbeats of the members that have sent nothing for too long, from themselves and
    /// from the member that was heard last. It is called once for each of our own heartbeats.
    pub(super) fn request_heartbeats(&mut self, actions: &mut ReplicationActions) {
        for member in self
            .members
            .values_mut()
            .filter(|member| member.is_online())
        {
            member.unheard_beats += 1;
        }

        let (unheard, heard): (Vec<_>, Vec<_>) = self
            .members
            .iter()
            .filter(|(_, member)| member.is_online())
            .partition(|(_, member)| member.unheard_beats > self.max_unheard_beats());
        let mut request = |(to, member): (&MemberId, &RemoteMember), owners: &[(&MemberId, _)]| {
            // Every release replies with its own entry to one whose version is outdated.
            let outdated = owners.iter().map(|&(owner, _)| AntiEntropyDigestEntry {
                owner: owner.clone(),
                stamp: RecordSetVersion::default(),
                beat: 0,
            });
            let entries: Vec<_> = [self.own_entry()].into_iter().chain(outdated).collect();
            self.send_entries(to.clone(), member.address, false, &entries, actions);
        };

        for &owner in &unheard {
            request(owner, &[owner]);
        }
        if !unheard.is_empty()
            && let Some(hub) = heard.into_iter().max_by_key(|(_, member)| member.heard_at)
        {
            request(hub, &unheard);
        }
    }

    /// Returns the number of heartbeats within which a reachable member almost always sends us a
    /// digest. It chooses two random recipients for each.
    fn max_unheard_beats(&self) -> usize {
        2 * self.members.len() + 5
    }
}
