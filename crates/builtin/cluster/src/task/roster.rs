//! Tells the messaging layer which members it can reach.

use std::collections::BTreeMap;

use portolan_replication::MemberReplicationStatus;

use super::ClusterTask;
use crate::messaging::{MemberRoster, RosterMember};

impl ClusterTask {
    /// Passes the current members to the messaging layer.
    pub(super) fn update_roster(&mut self, views: &[MemberReplicationStatus]) {
        let has_secret = !self.secrets.is_empty();
        let mut roster = MemberRoster::alone(&self.discovery.me, &self.gossip, has_secret);
        for view in views {
            if let ("alive" | "silent", Some(address)) = (view.state, view.address) {
                let member = RosterMember {
                    address,
                    supports_messages: self.replication.features_of(&view.id).messages,
                };
                roster.live.insert(view.id.clone(), member);
            }
        }
        // A host whose server keeps crashing has failed under several IDs, but is named once.
        let failed = self.health.failed_members();
        let failed = failed.filter(|id| !roster.live.contains_key(id));
        let failed: BTreeMap<_, _> = failed.map(|id| (id.name(), id)).collect();
        roster.failed = failed.into_values().cloned().collect();
        self.messaging.update(roster);
    }
}
