//! The part of a server block that answers a query.

use crate::BlockedResponse;

/// The part of a server block to which logs and metrics attribute a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answerer {
    /// No directive has taken the query.
    Nobody,
    /// The resolver, with its upstreams.
    Forward,
    /// The resolver, without asking an upstream.
    Cache,
    /// The forward policy, which has blocked the query.
    Blocklist,
    /// A query filter such as `acl`, which has not let the query pass.
    Filter(&'static str),
    /// Any other directive, such as a stage or a source of local names.
    Directive(&'static str),
}

impl Answerer {
    /// Returns the name of the directive for logs and metrics, which is empty if there is none.
    #[inline]
    pub fn name(self) -> &'static str {
        match self {
            Self::Nobody => "",
            Self::Forward => "forward",
            Self::Cache => "cache",
            Self::Blocklist => BlockedResponse::PLUGIN,
            Self::Filter(name) | Self::Directive(name) => name,
        }
    }

    /// Parses the name of the resolver, the cache or the forward policy. Returns `None` for any
    /// other name.
    pub(crate) fn parse_forwarding_part(name: &str) -> Option<Self> {
        [Self::Forward, Self::Cache, Self::Blocklist]
            .into_iter()
            .find(|answerer| answerer.name() == name)
    }

    /// Returns whether the response comes from the upstreams or their cache.
    pub(crate) fn is_resolver(self) -> bool {
        matches!(self, Self::Forward | Self::Cache)
    }
}
