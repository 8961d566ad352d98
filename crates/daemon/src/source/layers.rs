//! Numbers of layers.

use portolan_table::LayerId;

/// Gives layers their numbers.
#[derive(Debug, Default)]
pub(crate) struct LayerAllocator {
    /// The number to try next.
    next: u16,
}

// === impl Layers ===

impl LayerAllocator {
    /// The next number that is free. Each source has two: see [`derived`]. They are given in turn, so that one that was given
    /// back rests for long: a change of its last source may still be on the way.
    pub(crate) fn allocate(&mut self, is_free: impl Fn(LayerId) -> bool) -> LayerId {
        loop {
            let layer = LayerId(self.next);
            self.next = self.next.wrapping_add(2);
            if is_free(layer) {
                return layer;
            }
        }
    }
}

/// The layer of the names that a source derives, beside its own.
pub(crate) fn derived(layer: LayerId) -> LayerId {
    LayerId(layer.0 | 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layer_ids_are_allocated_round_robin_and_skip_those_in_use() {
        let mut layers = LayerAllocator::default();
        let first = layers.allocate(|_| true);
        for number in (2..=u16::MAX).step_by(2) {
            assert_eq!(layers.allocate(|_| true), LayerId(number));
        }
        // The first one is still at work when all have had their turn.
        assert_eq!(layers.allocate(|layer| layer != first), LayerId(2));
    }
}
