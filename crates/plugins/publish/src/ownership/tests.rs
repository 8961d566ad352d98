//! Tests of the ownership record formats of Portolan, external-dns and external-dns-docker.

use super::*;
use crate::plan::tests::default_ownership_names;

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

#[test]
fn our_ownership_names_map_both_ways() {
    for (text, rtype, expected) in [
        ("app.example.org", Rtype::A, "_portolan-a.app.example.org."),
        ("example.org", Rtype::AAAA, "_portolan-aaaa.example.org."),
        (
            "*.example.org",
            Rtype::CNAME,
            "_portolan-cname._any.example.org.",
        ),
    ] {
        let ownership_name = default_ownership_names()
            .name_for(&name(text), rtype)
            .unwrap();
        assert_eq!(ownership_name.to_string(), expected);
        assert_eq!(
            default_ownership_names().owned_name(&ownership_name),
            Some((name(text), rtype))
        );
    }
    for other in ["example.org", "_portolan-mx.example.org", "_portolan-a"] {
        assert_eq!(
            default_ownership_names().owned_name(&name(other)),
            None,
            "{other}"
        );
    }
    let long = [&"a".repeat(63); 4].map(String::as_str).join(".");
    let long = long.get(..245).unwrap();
    assert_eq!(
        default_ownership_names().name_for(&name(long), Rtype::A),
        None
    );
    assert_eq!(
        default_ownership_names().name_for(&name("app.example.org"), Rtype::MX),
        None
    );
}

#[test]
fn ownership_names_of_other_programs_match_their_schemes() {
    let affixes = |prefix: &str, suffix: &str, wildcard: &str| {
        ForeignPublisher::ExternalDns(OwnershipNameAffixes {
            prefix: prefix.to_owned(),
            suffix: suffix.to_owned(),
            wildcard: wildcard.to_owned(),
        })
    };
    for (program, of, rtype, expected) in [
        (
            affixes("", "", ""),
            "app.example.org",
            Rtype::A,
            &["a-app.example.org.", "app.example.org."][..],
        ),
        (
            affixes("", "", ""),
            "app.example.org",
            Rtype::AAAA,
            &["aaaa-app.example.org."],
        ),
        (
            affixes("Txt.", "", ""),
            "app.example.org",
            Rtype::CNAME,
            &["txt.cname-app.example.org.", "txt.app.example.org."],
        ),
        (
            affixes("", "-%{record_type}.reg", ""),
            "app.example.org",
            Rtype::A,
            &["app-a.reg.example.org."],
        ),
        (
            affixes("", "", ""),
            "*.example.org",
            Rtype::A,
            &["a-*.example.org.", "*.example.org."],
        ),
        (
            affixes("_portolan-%{record_type}.", "", "_any"),
            "*.example.org",
            Rtype::A,
            &["_portolan-a._any.example.org."],
        ),
        (
            ForeignPublisher::ExternalDnsDocker,
            "app.example.org",
            Rtype::AAAA,
            &["external-dns-docker-owner.app.example.org."],
        ),
    ] {
        let names: Vec<String> = program
            .ownership_names(&name(of), rtype)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(names, expected, "{program:?}");
    }
}

#[test]
fn the_owner_is_parsed_from_an_ownership_record() {
    let docker = "heritage=external-dns-docker,external-dns-docker/owner=dock";
    for (text, heritage, expected) in [
        (text("home").as_str(), "external-dns", Some("home")),
        (
            "\"heritage=external-dns,external-dns/owner=a=b,external-dns/resource=x/y\"",
            "external-dns",
            Some("a=b"),
        ),
        (docker, "external-dns-docker", Some("dock")),
        (docker, "external-dns", None),
        ("external-dns/owner=home", "external-dns", None),
        (
            "heritage=external-dns,external-dns/owner=home,heritage=other",
            "external-dns",
            None,
        ),
        ("heritage=external-dns", "external-dns", None),
        ("v=spf1 -all", "external-dns", None),
        ("", "external-dns", None),
    ] {
        assert_eq!(owner_id(text, heritage).as_deref(), expected, "{text}");
    }
}

#[test]
fn txt_strings_are_split_and_joined() {
    let long = "x".repeat(600);
    assert_eq!(txt_rdata(&long).len(), 603);
    assert_eq!(txt_text(&txt_rdata(&long)), Some(long));
    assert_eq!(txt_text(b"\x01a\x00\x02bc").as_deref(), Some("abc"));
    assert_eq!(txt_text(b"\x05a"), None);
    assert_eq!(txt_text(b"\x01\xff"), None);
}

#[test]
fn an_encrypted_ownership_record_is_read_with_its_key() {
    let sealed = "cG9ydG9sYW4tbm9uAHq6NNfqFj71xPNe1Qhxkkk72RpybAbfQD7Feugloiys7UF+q79IvVaI9ns91pj\
                  OnCzEogRovB0b2Fo4Et0jR7vSyaPt4w==";
    let plain = b"0123456789abcdef0123456789abcdef";
    let encoded = b"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n";
    for key in [&plain[..], encoded] {
        let text = OwnershipKey::new(key).unwrap().decrypt(sealed).unwrap();
        assert_eq!(owner_id(&text, "external-dns").as_deref(), Some("old"));
    }
    let other = OwnershipKey::new(b"another key, which has 32 octets").unwrap();
    for text in [sealed, "", "AAAA", "heritage=external-dns", "\u{fc}"] {
        assert_eq!(other.decrypt(text), None);
    }
    assert_eq!(OwnershipKey::new(b"short").unwrap_err(), OwnershipKeyError);
    assert_eq!(format!("{other:?}"), "OwnershipKey(…)");
}
