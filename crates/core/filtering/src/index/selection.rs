//! What a query must know about its client.

use portolan_clients::{ClientId, ClientPattern};

/// The information about a client that is needed to match some patterns, in increasing order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClientSelection {
    #[default]
    Nothing,
    Address,
    /// The name or the MAC address, which are found in the background.
    Lookup,
}

impl ClientSelection {
    pub(crate) fn of<'a>(patterns: impl Iterator<Item = &'a ClientPattern>) -> Self {
        let needs = patterns.map(|pattern| match pattern {
            ClientPattern::Id(ClientId::Network(_)) => Self::Address,
            ClientPattern::Id(ClientId::Mac(_)) | ClientPattern::Name(_) => Self::Lookup,
        });
        needs.max().unwrap_or_default()
    }
}
