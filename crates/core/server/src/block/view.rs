//! The conditions that select the queries for a server block.

pub mod setup;

use ipnet::IpNet;
use portolan_expression::{Expression, ExpressionInput};

use crate::{DnsRequest, Transport};

/// The conditions that a query must all meet to be handled by a server block. An empty view matches
/// every query.
#[derive(Clone, Debug, Default)]
pub struct ViewConditions(
    /// The compiled expressions, which must all be true for a query.
    pub Vec<Expression>,
);

impl ViewConditions {
    /// Returns whether the view has no conditions and so matches every query.
    #[inline]
    pub(crate) fn matches_all(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns networks outside of which no client matches. The list is empty if any client may.
    pub(crate) fn client_networks(&self) -> Vec<IpNet> {
        self.0
            .iter()
            .find_map(Expression::client_networks)
            .unwrap_or_default()
    }

    /// Returns whether `request` meets all conditions.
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
