//! The `nsid` directive: lets clients request the server's identifier.

use crate::ResponseFilter;

/// A response filter that provides the server identifier for clients that send the NSID option (RFC
/// 5001).
#[derive(Clone, Debug)]
pub struct NsidFilter(
    /// The identifier: the host name, or any text that the operator configured.
    pub String,
);

impl ResponseFilter for NsidFilter {
    fn nsid(&self) -> Option<&[u8]> {
        Some(self.0.as_bytes())
    }
}
