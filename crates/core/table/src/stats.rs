//! Size statistics of the table.

use crate::LayerId;

/// Size statistics of the whole record table, for metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableStats {
    /// The number of owner names. A name in several layers is counted once per layer.
    pub names: usize,
    /// The number of rows of all sources.
    pub rows: usize,
    /// The number of rows that are not in any RRset.
    pub hidden: usize,
    /// The number of sources that have rows.
    pub sources: usize,
    /// The statistics of each layer.
    pub layers: Vec<LayerStats>,
}

/// Size statistics of one layer of the record table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerStats {
    /// The ID of the layer.
    pub layer: LayerId,
    /// The number of owner names.
    pub names: usize,
    /// The number of owner names that are reverse names.
    pub reverse_names: usize,
    /// The number of rows of all sources in the layer.
    pub rows: usize,
    /// The number of rows that are not in any RRset.
    pub hidden: usize,
}
