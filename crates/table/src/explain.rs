//! Where the values of a name come from.

use std::fmt;

use portolan_proto::Rdata;

use crate::LayerId;
use crate::RecordSource;

/// One row of a name, who asserts it, and whether it is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowExplanation {
    /// Layer of the source.
    pub layer: LayerId,
    /// Who asserts the row.
    pub source: RecordSource,
    /// Its type and value.
    pub rdata: Rdata,
    /// The TTL the source gives it.
    pub ttl: u32,
    /// Why the value is not answered, if it is not. That an earlier layer has
    /// the name is not told here: the order of layers is the caller's.
    pub hidden: Option<HiddenReason>,
}

/// Why a row is in no RRset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum HiddenReason {
    /// A CNAME, and the name has addresses or other data in the same layer.
    CnameBesideOtherData,
    /// A CNAME that is not the smallest of several.
    SeveralCnames,
    /// The RRset has [`MAX_VALUES`](crate::MAX_VALUES) smaller values.
    RrsetFull,
    /// It is on standby, and another source has the name.
    Standby,
    /// It fails its health check, and another address of the name does not.
    Down,
    /// It only makes a name exist that has no address.
    NoAddress,
}

// === impl Reason ===

impl fmt::Display for HiddenReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CnameBesideOtherData => {
                "a CNAME record cannot coexist with other records of the name"
            }
            Self::SeveralCnames => "another CNAME record of the name takes precedence",
            Self::Down => "its health check fails",
            Self::NoAddress => "it currently has no address",
            Self::RrsetFull => "too many values",
            Self::Standby => "on standby, and another source has the name",
        })
    }
}
