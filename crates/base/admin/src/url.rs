//! Percent-encoding, the fields of forms, and the URLs of pages.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters that are encoded in a query string.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'*');

/// Percent-encodes a text for use in a query string.
pub fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Decodes a percent-encoded text. Returns `None` if the result is not UTF-8.
pub fn unescaped(text: &str) -> Option<String> {
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}

/// Returns the decoded value of one field of a form or a query string.
pub fn form_field(form: &str, name: &str) -> Option<String> {
    let (_, value) = form_urlencoded::parse(form.as_bytes()).find(|(key, _)| key == name)?;
    Some(value.into_owned())
}

/// Converts the `next` field of a form, such as `explain?name=a` or `/block`, to a relative URL.
/// Anything but a page of the console yields the overview, so that no link can make the console
/// redirect to another site.
pub fn local_page(next: &str) -> String {
    let next = next.trim_prefix('/');
    let page = next.split('?').next().unwrap_or_default();
    let is_page = page.bytes().all(|byte| byte.is_ascii_lowercase());
    if is_page && next.bytes().all(|byte| byte.is_ascii_graphic()) {
        format!("./{next}")
    } else {
        "./".to_owned()
    }
}

/// Builds the URL of a page with those `parameters` that are not empty.
pub fn link(page: &str, parameters: &[(&str, &str)]) -> String {
    let mut link = page.to_owned();
    for (key, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        link.push(if link.contains('?') { '&' } else { '?' });
        link.push_str(key);
        link.push('=');
        link.push_str(&escaped(value));
    }
    link
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_returns_only_to_pages_of_the_console() {
        for (next, expected) in [
            ("", "./"),
            ("/block", "./block"),
            ("explain?name=a&client=::1", "./explain?name=a&client=::1"),
            ("//other.example", "./"),
            ("/\\other.example", "./"),
            ("https://other.example/", "./"),
            ("../other", "./"),
            ("block?a\r\nb", "./"),
        ] {
            assert_eq!(local_page(next), expected, "{next}");
        }
    }
}
