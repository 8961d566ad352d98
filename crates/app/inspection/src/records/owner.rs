//! Converts record sources into the owner descriptions shown to users.

use portolan_table::RecordSource;
use portolan_table::change_history::ChangeLogEntry;

use crate::items::{NameChangeItem, NameChangeKind, RecordOwnerKind, RecordProvenance};
use crate::text::format_timestamp;

/// Converts the source of a table record to a description of its owner. `host` is the name of this host.
pub fn owner(source: &RecordSource, host: &str) -> RecordProvenance {
    let here = RecordProvenance {
        host: host.to_owned(),
        here: true,
        ..RecordProvenance::default()
    };
    match source {
        RecordSource::HostsFile(path) => RecordProvenance {
            kind: RecordOwnerKind::Hosts,
            file: Some(path.to_string()),
            ..here
        },
        RecordSource::Custom => RecordProvenance {
            kind: RecordOwnerKind::Custom,
            ..here
        },
        RecordSource::Dynamic(author) => RecordProvenance {
            kind: RecordOwnerKind::Dynamic,
            author: Some(author.to_string()),
            ..here
        },
        RecordSource::Pool(name) => RecordProvenance {
            kind: RecordOwnerKind::Pool,
            name: Some(name.to_string()),
            ..here
        },
        RecordSource::Kubernetes { cluster, object } => RecordProvenance {
            kind: RecordOwnerKind::Kubernetes,
            name: Some(object.to_string()),
            host: cluster.to_string(),
            ..RecordProvenance::default()
        },
        RecordSource::TraefikFile(path) => RecordProvenance {
            kind: RecordOwnerKind::Traefik,
            file: Some(path.to_string()),
            ..here
        },
        RecordSource::Container { member, id, name }
        | RecordSource::Service { member, id, name } => {
            // A remote engine is identified by its address.
            let elsewhere = member
                .split_once("://")
                .filter(|(kind, _)| *kind != "unix")
                .map(|(_, address)| address.to_owned());
            let is_service = matches!(source, RecordSource::Service { .. });
            RecordProvenance {
                kind: if is_service {
                    RecordOwnerKind::Service
                } else {
                    RecordOwnerKind::Container
                },
                name: Some(name.to_string()),
                id: Some(id.get(..12).unwrap_or(id).to_owned()),
                here: elsewhere.is_none(),
                host: elsewhere.unwrap_or(here.host),
                ..RecordProvenance::default()
            }
        }
        RecordSource::Remote { caption, .. } => {
            let workload = caption.0.workload();
            let kind = match workload {
                Some(workload) if workload.is_service => RecordOwnerKind::Service,
                Some(_) => RecordOwnerKind::Container,
                None => RecordOwnerKind::Config,
            };
            RecordProvenance {
                kind,
                name: workload.map(|workload| workload.name.to_string()),
                id: workload.map(|workload| workload.id.to_string()),
                host: source.remote_host().unwrap_or_default().to_owned(),
                ..RecordProvenance::default()
            }
        }
        // The remaining sources have no user-visible name.
        _ => RecordProvenance {
            kind: RecordOwnerKind::Config,
            ..here
        },
    }
}

/// Converts a change log entry to a list item. `host` is the name of this host.
pub fn change_item(entry: &ChangeLogEntry, host: &str) -> NameChangeItem {
    NameChangeItem {
        id: entry.id,
        time: format_timestamp(entry.time),
        change: if entry.change.is_added {
            NameChangeKind::Came
        } else {
            NameChangeKind::Went
        },
        name: entry.change.name.to_string(),
        owner: owner(&entry.change.source, host),
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::RemoteSourceDescription;

    use super::*;

    #[test]
    fn owner_descriptions_include_the_location() {
        let container = |member: &str| RecordSource::Container {
            member: member.into(),
            id: "3f2a9c1b7e44aaaa".into(),
            name: "web".into(),
        };
        let remote = |caption: &str| RecordSource::Remote {
            member: "attic#00c0ffee00c0ffee".into(),
            key: 1,
            caption: RemoteSourceDescription(caption.into()),
        };
        for (source, expected) in [
            (
                container("unix:///var/run/docker.sock"),
                "container web on this host",
            ),
            (
                container("tcp://192.0.2.9:2375"),
                "container web on 192.0.2.9:2375",
            ),
            (
                remote("container app (3f2a9c1b7e44) on attic"),
                "container app on attic",
            ),
            (remote("configuration"), "the configuration of attic"),
            (RecordSource::HostsFile("/etc/hosts".into()), "/etc/hosts"),
            (
                RecordSource::TraefikFile("/etc/traefik/nas.yml".into()),
                "nas.yml",
            ),
            (RecordSource::Inline, "the configuration"),
        ] {
            assert_eq!(owner(&source, "nas").phrase(), expected);
        }
    }
}
