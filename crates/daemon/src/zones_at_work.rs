//! The zones of a server block, as people are told of them.

use std::sync::Arc;

use portolan_proto::Name;
use portolan_server::ServedZones;
use portolan_zone::{Absence, Zone, Zones};
use tokio::sync::watch;

/// The zones of a server block.
#[derive(Clone, Default)]
pub(crate) struct ZonesAtWork {
    /// What queries see.
    pub(crate) served: ServedZones,
    /// What each directive hands in. The first that has a zone counts.
    pub(crate) given: Vec<(&'static str, watch::Receiver<Zones>)>,
}

/// One zone.
pub(crate) struct ZoneAtWork {
    /// Its name.
    pub(crate) apex: Name,
    /// The directive that it is of.
    pub(crate) plugin: &'static str,
    /// Its records with the names of other directives, or why there are none.
    pub(crate) content: Result<Arc<Zone>, Absence>,
    /// Its records as its directive has them.
    pub(crate) own: Option<Arc<Zone>>,
    /// Why its file is not taken as it is now.
    pub(crate) mistake: Option<String>,
}

// === impl ZonesAtWork ===

impl ZonesAtWork {
    /// All of them.
    pub(crate) fn all(&self) -> Vec<ZoneAtWork> {
        self.served
            .now()
            .iter()
            .filter_map(|(apex, _)| self.around(apex))
            .collect()
    }

    /// The zone that a name is in.
    pub(crate) fn around(&self, name: &Name) -> Option<ZoneAtWork> {
        if self.given.is_empty() {
            return None;
        }
        let served = self.served.now();
        let apex = served.apex_of(name)?;
        let (plugin, given) = self
            .given
            .iter()
            .find(|(_, zones)| zones.borrow().apex_of(apex) == Some(apex))?;
        let content = match served.absence(apex) {
            Some(absence) => Err(absence),
            None => Ok(Arc::clone(served.zone(apex)?)),
        };
        let given = given.borrow();
        Some(ZoneAtWork {
            apex: apex.clone(),
            plugin,
            content,
            own: given.zone(apex).cloned(),
            mistake: given.mistake(apex).map(str::to_owned),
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
