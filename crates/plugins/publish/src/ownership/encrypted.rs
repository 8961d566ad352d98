//! Decryption of the ownership records that external-dns encrypts.

use std::fmt;
use std::io::Read as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::read::GzDecoder;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// The AES key with which external-dns encrypts its ownership records.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct OwnershipKey([u8; 32]);

/// The error for input that is not a valid `OwnershipKey`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an AES key must be 32 bytes long, either raw or encoded in base64")]
pub struct OwnershipKeyError;

/// Maximum length of the decompressed text, in octets.
pub(super) const MAX_TEXT_LENGTH: u64 = 64 * 1024;

impl OwnershipKey {
    /// Parses a 32-octet key, either raw or encoded in base64.
    ///
    /// # Errors
    ///
    /// Fails if `text` is in neither form.
    pub fn new(text: &[u8]) -> Result<Self, OwnershipKeyError> {
        let decoded = || {
            let text = std::str::from_utf8(text).ok()?;
            // external-dns also accepts the URL-safe alphabet.
            let text = text.trim().replace('-', "+").replace('_', "/");
            portolan_text::base64(&text)
        };
        let octets = match text.len() {
            32 => text.to_vec(),
            _ => decoded().ok_or(OwnershipKeyError)?,
        };
        octets.try_into().map(Self).map_err(|_| OwnershipKeyError)
    }

    /// Decrypts an ownership record. Returns `None` if it was not encrypted with this key.
    pub(crate) fn decrypt(&self, text: &str) -> Option<String> {
        let mut octets = BASE64_STANDARD.decode(text.trim_matches('"')).ok()?;
        let (nonce, sealed) = octets.split_at_mut_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).ok()?);
        let zipped = key.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        let mut text = String::new();
        let mut reader = GzDecoder::new(&*zipped).take(MAX_TEXT_LENGTH);
        reader.read_to_string(&mut text).ok()?;
        Some(text)
    }
}

/// Omits the key, to keep it out of logs.
impl fmt::Debug for OwnershipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnershipKey(…)")
    }
}
