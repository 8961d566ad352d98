//! Listen addresses in Go's `host:port` syntax.

use std::fmt;

/// The host and port on which an HTTP endpoint listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenAddress {
    /// An address or a host name; empty for every local address.
    pub host: String,
    /// TCP port, 0..=65535. 0 lets the system choose.
    pub port: u16,
}

/// An error from parsing a listen address. The messages match Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ListenAddressParseError {
    /// The address has no `:PORT` suffix.
    #[error("address {0}: missing port in address (write HOST:PORT or :PORT)")]
    MissingPort(String),
    /// An IPv6 address without brackets.
    #[error("address {0}: too many colons in address (put an IPv6 address in brackets)")]
    TooManyColons(String),
    /// The port is not a number from 0 to 65535.
    #[error("address {0}: invalid port (a number up to 65535)")]
    InvalidPort(String),
}

impl ListenAddress {
    /// Returns the address that listens on `port` on every local address.
    pub fn any(port: u16) -> Self {
        Self {
            host: String::new(),
            port,
        }
    }

    /// Parses `host:port`, `:port` or `[v6]:port`.
    ///
    /// # Errors
    ///
    /// Fails if the port is missing or not in 0..=65535, or if an IPv6 address lacks its brackets.
    pub fn parse(text: &str) -> Result<Self, ListenAddressParseError> {
        let (host, port) = split_host_port(text)?;
        let port = port
            .parse()
            .map_err(|_| ListenAddressParseError::InvalidPort(port.to_owned()))?;
        Ok(Self {
            host: host.to_owned(),
            port,
        })
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Splits an address into host and port. An IPv6 address must be in brackets.
pub fn split_host_port(text: &str) -> Result<(&str, &str), ListenAddressParseError> {
    let missing = || ListenAddressParseError::MissingPort(text.to_owned());
    if let Some(bracketed) = text.strip_prefix('[') {
        let (host, rest) = bracketed.split_once(']').ok_or_else(missing)?;
        return rest
            .strip_prefix(':')
            .map(|port| (host, port))
            .ok_or_else(missing);
    }
    let (host, port) = text.rsplit_once(':').ok_or_else(missing)?;
    if host.contains(':') {
        return Err(ListenAddressParseError::TooManyColons(text.to_owned()));
    }
    Ok((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_host_and_port() {
        for (text, host, port) in [
            (":8080", "", 8080),
            ("localhost:1234", "localhost", 1234),
            ("127.0.0.1:0", "127.0.0.1", 0),
            ("[::1]:53", "::1", 53),
        ] {
            let address = ListenAddress::parse(text).expect(text);
            assert_eq!(
                (address.host.as_str(), address.port),
                (host, port),
                "{text}"
            );
            assert_eq!(address.to_string(), text);
        }
    }

    #[test]
    fn errors_use_the_wording_of_go() {
        for (text, message) in [
            (
                "8080",
                "address 8080: missing port in address (write HOST:PORT or :PORT)",
            ),
            (
                "bla",
                "address bla: missing port in address (write HOST:PORT or :PORT)",
            ),
            (
                "[::1]",
                "address [::1]: missing port in address (write HOST:PORT or :PORT)",
            ),
            (
                "[::1",
                "address [::1: missing port in address (write HOST:PORT or :PORT)",
            ),
            (
                ":80800",
                "address 80800: invalid port (a number up to 65535)",
            ),
            ("bla:a", "address a: invalid port (a number up to 65535)"),
            (
                "localhost:",
                "address : invalid port (a number up to 65535)",
            ),
        ] {
            assert_eq!(
                ListenAddress::parse(text).expect_err(text).to_string(),
                message
            );
        }
        assert!(ListenAddress::parse("::1:53").is_err());
    }
}
