//! The `except_clients` lists of the server blocks.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_clients::{ClientId, ClientIdentity, ClientPattern};

/// The clients that one server block does not record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClientExclusions(Arc<[ClientPattern]>);

/// The distinct exclusions of all configurations so far. A record refers to those of its block by
/// number, so that they still apply if it is held back beyond a reload.
#[derive(Debug, Default)]
pub(crate) struct ExclusionRegistry(Mutex<Vec<ClientExclusions>>);

impl ClientExclusions {
    pub(crate) fn new(patterns: &[ClientPattern]) -> Self {
        Self(patterns.into())
    }

    #[inline]
    pub(super) fn contains(&self, client: &ClientIdentity) -> bool {
        self.0.iter().any(|it| it.matches_trusted(client))
    }

    /// Returns whether the result of [`contains`](Self::contains) can change once the client's name
    /// and MAC address are known.
    pub(super) fn depend_on_lookups(&self) -> bool {
        self.0
            .iter()
            .any(|pattern| !matches!(pattern, ClientPattern::Id(ClientId::Network(_))))
    }
}

impl ExclusionRegistry {
    /// Returns the number of `exclusions`, after adding them if they are new.
    pub(crate) fn register(&self, exclusions: &ClientExclusions) -> u32 {
        let mut all = self.0.lock();
        let number = all
            .iter()
            .position(|known| known == exclusions)
            .unwrap_or_else(|| {
                all.push(exclusions.clone());
                all.len() - 1
            });
        u32::try_from(number).unwrap_or(u32::MAX)
    }

    pub(super) fn get(&self, number: u32) -> ClientExclusions {
        self.0
            .lock()
            .get(number as usize)
            .cloned()
            .unwrap_or_default()
    }
}
