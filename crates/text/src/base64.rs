//! Base 64 in secrets, keys and zone files.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::PAD;

/// The octets of base 64 (RFC 4648 §4). Bits beyond the last octet need not be zero: a secret
/// that somebody has typed may have any, and CoreDNS takes it.
pub fn base64(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &alphabet::STANDARD,
        PAD.with_decode_allow_trailing_bits(true),
    );
    LENIENT.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::base64;

    #[test]
    fn trailing_bits_are_ignored_and_padding_is_required() {
        assert_eq!(base64("YQ=="), Some(b"a".to_vec()));
        assert_eq!(base64("YR=="), Some(b"a".to_vec()));
        assert_eq!(base64("YQ"), None);
        assert_eq!(base64("Y!=="), None);
    }
}
