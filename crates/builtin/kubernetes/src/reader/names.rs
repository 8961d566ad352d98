//! Parses the host names in an object's fields and annotations.

use portolan_proto::Name;

use super::{MAX_NAMES, ObjectRecordBuilder};
use crate::kind::ResourceKind;
use crate::outcome::{SkippedNameReason, SkippedNamesReport};

impl ObjectRecordBuilder<'_> {
    /// Returns the host names of an Ingress or a route. With `publish_only`, the annotation
    /// `chooser` selects whether they come from its spec, its `hostname` annotation or both.
    /// Returns `None` if the object specifies none.
    pub(super) fn hosts(&mut self, chooser: &str) -> Option<Vec<Name>> {
        let object = self.object;
        let choice = match object.key.kind {
            ResourceKind::TcpRoute | ResourceKind::UdpRoute => "annotation-only",
            _ if self.config.publish_only => object
                .annotations
                .external(self.config, chooser)
                .unwrap_or_default(),
            _ => {
                self.omit_annotated();
                "defined-hosts-only"
            }
        };
        if choice.eq_ignore_ascii_case("annotation-only") {
            return Some(self.annotated("hostname"));
        }
        let annotation = if choice.eq_ignore_ascii_case("defined-hosts-only") {
            None
        } else {
            object.annotations.external(self.config, "hostname")
        };
        let mut names = self.listed(annotation.unwrap_or_default());
        names.extend(object.hosts.iter().filter_map(|host| self.name(host)));
        (annotation.is_some() || !object.hosts.is_empty()).then_some(names)
    }

    /// Records the names in an ignored `hostname` annotation as skipped.
    fn omit_annotated(&mut self) {
        let list = self.object.annotations.external(self.config, "hostname");
        let names: Vec<Name> = items(list.unwrap_or_default())
            .take(MAX_NAMES)
            .filter(|item| !self.object.hosts.iter().any(|host| **host == **item))
            .filter_map(|item| Name::from_host(item).ok())
            .collect();
        let why = "its hostname annotation is used only with publish_only";
        let remedy = "To serve the name, add it to the hosts in the object's spec.";
        self.omit(
            &names,
            SkippedNamesReport::new(SkippedNameReason::NotSelected, why, remedy),
        );
    }

    /// Returns the names of a Node. A name outside the zones is placed below each zone.
    pub(super) fn node_names(&mut self) -> Vec<Name> {
        let mut names = Vec::new();
        for host in &self.object.hosts {
            match self.name(host) {
                Some(name) if self.config.covers(&name) => names.push(name),
                Some(_) => names.extend(self.below(host, &self.config.zones)),
                None => {}
            }
        }
        names
    }

    /// Returns the names in the external-dns annotation `key`.
    pub(super) fn annotated(&mut self, key: &str) -> Vec<Name> {
        self.listed(
            self.object
                .annotations
                .external(self.config, key)
                .unwrap_or_default(),
        )
    }

    /// Parses a comma-separated list of names. A single label is relative to each zone.
    pub(super) fn listed(&mut self, list: &str) -> Vec<Name> {
        let mut names = Vec::new();
        for item in items(list) {
            if names.len() >= MAX_NAMES {
                self.too_many();
                break;
            }
            if item.contains('.') {
                names.extend(self.name(item));
            } else {
                names.extend(self.below(item, &self.config.zones));
            }
        }
        names
    }

    /// Prepends `labels` to each of `parents`.
    pub(super) fn below(&mut self, labels: &str, parents: &[Name]) -> Vec<Name> {
        let name = |parent: &Name| {
            if parent.is_root() {
                self.name(labels)
            } else {
                self.name(&format!("{labels}.{parent}"))
            }
        };
        parents.iter().filter_map(name).collect()
    }

    /// Parses a host name. If it is invalid, records it as skipped and returns `None`.
    pub(super) fn name(&mut self, text: &str) -> Option<Name> {
        Name::from_host(text)
            .inspect_err(|error| {
                self.reject_value(
                    SkippedNameReason::BadName,
                    text,
                    &format!("is not a valid name: {error}"),
                );
            })
            .ok()
    }
}

/// Splits a comma-separated list, trimming spaces and a final dot from each item.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .map(|it| it.trim_suffix('.'))
        .filter(|it| !it.is_empty())
}
