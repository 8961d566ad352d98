//! The `ownership` fuzz target: an ownership record belongs to one owner, one name and one type.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use portolan_proto::Name;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use super::encrypted::MAX_TEXT_LENGTH;
use super::{
    ForeignPublisher, OwnershipKey, OwnershipNameAffixes, OwnershipNameScheme, PUBLISHED_TYPES,
    owner_id, text, txt_rdata, txt_text,
};

const KEY: &[u8] = b"0123456789abcdef0123456789abcdef";

/// Fuzzes the ownership record parsers, treating the input as the data of a TXT record, as its
/// text, as the compressed text of an encrypted record, and as a name. Returns whether any of these
/// readings parses.
pub fn check(input: &[u8]) -> bool {
    let seal = OwnershipKey::new(KEY).expect("a valid key");
    let plain = std::str::from_utf8(input).ok();
    let from_rdata = txt_text(input).inspect(|text| assert!(text.len() <= input.len()));
    let decrypted = seal.decrypt(&encrypt(input));
    let mut is_understood = false;
    for text in [plain, from_rdata.as_deref(), decrypted.as_deref()] {
        is_understood |= text.is_some_and(check_text);
    }
    assert!(decrypted.is_none_or(|text| text.len() as u64 <= MAX_TEXT_LENGTH));
    // Without the key, only the encrypted seed can be opened.
    if let Some(opened) = plain.and_then(|text| seal.decrypt(text)) {
        assert_eq!(owner_id(&opened, "external-dns").as_deref(), Some("old"));
        is_understood = true;
    }
    let host = plain.and_then(|text| Name::from_host(text).ok());
    host.iter().for_each(check_foreign_names);
    for name in host.into_iter().chain(Name::from_wire(input).ok()) {
        check_own_names(&name);
        is_understood = true;
    }
    is_understood
}

fn check_text(record: &str) -> bool {
    assert_eq!(txt_text(&txt_rdata(record)).as_deref(), Some(record));
    let ours = owner_id(record, "external-dns");
    let theirs = owner_id(record, "external-dns-docker");
    assert!(ours.is_none() || theirs.is_none());
    let Some(found) = ours.or(theirs) else {
        return false;
    };
    assert!(record.contains(&format!("/owner={found}")));
    // Quotes around the whole text are not part of it.
    let found = found.trim_end_matches('"');
    assert_eq!(
        owner_id(&text(found), "external-dns").as_deref(),
        Some(found)
    );
    true
}

/// Checks that names and the names of their ownership records map one to one.
fn check_own_names(name: &Name) {
    for scheme in [
        OwnershipNameScheme::new("_portolan-%{record_type}", "_any"),
        OwnershipNameScheme::with_suffix("-%{record_type}", "_any"),
        OwnershipNameScheme::with_suffix("-own.%{record_type}", "any"),
    ] {
        for rtype in PUBLISHED_TYPES {
            if let Some(ownership_name) = scheme.name_for(name, rtype) {
                assert_eq!(
                    scheme.owned_name(&ownership_name),
                    Some((name.clone(), rtype))
                );
            }
        }
        if let Some((owned, rtype)) = scheme.owned_name(name) {
            assert_eq!(scheme.name_for(&owned, rtype).as_ref(), Some(name));
        }
    }
}

/// Checks that other programs' ownership records for `name` are only looked for at sibling names or
/// subdomains.
fn check_foreign_names(name: &Name) {
    let parent = name.parent().expect("a host is not the root");
    let affixes = OwnershipNameAffixes {
        prefix: "txt.".to_owned(),
        suffix: "-%{record_type}".to_owned(),
        wildcard: "any".to_owned(),
    };
    for program in [
        ForeignPublisher::ExternalDns(OwnershipNameAffixes::default()),
        ForeignPublisher::ExternalDns(affixes),
        ForeignPublisher::ExternalDnsDocker,
    ] {
        let names = PUBLISHED_TYPES
            .map(|rtype| program.ownership_names(name, rtype))
            .concat();
        assert!(
            names
                .iter()
                .all(|ownership_name| ownership_name.is_within(&parent))
        );
    }
}

/// Encrypts as external-dns does, so that the input reaches the decompressor.
fn encrypt(compressed: &[u8]) -> String {
    let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, KEY).expect("a valid key"));
    let nonce = Nonce::assume_unique_for_key([0; NONCE_LEN]);
    let mut sealed = compressed.to_vec();
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed)
        .expect("the input is short");
    BASE64_STANDARD.encode([&[0; NONCE_LEN], &sealed[..]].concat())
}

#[cfg(test)]
#[path = "../../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_records_have_one_owner_and_one_name() {
    mutations::run("ownership", 3_000, check);
}
