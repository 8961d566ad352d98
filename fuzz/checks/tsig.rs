//! Checks TSIG records: only messages that were signed with the key are verified.

use std::hash::{DefaultHasher, Hasher as _};

use portolan_proto::{HEADER_LEN, TsigRecord};
use portolan_tsig::{TsigAlgorithm, TsigExchange, TsigKey, TsigKeyring};

/// The time at which the seeds were signed.
const NOW: u64 = 1_800_000_000;

/// The request that the seeds contain or answer.
const REQUEST: &[u8] = b"\x12\x34\0\0\0\x01\0\0\0\0\0\0\x07example\x03org\0\0\xfc\0\x01";

/// The response that the seeds contain.
const RESPONSE: &[u8] = b"\x12\x34\x84\0\0\x01\0\0\0\0\0\0\x07example\x03org\0\0\xfc\0\x01";

/// Treats the input as a signed request, as a signed response, and as a message to sign.
/// Returns whether one of them was verified.
pub(crate) fn check(input: &[u8]) -> bool {
    verify_request(input) | verify_response(input) | sign_and_tamper(input)
}

fn key(algorithm: TsigAlgorithm) -> TsigKey {
    let name = "key.example".parse().expect("a valid name");
    TsigKey::new(name, algorithm, b"the secret of the fuzz target")
}

fn keys() -> TsigKeyring {
    TsigKeyring::from_iter([key(TsigAlgorithm::Sha256)])
}

fn verify_request(input: &[u8]) -> bool {
    match keys().verify(input, NOW) {
        Ok(None) => false,
        Ok(Some(_)) => {
            let signature = TsigRecord::find(input).ok().flatten().expect("a signature");
            // The ID may change in transit, and the additional count includes the signature.
            assert_eq!(input.get(2..11), REQUEST.get(2..11));
            assert_eq!(
                input.get(HEADER_LEN..signature.start),
                REQUEST.get(HEADER_LEN..)
            );
            true
        }
        Err(refusal) => {
            let mut response = RESPONSE.to_vec();
            refusal.append(&mut response, NOW);
            assert!(TsigRecord::find(&response).is_ok());
            // Only the name of the key, which may have been compressed, can make it larger.
            assert!(response.len() <= RESPONSE.len() + input.len() + 255);
            let mut exchange =
                TsigExchange::begin(&key(TsigAlgorithm::Sha256), &mut REQUEST.to_vec(), NOW);
            assert!(exchange.verify(&mut response, NOW).is_err());
            false
        }
    }
}

fn verify_response(input: &[u8]) -> bool {
    let mut exchange = TsigExchange::begin(&key(TsigAlgorithm::Sha256), &mut REQUEST.to_vec(), NOW);
    let mut message = input.to_vec();
    let is_verified = exchange.verify(&mut message, NOW).is_ok();
    assert_eq!(exchange.is_complete(), is_verified);
    assert!(!is_verified || message == RESPONSE);
    is_verified
}

fn sign_and_tamper(input: &[u8]) -> bool {
    let mut hasher = DefaultHasher::new();
    hasher.write(input);
    let [algorithm, bit, high, low, ..] = hasher.finish().to_be_bytes();
    let algorithm = match algorithm % 4 {
        0 => TsigAlgorithm::Sha1,
        1 => TsigAlgorithm::Sha256,
        2 => TsigAlgorithm::Sha384,
        _ => TsigAlgorithm::Sha512,
    };
    let mut request = input.to_vec();
    let mut exchange = TsigExchange::begin(&key(algorithm), &mut request, NOW);
    if !matches!(TsigRecord::find(&request), Ok(Some(found)) if found.start == input.len()) {
        return false;
    }
    // Flips one bit after the ID. Names in the TSIG record are case-insensitive, so a case flip
    // there is not a change.
    let tamper = |signed: &[u8]| {
        let at = 2 + usize::from(u16::from_be_bytes([high, low])) % (signed.len() - 2);
        let mut tampered = signed.to_vec();
        tampered[at] ^= 1 << (bit % 8);
        if at >= input.len() && tampered.eq_ignore_ascii_case(signed) {
            tampered[at] ^= 1;
        }
        tampered
    };

    assert!(!matches!(
        keys().verify(&tamper(&request), NOW),
        Ok(Some(_))
    ));
    let mut signer = keys()
        .verify(&request, NOW)
        .ok()
        .flatten()
        .expect("a signed request is verified");

    let mut first = input.to_vec();
    signer.sign(&mut first, NOW);
    assert!(first.len() <= input.len() + signer.max_overhead());
    assert!(exchange.clone().verify(&mut tamper(&first), NOW).is_err());
    let mut second = input.to_vec();
    signer.sign(&mut second, NOW);
    assert!(exchange.clone().verify(&mut second.clone(), NOW).is_err());
    for mut message in [first, second] {
        assert_eq!(exchange.verify(&mut message, NOW), Ok(()));
        assert_eq!(message, input);
    }
    true
}
