//! Tells the messaging layer which members it can reach.

use std::collections::BTreeMap;

use portolan_replication::{MemberId, MemberReplicationStatus};

use super::ClusterTask;
use crate::messaging::{MemberRoster, RosterMember};

impl ClusterTask {
    /// Passes the current members to the messaging layer.
    pub(super) fn update_roster(&mut self, views: &[MemberReplicationStatus]) {
        let has_secret = !self.secrets.is_empty();
        let mut roster = MemberRoster::alone(&self.discovery.me, &self.gossip, has_secret);
        for view in views {
            if let Some(address) = view.address.filter(|_| view.state.is_online_peer()) {
                let member = RosterMember {
                    address,
                    supports_messages: self.replication.features_of(&view.id).messages,
                };
                roster.live.insert(view.id.clone(), member);
            }
        }
        // A host whose server keeps crashing has failed under several IDs, but is named once.
        let absences = &self.health.absences;
        let absent = absences
            .all()
            .map(|(id, _)| id)
            .filter(|id| !roster.live.contains_key(id));
        let absent: BTreeMap<_, _> = absent.map(|id| (id.name(), id)).collect();
        roster.absent = absent.into_values().cloned().collect();
        // A seed that cannot be joined is a member too, whose name is not known yet.
        for seed in self
            .seeds
            .lookups()
            .iter()
            .filter(|seed| self.join_error(seed).is_some())
        {
            if !absences
                .all()
                .any(|(_, member)| seed.addresses.contains(&member.address))
            {
                roster.absent.push(MemberId::new(&seed.seed.host, 0));
            }
        }
        self.messaging.update(roster);
    }
}
