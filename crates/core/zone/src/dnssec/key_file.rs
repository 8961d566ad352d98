//! Parses the `.key` and `.private` files that `dnssec-keygen` and `ldns-keygen` write. Error
//! messages never quote a value from the private file.

use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_text::{base64, decode_lossy};
use ring::rand::SystemRandom;
use ring::signature::{EcdsaKeyPair, Ed25519KeyPair, KeyPair as _};
use ring::{rsa, signature};

use super::key::{SigningKeyPair, ZoneKey};
use super::timing::{KeyTiming, TimeSpan};
use crate::master;
use crate::master::{InputFile, ParseError, ParseErrorKind};

/// A `.private` file: lines of the form `Name: value`.
pub(super) struct PrivateKeyFile {
    name: Arc<str>,
    text: String,
}

/// A line and column in a key file.
type LineColumn = (u32, usize);

impl ZoneKey {
    /// Reads a key from its `.key` and `.private` files.
    ///
    /// # Errors
    ///
    /// Fails if either file is invalid, the files do not match, or the key is of an unsupported
    /// kind.
    pub fn read(public: InputFile, private: InputFile) -> Result<Self, ParseError> {
        let file = Arc::clone(&public.name);
        let no_include =
            &mut |_: &str, _: &str| Err("a key file cannot include other files".to_owned());
        let records = master::read(&Name::root(), public, no_include)?.records;
        let position = records.list.last().map(|record| (record.position().1, 1));
        let wrong = |message: &str| key_error(&file, position, message);
        let [record] = &records.list[..] else {
            return Err(wrong(EXPECTED_ONE_DNSKEY));
        };
        let (Rtype::DNSKEY, &[1, low @ (0 | 1), 3, algorithm, ref public @ ..]) =
            (record.rtype, records.rdata(record))
        else {
            return Err(wrong(EXPECTED_ONE_DNSKEY));
        };
        let private = PrivateKeyFile::new(private)?;
        let pair = match algorithm {
            8 | 10 => {
                let public = rsa_parts(public).ok_or_else(|| wrong(UNSUPPORTED_RSA_SIZE))?;
                private.rsa(algorithm, public)?
            }
            13..=15 => private.elliptic(algorithm, public)?,
            _ => {
                return Err(wrong(&format!(
                    "algorithm {algorithm} is not supported (only 8, 10, 13, 14 and 15 are): \
                     create a key with 'dnssec-keygen -a 13'"
                )));
            }
        };
        let timing = private.timing()?;
        let key = pair.map(|pair| Self {
            owner: records.owner(record, &Name::root()),
            signs_any_zone: false,
            dnskey: records.rdata(record).into(),
            ttl: if record.ttl == 0 {
                DEFAULT_KEY_TTL
            } else {
                record.ttl
            },
            algorithm,
            is_entry_point: low == 1,
            timing,
            pair,
        });
        // Some parts of an RSA key are checked only when it signs.
        key.filter(|key| key.sign(&[]).is_some()).ok_or_else(|| {
            let field = private
                .field("PrivateKey")
                .or_else(|| private.field("Modulus"));
            let message = format!("this is not the private key of {file}: restore both files");
            key_error(&private.name, field.map(|(_, position)| position), &message)
        })
    }
}

impl PrivateKeyFile {
    pub(super) fn new(file: InputFile) -> Result<Self, ParseError> {
        let InputFile { name, octets } = file;
        let text = decode_lossy(octets).map_err(|error| ParseError::encoding(&name, error))?;
        Ok(Self { name, text })
    }

    /// Returns the text of the file if it has another format.
    pub(super) fn text_of_other_format(&self) -> Option<&str> {
        let is_foreign = self.field("Private-key-format").is_none();
        is_foreign.then_some(&self.text)
    }

    /// Builds a key pair without the `.key` file, and returns it with the public key of its DNSKEY
    /// record. Returns `Ok(None)` if the key is not usable with `algorithm`.
    pub(super) fn derive_key_pair(
        &self,
        algorithm: u8,
    ) -> Result<Option<(SigningKeyPair, Vec<u8>)>, ParseError> {
        let (stated, position) = self.field("Algorithm").unzip();
        let stated = stated.and_then(|value| value.split_whitespace().next()?.parse().ok());
        let wrong = |message: &str| Err(key_error(&self.name, position, message));
        match algorithm {
            _ if stated != Some(algorithm) => wrong(&format!(
                "this is not a key of algorithm {algorithm}: write the algorithm of this line \
                 after the file name"
            )),
            8 | 10 => {
                // RFC 3110 §2
                let exponent = self.octets("PublicExponent")?;
                let modulus = self.octets("Modulus")?;
                let length = u8::try_from(exponent.len()).unwrap_or_default();
                let public = [vec![length], exponent, modulus].concat();
                let Some(parts) = rsa_parts(&public) else {
                    return Ok(None);
                };
                Ok(self.rsa(algorithm, parts)?.map(|pair| (pair, public)))
            }
            15 => {
                let pair = Ed25519KeyPair::from_seed_unchecked(&self.octets("PrivateKey")?);
                Ok(pair.ok().map(|pair| {
                    let public = pair.public_key().as_ref().to_vec();
                    (SigningKeyPair::Ed25519(pair), public)
                }))
            }
            // ring does not compute the public point of an ECDSA key.
            _ => wrong(
                "an ECDSA key from dnssec-keygen needs its .key file too: put both files into one \
                 directory, and name them with 'key file'",
            ),
        }
    }

    /// Builds an ECDSA or Ed25519 key pair. Returns `Ok(None)` if the private and public parts do
    /// not match.
    fn elliptic(&self, algorithm: u8, public: &[u8]) -> Result<Option<SigningKeyPair>, ParseError> {
        let mut secret = self.octets("PrivateKey")?;
        let (curve, length) = match algorithm {
            13 => (&signature::ECDSA_P256_SHA256_FIXED_SIGNING, 32),
            14 => (&signature::ECDSA_P384_SHA384_FIXED_SIGNING, 48),
            _ => {
                let pair = Ed25519KeyPair::from_seed_and_public_key(&secret, public);
                return Ok(pair.ok().map(SigningKeyPair::Ed25519));
            }
        };
        // Tools omit the leading zeros of the number.
        while secret.len() < length {
            secret.insert(0, 0);
        }
        // RFC 6605 §4: the key omits the prefix octet that marks an uncompressed point.
        let point = [&[4], public].concat();
        let pair = EcdsaKeyPair::from_private_key_and_public_key(
            curve,
            &secret,
            &point,
            &SystemRandom::new(),
        );
        Ok(pair.ok().map(SigningKeyPair::Ecdsa))
    }

    /// Builds an RSA key pair. Returns `Ok(None)` if the private and public parts do not match.
    fn rsa(
        &self,
        algorithm: u8,
        public_key: rsa::PublicKeyComponents<&[u8]>,
    ) -> Result<Option<SigningKeyPair>, ParseError> {
        let pair = rsa::KeyPair::from_components(&rsa::KeyPairComponents {
            public_key,
            d: self.octets("PrivateExponent")?,
            p: self.octets("Prime1")?,
            q: self.octets("Prime2")?,
            dP: self.octets("Exponent1")?,
            dQ: self.octets("Exponent2")?,
            qInv: self.octets("Coefficient")?,
        });
        let padding = match algorithm {
            8 => &signature::RSA_PKCS1_SHA256,
            _ => &signature::RSA_PKCS1_SHA512,
        };
        Ok(pair.ok().map(|pair| SigningKeyPair::Rsa(pair, padding)))
    }

    fn timing(&self) -> Result<KeyTiming, ParseError> {
        if let Some((_, position)) = self.field("Revoke") {
            let message = "revoked keys are not supported: run 'dnssec-settime -R none'";
            return Err(key_error(&self.name, Some(position), message));
        }
        let mut timing = KeyTiming {
            published: self.span("Publish", "Delete")?,
            active: self.span("Activate", "Inactive")?,
            synced: self.span("SyncPublish", "SyncDelete")?,
        };
        // Tools that write no `Created` line do not support timing metadata, so their keys always
        // sign.
        if self.field("Created").is_none() && timing.published.from.is_none() {
            timing.active.from.get_or_insert(0);
        }
        // Resolvers have to know a key before it signs.
        if timing.active.from.is_some() {
            timing.published.from.get_or_insert(0);
        }
        timing.synced.from.get_or_insert(0);
        Ok(timing)
    }

    /// Parses the period between the times in the fields `from` and `until`.
    fn span(&self, from: &str, until: &str) -> Result<TimeSpan, ParseError> {
        let time = |name| {
            let Some((value, position)) = self.field(name) else {
                return Ok(None);
            };
            match master::time::date(value) {
                Some(time) if value.len() == 14 => Ok(Some(time)),
                _ => {
                    let message = "expected a time as YYYYMMDDHHMMSS: set it with dnssec-settime";
                    Err(key_error(&self.name, Some(position), message))
                }
            }
        };
        Ok(TimeSpan {
            from: time(from)?,
            until: time(until)?,
        })
    }

    /// Decodes the Base64 value of the field `name`.
    fn octets(&self, name: &str) -> Result<Vec<u8>, ParseError> {
        let field = self.field(name);
        field.and_then(|(value, _)| base64(value)).ok_or_else(|| {
            let message = format!("expected a line '{name}: BASE64', as dnssec-keygen writes it");
            key_error(&self.name, field.map(|(_, position)| position), &message)
        })
    }

    /// Returns the value of the field `name` and its position in the file.
    fn field(&self, name: &str) -> Option<(&str, LineColumn)> {
        (1..).zip(self.text.lines()).find_map(|(number, line)| {
            let (found, rest) = line.split_once(':')?;
            let column = line.chars().count() - rest.trim_start().chars().count() + 1;
            let value = rest.split([';', '#']).next()?.trim();
            found
                .trim()
                .eq_ignore_ascii_case(name)
                .then_some((value, (number, column)))
        })
    }
}

/// Splits a public key into exponent and modulus (RFC 3110 §2). Returns `None` if their sizes are
/// not supported.
fn rsa_parts(public: &[u8]) -> Option<rsa::PublicKeyComponents<&[u8]>> {
    let (length, rest) = public.split_first()?;
    let (e, n) = rest.split_at_checked(usize::from(*length))?;
    let is_supported = e.len() >= 3 && matches!(n.len() * 8, 2048 | 3072 | 4096);
    is_supported.then_some(rsa::PublicKeyComponents { n, e })
}

fn key_error(file: &Arc<str>, position: Option<LineColumn>, message: &str) -> ParseError {
    ParseError {
        file: Arc::clone(file),
        position,
        kind: ParseErrorKind::BadKey(message.to_owned()),
    }
}

const EXPECTED_ONE_DNSKEY: &str =
    "expected one DNSKEY record with flags 256 or 257, as dnssec-keygen writes it";

const UNSUPPORTED_RSA_SIZE: &str = "an RSA key needs 2048, 3072 or 4096 bits and an exponent of 65537 or \
                         more: create a key with 'dnssec-keygen -a 13'";

/// The TTL of a key whose file does not specify one.
pub(super) const DEFAULT_KEY_TTL: u32 = 3_600;
