//! The record types that the table can store.

use portolan_proto::{Rdata, Rtype};

/// The record type of a row, stored in one octet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoredRecordType {
    A,
    Aaaa,
    Cname,
    Ptr,
}

impl StoredRecordType {
    pub(crate) fn rtype(self) -> Rtype {
        match self {
            Self::A => Rtype::A,
            Self::Aaaa => Rtype::AAAA,
            Self::Cname => Rtype::CNAME,
            Self::Ptr => Rtype::PTR,
        }
    }

    /// Converts a DNS type, or returns `None` if the table cannot store it.
    pub(crate) fn from_rtype(rtype: Rtype) -> Option<Self> {
        match rtype {
            Rtype::A => Some(Self::A),
            Rtype::AAAA => Some(Self::Aaaa),
            Rtype::CNAME => Some(Self::Cname),
            Rtype::PTR => Some(Self::Ptr),
            _ => None,
        }
    }

    pub(crate) fn from_rdata(value: &Rdata) -> Self {
        match value {
            Rdata::A(_) => Self::A,
            Rdata::Aaaa(_) => Self::Aaaa,
            Rdata::Cname(_) => Self::Cname,
            Rdata::Ptr(_) => Self::Ptr,
        }
    }

    pub(crate) fn octet(self) -> u8 {
        match self {
            Self::A => 0,
            Self::Aaaa => 1,
            Self::Cname => 2,
            Self::Ptr => 3,
        }
    }

    /// Decodes a stored octet, or returns `None` if it is invalid.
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
