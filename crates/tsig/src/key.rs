//! Shared secrets.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
use ring::hmac;

use crate::TsigAlgorithm;

/// A secret that two servers share.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TsigKey {
    /// Its name, which both have to know.
    name: Name,
    /// What requests of our own are signed with. Those of others may be signed with any
    /// algorithm: which one is no secret.
    algorithm: TsigAlgorithm,
    /// The secret.
    secret: Arc<[u8]>,
}

// === impl Key ===

impl TsigKey {
    /// A key of a name and a secret.
    pub fn new(name: Name, algorithm: TsigAlgorithm, secret: &[u8]) -> Self {
        Self {
            name,
            algorithm,
            secret: secret.into(),
        }
    }

    /// Its name.
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// What requests are signed with.
    pub fn algorithm(&self) -> TsigAlgorithm {
        self.algorithm
    }

    /// Begins a signature.
    pub(crate) fn begin(&self, algorithm: TsigAlgorithm) -> hmac::Context {
        hmac::Context::with_key(&hmac::Key::new(algorithm.hash(), &self.secret))
    }
}

/// Without the secret, so that no log has it.
impl fmt::Debug for TsigKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key")
            .field("name", &self.name)
            .field("algorithm", &self.algorithm)
            .finish_non_exhaustive()
    }
}

/// Whether two signatures are equal. How long it takes does not tell where they differ.
pub(crate) fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    let pairs = one.iter().zip(other);
    let differences = pairs.fold(0, |differences, (a, b)| differences | (a ^ b));
    one.len() == other.len() && std::hint::black_box(differences) == 0
}
