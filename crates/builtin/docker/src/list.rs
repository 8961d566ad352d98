//! Parses the response to `/containers/json`.
//!
//! There may be thousands of containers, each with dozens of irrelevant labels and addresses. So
//! the response is kept as raw bytes and parsed one container at a time. That bounds memory use and
//! avoids fragmenting the heap between long-lived allocations.

use std::fmt;
use std::sync::Arc;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};

use crate::model::{HealthStatus, Labels, ObservedContainer, ProcessState, strip_leading_slash};
use crate::network::{ContainerNetworks, NetworkModeJson};
use crate::pattern::project;

/// An engine's container list as raw, validated JSON.
#[derive(Clone, Debug)]
pub(crate) struct ContainerList(Vec<u8>);

/// The relevant fields of a container in the list. Missing and null values are both `None`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerSummaryJson {
    id: Option<String>,
    names: Option<Vec<String>>,
    labels: Option<Labels>,
    image: Option<String>,
    network_settings: Option<ContainerNetworks>,
    /// The network mode that the container was created with.
    host_config: Option<NetworkModeJson>,
    /// The state as a word, such as `running`.
    state: Option<String>,
    /// The human-readable state, such as `Up 3 minutes (healthy)`.
    status: Option<String>,
}

/// A serde visitor that passes each container of the list to a callback.
struct ContainerListVisitor<F>(F);

impl ContainerList {
    /// Validates and wraps a response body.
    ///
    /// # Errors
    ///
    /// Fails if the body is not a JSON list of containers.
    pub(crate) fn new(answer: Vec<u8>) -> Result<Self, serde_json::Error> {
        let list = Self(answer);
        list.read(|_| ())?;
        Ok(list)
    }

    /// Returns the raw JSON.
    pub(crate) fn octets(&self) -> &[u8] {
        &self.0
    }

    /// Calls `visit` for each container.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&ObservedContainer)) {
        let read = self.read(|summary| {
            if let Some(observed) = summary.into_observed() {
                visit(&observed);
            }
        });
        debug_assert!(read.is_ok(), "it has been read before: {read:?}");
    }

    /// Parses the whole list, passing each entry to the callback.
    fn read(&self, take: impl FnMut(ContainerSummaryJson)) -> Result<(), serde_json::Error> {
        let mut json = serde_json::Deserializer::from_slice(&self.0);
        json.deserialize_seq(ContainerListVisitor(take))?;
        json.end()
    }
}

impl<'de, F: FnMut(ContainerSummaryJson)> Visitor<'de> for ContainerListVisitor<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of containers")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<(), A::Error> {
        while let Some(summary) = list.next_element()? {
            (self.0)(summary);
        }
        Ok(())
    }
}

impl ContainerSummaryJson {
    /// Converts this entry of the container list to an `ObservedContainer`. Returns `None` if it
    /// has no ID.
    fn into_observed(self) -> Option<ObservedContainer> {
        let id = self.id.filter(|id| !id.is_empty())?;
        let names = self.names.unwrap_or_default();
        // A container that others link to has more than one name; its own is
        // the one without a second slash.
        let is_own = |name: &&String| !name.trim_start_matches('/').contains('/');
        let name = names.iter().find(is_own).or_else(|| names.first());
        // An entry without a state counts as running, since the list is filtered by state.
        let process = self.state.as_deref().and_then(ProcessState::parse);
        let labels = self.labels.unwrap_or_default();
        Some(ObservedContainer {
            id: Arc::from(id),
            name: name
                .map(|name| strip_leading_slash(name))
                .unwrap_or_default(),
            image: self.image.unwrap_or_default(),
            details: None,
            checked_at: None,
            networks: match self.host_config.as_ref().and_then(NetworkModeJson::host) {
                Some(_) => None,
                None => self
                    .network_settings
                    .map(|it| it.with_project(project(&labels))),
            },
            labels,
            process: process.unwrap_or(ProcessState::Running),
            health: HealthStatus::from_status_text(self.status.as_deref().unwrap_or_default()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_are_visited_in_list_order() {
        let list = r#"[
            {"Id": "c1", "Names": ["/web"], "State": "running", "Status": "Up 1 second (healthy)",
             "Labels": {"a": "b"}, "Ports": [{"PrivatePort": 80}], "SizeRw": null},
            {"Id": "c2", "Names": ["/job"], "State": "restarting"},
            {"Id": "c3", "Names": ["/ice"], "State": "paused", "Labels": null},
            {"Id": "c5", "Names": ["/old"], "State": "exited"},
            {"Id": "c4"},
            {"Id": "", "State": "running"},
            {}
        ]"#;
        let mut visited = Vec::new();
        ContainerList::new(list.into())
            .unwrap()
            .for_each(|observed| {
                let ObservedContainer {
                    id,
                    name,
                    labels,
                    process,
                    health,
                    ..
                } = observed.clone();
                visited.push((id.to_string(), name, labels.len(), process, health));
            });
        let expected = [
            ("c1", "web", 1, ProcessState::Running, HealthStatus::Healthy),
            (
                "c2",
                "job",
                0,
                ProcessState::Restarting,
                HealthStatus::Unknown,
            ),
            ("c3", "ice", 0, ProcessState::Running, HealthStatus::Unknown),
            ("c5", "old", 0, ProcessState::Stopped, HealthStatus::Unknown),
            ("c4", "", 0, ProcessState::Running, HealthStatus::Unknown),
        ];
        let expected = expected.map(|(id, name, labels, process, health)| {
            (id.to_owned(), name.to_owned(), labels, process, health)
        });
        assert_eq!(visited, expected);
    }

    #[test]
    fn linked_container_uses_its_own_name() {
        let list = r#"[{"Id": "c1", "Names": ["/other/alias", "/web"]}]"#;
        let mut names = Vec::new();
        let list = ContainerList::new(list.into()).unwrap();
        list.for_each(|observed| names.push(observed.name.clone()));
        assert_eq!(names, ["web"]);
    }

    #[test]
    fn list_with_any_invalid_entry_is_rejected() {
        for answer in [
            "",
            "{}",
            r#"[{"Id": "c1"}"#,
            r#"[{"Id": "c1"}, 7]"#,
            r#"[{"Id": "c1"}, {"Id": 7}]"#,
            r#"[{"Id": "c1", "Labels": {"a": 7}}]"#,
            r#"[{"Id": "c1"}] []"#,
        ] {
            assert!(ContainerList::new(answer.into()).is_err(), "{answer}");
        }
        assert!(ContainerList::new("[]".into()).is_ok());
    }
}
