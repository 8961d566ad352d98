//! Converts record sources into the owner descriptions shown to users.

use std::sync::Arc;

use portolan_table::change_history::ChangeLogEntry;
use portolan_table::{LocalSource, RecordSource, SourceDetails, SourceKind, SourceOrigin};

use crate::items::{NameChangeItem, NameChangeKind, RecordProvenance, kinds};
use crate::text::format_timestamp;

/// Converts the source of a table record to a description of its owner. `host` is the name of this host.
pub fn owner(source: &RecordSource, host: &str) -> RecordProvenance {
    let (kind, details) = describe(source);
    RecordProvenance::new(kind, details, host)
}

/// Returns the kind and the details of a source of this member or of another.
pub(crate) fn describe(source: &RecordSource) -> (&'static SourceKind, SourceDetails) {
    match source {
        RecordSource::Local(source) => (source.kind, (source.kind.details)(source)),
        RecordSource::Remote { caption, .. } => {
            remote_details(&caption.0, source.remote_host().unwrap_or_default())
        }
    }
}

/// Reads the kind and the details of a source from the title that its member has sent.
fn remote_details(origin: &SourceOrigin, member: &str) -> (&'static SourceKind, SourceDetails) {
    let title = origin
        .as_str()
        .strip_suffix(&format!(" on {member}"))
        .unwrap_or(origin.as_str());
    let (kind, name) = kinds::of_listed_sources()
        .filter_map(|kind| Some((kind, title.strip_prefix(kind.label)?.strip_prefix(' ')?)))
        .max_by_key(|(kind, _)| kind.label.len())
        .unwrap_or((&SourceKind::CONFIG, ""));
    let (name, id) = origin
        .workload()
        .map_or((name, ""), |workload| (&*workload.name, &*workload.id));
    let source = LocalSource {
        kind,
        group: Arc::default(),
        id: id.into(),
        name: name.into(),
    };
    let details = SourceDetails {
        host: Some(member.to_owned()),
        ..(kind.details)(&source)
    };
    (kind, details)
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
    use portolan_docker::WorkloadKind;
    use portolan_table::RemoteSourceDescription;

    use super::*;

    #[test]
    fn owner_descriptions_include_the_location() {
        let container = |member: &str| {
            WorkloadKind::Container.source(member.into(), "3f2a9c1b7e44aaaa".into(), "web".into())
        };
        let file = |word, path: &str| RecordSource::file(kinds::find(word), path.into());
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
            (
                remote("Traefik file /x/nas.yml on attic"),
                "nas.yml on attic",
            ),
            (remote("configuration"), "the configuration of attic"),
            (file("hosts", "/etc/hosts"), "/etc/hosts"),
            (file("traefik", "/etc/traefik/nas.yml"), "nas.yml"),
            (RecordSource::config(), "the configuration"),
        ] {
            assert_eq!(owner(&source, "nas").phrase(), expected);
        }
    }
}
