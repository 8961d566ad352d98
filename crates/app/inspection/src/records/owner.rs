//! Converts record sources into the owner descriptions shown to users.

use portolan_table::change_history::ChangeLogEntry;
use portolan_table::{RecordSource, SourceDetails, SourceKind, SourceOrigin};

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
        RecordSource::Local(source) => (source.kind, source.details()),
        RecordSource::Remote { origin, .. } => {
            let (kind, mut details) = describe_origin(&origin.0);
            details.host = source.remote_host().map(str::to_owned);
            (kind, details)
        }
    }
}

/// Describes a source of another member. Only its title is known if that member has release 0.3.0, or a kind
/// of source that this release lacks.
fn describe_origin(origin: &SourceOrigin) -> (&'static SourceKind, SourceDetails) {
    if let Some(item) = &origin.item
        && let Some(kind) = kinds::known(&item.kind)
    {
        return (kind, item.as_source(kind).details());
    }
    let details = SourceDetails {
        name: Some(origin.title.to_string()),
        ..SourceDetails::default()
    };
    (&kinds::OTHER, details)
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
    use portolan_table::Annotation;

    use super::*;

    #[test]
    fn owner_descriptions_include_the_location() {
        let container = |member: &str| {
            WorkloadKind::Container.source(member.into(), "3f2a9c1b7e44aaaa".into(), "web".into())
        };
        let file = |word, path: &str| RecordSource::file(kinds::find(word), path.into());
        let on_attic = |origin: SourceOrigin| RecordSource::Remote {
            member: "attic#00c0ffee00c0ffee".into(),
            key: 1,
            origin: Annotation(origin.on_host("attic")),
        };
        let remote = |source| on_attic(SourceOrigin::of(&source));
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
                remote(container("tcp://192.0.2.9:2375")),
                "container web on attic",
            ),
            (
                on_attic(SourceOrigin::titled("container app (3f2a9c1b7e44)")),
                "container app (3f2a9c1b7e44) on attic",
            ),
            (remote(file("traefik", "/x/nas.yml")), "nas.yml on attic"),
            (remote(RecordSource::config()), "the configuration of attic"),
            (file("hosts", "/etc/hosts"), "/etc/hosts"),
            (file("traefik", "/etc/traefik/nas.yml"), "nas.yml"),
            (RecordSource::config(), "the configuration"),
        ] {
            assert_eq!(owner(&source, "nas").phrase(), expected);
        }
    }
}
