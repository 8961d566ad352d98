//! How large the table is.

use crate::LayerId;

/// How large the table is, for metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableStats {
    /// Owner names; one that several layers have is counted in each.
    pub names: usize,
    /// Rows of all sources.
    pub rows: usize,
    /// Rows that are in no RRset.
    pub hidden: usize,
    /// Sources that assert something.
    pub sources: usize,
    /// The same by layer.
    pub layers: Vec<LayerStats>,
}

/// How large one layer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerStats {
    /// The layer.
    pub layer: LayerId,
    /// Owner names.
    pub names: usize,
    /// How many of them are reverse names.
    pub reverse_names: usize,
    /// Rows of all sources.
    pub rows: usize,
    /// Rows that are in no RRset.
    pub hidden: usize,
}
