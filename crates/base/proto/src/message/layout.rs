//! The places of the names in the RDATA of a response.

use crate::Rtype;

/// The RDATA of a type that may hold compressed names: fixed fields around consecutive names.
#[derive(Clone, Copy)]
pub(super) struct RdataLayout {
    /// The number of octets before the first name.
    pub(super) before: usize,
    /// The number of names.
    pub(super) names: usize,
    /// The number of octets after the last name.
    pub(super) after: usize,
}

impl RdataLayout {
    /// Returns the layout of `len` octets of RDATA. Only the types of RFC 1035 may hold compressed
    /// names (RFC 3597 §4), but some senders compress those of SRV and DNAME too. The RDATA of
    /// other types is opaque.
    #[inline]
    pub(super) fn new(rtype: Rtype, len: usize) -> Self {
        let (before, names, after) = match rtype {
            Rtype::CNAME | Rtype::NS | Rtype::PTR | Rtype::DNAME | MD | MF | MB | MG | MR => {
                (0, 1, 0)
            }
            MINFO => (0, 2, 0),
            Rtype::MX => (2, 1, 0),
            Rtype::SRV => (6, 1, 0),
            Rtype::SOA => (0, 2, 20),
            _ => (len, 0, 0),
        };
        Self {
            before,
            names,
            after,
        }
    }
}

pub(crate) const MD: Rtype = Rtype(3);
pub(crate) const MF: Rtype = Rtype(4);
pub(crate) const MB: Rtype = Rtype(7);
pub(crate) const MG: Rtype = Rtype(8);
pub(crate) const MR: Rtype = Rtype(9);
pub(crate) const MINFO: Rtype = Rtype(14);
