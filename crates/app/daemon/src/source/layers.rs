//! Allocates the layer IDs of the record table.

use portolan_table::TableLayerId;

/// A round-robin allocator of the IDs of record table layers, which each hold the records of one
/// source.
#[derive(Debug, Default)]
pub(crate) struct TableLayerIdAllocator {
    /// The ID to try next.
    next: u16,
}

impl TableLayerIdAllocator {
    /// Returns the next free ID for a record table layer. Each source uses two IDs, the second for
    /// names generated from patterns (see `derived`). IDs are allocated round-robin so that a
    /// released one is not reused soon: a change from its last source may still be in flight.
    pub(crate) fn allocate(&mut self, is_free: impl Fn(TableLayerId) -> bool) -> TableLayerId {
        loop {
            let layer = TableLayerId(self.next);
            self.next = self.next.wrapping_add(2);
            if is_free(layer) {
                return layer;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layer_ids_are_allocated_round_robin_and_skip_those_in_use() {
        let mut layers = TableLayerIdAllocator::default();
        let first = layers.allocate(|_| true);
        for number in (2..=u16::MAX).step_by(2) {
            assert_eq!(layers.allocate(|_| true), TableLayerId(number));
        }
        // The first ID is still in use when the allocator wraps around.
        assert_eq!(layers.allocate(|layer| layer != first), TableLayerId(2));
    }
}
