//! Converts record sources into the owner descriptions shown to users.

use portolan_table::change_history::ChangeLogEntry;
use portolan_table::{ItemLink, RecordSource, SourceDetails, SourceKind, SourceOrigin};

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

/// Describes a source of another member. Its title stands in for the words of its kind if that member runs
/// release 0.3.0, or if this release does not know the kind.
fn describe_origin(origin: &SourceOrigin) -> (&'static SourceKind, SourceDetails) {
    let mut details = SourceDetails::default();
    if let Some(item) = &origin.item {
        if let Some(kind) = kinds::known(&item.kind) {
            return (kind, item.as_source(kind).details());
        }
        details.place = item.facts.place.as_ref().map(ToString::to_string);
        details.link.clone_from(&item.facts.link);
    }
    details.name = Some(origin.title.to_string());
    (&kinds::OTHER, details)
}

impl RecordProvenance {
    /// Adds the page of `source`, if it has one. Only authorized readers may get it.
    #[must_use]
    pub fn with_link_of(mut self, source: &RecordSource) -> Self {
        let (_, details) = describe(source);
        if let Some(ItemLink::Page(url)) = details.link {
            self.link = Some(url.as_str().to_owned());
        }
        self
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
    use portolan_docker::WorkloadKind;
    use portolan_table::{Annotation, ItemFacts, ItemPlace, LocalSource, PageUrl, SitePort};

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

    #[test]
    fn an_item_of_an_unknown_kind_keeps_its_title_place_and_page() {
        let url = "https://192.0.2.9/#104";
        let source = remote_guest(PageUrl::new(url).map(ItemLink::Page));
        let plain = owner(&source, "nas");
        assert_eq!(plain.kind, "other");
        assert_eq!(plain.phrase(), "guest wiki on attic");
        assert_eq!(plain.place.as_deref(), Some("rack"));
        assert_eq!(plain.link, None);
        assert_eq!(plain.with_link_of(&source).link.as_deref(), Some(url));
    }

    #[test]
    fn the_port_of_a_site_is_no_link_of_its_owner() {
        let port = SitePort {
            number: 443,
            is_https: true,
        };
        let source = remote_guest(Some(ItemLink::Site(port)));
        assert_eq!(owner(&source, "nas").with_link_of(&source).link, None);
    }

    fn remote_guest(link: Option<ItemLink>) -> RecordSource {
        static GUEST: SourceKind = SourceKind {
            word: "guest",
            label: "guest",
            ..SourceKind::ITEM
        };
        let place = ItemPlace {
            name: "rack".into(),
            line: None,
        };
        let facts = ItemFacts {
            place: Some(place),
            link,
            ..ItemFacts::default()
        };
        let guest = LocalSource::new(&GUEST, "api".into(), "wiki".into()).with_facts(facts);
        RecordSource::Remote {
            member: "attic#00c0ffee00c0ffee".into(),
            key: 1,
            origin: Annotation(SourceOrigin::of(&RecordSource::Local(guest)).on_host("attic")),
        }
    }
}
