//! The algorithms that messages are signed with (RFC 8945 §6).

use std::fmt;
use std::str::FromStr;

use portolan_proto::Name;
use ring::hmac;

/// A TSIG HMAC algorithm. HMAC-MD5 is not supported, because RFC 8945 forbids its use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum TsigAlgorithm {
    /// `hmac-sha1`, for old peers.
    Sha1,
    /// `hmac-sha256`, which every peer supports.
    #[default]
    Sha256,
    /// `hmac-sha384`
    Sha384,
    /// `hmac-sha512`
    Sha512,
}

/// The error for text that does not name a supported TSIG algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not one of hmac-sha256, hmac-sha384, hmac-sha512 and hmac-sha1")]
pub struct UnknownAlgorithmError;

impl TsigAlgorithm {
    const ALL: [Self; 4] = [Self::Sha1, Self::Sha256, Self::Sha384, Self::Sha512];

    /// Returns the algorithm that a TSIG record names, or `None` if it is not supported.
    pub(crate) fn from_name(name: &Name) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.wire() == name.as_wire())
    }

    /// Returns the algorithm's name in wire form.
    pub(crate) fn wire(self) -> &'static [u8] {
        match self {
            Self::Sha1 => b"\x09hmac-sha1\0",
            Self::Sha256 => b"\x0bhmac-sha256\0",
            Self::Sha384 => b"\x0bhmac-sha384\0",
            Self::Sha512 => b"\x0bhmac-sha512\0",
        }
    }

    pub(crate) fn to_name(self) -> Name {
        Name::from_wire(self.wire()).expect("the name of an algorithm is a name")
    }

    pub(crate) fn hash(self) -> hmac::Algorithm {
        match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha384 => hmac::HMAC_SHA384,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    /// Returns the length of an untruncated MAC in octets.
    pub(crate) fn length(self) -> usize {
        self.hash().digest_algorithm().output_len()
    }
}

impl fmt::Display for TsigAlgorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Sha1 => "hmac-sha1",
            Self::Sha256 => "hmac-sha256",
            Self::Sha384 => "hmac-sha384",
            Self::Sha512 => "hmac-sha512",
        })
    }
}

impl FromStr for TsigAlgorithm {
    type Err = UnknownAlgorithmError;

    fn from_str(text: &str) -> Result<Self, UnknownAlgorithmError> {
        let text = text.trim_end_matches('.');
        Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.to_string().eq_ignore_ascii_case(text))
            .ok_or(UnknownAlgorithmError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_algorithm_is_found_by_its_name() {
        for algorithm in TsigAlgorithm::ALL {
            let text = algorithm.to_string();
            assert_eq!(text.parse(), Ok(algorithm));
            assert_eq!(
                TsigAlgorithm::from_name(&text.parse().unwrap()),
                Some(algorithm)
            );
        }
        assert_eq!("HMAC-SHA512.".parse(), Ok(TsigAlgorithm::Sha512));
        assert_eq!(
            "hmac-md5".parse::<TsigAlgorithm>(),
            Err(UnknownAlgorithmError)
        );
    }
}
