//! What the table is told of one container or service.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_table::LayerId;
use portolan_table::RecordRow;
use portolan_table::RecordSource;
use portolan_table::SourceChange;

use super::actions::InventoryActions;
use super::container::FormerName;
use crate::config::DockerConfig;
use crate::model::ContainerId;
use crate::model::WorkloadKind;
use crate::records::ContainerRecords;

/// The addresses that the names of a container point to, if it says nothing else: its
/// `own`, if they are wanted and there are any, or those of the host.
pub(super) fn default_addresses<'a>(
    records: &ContainerRecords,
    own: Option<&'a [IpAddr]>,
    config: &DockerConfig,
    host_ips: &'a [IpAddr],
) -> &'a [IpAddr] {
    let own = own.filter(|own| !own.is_empty() && records.own_networks(config).is_some());
    own.unwrap_or(host_ips)
}

/// Tells the table of one container or service.
pub(super) struct RowEmitter<'a> {
    /// What is wanted.
    pub(super) config: &'a DockerConfig,
    /// The addresses that its names point to, unless it has others.
    pub(super) host_ips: &'a [IpAddr],
    /// Which of the two it is.
    pub(super) kind: WorkloadKind,
    /// Its id.
    pub(super) id: &'a ContainerId,
}

// === impl Teller ===

impl<'a> RowEmitter<'a> {
    /// Tells of a container.
    pub(super) fn for_container(
        id: &'a ContainerId,
        config: &'a DockerConfig,
        host_ips: &'a [IpAddr],
    ) -> Self {
        Self {
            config,
            host_ips,
            kind: WorkloadKind::Container,
            id,
        }
    }

    /// Tells what a container asks for under a name; on standby if it is about to
    /// start again.
    pub(super) fn emit(
        &self,
        name: &Arc<str>,
        records: &ContainerRecords,
        is_standby: bool,
        actions: &mut InventoryActions,
    ) {
        let public = records.public(self.config);
        let host_ips = public.as_deref().unwrap_or(self.host_ips);
        if self.config.desired.is_some() {
            let mut desired = records.desired_records(host_ips);
            if self.config.desires_all_names {
                desired.extend(records.unlabelled_desired_records(host_ips));
            }
            if records.is_wan(self.config) {
                let data = records.data(host_ips);
                for record in desired.iter_mut().filter(|it| it.data == data) {
                    record.mark_other_family_unknown();
                }
            }
            let source = self.source(name);
            actions.desired.push((source, desired));
        }
        let mark = |rows: Vec<RecordRow>| match is_standby {
            true => rows.into_iter().map(RecordRow::standby).collect(),
            false => rows,
        };
        let rows = mark(records.rows(self.config, host_ips));
        self.push(self.config.layer, name, rows, actions);
        if let Some(derived) = &self.config.derived {
            let rows = mark(records.derived_rows(self.config, host_ips));
            self.push(derived.layer, name, rows, actions);
        }
    }

    /// Tells what patterns made of a name that the container had before.
    pub(super) fn emit_former(&self, former: &FormerName, actions: &mut InventoryActions) {
        if let Some(derived) = &self.config.derived {
            let public = former.records.public(self.config);
            let host_ips = public.as_deref().unwrap_or(self.host_ips);
            let rows = former.records.derived_rows(self.config, host_ips);
            self.push(derived.layer, &former.name, rows, actions);
        }
    }

    /// Withdraws what was told under a name, with what patterns made or without.
    pub(super) fn withdraw(
        &self,
        name: &Arc<str>,
        with_derived: bool,
        actions: &mut InventoryActions,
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

    /// Withdraws what patterns made.
    pub(super) fn withdraw_derived(&self, name: &Arc<str>, actions: &mut InventoryActions) {
        if let Some(derived) = &self.config.derived {
            self.push(derived.layer, name, Vec::new(), actions);
        }
    }

    /// The owner of the rows, by the name that it goes by.
    fn source(&self, name: &Arc<str>) -> RecordSource {
        let member = Arc::clone(&self.config.member);
        self.kind
            .source(member, Arc::clone(self.id), Arc::clone(name))
    }

    /// Adds a change.
    fn push(
        &self,
        layer: LayerId,
        name: &Arc<str>,
        rows: Vec<RecordRow>,
        actions: &mut InventoryActions,
    ) {
        let source = self.source(name);
        actions.changes.push(SourceChange {
            layer,
            source,
            rows,
        });
    }
}
