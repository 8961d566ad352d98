//! The zones of a server block, as people are told of them.

use std::sync::Arc;

use portolan_proto::Name;
use portolan_server::ServedZones;
use portolan_zone::{Unavailable, Zone, ZoneMap};
use tokio::sync::watch;

/// The zones of a server block.
#[derive(Clone, Default)]
pub(crate) struct ActiveZones {
    /// What queries see.
    pub(crate) served: ServedZones,
    /// What each directive hands in. The first that has a zone counts.
    pub(crate) directive_zones: Vec<(&'static str, watch::Receiver<ZoneMap>)>,
}

/// One zone.
pub(crate) struct ActiveZone {
    /// Its name.
    pub(crate) apex: Name,
    /// The directive that it is of.
    pub(crate) plugin: &'static str,
    /// Its records with the names of other directives, or why there are none.
    pub(crate) content: Result<Arc<Zone>, Unavailable>,
    /// Its records as its directive has them.
    pub(crate) own: Option<Arc<Zone>>,
    /// Why its file is not taken as it is now.
    pub(crate) error: Option<String>,
}

// === impl ZonesAtWork ===

impl ActiveZones {
    /// All of them.
    pub(crate) fn all(&self) -> Vec<ActiveZone> {
        self.served
            .current()
            .iter()
            .filter_map(|(apex, _)| self.enclosing(apex))
            .collect()
    }

    /// The zone that a name is in.
    pub(crate) fn enclosing(&self, name: &Name) -> Option<ActiveZone> {
        if self.directive_zones.is_empty() {
            return None;
        }
        let served = self.served.current();
        let apex = served.apex_of(name)?;
        let (plugin, directive_zones) = self
            .directive_zones
            .iter()
            .find(|(_, zones)| zones.borrow().apex_of(apex) == Some(apex))?;
        let content = match served.unavailable_reason(apex) {
            Some(unavailable) => Err(unavailable),
            None => Ok(Arc::clone(served.zone(apex)?)),
        };
        let directive_zones = directive_zones.borrow();
        Some(ActiveZone {
            apex: apex.clone(),
            plugin,
            content,
            own: directive_zones.zone(apex).cloned(),
            error: directive_zones.load_error(apex).map(str::to_owned),
        })
    }
}

/// Whether a directive has zones.
pub(crate) fn has_zones(directive: &str) -> bool {
    matches!(
        directive,
        "file" | "auto" | "secondary" | "zone" | "k8s_gateway"
    )
}
