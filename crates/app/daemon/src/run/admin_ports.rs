//! Opens the HTTP ports that are not available at once, and leaves containers the ports that they
//! publish.

use std::time::Duration;

use portolan_admin::{AdminBindError, AdminEndpoint, AdminServer, EndpointKind, PreparedEndpoints};
use portolan_config::{ValidatedConfig, VersionEndpoint};
use portolan_runtime::clock::now;
use portolan_state::StateDirectory;
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

use super::container_ports::ReservedPorts;
use super::{Supervisor, problems};
use crate::location::ListenerConfigLocations;

/// The HTTP endpoints of a configuration.
#[derive(Default)]
pub(super) struct AdminPlan {
    /// The endpoints on the ports that the operator has asked for.
    requested: Vec<AdminEndpoint>,
    /// The `/version` endpoint, if it needs a port that the operator has not asked for.
    default_version: Option<AdminEndpoint>,
    pub(super) locations: ListenerConfigLocations,
}

/// The ports that the containers on this host publish.
pub(super) struct ContainerPorts {
    reserved: ReservedPorts,
    updates: watch::Receiver<ReservedPorts>,
    /// Stops the task that sends the updates.
    task: Option<DropGuard>,
}

/// The interval at which an admin port that is in use is retried.
pub(super) const ADMIN_RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl AdminPlan {
    pub(super) fn has_console(&self) -> bool {
        self.requested
            .iter()
            .any(|endpoint| endpoint.serves == EndpointKind::Console)
    }

    pub(super) fn new(
        mut endpoints: Vec<AdminEndpoint>,
        locations: ListenerConfigLocations,
        config: &ValidatedConfig,
    ) -> Self {
        // This finds a version endpoint whose port nothing in the configuration asks for.
        let has_own_port_by_default = |endpoint: &AdminEndpoint| {
            let mut on_same_address = endpoints.iter().filter(|other| other.addr == endpoint.addr);
            config.version == VersionEndpoint::Default
                && on_same_address.all(|other| other.serves == EndpointKind::Version)
        };
        let index = endpoints.iter().position(has_own_port_by_default);
        Self {
            default_version: index.map(|index| endpoints.remove(index)),
            requested: endpoints,
            locations,
        }
    }
}

impl ContainerPorts {
    /// Reads the stored ports, and keeps `admin` from opening them.
    pub(super) fn restore(directory: &StateDirectory, admin: &mut AdminServer) -> Self {
        let reserved = ReservedPorts::read(directory, now());
        admin.set_reserved(reserved.in_use(now()));
        Self {
            updates: watch::channel(ReservedPorts::default()).1,
            reserved,
            task: None,
        }
    }

    /// Returns the endpoints of `plan` that may be opened.
    pub(super) fn allowed(&self, plan: &AdminPlan) -> Vec<AdminEndpoint> {
        let is_free = |version: &&AdminEndpoint| {
            self.reserved.is_known && self.reserved.publisher(version).is_none()
        };
        let version = plan.default_version.as_ref().filter(is_free);
        plan.requested.iter().chain(version).cloned().collect()
    }

    /// Waits for an update of the ports. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if self.updates.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Supervisor {
    /// Starts to follow the containers that publish a port of the active configuration.
    pub(super) fn follow_container_ports(&mut self) {
        let active = self.services.active_config.load();
        let engines = active
            .engines()
            .map(|engine| engine.watcher.clone())
            .filter(|engine| engine.config.shares_ports())
            .collect();
        let plan = &self.admin_plan;
        let endpoints = plan
            .requested
            .iter()
            .chain(&plan.default_version)
            .cloned()
            .collect();
        let (sender, updates) = watch::channel(ReservedPorts::default());
        let tasks = self.services.tasks.child();
        let earlier = self.container_ports.reserved.clone();
        let directory = self.services.state_directory.clone();
        tasks.spawn(earlier.follow(engines, endpoints, directory, sender));
        self.container_ports.updates = updates;
        self.container_ports.task = Some(tasks.cancel_on_drop());
    }

    /// Takes the latest ports of containers, and opens or closes the default port of `/version`.
    pub(super) fn apply_container_ports(&mut self) {
        let ports = &mut self.container_ports;
        let endpoints_before = ports
            .reserved
            .is_known
            .then(|| ports.allowed(&self.admin_plan));
        ports.reserved.clone_from(&ports.updates.borrow());
        self.admin.set_reserved(ports.reserved.in_use(now()));
        let endpoints = ports.allowed(&self.admin_plan);
        if endpoints_before.as_ref() == Some(&endpoints) {
            return;
        }
        match self.admin.prepare(&endpoints) {
            Ok(mut prepared) => {
                self.report_admin_ports(&mut prepared);
                self.admin.commit(prepared);
                self.listener_log.update(&self.services.server, &self.admin);
            }
            Err(error) => tracing::debug!(%error, "cannot open or close the version endpoint"),
        }
    }

    /// Opens the waiting endpoints whose ports are free, and known to belong to no container.
    pub(super) fn retry_admin_ports(&mut self) {
        if !self.container_ports.reserved.is_known {
            return;
        }
        for address in self.admin.retry() {
            self.problems
                .clear(problems::ADMIN_PORT_UNAVAILABLE, &address);
        }
        self.listener_log.update(&self.services.server, &self.admin);
    }

    /// Raises a problem for each admin endpoint that a new configuration cannot open, and clears
    /// those of all other addresses.
    pub(super) fn report_admin_ports(&self, admin: &mut PreparedEndpoints) {
        let mut unavailable = Vec::new();
        for error in admin.waiting_errors() {
            let address = error.addr().unwrap_or_default().to_owned();
            self.report_waiting_endpoint(&address, error);
            unavailable.push(address);
        }
        for (address, cause) in admin.skipped() {
            self.report_skipped_version_endpoint(&address, &cause);
            unavailable.push(address);
        }
        if let Some(version) = &self.admin_plan.default_version
            && let Some(container) = self.container_ports.reserved.publisher(version)
        {
            self.problems
                .raise(problems::version_port_published(&version.addr, container));
            unavailable.push(version.addr.clone());
        }

        for kind in [
            problems::ADMIN_PORT_UNAVAILABLE,
            problems::VERSION_PORT_TAKEN,
        ] {
            self.problems.retain(kind, |subject| {
                unavailable.iter().any(|address| address == subject)
            });
        }
    }

    /// Reports an endpoint that will be retried, and names the container that has its port, if any.
    fn report_waiting_endpoint(&self, address: &str, error: AdminBindError) {
        let plan = &self.admin_plan;
        let container = plan
            .requested
            .iter()
            .filter(|endpoint| endpoint.addr == address)
            .find_map(|endpoint| self.container_ports.reserved.recent_user(endpoint, now()));
        let error = match container {
            Some(container) => plan.locations.reserved_error(address, &container),
            None => plan.locations.admin_error(error),
        };

        let problem = problems::admin_port_unavailable(address, &error);
        self.problems.raise_with(problem, |problem| {
            let error = error.to_string().replace('\n', "; ");
            tracing::error!(
                problem = problem.kind.code,
                "{error}; trying again every {ADMIN_RETRY_INTERVAL:?}"
            );
        });
    }

    /// Reports a version endpoint that cannot listen. That is an error only if its port was chosen.
    fn report_skipped_version_endpoint(&self, addr: &str, cause: &str) {
        self.problems
            .raise_with(problems::no_version_endpoint(addr, cause), |problem| {
                let is_default = problem.kind == problems::VERSION_PORT_TAKEN;
                let hint = &problem.remedy;
                let problem = problem.kind.code;
                let message = "version endpoint cannot listen";
                if is_default {
                    tracing::info!(addr, cause, problem, hint, "{message}");
                } else {
                    tracing::error!(addr, cause, problem, hint, "{message}");
                }
            });
    }
}
