//! Notices a Caddy whose sites are in a Caddyfile, although `names_of` looks for them in labels.

use std::sync::Arc;

use crate::facts::WorkloadKind;
use crate::naming::labels::caddy;
use crate::snapshot::EngineSnapshot;
use crate::verdict::Verdict;

impl EngineSnapshot {
    /// Returns whether the labels of Caddy are read and no container has one, but a container runs Caddy.
    pub fn suggests_caddyfile(&self) -> bool {
        self.caddy_without_labels().is_some()
    }

    /// Returns the container for which [`suggests_caddyfile`](Self::suggests_caddyfile) is true.
    pub(super) fn caddy_without_labels(&self) -> Option<&Arc<Verdict>> {
        let prefixes = self.config.label_options().caddy;
        if prefixes.is_empty() {
            return None;
        }
        let mut running = self
            .verdicts
            .iter()
            .filter(|verdict| verdict.kind == WorkloadKind::Container && verdict.is_alive())
            .filter_map(|verdict| Some((verdict, verdict.naming_inputs()?)));
        let has_label = running
            .clone()
            .flat_map(|(_, inputs)| inputs.labels.keys())
            .any(|key| {
                prefixes
                    .iter()
                    .any(|prefix| caddy::is_host_label(key, prefix))
            });
        if has_label {
            return None;
        }
        // People build their own image for a DNS module, and Compose calls it PROJECT-caddy.
        let is_caddy = |image: &str| image.contains("caddy") && !image.contains("docker-proxy");
        Some(running.find(|(_, inputs)| is_caddy(inputs.image))?.0)
    }
}
