//! Base64 decoding for secrets, keys and zone files.

use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::PAD;
use base64::{Engine as _, alphabet};

/// Decodes base64 (RFC 4648 §4), or returns `None` if the text is invalid. Non-zero trailing bits
/// are accepted, as in CoreDNS, because a hand-typed secret may have them.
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
