//! The DNSSEC checks of `portolan check`.

use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::Name;
use portolan_zone::dnssec::entry_keys;
use portolan_zone::{Zone, disk};

use super::clock::now;
use super::keys::{DnssecKeyError, LoadedDnssecKey, error_at};
use super::presigned::PRESIGNED;
use super::setup::DnssecSettings;
use crate::file::{ZoneFile, ZoneFileDiagnostic};

/// Reads a block's keys and the zone files that they sign, and returns the errors and warnings
/// found.
pub fn check(
    dnssec: Option<&Located<DnssecSettings>>,
    files: &[Located<ZoneFile>],
) -> Vec<ZoneFileDiagnostic> {
    let Some(dnssec) = dnssec else {
        return Vec::new();
    };
    let mut keys = Vec::new();
    let mut warnings = Vec::new();
    let mut errors = Vec::new();
    for source in &dnssec.keys {
        match LoadedDnssecKey::read(source, dnssec) {
            Ok(files) => {
                keys.push(Arc::clone(&files.key));
                warnings.extend(files.world_readable_path().map(|path| {
                    format!(
                        "{} can be read by all users: run 'chmod 600' on it",
                        path.display()
                    )
                }));
            }
            Err(DnssecKeyError::Unreadable(_, message)) => warnings.push(message),
            Err(DnssecKeyError::Invalid(error)) => errors.push(error),
        }
    }
    for zone in keys.iter().map(|key| key.owner()) {
        if entry_keys(zone, &keys, now()).is_empty() {
            warnings.push(format!(
                "no key of {zone} is active: run 'dnssec-settime -A now -I none -D none' on one \
                 of the keys"
            ));
        }
    }
    for file in files {
        for apex in file.zones.iter().filter(|apex| dnssec.covers(apex)) {
            if is_presigned(file, apex) {
                errors.push(error_at(dnssec, format!("the zone {apex} {PRESIGNED}")));
            }
        }
    }
    let warnings = warnings.into_iter().map(ZoneFileDiagnostic::Unreadable);
    errors
        .into_iter()
        .map(ZoneFileDiagnostic::Error)
        .chain(warnings)
        .collect()
}

/// Returns whether the file of a zone was signed elsewhere. This reads the file, whose errors its
/// own directive reports.
pub fn is_presigned(file: &ZoneFile, apex: &Name) -> bool {
    let source = disk::open(&file.path).ok();
    let loaded = source.and_then(|source| Zone::read(apex, source, &mut disk::include).ok());
    loaded.is_some_and(|loaded| loaded.zone.is_presigned())
}
