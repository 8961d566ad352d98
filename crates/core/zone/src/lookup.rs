//! Finds the node that decides the answer for a name. Full answers and simple answers both start
//! here.

use portolan_proto::{Name, RrsetRef, Rtype};

use crate::key::NameSortKey;
use crate::nsec3::Nsec3Chain;
use crate::tree::{NameSearchResult, ZoneNode};
use crate::{Zone, key};

/// A delegation or a DNAME that applies to a name.
pub(crate) struct ZoneCut<'z> {
    pub(crate) node: &'z ZoneNode,
    /// The node's NS or DNAME records.
    pub(crate) set: RrsetRef<'z>,
}

/// The result of matching a name that is not below a cut (RFC 4592 §3.3.1).
pub(crate) struct ZoneNameMatch<'z> {
    /// The result for the name or, if the name does not exist, for the wildcard that would match it.
    pub(crate) found: NameSearchResult<'z>,
    /// The nearest name before the name, unless the name has records.
    pub(crate) before: Option<&'z ZoneNode>,
    /// The nearest name before the wildcard, if the wildcard was searched for and has no records.
    pub(crate) before_wildcard: Option<&'z ZoneNode>,
}

impl Zone {
    /// Returns the owner of the records that match `name`: the name itself, a wildcard, or `None` if
    /// no records match. Zone cuts and DNAMEs are ignored.
    pub fn matching_owner(&self, name: &Name) -> Option<Name> {
        let key = NameSortKey::from_name(name, self.apex())?;
        match self.match_name(key.octets()).found {
            NameSearchResult::Node(node) => Some(node.key.to_name(self.apex())),
            NameSearchResult::EmptyNonTerminal | NameSearchResult::Missing(_) => None,
        }
    }

    /// Returns the highest delegation or DNAME that applies to a query for the name with `key`.
    #[inline]
    pub(crate) fn find_cut(&self, key: &[u8], qtype: Rtype) -> Option<ZoneCut<'_>> {
        if !self.has_cuts() {
            return None;
        }
        std::iter::once(&[][..])
            .chain(key::path(key))
            .find_map(|above| {
                let is_here = above.len() == key.len();
                let node = self.tree().node(above)?;
                // RFC 4035 §3.1.4.1, §2.3: DS and the NSEC at a delegation belong to the parent
                // side of the cut.
                let is_parental = match qtype {
                    Rtype::DS => is_here,
                    Rtype::NSEC => is_here && node.has(Rtype::NSEC),
                    _ => false,
                };
                let is_ours = above.is_empty() || is_parental;
                if !is_ours && let Some(set) = node.set(Rtype::NS) {
                    return Some(ZoneCut { node, set });
                }
                if is_here {
                    return None;
                }
                node.set(Rtype::DNAME).map(|set| ZoneCut { node, set })
            })
    }

    /// Searches for the name with `key`, and then for its wildcard if the name does not exist.
    #[inline]
    pub(crate) fn match_name(&self, key: &[u8]) -> ZoneNameMatch<'_> {
        let tree = self.nsec3().map_or_else(|| self.tree(), Nsec3Chain::names);
        let (found, before) = tree.locate(key);
        let (found, before_wildcard) = match found {
            // RFC 4592 §3.3.1: only the wildcard directly below the closest encloser can match.
            NameSearchResult::Missing(encloser) => {
                tree.locate(&key::wildcard(key.get(..encloser).unwrap_or_default()))
            }
            _ => (found, None),
        };
        ZoneNameMatch {
            found,
            before,
            before_wildcard,
        }
    }
}

/// Returns the TTL of the SOA record in a negative answer: the lesser of its own TTL and its MINIMUM
/// field (RFC 2308 §3).
pub(crate) fn negative_ttl(soa: RrsetRef<'_>) -> u32 {
    let minimum = soa.as_wire().last_chunk().copied();
    soa.ttl().min(minimum.map_or(0, u32::from_be_bytes))
}

/// Returns the offset of the target name in the RDATA of the types whose targets get addresses in
/// the additional section (RFC 1034 §4.3.2, step 6).
pub(crate) fn target_offset(rtype: Rtype) -> Option<usize> {
    match rtype.0 {
        // NS
        2 => Some(0),
        // MX AFSDB RT KX SVCB HTTPS
        15 | 18 | 21 | 36 | 64 | 65 => Some(2),
        // SRV
        33 => Some(6),
        _ => None,
    }
}
