//! Builds the rows of a container or service, for the table and for the publishers.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::{Name, Rdata};
use portolan_table::{
    DesiredRecord, ItemFacts, ItemState, LocalSource, RecordPriority, RecordRow, RecordSource,
    SourceRecordsUpdate,
};

use super::location::{HostState, Location, Placement};
use super::{Verdict, VerdictContext};
use crate::config::DockerConfig;
use crate::naming::names::PackedNames;
use crate::naming::records::ContainerRecords;

/// The rows of a container, without the marks for standby and holds.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkloadRows {
    pub(crate) explicit: Vec<RecordRow>,
    pub(crate) derived: Vec<RecordRow>,
    /// The records for external DNS servers.
    pub(crate) desired: Vec<DesiredRecord>,
}

/// The addresses that the names of one container point to.
struct Targets<'a> {
    records: &'a ContainerRecords,
    host: &'a HostState,
    /// The addresses of the names that the placement does not move.
    default_addresses: &'a [IpAddr],
    placement: Placement,
    /// The addresses of the sites that do not have the default ones, each with their names.
    moved_sites: &'a [(Vec<IpAddr>, PackedNames)],
}

impl WorkloadRows {
    /// Builds the rows of the container's current and former names, and its records for publishers.
    pub(super) fn new(
        records: &ContainerRecords,
        former_names: &[(Name, Instant)],
        moved_sites: &[(Vec<IpAddr>, PackedNames)],
        location: &Location,
        context: &VerdictContext<'_>,
    ) -> Self {
        let config = context.config;
        let host = context.host;
        let public_addresses = records.public(config);
        let default_addresses: &[IpAddr] = match &public_addresses {
            Some(public_addresses) => public_addresses,
            None if location.own().is_empty() => &host.addresses,
            None => location.own(),
        };

        // The table keeps the former names for a while, but publishers get only the current ones.
        let table_records = records.with_derived(former_names.iter().map(|(name, _)| name.clone()));
        let targets = Targets {
            records: &table_records,
            host,
            default_addresses,
            placement: host.placement(location),
            moved_sites,
        };
        let mut rows = Self {
            explicit: targets.build_records(
                |addresses| table_records.rows(config, addresses),
                served_name,
            ),
            derived: targets.build_records(
                |addresses| table_records.derived_rows(config, addresses),
                served_name,
            ),
            desired: targets.build_desired_records(records, config),
        };

        // The host's addresses then resolve back to its own name, and not to a container.
        if config.is_host_named && config.targets_host_ips() {
            rows.remove_reverse_names_of(&host.addresses);
        }
        rows.explicit.shrink_to_fit();
        rows.derived.shrink_to_fit();
        rows
    }

    fn remove_reverse_names_of(&mut self, addresses: &[IpAddr]) {
        let names: Vec<_> = addresses.iter().copied().map(Name::reverse).collect();
        self.explicit.retain(|row| !names.contains(&row.owner));
        self.derived.retain(|row| !names.contains(&row.owner));
    }
}

impl Verdict {
    /// Returns the owner of the container's records, without its state.
    pub(crate) fn source(&self, config: &DockerConfig) -> RecordSource {
        RecordSource::Local(self.local_source(config))
    }

    fn local_source(&self, config: &DockerConfig) -> LocalSource {
        self.kind.local_source(
            Arc::clone(&config.member),
            Arc::clone(&self.id),
            Arc::clone(&self.name),
        )
    }

    /// Returns the state with which its rows are sent.
    pub(crate) fn item_state(&self) -> ItemState {
        self.served
            .as_ref()
            .map_or_default(|served| served.item_state)
    }

    /// Returns the records for publishers. They leave a name alone that has no address.
    pub(crate) fn desired(&self, config: &DockerConfig) -> Vec<DesiredRecord> {
        let mut desired = Vec::new();
        if let Some(served) = &self.served {
            let ranked = |record| DesiredRecord {
                priority: served.priority,
                ..record
            };
            desired.extend(served.rows.desired.iter().cloned().map(ranked));
        }

        // What an earlier run has published must not be deleted before the container has its rows.
        let is_expected = self.is_awaited || self.awaits_image_since_start;
        if is_expected
            && config.desired.is_some()
            && let Some(records) = self.origin.claimed().or(self.records.as_ref())
        {
            let placeholder = |record| DesiredRecord {
                data: Vec::new(),
                priority: RecordPriority::Placeholder,
                ..record
            };
            let expected = records.desired_records(config, &[]);
            desired.extend(expected.into_iter().map(placeholder));
        }
        desired
    }

    /// Returns whether this container may turn out to publish a name that `held` publishes.
    pub(crate) fn claims_published_name_of(&self, held: &Self, config: &DockerConfig) -> bool {
        let (Some(claimed), Some(served)) = (self.origin.claimed(), &held.served) else {
            return false;
        };
        let is_published = |claim: &DesiredRecord| {
            served
                .rows
                .desired
                .iter()
                .any(|record| record.name == claim.name)
        };
        claimed
            .desired_records(config, &[])
            .iter()
            .any(is_published)
    }

    /// Returns the rows as the table gets them, for each layer in which the container has any.
    pub(crate) fn updates(&self, config: &DockerConfig) -> Vec<SourceRecordsUpdate> {
        let Some(served) = &self.served else {
            return Vec::new();
        };
        let is_standby = self.yields(served);
        let mark = |row: &RecordRow| {
            let row = if is_standby {
                row.clone().standby()
            } else {
                row.clone()
            };
            match served.mark {
                Some(reason) => row.held(reason),
                None => row,
            }
        };
        let derived_layer = config.derived.as_ref().map(|derived| derived.layer);
        let layers = [
            (Some(config.layer), &served.rows.explicit),
            (derived_layer, &served.rows.derived),
        ];

        let mut updates = Vec::new();
        for (layer, rows) in layers {
            if let Some(layer) = layer
                && !rows.is_empty()
            {
                let source = self.local_source(config).with_facts(ItemFacts {
                    state: served.item_state,
                    ..ItemFacts::default()
                });
                updates.push(SourceRecordsUpdate {
                    layer,
                    source: RecordSource::Local(source),
                    rows: rows.iter().map(mark).collect(),
                });
            }
        }
        updates
    }
}

impl Targets<'_> {
    /// Builds the records for publishers, if there are any publishers.
    fn build_desired_records(
        &self,
        records: &ContainerRecords,
        config: &DockerConfig,
    ) -> Vec<DesiredRecord> {
        if config.desired.is_none() {
            return Vec::new();
        }
        let mut desired = self.build_records(
            |addresses| records.desired_records(config, addresses),
            |record| &record.name,
        );

        // `wan` stands for both address families, of which only one may be known so far.
        if records.is_wan(config) {
            let wan_data = records.data(self.default_addresses);
            for record in desired.iter_mut().filter(|record| record.data == wan_data) {
                record.mark_other_family_unknown();
            }
        }
        desired
    }

    /// Builds the records of all names, each for its addresses.
    fn build_records<T>(
        &self,
        build_for: impl Fn(&[IpAddr]) -> Vec<T>,
        name_of: fn(&T) -> &Name,
    ) -> Vec<T> {
        let mut records = self.build_placed_records(&build_for, name_of);
        for (addresses, names) in self.moved_sites {
            let names: HashSet<_> = names.iter().collect();
            let is_moved = |record: &T| names.contains(name_of(record));
            records.retain(|record| !is_moved(record));
            records.extend(build_for(addresses).into_iter().filter(is_moved));
        }
        records
    }

    /// Builds records for the default addresses, and applies the placement to those whose name no
    /// reverse proxy serves.
    fn build_placed_records<T>(
        &self,
        build_for: impl Fn(&[IpAddr]) -> Vec<T>,
        name_of: fn(&T) -> &Name,
    ) -> Vec<T> {
        let mut records = build_for(self.default_addresses);
        let other_addresses = match &self.placement {
            Placement::Usual => return records,
            Placement::Unpublished => {
                // A container without ports does not join a name that points to a second address.
                records.retain(|record| {
                    let name = name_of(record);
                    !self.points_to_second_address(name) || self.records.is_proxied(name)
                });
                return records;
            }
            Placement::At(addresses) | Placement::Own(addresses) => addresses.clone(),
            Placement::Ipv4Only => self
                .default_addresses
                .iter()
                .copied()
                .filter(IpAddr::is_ipv4)
                .collect(),
        };

        // The names that the placement moves get records for the other addresses instead.
        let is_moved = |record: &T| self.is_moved(name_of(record));
        records.retain(|record| !is_moved(record));
        records.extend(build_for(&other_addresses).into_iter().filter(is_moved));
        records
    }

    /// Returns whether any container has `name` at a second address of the host.
    fn points_to_second_address(&self, name: &Name) -> bool {
        self.host.claims.values().any(|names| names.contains(name))
    }

    /// Returns whether the placement takes `name` away from the default addresses.
    fn is_moved(&self, name: &Name) -> bool {
        if self.records.is_proxied(name) {
            return false;
        }
        match self.placement {
            Placement::Own(_) => self.records.derived().any(|derived| derived == *name),
            _ => true,
        }
    }
}

/// Returns the owner of a row, or the target of a PTR row.
fn served_name(row: &RecordRow) -> &Name {
    match &row.rdata {
        Rdata::Ptr(name) => name,
        _ => &row.owner,
    }
}
