//! Tells the messaging layer which members it can reach.

use portolan_replication::{MemberId, MemberReplicationStatus};

use super::ClusterTask;
use crate::known_hosts::latest_by_name;
use crate::messaging::MemberRoster;

impl ClusterTask {
    /// Passes the current members to the messaging layer.
    pub(super) fn update_roster(&mut self, views: &[MemberReplicationStatus]) {
        let has_secret = !self.secrets.is_empty();
        let mut roster = MemberRoster::alone(&self.me, &self.gossip, has_secret);
        for view in views {
            if let Some(address) = view.address
                && view.state.is_online_peer()
            {
                roster.live.insert(view.id.clone(), address);
            }
        }
        roster.absent = self.absent_members(&roster);
        self.messaging.update(roster);
    }

    /// Returns the recent hosts that are not live in `roster`, and then the other seeds that cannot be joined.
    fn absent_members(&self, roster: &MemberRoster) -> Vec<MemberId> {
        let recent = self.hosts.known.absent().filter(|host| host.is_recent());
        let offline = recent
            .clone()
            .filter(|host| !roster.live.contains_key(&host.id));
        let mut absent: Vec<_> = latest_by_name(offline)
            .values()
            .map(|host| host.id.clone())
            .collect();

        // A seed that cannot be joined is a member too, whose name is not known yet.
        for lookup in self.search.seeds.lookups() {
            let is_recent_host = recent
                .clone()
                .any(|host| lookup.addresses.contains(&host.address));
            if !is_recent_host && self.join_error(&lookup).is_some() {
                absent.push(MemberId::new(&lookup.seed.host, 0));
            }
        }
        absent
    }
}
