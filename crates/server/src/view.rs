//! The `view` directive: which queries a block is for.

use portolan_expression::Expression;
use portolan_expression::Facts;

use crate::Request;
use crate::Transport;

/// Conditions that all have to be true of a query. There are none for a block that takes
/// every query.
#[derive(Clone, Debug, Default)]
pub struct View(
    /// The conditions.
    pub Vec<Expression>,
);

// === impl View ===

impl View {
    /// Whether every query is taken.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a query is taken.
    pub(crate) fn takes(&self, request: &Request<'_>) -> bool {
        let facts = Facts {
            query: request.query,
            client: request.client,
            server: request.local,
            is_tcp: request.transport != Transport::Udp,
        };
        self.0.iter().all(|condition| condition.holds(&facts))
    }
}
