//! Translates upstream addresses from the syntax of other programs to ours.
//!
//! dnsmasq, unbound and systemd-resolved use `#` or `@` before a port, and `#` or `:` before the
//! TLS server name.

use std::net::IpAddr;

use portolan_proto::Name;

/// Translates an upstream from another program's syntax, such as `8.8.8.8#53` to `8.8.8.8:53`.
/// Returns `None` if the text is not in such a syntax.
pub fn translate_upstream(text: &str) -> Option<String> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
    let (host, parts) = split_host(rest)?;
    let mut port = None;
    let mut name = None;
    for part in parts.split(SEPARATORS).skip(1) {
        let slot = match part.parse::<u16>() {
            Ok(1..) => &mut port,
            _ if part.contains('.') && hostname(part).is_some() => &mut name,
            _ => return None,
        };
        if slot.replace(part).is_some() {
            return None;
        }
    }
    let scheme = match scheme.to_ascii_lowercase().as_str() {
        "" if name.is_none() => "",
        "dns" if name.is_none() => "dns://",
        "" | "dns" | "tls" => "tls://",
        "https" => "https://",
        _ => return None,
    };
    let name = name.map_or_else(String::new, |name| format!("%{name}"));
    Some(match port {
        Some(port) if host.contains(':') => format!("{scheme}[{host}{name}]:{port}"),
        Some(port) => format!("{scheme}{host}{name}:{port}"),
        None if name.is_empty() => return None,
        None => format!("{scheme}{host}{name}"),
    })
}

/// Parses a host name. Returns `None` if it is invalid or its last label is numeric, which
/// indicates a mistyped address.
pub fn hostname(text: &str) -> Option<Name> {
    let name = Name::from_ascii_or_idn(text)
        .ok()
        .filter(|name| !name.is_root())?;
    let last_is_number = name.labels().last()?.iter().all(u8::is_ascii_digit);
    let is_host = name
        .labels()
        .flatten()
        .all(|octet| octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_'));
    (is_host && !last_is_number).then_some(name)
}

/// Splits text into an address or host name, without brackets, and the remainder.
fn split_host(text: &str) -> Option<(&str, &str)> {
    if let Some(rest) = text.strip_prefix('[') {
        let (host, parts) = rest.split_once(']')?;
        return host.parse::<IpAddr>().is_ok().then_some((host, parts));
    }
    // The colons in an IPv6 address are not separators.
    let ends = [text.find(['@', '#']), text.find(SEPARATORS)];
    ends.into_iter()
        .flatten()
        .filter_map(|end| text.split_at_checked(end))
        .find(|(host, _)| host.parse::<IpAddr>().is_ok() || hostname(host).is_some())
}

/// The characters that can precede a port or a TLS server name.
const SEPARATORS: [char; 4] = ['@', '#', ':', '%'];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_ports_and_server_names_are_translated() {
        for (text, expected) in [
            ("8.8.8.8#53", "8.8.8.8:53"),
            ("8.8.8.8@53", "8.8.8.8:53"),
            ("dns://8.8.8.8#53", "dns://8.8.8.8:53"),
            ("unbound#5335", "unbound:5335"),
            ("::1#5335", "[::1]:5335"),
            ("[::1]#5335", "[::1]:5335"),
            ("tls://9.9.9.9#dns.quad9.net", "tls://9.9.9.9%dns.quad9.net"),
            ("tls://9.9.9.9:dns.quad9.net", "tls://9.9.9.9%dns.quad9.net"),
            ("9.9.9.9#dns.quad9.net", "tls://9.9.9.9%dns.quad9.net"),
            (
                "9.9.9.9@853#dns.quad9.net",
                "tls://9.9.9.9%dns.quad9.net:853",
            ),
            (
                "9.9.9.9:853#dns.quad9.net",
                "tls://9.9.9.9%dns.quad9.net:853",
            ),
            (
                "tls://[2620:fe::fe]:853:dns.quad9.net",
                "tls://[2620:fe::fe%dns.quad9.net]:853",
            ),
            (
                "2620:fe::fe#dns.quad9.net",
                "tls://2620:fe::fe%dns.quad9.net",
            ),
        ] {
            assert_eq!(
                translate_upstream(text).as_deref(),
                Some(expected),
                "{text}"
            );
        }
    }

    #[test]
    fn other_text_is_not_translated() {
        for text in [
            "8.8.8.8",
            "8.8.8.8#google",
            "8.8.8.8#0",
            "8.8.8.8#99999",
            "8.8.8.8#53#54",
            "8.8.8.8:dns",
            "8.8.8.256#53",
            "fe80::1%eth0#53",
            "grpc://8.8.8.8#53",
            "[::1",
            "#53",
            "",
        ] {
            assert_eq!(translate_upstream(text), None, "{text}");
        }
    }
}
