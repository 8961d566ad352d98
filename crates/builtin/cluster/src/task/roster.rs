//! Tells the messaging layer which members it can reach.

use portolan_replication::{MemberId, MemberReplicationStatus};

use super::ClusterTask;
use crate::known_hosts::latest_by_name;
use crate::messaging::{MemberRoster, RosterMember};

impl ClusterTask {
    /// Passes the current members to the messaging layer.
    pub(super) fn update_roster(&mut self, views: &[MemberReplicationStatus]) {
        let has_secret = !self.secrets.is_empty();
        let mut roster = MemberRoster::alone(&self.me, &self.gossip, has_secret);
        for view in views {
            if let Some(address) = view.address
                && view.state.is_online_peer()
            {
                let member = RosterMember {
                    address,
                    supports_messages: self.replication.features_of(&view.id).messages,
                };
                roster.live.insert(view.id.clone(), member);
            }
        }
        let recent = self.hosts.known.absent().filter(|host| host.is_recent());
        let absent = recent
            .clone()
            .filter(|host| !roster.live.contains_key(&host.id));
        roster.absent = latest_by_name(absent)
            .values()
            .map(|host| host.id.clone())
            .collect();
        // A seed that cannot be joined is a member too, whose name is not known yet.
        for seed in self
            .search
            .seeds
            .lookups()
            .iter()
            .filter(|seed| self.join_error(seed).is_some())
        {
            if !recent
                .clone()
                .any(|host| seed.addresses.contains(&host.address))
            {
                roster.absent.push(MemberId::new(&seed.seed.host, 0));
            }
        }
        self.messaging.update(roster);
    }
}
