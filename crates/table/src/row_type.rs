//! The types that the table holds.

use portolan_proto::Rdata;
use portolan_proto::Rtype;

/// Type of a value that sources can assert, in one octet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowType {
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// The canonical name of an alias.
    Cname,
    /// Names of an address.
    Ptr,
}

// === impl Kind ===

impl RowType {
    /// The type.
    pub(crate) fn rtype(self) -> Rtype {
        match self {
            Self::A => Rtype::A,
            Self::Aaaa => Rtype::AAAA,
            Self::Cname => Rtype::CNAME,
            Self::Ptr => Rtype::PTR,
        }
    }

    /// Of a type, if sources can assert it.
    pub(crate) fn from_rtype(rtype: Rtype) -> Option<Self> {
        match rtype {
            Rtype::A => Some(Self::A),
            Rtype::AAAA => Some(Self::Aaaa),
            Rtype::CNAME => Some(Self::Cname),
            Rtype::PTR => Some(Self::Ptr),
            _ => None,
        }
    }

    /// Of a value.
    pub(crate) fn from_rdata(value: &Rdata) -> Self {
        match value {
            Rdata::A(_) => Self::A,
            Rdata::Aaaa(_) => Self::Aaaa,
            Rdata::Cname(_) => Self::Cname,
            Rdata::Ptr(_) => Self::Ptr,
        }
    }

    /// As an octet.
    pub(crate) fn octet(self) -> u8 {
        match self {
            Self::A => 0,
            Self::Aaaa => 1,
            Self::Cname => 2,
            Self::Ptr => 3,
        }
    }

    /// From an octet; `None` if it stands for no type.
    pub(crate) fn read(octet: u8) -> Option<Self> {
        match octet {
            0 => Some(Self::A),
            1 => Some(Self::Aaaa),
            2 => Some(Self::Cname),
            3 => Some(Self::Ptr),
            _ => None,
        }
    }
}
