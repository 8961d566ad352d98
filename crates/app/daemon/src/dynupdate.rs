//! Connects the dynamic zones of a server block to its other sources.

use std::sync::Arc;

use portolan_authority::active_zones::ActiveZones;
use portolan_corefile::location::ConfigLocation;
use portolan_dynupdate::{BlockSources, DynamicZones, PLUGIN, PlannedZones, StartError};
use portolan_server::SourceStartupProgress;

/// Returns the handler of a block's updates, or `None` if it has no dynamic zones.
pub(crate) fn connect(
    planned: PlannedZones,
    zones: &ActiveZones,
    startup: &SourceStartupProgress,
) -> Option<Arc<DynamicZones>> {
    planned.connect(BlockSources {
        others: zones.other_sources.clone(),
        served: zones.served.clone(),
        startup: startup.clone(),
    })
}

/// Adds the location of the directive to the error of a zone that cannot be loaded.
pub(crate) fn start_error(error: StartError) -> anyhow::Error {
    let location = ConfigLocation::at(PLUGIN, &error.position).to_string();
    anyhow::Error::new(error).context(location)
}
