//! The address of a Docker Engine's API.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use portolan_client::HostPort;
use portolan_host_network::is_own_address;

use crate::engine::ssh::{SshEngine, SshUrlError};

/// Port of the Docker API without TLS.
const PLAIN_PORT: u16 = 2375;

/// Port of the Docker API over TLS.
const TLS_PORT: u16 = 2376;

/// The address of a Docker Engine's API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineEndpoint {
    /// A Unix socket.
    Unix(PathBuf),
    /// Plain HTTP.
    Tcp(HostPort),
    /// HTTP over TLS.
    Tls {
        /// Host and port.
        server: HostPort,
        /// Directory of `ca.pem` and, to authenticate ourselves, `cert.pem`
        /// and `key.pem`.
        cert_path: PathBuf,
    },
    /// HTTP through the `ssh` program.
    Ssh(SshEngine),
}

/// An error from parsing a Docker endpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EndpointError {
    /// The URL scheme is not supported.
    #[error("unsupported scheme in {0:?}: use unix://, tcp://, http://, https:// or ssh://")]
    UnsupportedScheme(String),
    /// The text is a host and port without a scheme.
    #[error("{0:?} has no scheme: write tcp://{0}")]
    MissingScheme(String),
    /// The socket's path is missing or relative.
    #[error("{0:?} needs an absolute path, as in unix:///var/run/docker.sock")]
    BadPath(String),
    /// The host or port is invalid.
    #[error("{0:?} needs a host and a port, as in tcp://docker.example.org:2375")]
    BadAuthority(String),
    /// TLS is requested without a certificate directory.
    #[error("TLS to {0:?} needs DOCKER_CERT_PATH, a directory with ca.pem, cert.pem and key.pem")]
    MissingCertPath(String),
    /// An `ssh://` URL is invalid.
    #[error(transparent)]
    Ssh(#[from] SshUrlError),
}

impl EngineEndpoint {
    /// Parses an endpoint in the syntax of `docker_socket` and `DOCKER_HOST`: `unix:///path`,
    /// `/path`, `tcp://host:port`, `http://host:port`, `ssh://user@host:port/path` or
    /// `https://host:port`, the last with certificates from `cert_path`.
    ///
    /// # Errors
    ///
    /// See [`EndpointError`].
    pub fn parse(url: &str, cert_path: Option<&Path>) -> Result<Self, EndpointError> {
        let url = url.trim();
        let Some((scheme, rest)) = url.split_once("://") else {
            let has_port = url.contains(':') && parse_host_port(url, url, PLAIN_PORT).is_ok();
            if has_port || url.parse::<IpAddr>().is_ok() {
                return Err(EndpointError::MissingScheme(url.to_owned()));
            }
            return parse_unix_socket(url, url);
        };
        match scheme.to_ascii_lowercase().as_str() {
            "unix" => parse_unix_socket(url, rest),
            "tcp" | "http" => parse_host_port(url, rest, PLAIN_PORT).map(Self::Tcp),
            "ssh" => Ok(Self::Ssh(SshEngine::parse(rest)?)),
            "https" => {
                let cert_path = cert_path
                    .ok_or_else(|| EndpointError::MissingCertPath(url.to_owned()))?
                    .to_owned();
                let server = parse_host_port(url, rest, TLS_PORT)?;
                Ok(Self::Tls { server, cert_path })
            }
            _ => Err(EndpointError::UnsupportedScheme(url.to_owned())),
        }
    }

    /// Builds an endpoint from the values of `DOCKER_HOST`, `DOCKER_TLS_VERIFY` and
    /// `DOCKER_CERT_PATH`. Returns `None` if no host is set. A `tcp` host uses TLS if either of the
    /// other two is set, and its certificate is then always verified.
    ///
    /// # Errors
    ///
    /// See [`EndpointError`].
    pub fn from_env(
        host: Option<&str>,
        tls_verify: Option<&str>,
        cert_path: Option<&str>,
    ) -> Result<Option<Self>, EndpointError> {
        let Some(host) = non_empty(host) else {
            return Ok(None);
        };
        let cert_path = non_empty(cert_path).map(Path::new);
        let wants_tls = cert_path.is_some() || non_empty(tls_verify).is_some();
        match host.split_once("://") {
            Some((scheme, rest)) if wants_tls && scheme.eq_ignore_ascii_case("tcp") => {
                let cert_path = cert_path
                    .ok_or_else(|| EndpointError::MissingCertPath(host.to_owned()))?
                    .to_owned();
                let server = parse_host_port(host, rest, TLS_PORT)?;
                Ok(Some(Self::Tls { server, cert_path }))
            }
            _ => Self::parse(host, cert_path).map(Some),
        }
    }

    /// Returns the socket path if the endpoint is a Unix socket.
    pub(crate) fn socket_path(&self) -> Option<&Path> {
        match self {
            Self::Unix(path) => Some(path),
            Self::Tcp(_) | Self::Tls { .. } | Self::Ssh(_) => None,
        }
    }

    /// Guesses from the URL alone whether the engine is on another host, for decisions that cannot
    /// wait for a connection. A socket proxy on this host is usually reached by its container's name,
    /// or by an address from Docker's default range.
    pub(crate) fn is_on_another_host(&self) -> bool {
        let (host, may_be_proxy) = match self {
            Self::Unix(_) => return false,
            Self::Tcp(server) | Self::Tls { server, .. } => (&*server.host, true),
            Self::Ssh(engine) => (engine.host(), false),
        };
        match host.parse::<IpAddr>() {
            Ok(IpAddr::V4(v4)) if matches!(v4.octets(), [172, 16..32, ..]) && may_be_proxy => false,
            Ok(address) => !address.is_loopback() && !is_own_address(address),
            Err(_) if may_be_proxy => host.contains('.') && !host.ends_with(".docker.internal"),
            Err(_) => host != "localhost",
        }
    }
}

impl fmt::Display for EngineEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
            Self::Tcp(server) => write!(f, "tcp://{server}"),
            Self::Tls { server, .. } => write!(f, "https://{server}"),
            Self::Ssh(engine) => write!(f, "{engine}"),
        }
    }
}

/// Trims the value of an environment variable, and treats an empty one as unset.
fn non_empty(value: Option<&str>) -> Option<&str> {
    value.map(str::trim).filter(|value| !value.is_empty())
}

/// Parses the absolute path of a Unix socket.
fn parse_unix_socket(url: &str, path: &str) -> Result<EngineEndpoint, EndpointError> {
    if path.len() < 2 || !path.starts_with('/') || path.contains('\0') {
        return Err(EndpointError::BadPath(url.to_owned()));
    }
    Ok(EngineEndpoint::Unix(PathBuf::from(path)))
}

/// Parses a host with an optional port and trailing slash.
fn parse_host_port(url: &str, text: &str, default_port: u16) -> Result<HostPort, EndpointError> {
    HostPort::parse(text.trim_suffix('/'), default_port)
        .ok_or_else(|| EndpointError::BadAuthority(url.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_proxy_is_not_taken_for_another_host() {
        for (url, is_remote) in [
            ("unix:///var/run/docker.sock", false),
            ("tcp://socket-proxy:2375", false),
            ("tcp://172.18.0.2:2375", false),
            ("tcp://127.0.0.1:2375", false),
            ("tcp://host.docker.internal:2375", false),
            ("ssh://localhost", false),
            ("tcp://198.51.100.7:2375", true),
            ("tcp://nas.example.org:2375", true),
            ("ssh://admin@nas", true),
            ("ssh://[2001:db8::7]", true),
        ] {
            let endpoint = EngineEndpoint::parse(url, None).unwrap();
            assert_eq!(endpoint.is_on_another_host(), is_remote, "{url}");
        }
    }

    #[test]
    fn endpoints_are_parsed_in_docker_syntax() {
        for (url, expected) in [
            ("unix:///var/run/docker.sock", "unix:///var/run/docker.sock"),
            ("UNIX:///run/docker.sock", "unix:///run/docker.sock"),
            ("/run/podman/podman.sock", "unix:///run/podman/podman.sock"),
            (" /run/docker.sock ", "unix:///run/docker.sock"),
            ("tcp://192.0.2.1:2375", "tcp://192.0.2.1:2375"),
            ("tcp://socket-proxy", "tcp://socket-proxy:2375"),
            (
                "http://docker.example.org:80/",
                "tcp://docker.example.org:80",
            ),
            ("tcp://[2001:db8::1]:2375", "tcp://[2001:db8::1]:2375"),
            ("tcp://[2001:db8::1]", "tcp://[2001:db8::1]:2375"),
            (
                "https://docker.example.org",
                "https://docker.example.org:2376",
            ),
            ("https://192.0.2.1:1234", "https://192.0.2.1:1234"),
            ("SSH://nas/", "ssh://nas"),
            ("ssh://dns@nas:22/a.sock", "ssh://dns@nas:22/a.sock"),
        ] {
            let endpoint = EngineEndpoint::parse(url, Some(Path::new("/certs"))).unwrap();
            assert_eq!(endpoint.to_string(), expected, "{url}");
        }
    }

    #[test]
    fn invalid_endpoints_are_rejected() {
        for url in [
            "",
            "unix://",
            "unix://relative/path",
            "docker.sock",
            "/",
            "tcp://",
            "tcp://:2375",
            "tcp://host:",
            "tcp://host:0",
            "tcp://host:65536",
            "tcp://host:port",
            "tcp://host/path",
            "tcp://2001:db8::1:2375",
            "tcp://[2001:db8::1",
            "tcp://[host]:1",
            "tcp://[::1]x",
            "tcp://user@host:1",
            "ssh://",
            "npipe:////./pipe/docker_engine",
            "fd://",
        ] {
            assert!(EngineEndpoint::parse(url, None).is_err(), "{url}");
        }
        let error = EngineEndpoint::parse("192.0.2.4:2375", None).unwrap_err();
        assert!(error.to_string().ends_with("write tcp://192.0.2.4:2375"));
        assert_eq!(
            EngineEndpoint::parse("https://host", None),
            Err(EndpointError::MissingCertPath("https://host".to_owned()))
        );
    }

    #[test]
    fn environment_of_the_docker_client_is_followed() {
        for (host, verify, certs, expected) in [
            (None, None, None, Ok(None)),
            (Some(""), Some("1"), Some("/certs"), Ok(None)),
            (
                Some("unix:///a.sock"),
                Some("1"),
                Some("/certs"),
                Ok(Some("unix:///a.sock")),
            ),
            (Some("tcp://h:2375"), None, None, Ok(Some("tcp://h:2375"))),
            (
                Some("tcp://h:2375"),
                Some(""),
                Some(""),
                Ok(Some("tcp://h:2375")),
            ),
            (
                Some("tcp://h:2376"),
                Some("1"),
                Some("/certs"),
                Ok(Some("https://h:2376")),
            ),
            (
                Some("tcp://h"),
                None,
                Some("/certs"),
                Ok(Some("https://h:2376")),
            ),
            (
                Some("https://h"),
                None,
                Some("/certs"),
                Ok(Some("https://h:2376")),
            ),
            (Some("tcp://h:2376"), Some("1"), None, Err(())),
            (Some("ssh://h"), Some("1"), None, Ok(Some("ssh://h"))),
        ] {
            let read = EngineEndpoint::from_env(host, verify, certs)
                .map(|endpoint| endpoint.map(|endpoint| endpoint.to_string()))
                .map_err(|_| ());
            assert_eq!(
                read,
                expected.map(|text| text.map(str::to_owned)),
                "{host:?}"
            );
        }
    }
}
