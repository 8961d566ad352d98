//! Estimates the memory that the names of hosts files will take in the record table.

use std::collections::HashSet;
use std::hash::BuildHasher as _;

use portolan_memory::{MemoryBudget, NotEnoughMemory};
use portolan_proto::{Name, Rdata};
use portolan_table::RecordRow;

/// The memory for the files of one scan.
#[derive(Debug, Default)]
pub(crate) struct HostsMemory {
    budget: MemoryBudget,
    /// The hashes of the names above the owners so far. The table has a node for each.
    ancestors: HashSet<u64>,
}

/// The memory of a parsed entry, of a row and of a node, without the bytes of their names.
const ENTRY_BYTES: usize = 72;
const ROW_BYTES: usize = 36;
const NODE_BYTES: usize = 130;

impl HostsMemory {
    /// Counts an entry while its file is parsed, and fails if the files so far do not fit.
    pub(crate) fn add_entry(&mut self, name: &Name) -> Result<(), NotEnoughMemory> {
        self.budget.spend(ENTRY_BYTES + name.as_wire().len())
    }

    /// Counts a row in the table, and fails if the files so far do not fit.
    pub(crate) fn add_row(&mut self, row: &RecordRow) -> Result<(), NotEnoughMemory> {
        let mut rest = row.owner.as_wire();
        let mut bytes = ROW_BYTES + rest.len();
        if let Rdata::Ptr(target) = &row.rdata {
            bytes += target.as_wire().len();
        }
        while let Some((&length @ 1.., labels)) = rest.split_first() {
            rest = labels.get(usize::from(length)..).unwrap_or_default();
            if !self
                .ancestors
                .insert(self.ancestors.hasher().hash_one(rest))
            {
                break;
            }
            bytes += NODE_BYTES + 3 * rest.len();
        }
        self.budget.spend(bytes)
    }
}
