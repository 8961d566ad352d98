//! The `view` directive: which queries a block is for.

use portolan_expression::Expression;
use portolan_expression::ExpressionInput;

use crate::DnsRequest;
use crate::Transport;

/// Conditions that all have to be true of a query. There are none for a block that takes
/// every query.
#[derive(Clone, Debug, Default)]
pub struct ViewConditions(
    /// The conditions.
    pub Vec<Expression>,
);

// === impl View ===

impl ViewConditions {
    /// Whether every query is taken.
    #[inline]
    pub(crate) fn matches_all(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a query is taken.
    pub(crate) fn matches(&self, request: &DnsRequest<'_>) -> bool {
        let facts = ExpressionInput {
            query: request.query,
            client: request.client,
            server: request.local,
            is_tcp: request.transport != Transport::Udp,
        };
        self.0.iter().all(|condition| condition.holds(&facts))
    }
}
