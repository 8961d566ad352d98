//! Keeps the list of known hosts current, and shows it to the rest of the server.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_household::host::often_off_hosts;
use portolan_replication::{MemberId, MemberReplicationStatus, MemberStatus};

use super::{ClusterTask, now};
use crate::AbsentHost;
use crate::known_hosts::{
    KnownHost, KnownHostStore, KnownHosts, RESTART_GRACE, RememberedNames, latest_by_name,
};
use crate::seeds::SeedLookup;
use crate::shared::ForgetRequest;

/// The list of known hosts, and the file that keeps it.
pub(super) struct HostMemory {
    pub(super) known: KnownHosts,
    /// Whether no host was known at the start, so that only the seeds tell which may have published names.
    /// Forgetting a host ends that.
    pub(super) awaits_seeds: bool,
    pub(super) store: KnownHostStore,
    pub(super) names: RememberedNames,
    /// The processes of forgotten hosts that gossip still takes to be alive. They are no reason to admit a host.
    pub(super) forgotten: BTreeSet<MemberId>,
}

impl HostMemory {
    pub(super) fn new(known: KnownHosts, store: KnownHostStore, names: RememberedNames) -> Self {
        Self {
            known,
            awaits_seeds: !store.knew_cluster,
            store,
            names,
            forgotten: BTreeSet::new(),
        }
    }

    /// Follows the states of the members and the lookups of the seeds, and saves the list.
    fn update(
        &mut self,
        views: &[MemberReplicationStatus],
        lookups: Vec<SeedLookup>,
        often_off: &BTreeSet<String>,
    ) {
        let addresses: Vec<_> = lookups
            .iter()
            .flat_map(|seed| &seed.addresses)
            .copied()
            .collect();
        let are_resolved =
            !lookups.is_empty() && lookups.iter().all(|seed| !seed.addresses.is_empty());
        self.known
            .update(views, are_resolved.then_some(&addresses), now());
        self.known.mark(often_off, &lookups);

        // A member stays in its cluster when a reload changes the seeds. Unless those lead to the same
        // cluster, the list must not bring it back there after the next start.
        let seeds: Vec<_> = lookups.into_iter().map(|lookup| lookup.seed).collect();
        let former = &self.store.seeds;
        let keeps_former_seeds =
            !former.is_empty() && former.iter().all(|seed| seeds.contains(seed));
        if keeps_former_seeds || self.known.is_any_live(&addresses) {
            self.store.seeds = seeds;
        }
        self.store.save(&self.known);
    }
}

impl ClusterTask {
    pub(super) fn update_hosts(&mut self, views: &[MemberReplicationStatus]) {
        let services = &self.shared.services;
        let often_off = often_off_hosts(&services.settings.snapshot(), now());
        self.hosts
            .update(views, self.search.seeds.lookups(), &often_off);
        let HostMemory { known, names, .. } = &mut self.hosts;
        names.update(known, &self.replication, views, &services.requests, now());

        // The address of a pod that has left the seeds may go to another program, which responds like its host.
        let known_names = known.names();
        for view in views {
            if view.is_held && !known_names.contains(view.id.name()) {
                self.replication
                    .shorten_hold(&view.id, now() + RESTART_GRACE);
            }
        }

        let absent = latest_by_name(known.absent())
            .into_values()
            .map(|host| AbsentHost {
                status: absent_status(host),
                absence: host.absence(views),
                is_served: host.served_process(views).is_some(),
                names: names.of(host.id.name()).cloned(),
            })
            .collect();
        self.shared.absent.store(Arc::new(absent));
    }

    pub(super) async fn on_forget(&mut self, ForgetRequest { name, was_absent }: ForgetRequest) {
        let is_absent = self.is_absent(&name);
        if is_absent {
            for host in self.hosts.known.absent() {
                if host.id.name() == name {
                    self.admission.revoke(host.address.ip());
                    self.hosts.forgotten.insert(host.id.clone());
                }
            }
            self.hosts.known.forget(&name);
            let actions = self.replication.forget(&name, now());
            self.perform(actions).await;
            self.refresh();
            self.update_admission().await;
            // The publishers may now delete its names.
            self.hosts.awaits_seeds = false;
            self.is_dirty = true;
        }
        // The requester may have given up.
        _ = was_absent.send(is_absent);
    }

    /// Returns whether a host called `name` has gone. Its names may still be held after the list of hosts
    /// has lost it, as happens when it is taken out of the seeds.
    fn is_absent(&self, name: &str) -> bool {
        let views = self.replication.member_statuses(now());
        // A silent member is unreachable, but has not gone.
        let is_online = |id: &MemberId| {
            *id == self.me
                || views
                    .iter()
                    .any(|view| view.id == *id && view.state.is_online_peer())
        };
        let known = self.hosts.known.absent().map(|host| &host.id);
        let listed = views.iter().map(|view| &view.id);
        known
            .chain(listed)
            .any(|id| id.name() == name && !is_online(id))
    }
}

fn absent_status(host: &KnownHost) -> MemberStatus {
    MemberStatus {
        id: host.id.to_string(),
        name: host.id.name().to_owned(),
        address: Some(host.address.to_string()),
        ..MemberStatus::default()
    }
}
