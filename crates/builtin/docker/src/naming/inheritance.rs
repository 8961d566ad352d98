//! Tells the labels and variables that a container was given from those that it has from its image.
//!
//! An engine reports both alike, and the operator may never have seen those of a pulled image. So a
//! value that equals the image's is ignored.

use std::sync::Arc;

use portolan_proto::Name;

use crate::config::DockerConfig;
use crate::facts::details::ContainerDetails;
use crate::facts::image::ImageDefaults;
use crate::facts::{ContainerNamingInputs, Labels};
use crate::naming::labels;
use crate::naming::pattern::is_compose_identity;

/// The labels and variables of a container, without those of its image.
#[derive(Debug)]
pub(crate) struct OwnLabels {
    labels: Labels,
    details: Option<Arc<ContainerDetails>>,
    /// The sorted keys of the labels that would have been read, followed by such variables.
    pub(crate) ignored: Vec<String>,
}

/// Returns whether a container has a label or variable that must not count if it is the image's.
pub(crate) fn depends_on_image(inputs: ContainerNamingInputs<'_>, config: &DockerConfig) -> bool {
    // An image may set the names in these zones, and screening rejects all others. The root would
    // give it every name.
    let zones = &config.settings.allowed_zones;
    if !zones.is_empty() && !zones.iter().any(Name::is_root) {
        return false;
    }
    let has_variables = inputs
        .details
        .is_some_and(|details| !details.variables.is_empty());
    if has_variables && config.settings.nginx_proxy {
        return true;
    }
    let options = config.label_options();
    inputs
        .labels
        .iter()
        .any(|(key, _)| !is_compose_identity(key) && labels::is_read(key, inputs, options))
}

impl OwnLabels {
    /// Removes what a container has from `image`. Returns `None` if that is nothing.
    pub(crate) fn new(
        inputs: ContainerNamingInputs<'_>,
        image: &ImageDefaults,
        config: &DockerConfig,
    ) -> Option<Self> {
        // Compose writes its project and service into the images that it builds, too.
        let (inherited, own): (Vec<_>, Vec<_>) = inputs
            .labels
            .iter()
            .partition(|(key, value)| !is_compose_identity(key) && image.has_label(key, value));
        let mut details = inputs.details.map(Arc::clone);
        let variables = match &mut details {
            Some(details) if !details.variables.is_empty() => {
                Arc::make_mut(details).variables.remove_inherited(image)
            }
            _ => Vec::new(),
        };
        if inherited.is_empty() && variables.is_empty() {
            return None;
        }

        let options = config.label_options();
        let mut ignored: Vec<_> = inherited
            .into_iter()
            .filter(|(key, _)| labels::is_read(key, inputs, options))
            .map(|(key, _)| key.to_owned())
            .collect();
        if options.nginx_proxy {
            ignored.extend(variables.into_iter().map(str::to_owned));
        }
        Some(Self {
            labels: own.into_iter().collect(),
            details,
            ignored,
        })
    }

    /// Returns a container's `inputs` with only its own labels and variables.
    pub(crate) fn replace_in<'a>(
        &'a self,
        inputs: ContainerNamingInputs<'a>,
    ) -> ContainerNamingInputs<'a> {
        ContainerNamingInputs {
            labels: &self.labels,
            details: self.details.as_ref(),
            ..inputs
        }
    }
}
