//! The RRsets that take precedence over the dynamic records of a name.

use portolan_proto::{Rrset, Rtype};

use super::ADDRESSES;

/// The RRsets that all sources other than `dynupdate` provide for one name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherRrsets {
    pub(super) sets: Vec<Rrset>,
    /// Whether a source decides the addresses of the name, even if it currently has none.
    pub(super) owns_addresses: bool,
    /// Whether the zone was signed elsewhere, so that nothing can be added to it.
    pub(super) is_presigned: bool,
}

impl OtherRrsets {
    /// Returns the RRsets, sorted by type.
    pub fn sets(&self) -> &[Rrset] {
        &self.sets
    }

    /// Returns whether the zone was signed elsewhere, so that nothing can be added to it.
    pub fn is_presigned(&self) -> bool {
        self.is_presigned
    }

    /// Returns whether a dynamic RRset of this type would not be served.
    pub fn hides(&self, rtype: Rtype) -> bool {
        if self.is_presigned {
            return true;
        }
        if self.owns_addresses && ADDRESSES.contains(&rtype) {
            return true;
        }
        self.sets
            .iter()
            .map(Rrset::rtype)
            .any(|own| own == rtype || own == Rtype::CNAME || rtype == Rtype::CNAME)
    }

    /// Returns the RRsets that the zone serves if the name has these dynamic ones, sorted by type.
    pub fn served_with(&self, dynamic: &[Rrset]) -> Vec<Rrset> {
        let visible = dynamic.iter().filter(|set| !self.hides(set.rtype()));
        let mut sets: Vec<Rrset> = self.sets.iter().chain(visible).cloned().collect();
        sets.sort_by_key(Rrset::rtype);
        sets
    }
}
