use portolan_proto::Name;

use super::*;
use crate::{RejectedTsigRequest, TsigKeyring};

const NOW: u64 = 1_766_000_000;

/// A query for the SOA of the root.
const QUERY: &[u8] = b"\x12\x34\0\0\0\x01\0\0\0\0\0\0\0\0\x06\0\x01";

const RESPONSE: &[u8] = b"\x12\x34\x80\0\0\x01\0\0\0\0\0\0\0\0\x06\0\x01";

fn key(name: &str, algorithm: TsigAlgorithm, secret: &[u8]) -> TsigKey {
    TsigKey::new(name.parse().unwrap(), algorithm, secret)
}

/// Returns a server's keyring, with the key `k` and the secret `secret`.
fn keys() -> TsigKeyring {
    TsigKeyring::from_iter([key("k", TsigAlgorithm::default(), b"secret")])
}

#[test]
fn both_sides_verify_each_other() {
    for algorithm in ["hmac-sha1", "hmac-sha256", "hmac-sha384", "hmac-sha512"] {
        let key = key("K", algorithm.parse().unwrap(), b"secret");
        let mut query = QUERY.to_vec();
        let mut exchange = TsigExchange::begin(&key, &mut query, NOW);
        let mut signer = keys().verify(&query, NOW + 300).unwrap().unwrap();
        assert_eq!(*signer.key(), "k".parse::<Name>().unwrap());
        for _ in 0..3 {
            let mut response = RESPONSE.to_vec();
            signer.sign(&mut response, NOW);
            assert_eq!(response.len(), RESPONSE.len() + signer.max_overhead() - 6);
            // A forwarder in between may change the message ID.
            response[0] = 9;
            exchange.verify(&mut response, NOW).unwrap();
            assert_eq!(response, RESPONSE);
            assert!(exchange.is_complete());
        }
    }
}

#[test]
fn intermediate_messages_may_be_unsigned() {
    let key = key("k", TsigAlgorithm::Sha256, b"secret");
    let mut query = QUERY.to_vec();
    let mut exchange = TsigExchange::begin(&key, &mut query, NOW);
    let unsigned = &mut RESPONSE.to_vec();
    assert_eq!(
        exchange.verify(unsigned, NOW),
        Err(TsigVerifyError::Unsigned)
    );
    let mut signer = keys().verify(&query, NOW).unwrap().unwrap();
    let mut first = RESPONSE.to_vec();
    signer.sign(&mut first, NOW);
    exchange.verify(&mut first, NOW).unwrap();
    for _ in 0..MAX_UNSIGNED {
        exchange.verify(unsigned, NOW).unwrap();
        assert!(!exchange.is_complete());
    }
    assert_eq!(
        exchange.verify(unsigned, NOW),
        Err(TsigVerifyError::Unsigned)
    );
    // The next signature must cover the unsigned messages, and this one does not.
    let mut last = RESPONSE.to_vec();
    signer.sign(&mut last, NOW);
    assert_eq!(
        exchange.verify(&mut last, NOW),
        Err(TsigVerifyError::Signature)
    );
}

#[test]
fn the_client_receives_the_rejection_reason() {
    let known = key("k", TsigAlgorithm::Sha256, b"secret");
    let other_secret = key("k", TsigAlgorithm::Sha256, b"Secret");
    let other_name = key("j", TsigAlgorithm::Sha256, b"secret");
    for (key, late, reason, expected) in [
        (
            &other_secret,
            0,
            "BADSIG",
            TsigVerifyError::SecretMismatch("k.".into()),
        ),
        (
            &other_name,
            0,
            "BADKEY",
            TsigVerifyError::UnknownKey("j.".into()),
        ),
        (&known, 600, "BADTIME", TsigVerifyError::Time),
    ] {
        let mut query = QUERY.to_vec();
        let mut exchange = TsigExchange::begin(key, &mut query, NOW);
        let refusal: Box<RejectedTsigRequest> = keys().verify(&query, NOW + late).unwrap_err();
        assert!(refusal.reason().starts_with(reason), "{refusal:?}");
        assert_eq!(refusal.rcode(), Rcode::NOTAUTH);
        let mut response = RESPONSE.to_vec();
        response[3] = 9;
        refusal.append(&mut response, NOW + late);
        assert_eq!(exchange.verify(&mut response, NOW), Err(expected));
    }
}

#[test]
fn no_octet_of_a_signed_message_can_be_changed() {
    let key = key("k", TsigAlgorithm::Sha256, b"secret");
    let mut query = QUERY.to_vec();
    TsigExchange::begin(&key, &mut query, NOW);
    for at in 0..query.len() {
        let mut changed = query.clone();
        changed[at] ^= 1;
        let verified = keys().verify(&changed, NOW);
        // The message ID may change in transit.
        let is_free = at < 2;
        assert_eq!(matches!(verified, Ok(Some(_))), is_free, "octet {at}");
        assert!(!matches!(keys().verify(&query[..at], NOW), Ok(Some(_))));
    }
}

#[test]
fn truncated_signatures_are_rejected() {
    let key = key("k", TsigAlgorithm::Sha256, b"secret");
    let mut query = QUERY.to_vec();
    TsigExchange::begin(&key, &mut query, NOW);
    // The offsets of the MAC and of RDLENGTH.
    let mac = query.len() - 6 - 32;
    let rdata = QUERY.len() + 11;
    query.drain(mac + 16..mac + 32);
    query[mac - 1] = 16;
    query[rdata + 1] -= 16;
    let refusal = keys().verify(&query, NOW).unwrap_err();
    assert!(refusal.reason().starts_with("BADTRUNC"), "{refusal:?}");
}

#[test]
fn debug_output_omits_the_secret() {
    let shown = format!("{:?}", keys());
    assert!(shown.contains("k.") && !shown.contains("secret"), "{shown}");
}
