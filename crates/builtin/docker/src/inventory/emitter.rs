//! Emits the rows and desired records of one container or service.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use portolan_table::{HoldReason, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId};

use super::actions::ContainerInventoryActions;
use super::container::FormerContainerName;
use super::placement::Placement;
use crate::config::DockerConfig;
use crate::facts::{ContainerId, WorkloadKind};
use crate::naming::records::ContainerRecords;

/// Returns the default target addresses of a container: the addresses in `own` if its names should
/// point to the container and `own` is not empty, otherwise those of the host.
pub(super) fn default_addresses<'a>(
    records: &ContainerRecords,
    own: Option<&'a [IpAddr]>,
    config: &DockerConfig,
    host_ips: &'a [IpAddr],
) -> &'a [IpAddr] {
    let own = own.filter(|own| !own.is_empty() && records.own_networks(config).is_some());
    own.unwrap_or(host_ips)
}

/// A builder of the table changes and desired records for one container or service.
pub(super) struct ContainerRecordEmitter<'a> {
    pub(super) config: &'a DockerConfig,
    /// The addresses that names point to unless they have an explicit target.
    pub(super) host_ips: &'a [IpAddr],
    pub(super) placement: Placement<'a>,
    /// The reason why the rows are held, if they are.
    pub(super) hold: Option<HoldReason>,
    pub(super) kind: WorkloadKind,
    pub(super) id: &'a ContainerId,
}

impl<'a> ContainerRecordEmitter<'a> {
    pub(super) fn for_container(
        id: &'a ContainerId,
        config: &'a DockerConfig,
        host_ips: &'a [IpAddr],
    ) -> Self {
        Self {
            config,
            host_ips,
            placement: Placement::Usual,
            hold: None,
            kind: WorkloadKind::Container,
            id,
        }
    }

    pub(super) fn with_placement(self, placement: Placement<'a>) -> Self {
        Self { placement, ..self }
    }

    pub(super) fn with_hold(self, hold: Option<HoldReason>) -> Self {
        Self { hold, ..self }
    }

    /// Adds `records` to the pending changes for the record table and for external publishers,
    /// under the container or service name `name`.
    pub(super) fn emit(
        &self,
        name: &Arc<str>,
        records: &ContainerRecords,
        is_standby: bool,
        actions: &mut ContainerInventoryActions,
    ) {
        let public = records.public(self.config);
        let host_ips = public.as_deref().unwrap_or(self.host_ips);
        if self.config.desired.is_some() {
            let build = |addresses: &[IpAddr]| {
                let mut desired = records.desired_records(addresses);
                if self.config.desires_all_names {
                    desired.extend(records.unlabelled_desired_records(addresses));
                }
                desired
            };
            let mut desired = self.place(records, host_ips, build, |record| &record.name);
            if records.is_wan(self.config) {
                let data = records.data(host_ips);
                for record in desired.iter_mut().filter(|it| it.data == data) {
                    record.mark_other_family_unknown();
                }
            }
            let source = self.source(name);
            actions.desired.push((source, desired));
        }
        // A container of `docker compose run` has the names of its service, but does not serve them.
        let mark = |rows: Vec<RecordRow>| match is_standby || records.is_one_off() {
            true => rows.into_iter().map(RecordRow::standby).collect(),
            false => rows,
        };
        let build = |addresses: &[IpAddr]| records.rows(self.config, addresses);
        let rows = mark(self.place(records, host_ips, build, served_name));
        self.push(self.config.layer, name, rows, actions);
        if let Some(derived) = &self.config.derived {
            let build = |addresses: &[IpAddr]| records.derived_rows(self.config, addresses);
            let rows = mark(self.place(records, host_ips, build, served_name));
            self.push(derived.layer, name, rows, actions);
        }
    }

    /// Adds the records that patterns derive from a previous container name to `actions`.
    pub(super) fn emit_former(
        &self,
        former: &FormerContainerName,
        actions: &mut ContainerInventoryActions,
    ) {
        if let Some(derived) = &self.config.derived {
            let public = former.records.public(self.config);
            let host_ips = public.as_deref().unwrap_or(self.host_ips);
            let build = |addresses: &[IpAddr]| former.records.derived_rows(self.config, addresses);
            let rows = self.place(&former.records, host_ips, build, served_name);
            self.push(derived.layer, &former.name, rows, actions);
        }
    }

    /// Withdraws the records that were emitted under the container or service name `name`. Those
    /// derived from patterns are withdrawn only if `with_derived` is set.
    pub(super) fn withdraw(
        &self,
        name: &Arc<str>,
        with_derived: bool,
        actions: &mut ContainerInventoryActions,
    ) {
        if self.config.desired.is_some() {
            let source = self.source(name);
            actions.desired.push((source, Vec::new()));
        }
        self.push(self.config.layer, name, Vec::new(), actions);
        if with_derived {
            self.withdraw_derived(name, actions);
        }
    }

    /// Withdraws the pattern-derived records that were emitted under the container or service name
    /// `name`.
    pub(super) fn withdraw_derived(
        &self,
        name: &Arc<str>,
        actions: &mut ContainerInventoryActions,
    ) {
        if let Some(derived) = &self.config.derived {
            self.push(derived.layer, name, Vec::new(), actions);
        }
    }

    /// Builds records for the `usual` addresses, and applies the placement to those whose `name` no
    /// reverse proxy serves.
    fn place<T>(
        &self,
        records: &ContainerRecords,
        usual: &[IpAddr],
        build: impl Fn(&[IpAddr]) -> Vec<T>,
        name: fn(&T) -> &Name,
    ) -> Vec<T> {
        let is_proxied = |record: &T| records.is_proxied(name(record));
        let addresses = match &self.placement {
            Placement::Usual => return build(usual),
            Placement::Unpublished(second) => {
                let is_kept = |record: &T| is_proxied(record) || !second.is_claimed(name(record));
                return build(usual).into_iter().filter(is_kept).collect();
            }
            Placement::At(addresses) => addresses.clone(),
            Placement::Ipv4Only => usual.iter().copied().filter(IpAddr::is_ipv4).collect(),
            Placement::Own(addresses) => addresses.to_vec(),
        };
        let is_moved = |record: &T| {
            let is_derived = || records.derived().any(|derived| derived == *name(record));
            !is_proxied(record) && (!matches!(self.placement, Placement::Own(_)) || is_derived())
        };
        let kept = build(usual).into_iter().filter(|record| !is_moved(record));
        kept.chain(build(&addresses).into_iter().filter(is_moved))
            .collect()
    }

    /// Returns the source that owns the rows emitted under `name`.
    fn source(&self, name: &Arc<str>) -> RecordSource {
        let member = Arc::clone(&self.config.member);
        self.kind
            .source(member, Arc::clone(self.id), Arc::clone(name))
    }

    fn push(
        &self,
        layer: TableLayerId,
        name: &Arc<str>,
        rows: Vec<RecordRow>,
        actions: &mut ContainerInventoryActions,
    ) {
        let source = self.source(name);
        let mut change = SourceRecordsUpdate {
            layer,
            source,
            rows,
        };
        if let Some(reason) = self.hold {
            change.hold(reason);
        }
        actions.changes.push(change);
    }
}

/// Returns the owner of a row, or the target of a PTR row.
fn served_name(row: &RecordRow) -> &Name {
    match &row.rdata {
        Rdata::Ptr(name) => name,
        _ => &row.owner,
    }
}
