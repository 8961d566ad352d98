//! Health checks that container labels request. Rows pass through here on their way to the table,
//! and those whose address fails its check are marked as down.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_health::{HealthProbe, HealthProber};
use portolan_host_network::host_addresses;
use portolan_problems::ProblemReporter;
use portolan_proto::{Name, Rdata};
use portolan_table::{
    LocalSource, RecordRow, RecordSource, RowStanding, SourceRecordsUpdate, TableLayerId,
};
use tokio::sync::watch;

use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::inventory::ContainerInventory;
use crate::naming::labels::HealthCheckLabel;
use crate::reports::problems::{
    CHECK_SKIPPED, NO_CONTAINER_ADDRESS, PLUGIN, TARGET_DOWN, {self},
};
use crate::source::failing_check::FailingContainerCheck;
use crate::source::probe_policy::{HealthProbeRefusal, permit};
use crate::words::SERVICE;

/// The health checks of the containers of one Docker engine.
pub(crate) struct ContainerHealthChecks {
    /// The prober, with a signal for changes of its results.
    prober: Option<(HealthProber, watch::Receiver<()>)>,
    /// Publishes the checks that currently fail.
    failing: watch::Sender<Vec<FailingContainerCheck>>,
    /// The containers that have a check.
    containers: BTreeMap<RecordSource, HealthCheckedContainer>,
    /// The containers whose DNS records wait for this host's public IP address to be discovered,
    /// with their container names.
    placeholders: BTreeMap<(RecordSource, TableLayerId), Arc<str>>,
    reporter: ProblemReporter,
}

/// A container that has a health check, with its DNS records and probed addresses.
#[derive(Default)]
struct HealthCheckedContainer {
    /// The container's name, escaped for logging.
    name: String,
    /// The health check that the container's labels request, if any. That of a Swarm service may
    /// change.
    label: Option<HealthCheckLabel>,
    /// The container's records in each record table layer, before any are marked as down.
    layers: Vec<SourceRecordsUpdate>,
    /// The distinct addresses in the container's records, each with its health.
    targets: Vec<HealthCheckedAddress>,
}

/// An address of a container, with its probe and health.
struct HealthCheckedAddress {
    address: IpAddr,
    /// The probe, or the reason why the address is not probed.
    probe: Result<Arc<HealthProbe>, HealthProbeRefusal>,
    /// Whether the records with this address are marked as down.
    is_down: bool,
}

/// The maximum number of addresses that are probed for one engine.
const MAX_PROBES: usize = 1_024;

impl ContainerHealthChecks {
    pub(crate) fn new(config: &DockerConfig) -> Self {
        Self {
            prober: config
                .prober
                .as_ref()
                .map(|prober| (prober.clone(), prober.changes())),
            failing: config.failing.clone(),
            containers: BTreeMap::new(),
            placeholders: BTreeMap::new(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Starts and stops health probes to match `changes`, and marks the records whose addresses are
    /// down.
    pub(crate) fn apply(
        &mut self,
        changes: &mut [SourceRecordsUpdate],
        inventory: &ContainerInventory,
    ) {
        let mut interfaces: Option<Vec<IpAddr>> = None;

        for change in changes {
            let (Some(LocalSource { id, name, .. }), Some((prober, _))) =
                (change.source.workload(), &self.prober)
            else {
                continue;
            };

            let key = (change.source.clone(), change.layer);
            let lacks_address = change.rows.first().is_some_and(RecordRow::is_placeholder);
            if lacks_address && !inventory.lacks_host_address() {
                self.placeholders.insert(key, Arc::clone(name));
            } else {
                self.placeholders.remove(&key);
            }

            let mut checked = self.containers.remove(&change.source).unwrap_or_default();
            let Some((label, probe_policy)) = inventory.requested_check(id) else {
                continue;
            };
            checked.name = escape_for_log(name);
            checked.set_label(label);

            let interfaces = interfaces.get_or_insert_with(interface_addresses);
            let max_probes = MAX_PROBES.saturating_sub(self.count_probes());
            checked.update_layer(change, max_probes, &|address| {
                permit(address, &probe_policy, interfaces)?;
                Ok(prober.probe(address, &label.check, label.timing))
            });
            checked.mark_down_rows(change);
            if !checked.targets.is_empty() {
                self.containers.insert(change.source.clone(), checked);
            }
        }
        self.publish_failing();
        self.report_placeholders();
    }

    /// Waits for new probe results, and returns the resulting changes. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Vec<SourceRecordsUpdate> {
        match &mut self.prober {
            Some((_, results)) if !self.containers.is_empty() => drop(results.changed().await),
            _ => std::future::pending().await,
        }
        let mut changes = Vec::new();
        for checked in self.containers.values_mut() {
            if checked.refresh_health() {
                for mut change in checked.layers.iter().cloned() {
                    checked.mark_down_rows(&mut change);
                    changes.push(change);
                }
            }
        }
        if !changes.is_empty() {
            self.publish_failing();
        }
        changes
    }

    fn count_probes(&self) -> usize {
        self.containers
            .values()
            .flat_map(|checked| &checked.targets)
            .filter(|target| target.probe.is_ok())
            .count()
    }

    /// Publishes the failing checks, and raises or clears their problems.
    fn publish_failing(&self) {
        let mut failing = Vec::new();
        for (source, checked) in &self.containers {
            for target in checked.targets.iter().filter(|target| target.is_down) {
                if let Ok(probe) = &target.probe {
                    failing.push(FailingContainerCheck {
                        source: source.clone(),
                        name: checked.name.clone(),
                        address: target.address,
                        probe: Arc::downgrade(probe),
                    });
                }
            }
        }
        self.failing.send_replace(failing);

        let mut subjects = BTreeSet::new();
        for (source, checked) in &self.containers {
            checked.report(source, &self.reporter, &mut subjects);
        }
        for kind in [TARGET_DOWN, CHECK_SKIPPED] {
            self.reporter
                .retain(kind, |subject| subjects.contains(subject));
        }
    }

    fn report_placeholders(&self) {
        let example = self.placeholders.values().next();
        let problem = example.map(|name| problems::public_address_pending(name));
        self.reporter
            .replace_with(NO_CONTAINER_ADDRESS, problem, |problem| {
                tracing::warn!(
                    plugin = PLUGIN,
                    container = example.map(|name| escape_for_log(name)),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "names have no address until wan-address has found the public one"
                );
            });
    }
}

impl HealthCheckedContainer {
    /// Stores the requested check, and drops the probes of the last one if it differs.
    fn set_label(&mut self, label: &HealthCheckLabel) {
        if self.label.as_ref() != Some(label) {
            self.targets.clear();
        }
        self.label = Some(label.clone());
    }

    /// Replaces the container's records in one record table layer and updates the addresses to
    /// check, probing at most `max_probes` of them.
    fn update_layer(
        &mut self,
        change: &SourceRecordsUpdate,
        max_probes: usize,
        probe: &dyn Fn(IpAddr) -> Result<Arc<HealthProbe>, HealthProbeRefusal>,
    ) {
        self.layers.retain(|update| update.layer != change.layer);
        self.layers.push(change.clone());

        let addresses = || {
            self.layers
                .iter()
                .flat_map(|update| &update.rows)
                .filter_map(address_of)
        };
        self.targets
            .retain(|target| addresses().any(|address| address == target.address));
        for address in addresses() {
            if self.targets.iter().all(|target| target.address != address) {
                let probe = if self.targets.len() < max_probes {
                    probe(address)
                } else {
                    Err(HealthProbeRefusal::TooMany)
                };
                let is_down = probe
                    .as_ref()
                    .is_ok_and(|probe| probe.health().is_up == Some(false));
                self.targets.push(HealthCheckedAddress {
                    address,
                    probe,
                    is_down,
                });
            }
        }
    }

    /// Raises a problem for each address that is down and one for those that are not probed, and
    /// adds the identifying subject of each problem to `subjects`.
    fn report(
        &self,
        source: &RecordSource,
        reporter: &ProblemReporter,
        subjects: &mut BTreeSet<String>,
    ) {
        if self
            .targets
            .iter()
            .all(|target| target.probe.is_ok() && !target.is_down)
        {
            return;
        }
        let container = &self.name;
        let owner = match source.of_kind(&SERVICE) {
            Some(_) => format!("service {container}"),
            None => format!("container {container}"),
        };
        let mut is_skip_reported = false;
        for HealthCheckedAddress {
            address,
            probe,
            is_down,
        } in &self.targets
        {
            let problem = match probe {
                Ok(probe) if *is_down => problems::target_down(&owner, *address, probe),
                Err(refusal) if !std::mem::replace(&mut is_skip_reported, true) => {
                    problems::check_skipped(&owner, *address, *refusal)
                }
                _ => continue,
            };
            subjects.insert(problem.subject.clone());
            reporter.raise_with(
                problems::scope_to_name(problem, self.first_name()),
                |problem| {
                    let hint = &problem.remedy;
                    let problem = problem.kind.code;
                    match probe {
                        Ok(probe) => tracing::warn!(
                            plugin = PLUGIN, container, %address, check = %probe.check(),
                            cause = probe.cause(), problem, hint, "target is down"
                        ),
                        Err(why) => tracing::warn!(
                            plugin = PLUGIN, container, %address, problem, hint,
                            "address is not checked: {why}"
                        ),
                    }
                },
            );
        }
    }

    fn first_name(&self) -> Option<&Name> {
        self.layers
            .iter()
            .flat_map(|layer| &layer.rows)
            .find(|row| address_of(row).is_some())
            .map(|row| &row.owner)
    }

    /// Reads the probe results, and returns whether any address has gone down or recovered.
    fn refresh_health(&mut self) -> bool {
        let container = &self.name;
        let mut has_changed = false;
        for HealthCheckedAddress {
            address,
            probe,
            is_down,
        } in &mut self.targets
        {
            let was_up = !*is_down;
            let is_up = probe.as_ref().ok().and_then(|probe| probe.health().is_up);
            if is_up.is_none_or(|is_up| is_up == was_up) {
                continue;
            }
            *is_down = !*is_down;
            has_changed = true;
            if !*is_down {
                tracing::info!(plugin = "docker-cluster", container, %address, "target is up");
            }
        }
        has_changed
    }

    /// Marks the records in `change` whose addresses fail their health check as down.
    fn mark_down_rows(&self, change: &mut SourceRecordsUpdate) {
        for row in &mut change.rows {
            if self
                .targets
                .iter()
                .any(|target| target.is_down && Some(target.address) == address_of(row))
            {
                *row = row.clone().down();
            }
        }
    }
}

fn interface_addresses() -> Vec<IpAddr> {
    host_addresses()
        .iter()
        .map(|interface| interface.address)
        .collect()
}

/// Returns the address of an A or AAAA record, or `None` for other types and for a standby
/// (fallback) record. A record that is only held is still checked.
fn address_of(row: &RecordRow) -> Option<IpAddr> {
    match row.rdata {
        _ if row.state.standing != RowStanding::Active => None,
        Rdata::A(v4) => Some(v4.into()),
        Rdata::Aaaa(v6) => Some(v6.into()),
        Rdata::Cname(_) | Rdata::Ptr(_) => None,
    }
}
