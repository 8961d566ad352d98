//! Marks as the three programs write them.

use super::*;
use crate::plan::tests::places;

/// A name.
fn name(text: &str) -> Name {
    text.parse().unwrap()
}

#[test]
fn our_marks_are_found_both_ways() {
    for (text, rtype, expected) in [
        ("app.example.org", Rtype::A, "_portolan-a.app.example.org."),
        ("example.org", Rtype::AAAA, "_portolan-aaaa.example.org."),
        (
            "*.example.org",
            Rtype::CNAME,
            "_portolan-cname._any.example.org.",
        ),
    ] {
        let place = places().of(&name(text), rtype).unwrap();
        assert_eq!(place.to_string(), expected);
        assert_eq!(places().marked(&place), Some((name(text), rtype)));
    }
    for other in ["example.org", "_portolan-mx.example.org", "_portolan-a"] {
        assert_eq!(places().marked(&name(other)), None, "{other}");
    }
    let long = [&"a".repeat(63); 4].map(String::as_str).join(".");
    let long = long.get(..245).unwrap();
    assert_eq!(places().of(&name(long), Rtype::A), None);
    assert_eq!(places().of(&name("app.example.org"), Rtype::MX), None);
}

#[test]
fn marks_of_other_programs_are_where_these_write_them() {
    let affixes = |prefix: &str, suffix: &str, wildcard: &str| {
        Program::ExternalDns(Affixes {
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
            Program::ExternalDnsDocker,
            "app.example.org",
            Rtype::AAAA,
            &["external-dns-docker-owner.app.example.org."],
        ),
    ] {
        let places = program.places(&name(of), rtype);
        let places: Vec<String> = places.iter().map(ToString::to_string).collect();
        assert_eq!(places, expected, "{program:?}");
    }
}

#[test]
fn a_mark_names_its_owner() {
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
        assert_eq!(owner(text, heritage).as_deref(), expected, "{text}");
    }
}

#[test]
fn a_text_is_one_however_many_strings_it_has() {
    let long = "x".repeat(600);
    assert_eq!(rdata(&long).len(), 603);
    assert_eq!(joined(&rdata(&long)), Some(long));
    assert_eq!(joined(b"\x01a\x00\x02bc").as_deref(), Some("abc"));
    assert_eq!(joined(b"\x05a"), None);
    assert_eq!(joined(b"\x01\xff"), None);
}

#[test]
fn an_encrypted_mark_is_read_with_its_key() {
    let sealed = "cG9ydG9sYW4tbm9uAHq6NNfqFj71xPNe1Qhxkkk72RpybAbfQD7Feugloiys7UF+q79IvVaI9ns91pj\
                  OnCzEogRovB0b2Fo4Et0jR7vSyaPt4w==";
    let plain = b"0123456789abcdef0123456789abcdef";
    let encoded = b"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n";
    for key in [&plain[..], encoded] {
        let text = Seal::new(key).unwrap().open(sealed).unwrap();
        assert_eq!(owner(&text, "external-dns").as_deref(), Some("old"));
    }
    let other = Seal::new(b"another key, which has 32 octets").unwrap();
    for text in [sealed, "", "AAAA", "heritage=external-dns", "\u{fc}"] {
        assert_eq!(other.open(text), None);
    }
    assert_eq!(Seal::new(b"short").unwrap_err(), SealError);
    assert_eq!(format!("{other:?}"), "Seal(…)");
}
