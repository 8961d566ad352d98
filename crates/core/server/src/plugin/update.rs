//! Handling of UPDATE messages, which change the records of a zone (RFC 2136).

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;

use portolan_proto::{ExtendedDnsError, Name, Rcode, UpdateMessage};

/// A directive that accepts dynamic updates.
///
/// The server parses each update, verifies its signature, applies the access rules of the server
/// block and signs the response. The handler decides everything else, and logs what it refuses.
pub trait UpdateHandler: fmt::Debug + Send + Sync {
    /// Returns the apexes of the zones that the handler updates. The server names them in its log
    /// when it receives an update that belongs to no handler.
    fn zones(&self) -> Vec<Name>;

    /// Processes an update, and refuses it if it is unsigned.
    ///
    /// This method and the first poll of its future run on the thread that received the message, in
    /// the order of arrival, and must not block. The server sets no limit on the futures that are
    /// not ready at once, so the handler must.
    fn update(
        &self,
        request: UpdateRequest,
    ) -> Pin<Box<dyn Future<Output = UpdateResponse> + Send>>;
}

/// A well-formed update with its sender.
#[derive(Clone, Debug)]
pub struct UpdateRequest {
    /// The zone, the prerequisites and the changes.
    pub message: UpdateMessage,
    /// The name of the verified TSIG key, or `None` if the update is unsigned.
    pub key: Option<Name>,
    /// The client's address and port.
    pub client: SocketAddr,
}

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateResponse {
    /// The response code.
    pub rcode: Rcode,
    /// The extended DNS error with its text, for clients that use EDNS.
    pub ede: Option<(ExtendedDnsError, String)>,
}
