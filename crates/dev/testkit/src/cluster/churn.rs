//! Random starts and stops of containers across a test cluster.

use super::TestCluster;
use crate::random::SeededRng;

/// A generator of random container starts and stops, in which several nodes may use the same name.
#[derive(Debug)]
pub struct ContainerChurn {
    rng: SeededRng,
    /// The number of distinct names to choose from.
    names: usize,
    changes: usize,
}

impl ContainerChurn {
    /// Creates a generator that chooses among `names` names. The same seed gives the same sequence.
    pub fn new(seed: u64, names: usize) -> Self {
        Self {
            rng: SeededRng::new(seed),
            names,
            changes: 0,
        }
    }

    /// Picks a random node and name, and stops that container if it is running or starts it
    /// otherwise.
    pub fn step(&mut self, cluster: &mut TestCluster) {
        let number = self.rng.below(cluster.nodes().len());
        let name = format!("churn{}.cluster.test", self.rng.below(self.names));
        let node = cluster.node_mut(number);
        if node.containers().contains_key(&name) {
            node.destroy(&name);
        } else {
            node.run(&name, &[&name]);
        }
        self.changes += 1;
    }

    /// Returns the number of starts and stops so far.
    pub fn changes(&self) -> usize {
        self.changes
    }
}
