//! Parses the upstreams of `forward`: addresses, host names and files.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use portolan_client::ResolvConf;
use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::foreign_syntax;
use portolan_corefile::foreign_syntax::hostname;
use portolan_corefile::position::SourcePosition;

use crate::DohPath;
use crate::config::{DNS_PORT, EncryptedTransport, UpstreamConfig};

/// Parses one upstream, as given in a `TO` argument of `forward`.
pub(super) fn parse(text: &str) -> Result<UpstreamConfig, String> {
    if !text.contains("://") && is_path(text) {
        return Ok(UpstreamConfig::File(PathBuf::from(text)));
    }
    parse_without_files(text, not_address)
}

/// Parses an upstream that is not a file. `not_address` words the error for a text that has no known form.
///
/// No error quotes the path of a URL, because it may identify an account.
pub(crate) fn parse_without_files(
    text: &str,
    not_address: fn(&str) -> String,
) -> Result<UpstreamConfig, String> {
    let (scheme, rest) = match text.split_once("://") {
        Some((scheme, rest)) => (Some(scheme), rest),
        None => (None, text),
    };
    let (server, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let shown = text.strip_suffix(path).unwrap_or_default();
    let mut transport = scheme.map_or(Ok(None), |scheme| transport_of(scheme, shown))?;
    if server.is_empty() {
        return Err(format!("invalid address: {shown:?}"));
    }
    if let Some(EncryptedTransport::Https(own_path)) = &mut transport {
        let parsed = path.trim_prefix('/').parse();
        *own_path = parsed.map_err(|error| format!("invalid path after {shown}: {error}"))?;
    } else if !path.is_empty() {
        return Err(format!(
            "paths are not allowed after {shown:?} (remove the path, or write \
             https://{server}/PATH for DNS over HTTPS)"
        ));
    }
    // Pi-hole and dnsmasq write ADDRESS#PORT.
    if let (None, Some((address, port))) = (&transport, server.split_once('#'))
        && let (Ok(address), Ok(port @ 1..)) = (address.parse(), port.parse())
    {
        return Ok(UpstreamConfig::Addr(SocketAddr::new(address, port)));
    }
    parse_server(transport, server, not_address).map_err(|message| {
        match foreign_syntax::translate_upstream(shown) {
            Some(remedy) if path.len() > 1 => format!("{message} (write {remedy}/PATH)"),
            Some(remedy) => format!("{message} (write {remedy})"),
            None => message,
        }
    })
}

/// Returns the number of servers that an argument represents. An unreadable file is counted
/// as one, because it may exist when the server starts.
pub(super) fn count(
    upstream: &UpstreamConfig,
    position: &SourcePosition,
    sink: &mut Diagnostics,
) -> usize {
    let UpstreamConfig::File(path) = upstream else {
        return 1;
    };
    match ResolvConf::read(path) {
        Ok(conf) => {
            let count = conf.name_servers.len();
            if count == 0 {
                let message = format!("'{}' lists no name server", path.display());
                sink.warn(position, message);
            }
            count
        }
        Err(error) => {
            let message = format!("'{}' cannot be read now: {error}", path.display());
            sink.warn(position, message);
            1
        }
    }
}

/// Parses `HOST[%ZONE][:PORT]`. `%ZONE` is an interface for plain DNS, and the TLS server name
/// otherwise.
fn parse_server(
    transport: Option<EncryptedTransport>,
    text: &str,
    not_address: fn(&str) -> String,
) -> Result<UpstreamConfig, String> {
    let (host, zone, port) = split(text).ok_or_else(|| not_address(text))?;
    let port = match port {
        Some(digits) => digits
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(|| format!("invalid port in upstream {text:?}"))?,
        None => transport
            .as_ref()
            .map_or(DNS_PORT, EncryptedTransport::default_port),
    };
    let zone = match zone {
        Some("") => return Err(not_address(text)),
        zone => zone.map(str::to_owned),
    };
    let address = host.parse::<IpAddr>().ok();
    let host = match address {
        Some(address) => address.to_string(),
        None => {
            let name = hostname(host).ok_or_else(|| not_address(text))?;
            name.to_string().trim_end_matches('.').to_owned()
        }
    };
    Ok(match (transport, address, zone) {
        (Some(transport), _, server_name) => UpstreamConfig::Encrypted {
            transport,
            host,
            port,
            server_name,
        },
        (None, Some(IpAddr::V6(address)), Some(interface)) => UpstreamConfig::Scoped {
            address,
            interface,
            port,
        },
        (None, Some(address), _) => UpstreamConfig::Addr(SocketAddr::new(address, port)),
        (None, None, None) => UpstreamConfig::Hostname { host, port },
        (None, None, Some(_)) => return Err(not_address(text)),
    })
}

/// Splits `HOST[%ZONE][:PORT]`. An IPv6 address with a port is enclosed in brackets together with
/// its zone.
fn split(text: &str) -> Option<(&str, Option<&str>, Option<&str>)> {
    let (host, port) = if let Some(rest) = text.strip_prefix('[') {
        let (host, after) = rest.split_once(']')?;
        match after.strip_prefix(':') {
            Some(port) => (host, Some(port)),
            None if after.is_empty() => (host, None),
            None => return None,
        }
    } else {
        match text.rsplit_once(':') {
            // Several colons indicate an IPv6 address, but a port may still follow a zone.
            Some((host, port)) if !host.contains(':') || host.contains('%') => (host, Some(port)),
            _ => (text, None),
        }
    };
    Some(match host.split_once('%') {
        Some((host, zone)) => (host, Some(zone), port),
        None => (host, None, port),
    })
}

/// Returns the transport for a URL scheme, which is `None` for plain DNS.
fn transport_of(scheme: &str, text: &str) -> Result<Option<EncryptedTransport>, String> {
    match scheme.to_ascii_lowercase().as_str() {
        "dns" | "udp" => Ok(None),
        "tls" => Ok(Some(EncryptedTransport::Tls)),
        "https" => Ok(Some(EncryptedTransport::Https(DohPath::default()))),
        other => {
            let remedy = match other {
                "quic" | "h3" | "sdns" => "; use the provider's tls:// or https:// address",
                "tcp" => "; write the address without tcp://, and add force_tcp",
                _ => "",
            };
            Err(format!(
                "'{other}' is not supported as a destination protocol in forward: {text} \
                 (valid: dns, tls, https){remedy}"
            ))
        }
    }
}

/// Returns whether `text` looks like a path, or is no address and names an existing file.
fn is_path(text: &str) -> bool {
    if text.parse::<IpAddr>().is_ok() || text.parse::<SocketAddr>().is_ok() {
        return false;
    }
    text.starts_with(['/', '.']) || Path::new(text).is_file()
}

/// Returns the error message for a text that is not a valid upstream.
fn not_address(text: &str) -> String {
    let advice = if text.contains('"') {
        " (here and in UPSTREAMS, use no quotes)"
    } else {
        " (correct the variable UPSTREAMS if it is set, or else this line)"
    };
    format!("failed to resolve {text:?}: not an IP address, host name or file{advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_accept_a_scheme_zone_and_port() {
        use EncryptedTransport::{Https, Tls};
        let plain = |addr: &str| UpstreamConfig::Addr(addr.parse().unwrap());
        let scoped = |port| UpstreamConfig::Scoped {
            address: "fe80::1".parse().unwrap(),
            interface: "eth0".to_owned(),
            port,
        };
        let encrypted =
            |transport, host: &str, port, name: Option<&str>| UpstreamConfig::Encrypted {
                transport,
                host: host.to_owned(),
                port,
                server_name: name.map(str::to_owned),
            };
        for (text, expected) in [
            ("127.0.0.1", plain("127.0.0.1:53")),
            ("127.0.0.1:5353", plain("127.0.0.1:5353")),
            ("dns://127.0.0.1", plain("127.0.0.1:53")),
            ("::1", plain("[::1]:53")),
            ("[::1]", plain("[::1]:53")),
            ("[::1]:5353", plain("[::1]:5353")),
            ("fe80::1%eth0", scoped(53)),
            ("[fe80::1%eth0]:54", scoped(54)),
            ("192.0.2.1#5353", plain("192.0.2.1:5353")),
            ("2001:db8::1#5353", plain("[2001:db8::1]:5353")),
            ("udp://192.0.2.1", plain("192.0.2.1:53")),
            (
                "https://127.0.0.1/dns-query",
                encrypted(Https(DohPath::default()), "127.0.0.1", 443, None),
            ),
            (
                "https://127.0.0.1%a/abc123/Living%20room",
                encrypted(
                    Https("abc123/Living%20room".parse().unwrap()),
                    "127.0.0.1",
                    443,
                    Some("a"),
                ),
            ),
            (
                "tls://127.0.0.1%a:854",
                encrypted(Tls, "127.0.0.1", 854, Some("a")),
            ),
            (
                "tls://127.0.0.2%b",
                encrypted(Tls, "127.0.0.2", 853, Some("b")),
            ),
            (
                "tls://[2400:3200::1%dns.alidns.com]:853",
                encrypted(Tls, "2400:3200::1", 853, Some("dns.alidns.com")),
            ),
            (
                "https://127.0.0.1",
                encrypted(Https(DohPath::default()), "127.0.0.1", 443, None),
            ),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn host_names_and_files_are_kept() {
        let host = |host: &str, port| UpstreamConfig::Hostname {
            host: host.to_owned(),
            port,
        };
        assert_eq!(parse("dns.example.org"), Ok(host("dns.example.org", 53)));
        assert_eq!(parse("resolver:5353"), Ok(host("resolver", 5353)));
        for path in ["/etc/resolv.conf", "./resolv.conf", "../resolv.conf"] {
            assert_eq!(parse(path), Ok(UpstreamConfig::File(PathBuf::from(path))));
        }
    }

    #[test]
    fn no_error_quotes_the_path_of_a_url() {
        for (text, advice) in [
            ("dns.example/abc123", "write https://dns.example/PATH"),
            ("tls://dns.example/abc123", "write https://dns.example/PATH"),
            ("h3://dns.example/abc123", "tls:// or https:// address"),
            ("https://dns.example?id=abc123", "and no query"),
            ("https://dns.example:0/abc123", "invalid port"),
            ("https:///abc123", "invalid address"),
            (
                "https://192.0.2.1@dns.example/abc123",
                "write https://192.0.2.1%dns.example/PATH",
            ),
        ] {
            let error = parse(text).expect_err(text);
            assert!(error.contains(advice), "{error}");
            assert!(!error.contains("abc123"), "{error}");
        }
    }

    #[test]
    fn invalid_upstreams_are_rejected() {
        for (text, fragment) in [
            ("", "invalid address: \"\""),
            ("tls://", "invalid address"),
            ("a27.0.0.1", "failed to resolve"),
            ("8.8.8.256", "failed to resolve"),
            ("8.8.8.8:0", "invalid port"),
            ("8.8.8.8:99999", "invalid port"),
            ("8.8.8.8:dns", "invalid port"),
            ("tls://1.1.1.1/", "paths are not allowed"),
            ("quic://1.1.1.1", "use the provider's tls:// or https://"),
            ("tcp://1.1.1.1", "add force_tcp"),
            ("https://1.1.1.1/dns-query{?dns}", "and no query"),
            (
                "tls://1.1.1.1@dns.example",
                "write tls://1.1.1.1%dns.example",
            ),
            ("1.1.1.1#dns.example", "write tls://1.1.1.1%dns.example"),
            (
                "tls://1.1.1.1#dns.example",
                "write tls://1.1.1.1%dns.example",
            ),
            (
                "tls://1.1.1.1:dns.example",
                "write tls://1.1.1.1%dns.example",
            ),
            (
                "grpc://1.1.1.1",
                "'grpc' is not supported as a destination protocol",
            ),
            ("[::1", "failed to resolve"),
            ("[::1]x", "failed to resolve"),
            ("fe80::1%", "failed to resolve"),
            ("exa mple", "failed to resolve"),
            ("a{b", "failed to resolve"),
        ] {
            let error = parse(text).expect_err(text);
            assert!(error.contains(fragment), "{text}: {error}");
        }
    }
}
