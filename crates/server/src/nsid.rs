//! The `nsid` directive: clients may ask for the name of the server.

use crate::ResponseFilter;

/// The name that clients are told who ask for it (RFC 5001).
#[derive(Clone, Debug)]
pub struct NsidFilter(
    /// The name, or whatever else the operator has chosen.
    pub String,
);

impl ResponseFilter for NsidFilter {
    fn nsid(&self) -> Option<&[u8]> {
        Some(self.0.as_bytes())
    }
}
