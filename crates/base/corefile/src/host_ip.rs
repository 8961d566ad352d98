//! The `host_ip` property and the `HOSTIP` variable.

use std::net::IpAddr;

use portolan_targets::AddressTarget;
use portolan_text::words;

use crate::diagnostic::ConfigError;
use crate::position::SourcePosition;
use crate::scope::DirectiveParseContext;
use crate::words::ArgumentCursor;

/// The addresses of the container host, to which the DNS names of its containers resolve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostAddresses {
    /// The configured IPv4 and IPv6 addresses.
    pub addresses: Vec<IpAddr>,
    /// The configured keywords that refer to the public address, such as `wan`.
    pub public: Vec<AddressTarget>,
    /// Whether the address of the default route is detected and added. True if no address is given,
    /// or if `0.0.0.0` is.
    pub detect: bool,
    /// Whether `::` is given, which asks for the detected IPv6 address where that is not the default.
    pub asks_for_ipv6: bool,
}

impl HostAddresses {
    /// Returns the default, in which the address is detected automatically.
    pub fn detected() -> Self {
        Self {
            addresses: Vec::new(),
            public: Vec::new(),
            detect: true,
            asks_for_ipv6: false,
        }
    }

    /// Parses addresses and public address keywords. The error is the first invalid text.
    pub fn parse<'t>(texts: impl IntoIterator<Item = &'t str>) -> Result<Self, &'t str> {
        let mut host = Self {
            addresses: Vec::new(),
            public: Vec::new(),
            detect: false,
            asks_for_ipv6: false,
        };
        for text in texts {
            let target = text.parse().map_err(|_| text)?;
            let AddressTarget::Fixed(address) = target else {
                host.public.push(target);
                continue;
            };
            if address.is_unspecified() {
                host.detect = true;
                host.asks_for_ipv6 |= address.is_ipv6();
            } else if !host.addresses.contains(&address) {
                host.addresses.push(address);
            }
        }
        host.detect |= host.addresses.is_empty() && host.public.is_empty();
        Ok(host)
    }
}

/// Parses the remaining arguments as the container host's IP addresses.
pub fn read_host(words: &mut ArgumentCursor<'_>) -> Result<HostAddresses, ConfigError> {
    let tokens = words.expect_rest()?;
    HostAddresses::parse(tokens.iter().map(|token| token.text.as_str()))
        .map_err(|text| words.error(format!("invalid host_ip: {text} (an IPv4 or IPv6 address)")))
}

/// Parses the host addresses in the `HOSTIP` environment variable, or returns `None` if it is not
/// set.
pub fn host_of_environment(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
) -> Option<HostAddresses> {
    let value = scope.variable("HOSTIP")?;
    let host = HostAddresses::parse(words(&value));
    Some(host.unwrap_or_else(|text| {
        let message = format!("invalid HOSTIP env var: {text} (expected an IP address)");
        scope.error_in(position, message);
        // This placeholder is never used, because loading fails.
        HostAddresses::detected()
    }))
}
