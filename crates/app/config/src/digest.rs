//! The digest of a configuration, used to detect changes.

use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::LazyLock;

use data_encoding::HEXLOWER;
use portolan_corefile::position::Located;
use portolan_corefile::token::{RawServerBlock, Token};
use portolan_docker_cluster::directive::ClusterSecret;
use portolan_server::tsig;
use ring::digest::{Context, SHA512};

use crate::directive::ServerBlock;

/// Returns the hexadecimal SHA-512 of the blocks' words. Positions and comments do not affect it,
/// but the boundaries of lines and blocks do. Secrets are included, even those that come from
/// outside the text.
pub(crate) fn digest(raw: &[RawServerBlock], blocks: &[Located<ServerBlock>]) -> String {
    let mut hash = ConfigHasher(Context::new(&SHA512));
    for block in raw {
        hash.mark(b'B');
        hash.words(&block.keys);
        for directive in &block.directives {
            hash.mark(b'D');
            hash.words([&directive.name]);
            hash.words(&directive.arguments);
            for property in directive.block.iter().flatten() {
                hash.mark(b'P');
                hash.words([&property.name]);
                let is_secret = directive.name.text == tsig::FORM.name();
                if property.name.text == "credentials" {
                    hash.secret_words(&property.arguments);
                } else if !(is_secret && property.name.text == "secret") {
                    hash.words(&property.arguments);
                }
            }
        }
    }
    hash.secrets(blocks);
    hash.finish()
}

/// Returns a keyed hash of a secret, which shows whether it has changed without revealing it.
pub fn hash_secret(secret: impl Hash) -> u64 {
    PROCESS_KEY.hash_one(secret)
}

/// An incremental SHA-512 hasher for the words of a configuration.
struct ConfigHasher(Context);

impl ConfigHasher {
    /// Hashes the marker byte `kind`, which delimits a structure such as a block or a line.
    fn mark(&mut self, kind: u8) {
        self.0.update(&[kind]);
    }

    /// Adds words, each prefixed with its length so that different sequences never produce the same
    /// input.
    fn words<'t>(&mut self, tokens: impl IntoIterator<Item = &'t Token>) {
        for token in tokens {
            self.0.update(b"W");
            self.0.update(&token.text.len().to_be_bytes());
            self.0.update(token.text.as_bytes());
        }
    }

    /// Adds a keyed hash of words that include a password.
    fn secret_words(&mut self, tokens: &[Token]) {
        let words: Vec<&str> = tokens.iter().map(|token| token.text.as_str()).collect();
        self.0.update(&PROCESS_KEY.hash_one(words).to_be_bytes());
    }

    /// Adds keyed hashes of the secrets, which show that they changed without revealing them.
    ///
    /// The digest is logged and exported as a metric label, so an attacker could otherwise test
    /// passphrases against it. The per-process key is never exposed.
    fn secrets(&mut self, blocks: &[Located<ServerBlock>]) {
        let secrets: Vec<&[ClusterSecret]> = blocks
            .iter()
            .filter_map(|block| block.docker_cluster())
            .map(|docker| docker.cluster.secrets.as_slice())
            .collect();
        if secrets.iter().any(|list| !list.is_empty()) {
            self.mark(b'S');
            self.0.update(&PROCESS_KEY.hash_one(&secrets).to_be_bytes());
        }

        let hashes = blocks
            .iter()
            .flat_map(|block| block.plugins.iter())
            .filter_map(|directive| directive.effects.secret_hash);
        for hash in hashes {
            self.mark(b'P');
            self.0.update(&hash.to_be_bytes());
        }

        let keys = blocks
            .iter()
            .filter_map(|block| block.tsig.as_ref())
            .flat_map(|tsig| &tsig.keys);
        for key in keys {
            self.mark(b'K');
            self.0
                .update(&PROCESS_KEY.hash_one(&key.value).to_be_bytes());
        }
    }

    /// Returns the digest in hexadecimal.
    fn finish(self) -> String {
        HEXLOWER.encode(self.0.finish().as_ref())
    }
}

/// The key for hashing secrets, chosen at random by each process.
static PROCESS_KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
