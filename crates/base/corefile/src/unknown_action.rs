//! The response to queries for names that no local source has.

/// The response to a query for a name that is unknown locally and does not fall through to the next
/// directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownNameAction {
    /// Send no response, as Joyride does, so that the client tries another server.
    Drop,
    /// Respond with NXDOMAIN.
    NxDomain,
    /// Respond with REFUSED.
    Refused,
    /// Respond with NOERROR and no records.
    NoData,
    /// Respond with SERVFAIL, as CoreDNS's `hosts` does.
    ServFail,
}

impl UnknownNameAction {
    /// Parses an action name, ignoring case. Returns `None` if it is unknown.
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text.to_ascii_lowercase().as_str() {
            "drop" | "timeout" | "none" => Self::Drop,
            "nxdomain" => Self::NxDomain,
            "refused" => Self::Refused,
            "nodata" => Self::NoData,
            "servfail" => Self::ServFail,
            _ => return None,
        })
    }
}

/// The list of action names for error messages.
pub const VALID_ACTIONS: &str = "valid: drop, nxdomain, refused, nodata, servfail";
