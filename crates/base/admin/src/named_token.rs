//! The tokens that people make for programs, and the routes that accept them.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{self, SHA256};

/// A token that was made in the console or with a command. The server knows only its digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedToken {
    /// The name, which identifies the author of a change.
    pub name: Arc<str>,
    /// The SHA-256 digest of the secret, in Base64. The secret is random, so no slow hash is needed.
    pub digest: String,
    /// Whether it may use only the routes with [`NamedTokenAccess::All`].
    pub is_read_only: bool,
}

/// The named tokens that a route accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedTokenAccess {
    /// None, because the route could give a token's holder more rights.
    Refused,
    /// Those that are not read-only.
    Full,
    /// Read-only tokens too. Such a sender has no author, and must get no name of a device or a site.
    All,
}

/// The start of every secret. It distinguishes our tokens from those that are meant for a proxy.
pub(crate) const SECRET_PREFIX: &str = "portolan_";

impl NamedToken {
    /// Creates a token, and returns it with its secret.
    pub fn generate(name: &str, is_read_only: bool) -> (Self, String) {
        let [high, low] = rand::random::<[u128; 2]>();
        let secret = format!("{SECRET_PREFIX}{high:032x}{low:032x}");
        let token = Self {
            name: name.into(),
            digest: digest(secret.as_bytes()),
            is_read_only,
        };
        (token, secret)
    }
}

pub(crate) fn digest(secret: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(digest::digest(&SHA256, secret))
}
