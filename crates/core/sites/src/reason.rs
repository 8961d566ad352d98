//! The reasons for which a site gets no name.

use std::fmt;

/// The reason why a rule leaves out a site. It is displayed as a clause that can follow "because".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeftOutReason {
    /// The site is a wildcard, and the proxy serves none of the names below it.
    IdleWildcard,
    /// The site is in a public domain, and has only plain HTTP, which is not at port 80 of the host.
    PlainHttpElsewhere,
    /// The site is in a public domain, and the proxy's container does not publish its port.
    UnpublishedPort,
}

impl fmt::Display for LeftOutReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::IdleWildcard => "the proxy serves no name below it that it does not list",
            Self::PlainHttpElsewhere => "the LAN reaches it neither by HTTPS nor at port 80",
            Self::UnpublishedPort => "the proxy's container publishes no port for it",
        })
    }
}
