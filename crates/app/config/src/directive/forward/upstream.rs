//! Parses the upstreams of `forward`: addresses, host names and files.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::path::PathBuf;

use portolan_proto::Name;

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::foreign_syntax;
use portolan_corefile::foreign_syntax::hostname;
use portolan_corefile::position::SourcePosition;

/// One `TO` argument of a `forward` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Upstream {
    /// A single server.
    Server(UpstreamServer),
    /// A file in `resolv.conf` format, whose name servers are used.
    ResolvConf(PathBuf),
}

/// A server to forward to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamServer {
    /// The protocol used to query the server.
    pub transport: UpstreamTransport,
    /// The address or host name of the server.
    pub host: UpstreamHost,
    /// Port; 53, 853 or 443 by default.
    pub port: u16,
    /// The name that the server's certificate must match, for an encrypted transport.
    pub server_name: Option<String>,
}

/// The protocol used to query an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpstreamTransport {
    /// Plain DNS over UDP and TCP.
    Dns,
    /// DNS over TLS (RFC 7858).
    Tls,
    /// DNS over HTTPS (RFC 8484), at `/dns-query`.
    Https,
}

/// The address or host name of an upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpstreamHost {
    /// An IP address.
    Address {
        /// The IP address.
        address: IpAddr,
        /// Interface of a link-local address.
        scope: Option<String>,
    },
    /// A host name, which the forwarder resolves at run time.
    Hostname(Name),
}

impl Upstream {
    /// Parses one `TO` argument.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (transport, rest) = match text.split_once("://") {
            None => (UpstreamTransport::Dns, text),
            Some((scheme, rest)) => (transport_of(scheme, text)?, rest),
        };
        if rest.is_empty() {
            return Err(format!("invalid address: {text:?}"));
        }
        if transport == UpstreamTransport::Dns && rest == text && is_path(rest) {
            return Ok(Self::ResolvConf(PathBuf::from(rest)));
        }
        if let Some((server, path)) = rest.split_once('/') {
            let scheme = text.split_once("://").map_or("", |(scheme, _)| scheme);
            let remedy = match (transport, path) {
                (UpstreamTransport::Https, "" | "dns-query") => {
                    format!("/dns-query is always used: write {scheme}://{server}")
                }
                (UpstreamTransport::Https, _) => "only the path /dns-query is supported".to_owned(),
                _ => format!("write {scheme}://{server}"),
            };
            return Err(format!(
                "paths are not allowed in an upstream: {text:?} ({remedy})"
            ));
        }
        UpstreamServer::parse(transport, rest)
            .map(Self::Server)
            .map_err(|message| match foreign_syntax::translate_upstream(text) {
                Some(remedy) => format!("{message} (write {remedy})"),
                None => message,
            })
    }

    /// Returns whether the upstream is queried over TLS or HTTPS.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Server(server) if server.transport != UpstreamTransport::Dns)
    }

    /// Returns whether the upstream specifies its own TLS server name.
    pub(super) fn has_server_name(&self) -> bool {
        matches!(self, Self::Server(server) if server.server_name.is_some())
    }

    /// Returns the number of servers that this argument represents. An unreadable file is counted
    /// as one, because it may exist when the server starts.
    pub(super) fn count(&self, position: &SourcePosition, sink: &mut Diagnostics) -> usize {
        let Self::ResolvConf(path) = self else {
            return 1;
        };
        match read_resolv_conf(path) {
            Ok(text) => {
                let count = nameservers(&text).len();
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
}

impl UpstreamServer {
    /// Parses `HOST[%ZONE][:PORT]`. `%ZONE` is an interface for plain DNS, and the TLS server name
    /// otherwise.
    fn parse(transport: UpstreamTransport, text: &str) -> Result<Self, String> {
        let (host, zone, port) = split(text).ok_or_else(|| not_address(text))?;
        let port = match port {
            Some(digits) => digits
                .parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| format!("invalid port in upstream {text:?}"))?,
            None => default_port(transport),
        };
        let is_dns = transport == UpstreamTransport::Dns;
        let zone = match zone {
            Some("") => return Err(not_address(text)),
            zone => zone.map(str::to_owned),
        };
        let (scope, server_name) = if is_dns { (zone, None) } else { (None, zone) };
        let host = match host.parse() {
            Ok(address) => UpstreamHost::Address { address, scope },
            Err(_) if scope.is_some() => return Err(not_address(text)),
            Err(_) => UpstreamHost::Hostname(hostname(host).ok_or_else(|| not_address(text))?),
        };
        Ok(Self {
            transport,
            host,
            port,
            server_name,
        })
    }
}

/// Reads a file in `resolv.conf` format, up to `MAX_RESOLV_CONF` octets.
fn read_resolv_conf(path: &Path) -> io::Result<String> {
    let bytes = portolan_text::file::read(path, MAX_RESOLV_CONF)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the name servers in a `resolv.conf` text, with the interface of link-local ones.
fn nameservers(text: &str) -> Vec<(IpAddr, Option<String>)> {
    text.lines()
        .filter_map(|line| {
            let mut fields = line.split_whitespace();
            if fields.next()? != "nameserver" {
                return None;
            }
            let server = fields.next()?;
            let (address, scope) = match server.split_once('%') {
                Some((address, scope)) => (address, Some(scope.to_owned())),
                None => (server, None),
            };
            address.parse().ok().map(|address| (address, scope))
        })
        .collect()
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

/// Returns the transport for a URL scheme.
fn transport_of(scheme: &str, text: &str) -> Result<UpstreamTransport, String> {
    match scheme.to_ascii_lowercase().as_str() {
        "dns" => Ok(UpstreamTransport::Dns),
        "tls" => Ok(UpstreamTransport::Tls),
        "https" => Ok(UpstreamTransport::Https),
        other => Err(format!(
            "'{other}' is not supported as a destination protocol in forward: {text} \
             (valid: dns, tls, https)"
        )),
    }
}

fn default_port(transport: UpstreamTransport) -> u16 {
    match transport {
        UpstreamTransport::Dns => 53,
        UpstreamTransport::Tls => 853,
        UpstreamTransport::Https => 443,
    }
}

/// Returns whether `text` looks like a path or names an existing file.
fn is_path(text: &str) -> bool {
    text.starts_with(['/', '.']) || Path::new(text).is_file()
}

/// Returns the error message for a text that is not a valid upstream.
fn not_address(text: &str) -> String {
    format!("failed to resolve {text:?}: not an IP address, host name or file")
}

/// The size limit of a `resolv.conf` file, in octets.
const MAX_RESOLV_CONF: u64 = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn server(
        transport: UpstreamTransport,
        address: &str,
        port: u16,
        scope: Option<&str>,
        name: Option<&str>,
    ) -> Upstream {
        Upstream::Server(UpstreamServer {
            transport,
            host: UpstreamHost::Address {
                address: address.parse().expect("an address"),
                scope: scope.map(str::to_owned),
            },
            port,
            server_name: name.map(str::to_owned),
        })
    }

    #[test]
    fn addresses_accept_a_scheme_zone_and_port() {
        use UpstreamTransport::Dns;
        use UpstreamTransport::Https;
        use UpstreamTransport::Tls;
        for (text, expected) in [
            ("127.0.0.1", server(Dns, "127.0.0.1", 53, None, None)),
            ("127.0.0.1:5353", server(Dns, "127.0.0.1", 5353, None, None)),
            ("dns://127.0.0.1", server(Dns, "127.0.0.1", 53, None, None)),
            ("::1", server(Dns, "::1", 53, None, None)),
            ("[::1]", server(Dns, "::1", 53, None, None)),
            ("[::1]:5353", server(Dns, "::1", 5353, None, None)),
            (
                "fe80::1%eth0",
                server(Dns, "fe80::1", 53, Some("eth0"), None),
            ),
            (
                "[fe80::1%eth0]:54",
                server(Dns, "fe80::1", 54, Some("eth0"), None),
            ),
            (
                "tls://127.0.0.1%a:854",
                server(Tls, "127.0.0.1", 854, None, Some("a")),
            ),
            (
                "tls://127.0.0.2%b",
                server(Tls, "127.0.0.2", 853, None, Some("b")),
            ),
            (
                "tls://[2400:3200::1%dns.alidns.com]:853",
                server(Tls, "2400:3200::1", 853, None, Some("dns.alidns.com")),
            ),
            (
                "https://127.0.0.1",
                server(Https, "127.0.0.1", 443, None, None),
            ),
        ] {
            assert_eq!(Upstream::parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn host_names_and_files_are_kept() {
        let host = |text: &str, port| {
            Upstream::Server(UpstreamServer {
                transport: UpstreamTransport::Dns,
                host: UpstreamHost::Hostname(Name::from_ascii_or_idn(text).expect("a name")),
                port,
                server_name: None,
            })
        };
        assert_eq!(
            Upstream::parse("dns.example.org"),
            Ok(host("dns.example.org", 53))
        );
        assert_eq!(Upstream::parse("resolver:5353"), Ok(host("resolver", 5353)));
        for path in ["/etc/resolv.conf", "./resolv.conf", "../resolv.conf"] {
            assert_eq!(
                Upstream::parse(path),
                Ok(Upstream::ResolvConf(PathBuf::from(path)))
            );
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
            ("https://1.1.1.1/", "paths are not allowed"),
            (
                "https://1.1.1.1/dns-query",
                "/dns-query is always used: write https://1.1.1.1",
            ),
            ("https://1.1.1.1/x", "only the path /dns-query is supported"),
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
            ("192.0.2.1#5353", "write 192.0.2.1:5353"),
            ("2001:db8::1#5353", "write [2001:db8::1]:5353"),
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
            let error = Upstream::parse(text).expect_err(text);
            assert!(error.contains(fragment), "{text}: {error}");
        }
    }

    #[test]
    fn nameserver_lines_are_read() {
        let text =
            "# comment\nsearch a\nnameserver 192.0.2.1\n nameserver fe80::1%eth0\nnameserver x\n";
        assert_eq!(
            nameservers(text),
            [
                ("192.0.2.1".parse().expect("an address"), None),
                (
                    "fe80::1".parse().expect("an address"),
                    Some("eth0".to_owned())
                ),
            ]
        );
    }
}
