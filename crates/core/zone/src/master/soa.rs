//! Finds the SOA record of a zone in files that misname its owner.
//!
//! Cloudflare's exports write the owner, and sometimes the two names in the data, without a final
//! dot. Its older exports write `@` after `$ORIGIN .`. Other owners in these files are correct.

use std::sync::Arc;

use portolan_proto::{Name, Rtype};

use super::entry::MasterFileToken;
use super::name::{ROOT, read_name};
use super::{ParseError, ParseErrorKind, ParsedRecord, ParsedZone};

/// Returns whether the owner of a SOA record, written as `token` and read as `owner`, is not the
/// apex but evidently means it.
pub(super) fn means_apex(token: &MasterFileToken<'_>, owner: &Name, apex: &Name) -> bool {
    if owner == apex {
        return false;
    }
    if token.is("@") && owner.is_root() {
        return true;
    }

    // The name may be the apex without its final dot.
    let mut wire = Vec::new();
    read_name(token, ROOT, &mut wire).is_ok() && wire.eq_ignore_ascii_case(apex.as_wire())
}

impl ParsedZone {
    /// Drops a SOA record whose owner was corrected to the apex, if the files also contain a SOA
    /// that is written at the apex.
    pub(super) fn prefer_proper_soa(&mut self) {
        let Some(moved) = self.moved_soa else {
            return;
        };
        let is_soa = |record: &ParsedRecord| record.rtype == Rtype::SOA && record.is_at_apex();
        let records = &mut self.records.list;
        if records
            .iter()
            .any(|record| is_soa(record) && record.position() != moved)
        {
            records.retain(|record| !is_soa(record) || record.position() != moved);
        }
    }

    /// Returns the error for a zone without a SOA record at its apex.
    pub(crate) fn missing_soa(&self, apex: &Name) -> ParseError {
        let file = |index: u16| self.files.get(usize::from(index)).map(Arc::clone);
        let (index, position, kind) = match &self.foreign_soa {
            Some((owner, (index, line))) => {
                let kind = ParseErrorKind::ForeignSoa(apex.clone(), owner.to_string());
                (*index, Some((*line, 1)), kind)
            }
            None => (0, None, ParseErrorKind::NoSoa(apex.clone())),
        };
        let file = file(index).unwrap_or_default();
        ParseError {
            file,
            position,
            kind,
        }
    }
}
