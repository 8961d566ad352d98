//! Reduces the target of a proxy to the `HOST` or `HOST:PORT` that users see.

use std::net::Ipv6Addr;
use std::sync::Arc;

/// The maximum length of a target in bytes.
pub(crate) const MAX_TARGET_LENGTH: usize = 255;

/// The schemes of the targets that name a host.
const SCHEMES: [&str; 3] = ["http", "https", "h2c"];

/// Returns the host and the port of a URL or an address, unless there is any doubt about them.
pub(crate) fn backend_of(target: &str) -> Option<Arc<str>> {
    // The gaps of a template are characters outside of ASCII.
    let is_literal = |octet: u8| octet.is_ascii_graphic() && !b"${}".contains(&octet);
    if target.len() > MAX_TARGET_LENGTH || !target.bytes().all(is_literal) {
        return None;
    }
    let rest = match target.split_once("://") {
        Some((scheme, rest)) if SCHEMES.contains(&scheme) => rest,
        // Without a scheme, a slash follows the name of a network, as in `unix//run/app.sock`.
        None if !target.contains('/') => target,
        _ => return None,
    };
    let (authority, path) = rest.split_once(['/', '?', '#']).unwrap_or((rest, ""));
    // The separator may have been part of a password, whose start would then pass for the port.
    if path.contains('@') {
        return None;
    }
    let address = authority.rsplit('@').next()?;
    is_host_and_port(address).then(|| address.into())
}

/// Estimates the memory of a backend, with the counters of its `Arc`.
pub(crate) fn backend_memory(backend: Option<&str>) -> usize {
    backend.map_or(0, |text| 2 * size_of::<usize>() + text.len())
}

fn is_host_and_port(address: &str) -> bool {
    let host = match address.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => address,
    };
    if let Some(inner) = host.strip_circumfix('[', ']') {
        return inner.parse::<Ipv6Addr>().is_ok();
    }
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b".-_".contains(&octet);
    !host.is_empty() && host != "unix" && host.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_host_and_the_port_remain() {
        for (target, expected) in [
            ("wiki", "wiki"),
            ("my_wiki:3000", "my_wiki:3000"),
            ("https://192.0.2.1:8443/app?key=secret", "192.0.2.1:8443"),
            ("http://wiki?key=secret", "wiki"),
            ("http://admin:se@cret@wiki:3000/", "wiki:3000"),
            ("h2c://[fd00::1]:80", "[fd00::1]:80"),
            ("http://[fd00::1]", "[fd00::1]"),
        ] {
            assert_eq!(backend_of(target).as_deref(), Some(expected), "{target}");
        }
    }

    #[test]
    fn a_doubtful_target_gives_no_backend() {
        let long = "a".repeat(MAX_TARGET_LENGTH + 1);
        for target in [
            "",
            "http://",
            "http://$app:80",
            "{env.APP}:80",
            "http://wiki/\u{e000}",
            "unix//run/app.sock",
            "unix://app.sock",
            "http://unix:/run/app.sock:/",
            "http://admin:123/456@wiki",
            "wiki:8001-8006",
            "wiki 80",
            "wiki\n",
            long.as_str(),
        ] {
            assert_eq!(backend_of(target), None, "{target}");
        }
    }
}
