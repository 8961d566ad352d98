//! The zone file that fills a new store.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use portolan_proto::{Name, Rrset};
use portolan_zone::{Zone, ZoneWarning, disk, type_name};

use crate::records::{ChangeOrigin, DynamicRrset, ZoneChange};
use crate::update::types::is_made_by_signer;

/// Reads a seed file as the server would, and returns the warnings about its records. This blocks.
///
/// # Errors
///
/// Returns a message with the file, and the line if there is one, if the file cannot be used.
pub fn check_seed(apex: &Name, path: &Path) -> Result<Vec<ZoneWarning>, String> {
    read(apex, path).map(|(_, warnings)| warnings)
}

/// Reads a seed file as the whole content of a zone. This blocks.
pub(crate) fn read(apex: &Name, path: &Path) -> Result<(ZoneChange, Vec<ZoneWarning>), String> {
    let file = disk::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let loaded = Zone::read(apex, file, &mut disk::include).map_err(|it| it.to_string())?;
    let origin = ChangeOrigin::now("seed file", None);
    let mut names: BTreeMap<Name, Vec<DynamicRrset>> = BTreeMap::new();
    for (name, set) in loaded.zone.rrsets() {
        let fault = if is_made_by_signer(set.rtype()) {
            "is a DNSSEC record: remove those, and sign the zone with the 'dnssec' directive"
        } else if set.as_wire().len() > Rrset::MAX_WIRE {
            "is too large for a response"
        } else {
            names.entry(name).or_default().push(DynamicRrset {
                rrset: set.to_rrset(),
                origin: Arc::clone(&origin),
            });
            continue;
        };
        let (path, rtype) = (path.display(), type_name(set.rtype()));
        return Err(format!("{path}: {name} {rtype} {fault}"));
    }
    let zone = ZoneChange {
        replaces_all: true,
        names,
        serial: Some(loaded.zone.soa().serial),
    };
    Ok((zone, loaded.warnings))
}
