//! Parsing of address ranges for all directives and conditions.

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net};

/// Parses a range in CIDR notation, or a single address.
///
/// A range in IPv4-mapped form (RFC 4291 section 2.5.5.2) becomes the IPv4 range, because the
/// addresses of clients are converted in the same way before they are compared.
pub fn parse_range(text: &str) -> Option<IpNet> {
    let range = text
        .parse::<IpNet>()
        .ok()
        .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))?
        .trunc();
    if let IpNet::V6(range) = range
        && let Some(address) = range.addr().to_ipv4_mapped()
    {
        let length = range.prefix_len().checked_sub(96)?;
        return Ipv4Net::new(address, length).ok().map(IpNet::V4);
    }
    Some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ranges_within_the_mapped_prefix_become_ipv4() {
        for (text, expected) in [
            ("::ffff:192.0.2.9/120", "192.0.2.0/24"),
            ("::ffff:c000:209", "192.0.2.9/32"),
            ("::ffff:0:0/96", "0.0.0.0/0"),
            ("::ffff:0:0/95", "::fffe:0:0/95"),
            ("::/0", "::/0"),
            ("192.0.2.9/24", "192.0.2.0/24"),
        ] {
            assert_eq!(parse_range(text), expected.parse().ok(), "{text}");
        }
    }
}
