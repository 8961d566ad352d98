//! Explanations of where a name's rows come from and why some are hidden.

use std::fmt;

use portolan_proto::Rdata;

use crate::{HoldReason, RecordSource, TableLayerId};

/// One row of a name, with its source and whether it is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordServingStatus {
    /// The record table layer that the source belongs to.
    pub layer: TableLayerId,
    /// The source that provides the record.
    pub source: RecordSource,
    /// The row's type and value.
    pub rdata: Rdata,
    /// The TTL from the source, in seconds.
    pub ttl: u32,
    /// The reason why the record is held, if it is.
    pub held: Option<HoldReason>,
    /// The reason that the record is not served, or `None` if it is. Shadowing by an earlier table
    /// layer is not reported here, because the caller determines the order of layers.
    pub hidden: Option<HiddenRecordReason>,
}

/// The reason that a stored record is not served in any RRset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum HiddenRecordReason {
    /// The record is a CNAME, and the name has other data in the same table layer.
    CnameBesideOtherData,
    /// The name has several CNAMEs, and only the one whose target sorts first is served.
    SeveralCnames,
    /// The RRset already contains [`MAX_VALUES`](crate::MAX_VALUES) smaller values.
    RrsetFull,
    /// The record is only a fallback (standby), and another source provides the name.
    Standby,
    /// The record is held for a source that is away, and another source provides the name.
    Held,
    /// The row fails its health check, and the name has a healthy address.
    Down,
    /// The row is a placeholder that keeps a name without an address in existence.
    NoAddress,
    /// The row belongs to a site without TLS, and another source has the name as a site with TLS.
    WithoutTls,
}

impl fmt::Display for HiddenRecordReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CnameBesideOtherData => {
                "a CNAME record cannot coexist with other records of the name"
            }
            Self::SeveralCnames => "another CNAME record of the name takes precedence",
            Self::Held => "its source is away, and another source has the name",
            Self::Down => "its health check fails",
            Self::NoAddress => "it currently has no address",
            Self::WithoutTls => "its site has no TLS, and another site with the name has",
            Self::RrsetFull => "too many values",
            Self::Standby => "on standby, and another source has the name",
        })
    }
}
