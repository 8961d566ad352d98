//! Server addresses (Unix socket, TCP or TLS) and connecting to them.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::lookup::look_up;
use crate::tcp::connect_tcp;

/// Timeout for connecting, including name resolution and the TLS handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The address of a server and the transport used to reach it.
#[derive(Clone, Debug)]
pub enum ServerEndpoint {
    /// A Unix socket.
    Unix(PathBuf),
    /// Plain TCP.
    Tcp(HostPort),
    /// TLS, verifying the certificate against the host name.
    Tls(HostPort, Arc<ClientConfig>),
    /// TLS, verifying the certificate against the given name instead of the host.
    TlsWithName(HostPort, Arc<ClientConfig>, String),
}

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// Host name or address, an IPv6 address without brackets.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

/// An async byte stream over any transport, for use as a trait object.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

impl ServerEndpoint {
    /// Opens a connection, or gives up after [`CONNECT_TIMEOUT`].
    ///
    /// # Errors
    ///
    /// Fails on timeout, or if name resolution, connecting or the TLS handshake fails.
    pub async fn connect(&self) -> io::Result<Box<dyn ByteStream>> {
        timeout(CONNECT_TIMEOUT, self.open())
            .await
            .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "connect timed out"))?
    }

    async fn open(&self) -> io::Result<Box<dyn ByteStream>> {
        match self {
            Self::Unix(path) => Ok(Box::new(UnixStream::connect(path).await?)),
            Self::Tcp(server) => Ok(Box::new(server.connect().await?)),
            Self::Tls(server, config) => server.connect_tls(config, &server.host).await,
            Self::TlsWithName(server, config, name) => server.connect_tls(config, name).await,
        }
    }
}

impl HostPort {
    /// Parses `host`, `host:port`, `[v6]` or `[v6]:port`. Returns `None` if the text is invalid.
    pub fn parse(text: &str, default_port: u16) -> Option<Self> {
        let (host, port) = match text.strip_prefix('[') {
            Some(bracketed) => {
                let (host, rest) = bracketed.split_once(']')?;
                host.parse::<Ipv6Addr>().ok()?;
                let port = rest.strip_prefix(':');
                (host, if rest.is_empty() { None } else { Some(port?) })
            }
            None => match text.split_once(':') {
                Some((host, port)) => (host, Some(port)),
                None => (text, None),
            },
        };
        let port = port.map_or(Some(default_port), |digits| digits.parse().ok())?;
        let is_host = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | ':');
        if host.is_empty() || port == 0 || !host.chars().all(is_host) {
            return None;
        }
        Some(Self {
            host: host.to_owned(),
            port,
        })
    }

    /// Opens a TLS connection and verifies the server's certificate against `name`.
    async fn connect_tls(
        &self,
        config: &Arc<ClientConfig>,
        name: &str,
    ) -> io::Result<Box<dyn ByteStream>> {
        handshake(self.connect().await?, config, name).await
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let found = look_up(&self.host, self.port)
            .await
            .map_err(|error| io::Error::other(format!("cannot resolve {}: {error}", self.host)))?;
        connect_tcp(found.addresses, CONNECT_TIMEOUT).await
    }
}

/// Starts TLS on `stream`, and verifies the server's certificate against `name`.
pub(crate) async fn handshake(
    stream: impl ByteStream + 'static,
    config: &Arc<ClientConfig>,
    name: &str,
) -> io::Result<Box<dyn ByteStream>> {
    let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::clone(config));
    Ok(Box::new(connector.connect(name, stream).await?))
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_may_have_a_port() {
        for (text, expected) in [
            ("api.example.org", Some("api.example.org:80")),
            ("api.example.org:8080", Some("api.example.org:8080")),
            ("192.0.2.1", Some("192.0.2.1:80")),
            ("[2001:db8::1]", Some("[2001:db8::1]:80")),
            ("[2001:db8::1]:8080", Some("[2001:db8::1]:8080")),
            ("", None),
            (":80", None),
            ("host:", None),
            ("host:0", None),
            ("host:65536", None),
            ("host:port", None),
            ("host/path", None),
            ("user@host", None),
            ("2001:db8::1", None),
            ("[2001:db8::1", None),
            ("[2001:db8::1]:", None),
            ("[2001:db8::1]8080", None),
            ("[host]:80", None),
        ] {
            let read = HostPort::parse(text, 80).map(|server| server.to_string());
            assert_eq!(read.as_deref(), expected, "{text}");
        }
    }
}
