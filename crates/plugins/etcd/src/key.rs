//! Converts between SkyDNS keys and names. `web.example.org` is the key `PATH/org/example/web`.

use portolan_proto::{Name, NameError};

/// Returns the name of a key, given the part of the key that follows `PATH/`.
pub(crate) fn name_of_key(relative: &[u8]) -> Result<Name, NameError> {
    if let Some(byte) = relative.iter().find(|byte| !byte.is_ascii_graphic()) {
        return Err(NameError::BadCharacter(char::from(*byte)));
    }
    let relative = String::from_utf8_lossy(relative);
    if relative.is_empty() {
        return Ok(Name::root());
    }
    let relative = relative.trim_suffix('/');
    // A segment may contain dots: some programs name an instance after its address.
    let mut text = String::with_capacity(relative.len() + 1);
    for segment in relative.rsplit('/') {
        if segment.is_empty() {
            return Err(NameError::EmptyLabel);
        }
        text.push_str(segment);
        text.push('.');
    }
    Name::from_ascii_or_idn(&text)
}

/// Returns the labels of a name in reverse order, each preceded by its length. The path of a name
/// is a prefix of exactly the paths of the names below it.
pub(crate) fn path_of(name: &Name) -> Vec<u8> {
    let mut path = vec![0; name.as_wire().len() - 1];
    reverse_labels(name.as_wire(), &mut path);
    path
}

/// Returns the name that has this [path](path_of).
pub(crate) fn name_of_path(path: &[u8]) -> Name {
    let mut wire = [0; 256];
    reverse_labels(path, &mut wire[..path.len()]);
    Name::from_wire(&wire[..=path.len()]).unwrap_or_else(|_| Name::root())
}

/// Fills `reversed` with the labels of `source`, last label first.
fn reverse_labels(source: &[u8], reversed: &mut [u8]) {
    let mut end = reversed.len();
    for label in labels(source) {
        reversed[end - label.len()..end].copy_from_slice(label);
        end -= label.len();
    }
}

/// Iterates over the labels of a path or of a name in wire form, each with its length byte.
pub(crate) fn labels(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = rest.first().filter(|length| **length > 0)?;
        let (label, after) = rest.split_at_checked(usize::from(*length) + 1)?;
        rest = after;
        Some(label)
    })
}

/// Returns the key of `name` below `prefix`, which ends with a slash.
pub(crate) fn key_of(prefix: &str, name: &Name) -> String {
    let text = name.to_string();
    let segments: Vec<&str> = text.rsplit('.').filter(|it| !it.is_empty()).collect();
    format!("{prefix}{}", segments.join("/"))
}

/// Removes `count` leading labels from a name, unless that would remove all of them.
pub(crate) fn strip(name: &Name, count: u8) -> Name {
    name.ancestors()
        .nth(count.into())
        .filter(|it| !it.is_root())
        .unwrap_or_else(|| name.clone())
}

/// Prepends labels in wire form to a name. Returns `None` if the result is too long.
pub(crate) fn prepend(labels: &[u8], name: &Name) -> Option<Name> {
    Name::from_wire(&[labels, name.as_wire()].concat()).ok()
}

/// Returns whether a name is within `in-addr.arpa` or `ip6.arpa`.
pub(crate) fn is_reverse(name: &Name) -> bool {
    let wire = name.as_wire();
    wire.ends_with(b"\x07in-addr\x04arpa\0") || wire.ends_with(b"\x03ip6\x04arpa\0")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    #[test]
    fn a_key_is_the_reversed_name_in_any_case() {
        for (key, expected) in [
            ("org/Example/WEB", "web.example.org"),
            ("org/example/web/", "web.example.org"),
            ("org/example/web/10.0.0.1:80", "10.0.0.1:80.web.example.org"),
            ("", "."),
        ] {
            assert_eq!(name_of_key(key.as_bytes()), Ok(name(expected)));
        }
        assert_eq!(key_of("/skydns/", &name("a.org")), "/skydns/org/a");
    }

    #[test]
    fn a_key_that_is_no_name_is_rejected() {
        let long = "a".repeat(64);
        for key in ["org//web", "/", "org/a b", "org/\u{e9}", "org/a..b", &long] {
            assert!(name_of_key(key.as_bytes()).is_err(), "{key}");
        }
    }

    #[test]
    fn stripping_all_labels_strips_none() {
        let stripped = |count| strip(&name("x.a.org"), count);
        let expected = ["x.a.org", "a.org", "org", "x.a.org", "x.a.org"].map(name);
        assert_eq!([0, 1, 2, 3, 200].map(stripped), expected);
    }
}
