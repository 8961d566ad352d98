//! Size statistics of the table.

use crate::TableLayerId;

/// Size statistics of the whole record table, for metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableStats {
    /// The number of owner names. A name in several table layers is counted once per layer.
    pub names: usize,
    /// The number of rows of all sources.
    pub rows: usize,
    /// The number of records that are stored but not served, such as standby records.
    pub hidden: usize,
    /// The number of sources that have rows.
    pub sources: usize,
    /// The statistics of each record table layer.
    pub layers: Vec<TableLayerStats>,
}

/// Size statistics of one layer of the record table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableLayerStats {
    /// The ID of the record table layer.
    pub layer: TableLayerId,
    /// The number of owner names.
    pub names: usize,
    /// The number of owner names that are reverse names.
    pub reverse_names: usize,
    /// The number of records from all sources in the table layer.
    pub rows: usize,
    /// The number of records that are stored but not served, such as standby records.
    pub hidden: usize,
}
