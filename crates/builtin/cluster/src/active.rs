//! The clusters that this process is currently a member of.

use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_replication::{MemberState, MemberStatus};

use crate::AbsentHost;
use crate::cluster::ClusterHandle;

/// A shared view of the running clusters, read by the console and the admin endpoints.
#[derive(Clone, Debug, Default)]
pub struct ActiveClusters(Arc<ArcSwap<Vec<Arc<ClusterHandle>>>>);

impl ActiveClusters {
    /// Replaces the set of active clusters.
    pub fn replace(&self, running: &[impl AsRef<Arc<ClusterHandle>>]) {
        let clusters = running.iter().map(|running| Arc::clone(running.as_ref()));
        self.0.store(Arc::new(clusters.collect()));
    }

    /// Returns the members of all active clusters.
    pub fn members(&self) -> Vec<MemberStatus> {
        let clusters = self.0.load();
        let members = clusters.iter().map(|cluster| cluster.members());
        members.flat_map(|members| members.to_vec()).collect()
    }

    /// Returns the members without the failed processes of hosts that are back, and then the absent hosts.
    pub fn hosts(&self) -> Vec<MemberStatus> {
        let mut hosts = self.members();
        let mut absent: Vec<_> = self
            .absent_hosts()
            .into_iter()
            .map(|host| host.status)
            .collect();
        hosts.retain(|member| {
            member.state != MemberState::Failed
                || member.served
                || absent.iter().any(|host| host.id == member.id)
        });
        absent.retain(|host| hosts.iter().all(|listed| listed.address != host.address));
        [hosts, absent].concat()
    }

    /// Returns the known hosts that are not running members.
    pub fn absent_hosts(&self) -> Vec<AbsentHost> {
        let clusters = self.0.load();
        clusters
            .iter()
            .flat_map(|cluster| cluster.absent_hosts().to_vec())
            .collect()
    }

    /// Forgets the absent hosts called `name`, and returns whether there were any.
    pub async fn forget(&self, name: &str) -> bool {
        let mut was_absent = false;
        for cluster in self.0.load_full().iter() {
            was_absent |= cluster.forget(name).await;
        }
        was_absent
    }
}
