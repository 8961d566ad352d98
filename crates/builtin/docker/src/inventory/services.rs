//! Tracks Swarm services and derives their changes to the record table.
//!
//! Unlike container labels, service labels can change and are not included in events, so each list
//! is compared with what is served. The rows of a service without a running task are on standby.
//! They are removed by the first list after the linger time, since a task may be running again by
//! then.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_table::HoldReason;

use super::actions::{ContainerInventoryActions, NameChangeNotice};
use super::emitter::ContainerRecordEmitter;
use super::faults::{ContainerProblem, LabelDiagnostics, MislabeledWorkload};
use super::limits::MAX_LINGER;
use super::placement::Placement;
use crate::config::DockerConfig;
use crate::engine::swarm::SwarmService;
use crate::facts::{ContainerId, WorkloadKind};
use crate::naming::labels::{ContainerDnsTarget, MAX_TARGETS};
use crate::naming::records::ContainerRecords;
use crate::naming::screening;

/// The inventory's state for all Swarm services.
#[derive(Debug)]
pub(super) struct ServiceInventory {
    config: DockerConfig,
    /// The services whose rows are in the table.
    served: BTreeMap<ContainerId, ServedService>,
    /// The services that were reachable only on the nodes of their tasks when they last had tasks.
    /// This is remembered because only tasks reveal a service's network.
    bound: BTreeSet<ContainerId>,
    /// The problems found in the last list of Swarm services.
    faults: Vec<ContainerProblem>,
    /// The running services of the last list whose labels have faults.
    offenders: Vec<MislabeledWorkload>,
    /// The number of running services with invalid labels.
    mislabeled_count: usize,
}

/// The state of a Swarm service's rows in the record table.
#[derive(Debug, PartialEq)]
struct ServedService {
    /// The service name, which Swarm never changes.
    name: Arc<str>,
    /// The records that the service requests.
    records: ContainerRecords,
    /// The addresses of the tasks or their nodes. Empty means the addresses of this host.
    addresses: Vec<IpAddr>,
    /// Whether the records are on standby (served only while no other source provides the name)
    /// because no task is running.
    is_standby: bool,
    /// The time to withdraw the rows.
    until: Option<Instant>,
}

const MAX_SERVICES: usize = 16_384;

impl ServiceInventory {
    pub(super) fn new(config: &DockerConfig) -> Self {
        Self {
            config: config.for_services(),
            served: BTreeMap::new(),
            bound: BTreeSet::new(),
            faults: Vec::new(),
            offenders: Vec::new(),
            mislabeled_count: 0,
        }
    }

    /// Applies a list of all services and returns the resulting actions.
    pub(super) fn handle_list(
        &mut self,
        list: &[SwarmService],
        host_ips: &[IpAddr],
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        let mut before = std::mem::take(&mut self.served);
        self.faults.clear();
        self.offenders.clear();
        let bound = std::mem::take(&mut self.bound);
        self.mislabeled_count = 0;
        for service in list.iter().take(MAX_SERVICES) {
            let id = &service.observed.id;
            if service.is_bound_to_nodes || service.tasks.is_empty() && bound.contains(id) {
                self.bound.insert(Arc::clone(id));
            }
            let Some(served) = self.evaluate(service) else {
                continue;
            };
            let old = before.remove(id);
            if old.as_ref() != Some(&served) {
                served.emit(id, &self.config, host_ips, &mut actions);
            }
            let hostnames = served.records.names().clone();
            if hostnames.len() > 0 && old.is_none_or(|old| *old.records.names() != hostnames) {
                let name = Arc::clone(&served.name);
                push_service_notice(NameChangeNotice::Started { name, hostnames }, &mut actions);
            }
            self.served.insert(Arc::clone(id), served);
        }
        if let Some(SwarmService { observed, .. }) = list.get(MAX_SERVICES) {
            let name = observed.name.as_str().into();
            self.faults.push(ContainerProblem::TooMany {
                kind: WorkloadKind::Service,
                name,
            });
        }
        for (id, mut served) in before {
            let until = *served
                .until
                .get_or_insert_with(|| now + self.config.settings.linger.min(MAX_LINGER));
            if until > now && !std::mem::replace(&mut served.is_standby, true) {
                served.emit(&id, &self.config, host_ips, &mut actions);
            }
            self.served.insert(id, served);
        }
        self.expire(now, &mut actions);
        actions
    }

    /// Withdraws the records of stopped services whose grace period (`linger`) is over.
    fn expire(&mut self, now: Instant, actions: &mut ContainerInventoryActions) {
        self.served.retain(|id, served| {
            if served.until.is_none_or(|until| until > now) {
                return true;
            }
            served
                .emitter(id, &self.config, &[])
                .withdraw(&served.name, false, actions);
            let (name, hostnames) = (Arc::clone(&served.name), served.records.names().clone());
            if hostnames.len() > 0 {
                push_service_notice(NameChangeNotice::Stopped { name, hostnames }, actions);
            }
            false
        });
    }

    /// Moves the end of each running linger time to the result of `later`.
    pub(super) fn postpone(&mut self, later: impl Fn(Instant) -> Instant) {
        for served in self.served.values_mut() {
            served.until = served.until.map(&later);
        }
    }

    /// Emits all rows again with the current host addresses.
    pub(super) fn emit_all(&self, host_ips: &[IpAddr], actions: &mut ContainerInventoryActions) {
        for (id, served) in &self.served {
            served.emit(id, &self.config, host_ips, actions);
        }
    }

    /// Returns the earliest time at which a stopped service's records expire and a new service list
    /// is needed, if any.
    pub(super) fn due(&self) -> Option<Instant> {
        self.served.values().filter_map(|it| it.until).min()
    }

    /// Returns the time until which a service without tasks keeps its rows.
    pub(super) fn lingers_until(&self, id: &str) -> Option<Instant> {
        self.served.get(id)?.until
    }

    /// Returns the records that a service requests, if it is served.
    pub(super) fn records(&self, id: &str) -> Option<&ContainerRecords> {
        self.served.get(id).map(|it| &it.records)
    }

    /// Returns the number of served names, summed over services.
    pub(super) fn name_count(&self) -> usize {
        self.served
            .values()
            .map(|it| it.records.names().len())
            .sum()
    }

    /// Returns whether a service is served with the addresses of this host.
    pub(super) fn uses_host(&self) -> bool {
        let mut served = self.served.values();
        served.any(|it| it.records.uses_host(&it.addresses))
    }

    pub(super) fn offenders(&self) -> &[MislabeledWorkload] {
        &self.offenders
    }

    pub(super) fn faults(&self) -> &[ContainerProblem] {
        &self.faults
    }

    /// Returns the number of running services with invalid labels.
    pub(super) fn mislabeled_count(&self) -> usize {
        self.mislabeled_count
    }

    /// Computes a service's desired state in the record table, or `None` if it is not to be served.
    /// Also records problems with its labels.
    fn evaluate(&mut self, service: &SwarmService) -> Option<ServedService> {
        let name: Arc<str> = service.observed.name.as_str().into();
        let is_standby = service.tasks.is_empty();
        let request = screening::read(service.observed.facts(), &self.config);
        let records = ContainerRecords::new(&request);
        let networks = records.own_networks(&self.config);
        let follows_nodes = self.bound.contains(&service.observed.id)
            && matches!(request.target, None | Some(ContainerDnsTarget::Own(_)));
        let addresses = service_addresses(service, networks, follows_nodes);
        let is_kept = self.config.settings.keeps_stopped && networks.is_none() && !follows_nodes;

        self.mislabeled_count += usize::from(request.problems.count > 0 && !is_standby);
        let faults = LabelDiagnostics::from_request(request).filter(|_| !is_standby);
        self.offenders
            .extend(faults.map(|faults| MislabeledWorkload {
                kind: WorkloadKind::Service,
                id: Arc::clone(&service.observed.id),
                name: Arc::clone(&name),
                faults,
            }));
        let is_served = records.has_rows() && (!is_standby || is_kept);
        is_served.then_some(ServedService {
            name,
            records,
            addresses,
            is_standby,
            until: None,
        })
    }
}

impl ServedService {
    /// Adds the service's records for the record table and for external publishers to the pending
    /// actions.
    fn emit(
        &self,
        id: &ContainerId,
        config: &DockerConfig,
        host_ips: &[IpAddr],
        actions: &mut ContainerInventoryActions,
    ) {
        let emitter = self.emitter(id, config, host_ips);
        emitter.emit(&self.name, &self.records, self.is_standby, actions);
    }

    fn emitter<'a>(
        &'a self,
        id: &'a ContainerId,
        config: &'a DockerConfig,
        host_ips: &'a [IpAddr],
    ) -> ContainerRecordEmitter<'a> {
        let host_ips = match self.addresses.is_empty() {
            true => host_ips,
            false => &self.addresses,
        };
        ContainerRecordEmitter {
            config,
            host_ips,
            placement: Placement::Usual,
            hold: (self.until.is_some() && !config.settings.is_linger_explicit)
                .then_some(HoldReason::Stopped),
            kind: WorkloadKind::Service,
            id,
        }
    }
}

/// Returns the addresses of the service's tasks in `networks`. A task without one contributes its
/// node's address if `follows_nodes` is set.
fn service_addresses(
    service: &SwarmService,
    networks: Option<&[String]>,
    follows_nodes: bool,
) -> Vec<IpAddr> {
    let mut addresses = BTreeSet::new();
    for task in &service.tasks {
        let own = networks
            .map(|wanted| task.networks.addresses(wanted))
            .unwrap_or_default();
        addresses.extend(task.node.filter(|_| follows_nodes && own.is_empty()));
        addresses.extend(own);
    }
    addresses.into_iter().take(MAX_TARGETS).collect()
}

/// Adds a notice about a service to `actions`.
fn push_service_notice(notice: NameChangeNotice, actions: &mut ContainerInventoryActions) {
    actions
        .notices
        .push(NameChangeNotice::Service(Box::new(notice)));
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock;
    use portolan_table::TableLayerId;

    use super::*;
    use crate::engine::endpoint::EngineEndpoint;
    use crate::engine::{lenient, swarm};
    use crate::inventory::ContainerInventory;

    #[test]
    fn stopped_host_network_service_is_removed_by_the_first_list_after_linger() {
        let service = r#"[{"ID":"s","Spec":{"Labels":{"coredns.host.name":"a.lan"}}}]"#;
        let task = br#"[{"ID":"1","ServiceID":"s","NodeID":"a","Status":{"State":"running"},
            "NetworksAttachments":[{"Network":{"ID":"n","Spec":{"Name":"host"}}}]}]"#;
        let node = r#"[{"ID":"a","Status":{"Addr":"192.0.2.2"}}]"#;
        let list = |tasks: &[u8]| {
            let (services, nodes) = (
                lenient::list(service).unwrap(),
                lenient::list(node).unwrap(),
            );
            swarm::join(services, tasks, nodes).unwrap()
        };
        let endpoint = EngineEndpoint::Unix("unused".into());
        let mut config = DockerConfig::new(
            TableLayerId(1),
            "m".into(),
            endpoint,
            vec![[192, 0, 2, 1].into()],
        );
        config.settings.keeps_stopped = true;
        let (mut inventory, now) = (ContainerInventory::new(Arc::new(config)), clock::now());
        inventory.handle_services(&list(task), now);
        inventory.handle_services(&list(b"[]"), now);
        let due = inventory.services_due().unwrap();
        inventory.handle_timeout(due);
        assert_eq!(inventory.name_count(), 1);
        for _ in 0..2 {
            inventory.handle_services(&list(b"[]"), due);
            assert_eq!(inventory.name_count(), 0);
        }
    }
}
