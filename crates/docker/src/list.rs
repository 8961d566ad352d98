//! The answer to `/containers/json`.
//!
//! There may be thousands of containers, each with dozens of labels and
//! addresses that are nothing to us. So the answer stays as it came, in one
//! piece, and is read container by container: of each no more is there than is
//! looked at, and nothing is left between what is kept.

use std::fmt;
use std::sync::Arc;

use serde::Deserialize;
use serde::Deserializer as _;
use serde::de::SeqAccess;
use serde::de::Visitor;

use crate::model::Health;
use crate::model::Labels;
use crate::model::Observed;
use crate::model::Process;
use crate::model::plain;
use crate::network::Mode;
use crate::network::Networks;
use crate::pattern::project;

/// The containers that an engine has, as it wrote them.
#[derive(Clone, Debug)]
pub(crate) struct List(Vec<u8>);

/// One container, as far as it matters. What an engine leaves out or has no
/// value for is as good as nothing.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Summary {
    /// Its id.
    id: Option<String>,
    /// Its names.
    names: Option<Vec<String>>,
    /// Its labels.
    labels: Option<Labels>,
    /// The image that it was made from.
    image: Option<String>,
    /// Its networks.
    network_settings: Option<Networks>,
    /// How its network was asked for.
    host_config: Option<Mode>,
    /// Its state, in one word.
    state: Option<String>,
    /// Its state, in words for people.
    status: Option<String>,
}

/// Reads one container after the other.
struct Each<F>(F);

// === impl List ===

impl List {
    /// Takes an answer over.
    ///
    /// # Errors
    ///
    /// If it is no list of containers.
    pub(crate) fn new(answer: Vec<u8>) -> Result<Self, serde_json::Error> {
        let list = Self(answer);
        list.read(|_| ())?;
        Ok(list)
    }

    /// The answer as it came.
    pub(crate) fn octets(&self) -> &[u8] {
        &self.0
    }

    /// Shows the containers one by one.
    pub(crate) fn for_each(&self, mut show: impl FnMut(&Observed)) {
        let read = self.read(|summary| {
            if let Some(observed) = summary.observed() {
                show(&observed);
            }
        });
        debug_assert!(read.is_ok(), "it has been read before: {read:?}");
    }

    /// Reads it from beginning to end.
    fn read(&self, take: impl FnMut(Summary)) -> Result<(), serde_json::Error> {
        let mut json = serde_json::Deserializer::from_slice(&self.0);
        json.deserialize_seq(Each(take))?;
        json.end()
    }
}

// === impl Each ===

impl<'de, F: FnMut(Summary)> Visitor<'de> for Each<F> {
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

// === impl Summary ===

impl Summary {
    /// The container in our own words; without an id there is none.
    fn observed(self) -> Option<Observed> {
        let id = self.id.filter(|id| !id.is_empty())?;
        let names = self.names.unwrap_or_default();
        // A container that others link to has more than one name; its own is
        // the one without a second slash.
        let is_own = |name: &&String| !name.trim_start_matches('/').contains('/');
        let name = names.iter().find(is_own).or_else(|| names.first());
        // It was listed among those that run.
        let process = self.state.as_deref().and_then(Process::parse);
        let labels = self.labels.unwrap_or_default();
        Some(Observed {
            id: Arc::from(id),
            name: name.map(|name| plain(name)).unwrap_or_default(),
            image: self.image.unwrap_or_default(),
            details: None,
            checked_at: None,
            networks: match self.host_config.as_ref().and_then(Mode::host) {
                Some(_) => None,
                None => self
                    .network_settings
                    .map(|it| it.of_project(project(&labels))),
            },
            labels,
            process: process.unwrap_or(Process::Running),
            health: Health::from_status_text(self.status.as_deref().unwrap_or_default()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_are_shown_as_they_are_listed() {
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
        let mut shown = Vec::new();
        List::new(list.into()).unwrap().for_each(|observed| {
            let Observed {
                id,
                name,
                labels,
                process,
                health,
                ..
            } = observed.clone();
            shown.push((id.to_string(), name, labels.len(), process, health));
        });
        let expected = [
            ("c1", "web", 1, Process::Running, Health::Healthy),
            ("c2", "job", 0, Process::Restarting, Health::Unknown),
            ("c3", "ice", 0, Process::Running, Health::Unknown),
            ("c5", "old", 0, Process::Stopped, Health::Unknown),
            ("c4", "", 0, Process::Running, Health::Unknown),
        ];
        let expected = expected.map(|(id, name, labels, process, health)| {
            (id.to_owned(), name.to_owned(), labels, process, health)
        });
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_linked_container_goes_by_its_own_name() {
        let list = r#"[{"Id": "c1", "Names": ["/other/alias", "/web"]}]"#;
        let mut names = Vec::new();
        let list = List::new(list.into()).unwrap();
        list.for_each(|observed| names.push(observed.name.clone()));
        assert_eq!(names, ["web"]);
    }

    #[test]
    fn an_answer_that_is_wrong_anywhere_is_refused_as_a_whole() {
        for answer in [
            "",
            "{}",
            r#"[{"Id": "c1"}"#,
            r#"[{"Id": "c1"}, 7]"#,
            r#"[{"Id": "c1"}, {"Id": 7}]"#,
            r#"[{"Id": "c1", "Labels": {"a": 7}}]"#,
            r#"[{"Id": "c1"}] []"#,
        ] {
            assert!(List::new(answer.into()).is_err(), "{answer}");
        }
        assert!(List::new("[]".into()).is_ok());
    }
}
