//! The labels and variables that are built into an image, which its containers inherit.

use std::hash::Hasher as _;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::labels::MAX_LABEL_LEN;
use super::{ContainerNamingInputs, Labels};

/// The ID of an image, without the prefix `sha256:`.
pub(crate) type ImageId = Arc<str>;

/// The image from which a container was created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ContainerImage {
    /// Only events have arrived. They have the image's tag, which may have moved to another image.
    #[default]
    Unreported,
    /// There is none, as for a container that Podman runs from a directory.
    None,
    Id(ImageId),
}

/// The labels and variables of an image. Only their hashes are kept, so none has to be left out for
/// its size, and no password is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImageDefaults {
    labels: Box<[u64]>,
    variables: Box<[u64]>,
}

/// The result of inspecting an image.
#[derive(Debug)]
pub(crate) enum ImageInspectResult {
    Found(ImageDefaults),
    Unavailable(ImageUnavailable),
    /// The request has failed, and another one may succeed.
    Failed,
}

/// The reason why an engine will not describe an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ImageUnavailable {
    /// A proxy does not let the request pass.
    Refused,
    /// There is no such image any more.
    Gone,
}

/// The state of the inspection of one container's image.
#[derive(Clone, Debug)]
pub(crate) enum ImageStatus {
    /// The engine has yet to describe it.
    Awaited {
        is_failing: bool,
    },
    Known(Arc<ImageDefaults>),
    Unavailable(ImageUnavailable),
}

impl ContainerImage {
    /// Reads the image ID of a list entry or an inspection.
    pub(crate) fn from_id(id: Option<&str>) -> Self {
        match id.unwrap_or_default().trim_start_matches("sha256:") {
            "" => Self::None,
            id => Self::Id(id.into()),
        }
    }
}

impl ImageDefaults {
    /// Records an image's labels, and the `NAME=value` entries of its environment.
    pub(crate) fn new(labels: &Labels, environment: &[String]) -> Self {
        let labels = labels.iter().map(|(key, value)| hash(key, value));
        let variables = environment.iter().map(|entry| {
            // Podman removes white space before the name.
            let entry = entry.trim_start();
            let (name, value) = entry.split_once('=').unwrap_or((entry, ""));
            hash(name, value)
        });
        Self {
            labels: sorted(labels),
            variables: sorted(variables),
        }
    }

    pub(crate) fn has_label(&self, key: &str, value: &str) -> bool {
        self.labels.binary_search(&hash(key, value)).is_ok()
    }

    pub(crate) fn has_variable(&self, name: &str, value: &str) -> bool {
        self.variables.binary_search(&hash(name, value)).is_ok()
    }

    /// Returns the number of labels and variables.
    pub(crate) fn count(&self) -> usize {
        self.labels.len() + self.variables.len()
    }

    /// Returns these labels and variables together with those of `other`.
    pub(crate) fn union(&self, other: &Self) -> Self {
        Self {
            labels: sorted(self.labels.iter().chain(&other.labels).copied()),
            variables: sorted(self.variables.iter().chain(&other.variables).copied()),
        }
    }

    /// Returns those of the labels and variables that a container has.
    pub(crate) fn inherited_by(&self, container: ContainerNamingInputs<'_>) -> Self {
        let labels = container
            .labels
            .iter()
            .filter(|(key, value)| self.has_label(key, value))
            .map(|(key, value)| hash(key, value));
        let variables = container
            .details
            .into_iter()
            .flat_map(|details| details.variables.entries())
            .filter(|(name, value)| self.has_variable(name, value))
            .map(|(name, value)| hash(name, value));
        Self {
            labels: sorted(labels),
            variables: sorted(variables),
        }
    }
}

/// Hashes a key with as much of its value as is kept of a container's label.
fn hash(key: &str, value: &str) -> u64 {
    let (kept, _) = value.split_at(value.floor_char_boundary(MAX_LABEL_LEN));
    #[expect(
        deprecated,
        reason = "hashes are stored, and the algorithm of DefaultHasher may change"
    )]
    let mut hasher = std::hash::SipHasher::new();
    hasher.write(key.as_bytes());
    // No text contains this octet.
    hasher.write(&[0xff]);
    hasher.write(kept.as_bytes());
    hasher.finish()
}

fn sorted(hashes: impl Iterator<Item = u64>) -> Box<[u64]> {
    let mut hashes: Box<[u64]> = hashes.collect();
    hashes.sort_unstable();
    hashes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_beyond_the_limits_of_a_container_are_still_recognized() {
        let labels: Labels = (0..20)
            .map(|number| (format!("long{number}"), "€".repeat(MAX_LABEL_LEN)))
            .collect();
        let image = ImageDefaults::new(&labels, &[]);
        let last: Labels = labels.get_key_value("long19").into_iter().collect();
        let kept = last.bounded();
        assert!(image.has_label("long19", kept.get("long19").unwrap()));
        assert!(!image.has_label("long19", "€"));
    }

    #[test]
    fn each_entry_of_the_environment_is_recognized() {
        let entries = ["A=1", "A=2=3", " B=4", "C"].map(str::to_owned);
        let image = ImageDefaults::new(&Labels::default(), &entries);
        for (name, value) in [("A", "1"), ("A", "2=3"), ("B", "4"), ("C", "")] {
            assert!(image.has_variable(name, value), "{name}={value}");
        }
        assert!(!image.has_variable("B", "1") && !image.has_label("A", "1"));
    }
}
