//! Validation of the records that other members announce.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_namespace::SensitiveNameKind;
use portolan_proto::{Name, Rdata};
use portolan_table::RecordRow;

const REVERSE_ZONES: [&[u8]; 2] = [b"\x07in-addr\x04arpa\x00", b"\x03ip6\x04arpa\x00"];

/// The reason why records of a member are refused. Reports list the reasons in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordRejection {
    /// A PTR record is outside the reverse zones.
    PtrOutsideReverseZones,
    /// A name is in the domain `localhost`.
    Localhost,
    /// `cluster_allowed_zones` excludes a name.
    OutsideAllowedZones,
    /// The target of a record is a wildcard.
    WildcardAsTarget,
    /// A wildcard is directly below the root.
    WildcardBelowRoot,
    /// An address cannot belong to a host.
    InvalidAddress,
    /// A name is not a valid host name.
    InvalidHostName,
    /// The member's whole set exceeds the limits.
    TooManyRecords,
    /// The member's whole set does not fit into the memory.
    NoMemory,
    /// A name is the root.
    Root,
}

impl RecordRejection {
    /// Returns what the refused records contain, for messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PtrOutsideReverseZones => "a PTR outside the reverse zones",
            Self::Localhost => "a name in the domain localhost",
            Self::OutsideAllowedZones => "a name outside `allowed_zones`",
            Self::WildcardAsTarget => "a wildcard as a target",
            Self::WildcardBelowRoot => "a wildcard below the root",
            Self::InvalidAddress => "an address that is not valid for a host",
            Self::InvalidHostName => "an invalid host name",
            Self::TooManyRecords => "more records than a member may have",
            Self::NoMemory => "more records than fit into the memory",
            Self::Root => "the root as a name",
        }
    }
}

/// Checks that a member may announce `row`. The error is the reason for rejecting it.
///
/// PTR records are restricted to the reverse zones: an existing name answers for all record types,
/// so a PTR record anywhere else would hide the real records of that name.
pub(crate) fn check(row: &RecordRow, zones: &[Name]) -> Result<(), RecordRejection> {
    check_name(&row.owner)?;
    match &row.rdata {
        _ if row.is_placeholder() => {}
        Rdata::A(address) => check_address(IpAddr::V4(*address))?,
        Rdata::Aaaa(address) => check_address(IpAddr::V6(*address))?,
        Rdata::Cname(target) => check_target(target)?,
        Rdata::Ptr(target) => {
            check_reverse_name(&row.owner)?;
            check_target(target)?;
            // The zones restrict the name that a PTR record points to, and not its owner.
            return check_claimable(target, zones);
        }
    }
    check_claimable(&row.owner, zones)
}

/// Returns whether `name` is in one of `zones`. An empty list allows any name.
pub(crate) fn is_in_zones(name: &Name, zones: &[Name]) -> bool {
    zones.is_empty() || zones.iter().any(|zone| name.is_within(zone))
}

/// Checks that `name` is in one of `zones`, or outside `localhost` if there are none.
fn check_claimable(name: &Name, zones: &[Name]) -> Result<(), RecordRejection> {
    if zones.is_empty() {
        // RFC 6761 §6.3: these names refer to the client itself, never to another host.
        if let Some(SensitiveNameKind::Localhost | SensitiveNameKind::BelowLocalhost) =
            SensitiveNameKind::classify(name)
        {
            return Err(RecordRejection::Localhost);
        }
    } else if !is_in_zones(name, zones) {
        return Err(RecordRejection::OutsideAllowedZones);
    }
    Ok(())
}

/// Checks that the owner of a PTR record is in a reverse zone, and stands for no invalid address.
fn check_reverse_name(owner: &Name) -> Result<(), RecordRejection> {
    if !REVERSE_ZONES
        .iter()
        .any(|zone| owner.as_wire().ends_with(zone))
    {
        return Err(RecordRejection::PtrOutsideReverseZones);
    }
    parse_reverse_name(owner).map_or(Ok(()), check_address)
}

/// Checks that `name` is a valid host name, or a wildcard below one.
pub(crate) fn check_name(name: &Name) -> Result<(), RecordRejection> {
    let mut labels = name.labels();
    let Some(first) = labels.next() else {
        return Err(RecordRejection::Root);
    };
    if first == b"*" {
        if name.label_count() == 1 {
            return Err(RecordRejection::WildcardBelowRoot);
        }
    } else if !is_host_label(first) {
        return Err(RecordRejection::InvalidHostName);
    }
    if labels.all(is_host_label) {
        Ok(())
    } else {
        Err(RecordRejection::InvalidHostName)
    }
}

/// Checks that the target of a CNAME or PTR record is a valid host name and not a wildcard.
fn check_target(name: &Name) -> Result<(), RecordRejection> {
    if name.is_wildcard() {
        return Err(RecordRejection::WildcardAsTarget);
    }
    check_name(name)
}

/// Returns whether a label consists only of letters, digits, hyphens and underscores.
fn is_host_label(label: &[u8]) -> bool {
    label
        .iter()
        .all(|octet| octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_'))
}

/// Rejects unspecified, loopback, multicast and broadcast addresses.
fn check_address(address: IpAddr) -> Result<(), RecordRejection> {
    let address = address.to_canonical();
    let is_group = address.is_multicast() || address == IpAddr::V4(Ipv4Addr::BROADCAST);
    if address.is_unspecified() || address.is_loopback() || is_group {
        return Err(RecordRejection::InvalidAddress);
    }
    Ok(())
}

/// Parses a reverse name (RFC 1035 §3.5, RFC 3596 §2.5). Returns `None` if the name does not encode
/// a complete address.
fn parse_reverse_name(name: &Name) -> Option<IpAddr> {
    let labels: Vec<&[u8]> = name.labels().collect();
    let number = |label: &&[u8], radix| {
        let text = str::from_utf8(label).ok()?;
        u8::from_str_radix(text, radix).ok()
    };
    match labels.as_slice() {
        [d, c, b, a, b"in-addr", b"arpa"] => {
            let [a, b, c, d] = [a, b, c, d].map(|label| number(label, 10));
            Some(Ipv4Addr::new(a?, b?, c?, d?).into())
        }
        [digits @ .., b"ip6", b"arpa"] if digits.len() == 32 => {
            let bits = digits.iter().rev().try_fold(0_u128, |bits, label| {
                Some(bits << 4 | u128::from(number(label, 16)?))
            })?;
            Some(Ipv6Addr::from_bits(bits).into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_host_records_are_accepted() {
        for row in [
            row("web.example.org", "192.0.2.1"),
            row("*.example.org", "2001:db8::1"),
            row("web.example.org", "192.0.2.1").standby(),
            row("_x-1.a", "169.254.1.1"),
            row("a", "fe80::1"),
            cname("a.example", "b.example"),
            ptr("1.2.0.192.in-addr.arpa", "web.example"),
            ptr("1.ip6.arpa", "web.example"),
        ] {
            assert_eq!(check(&row, &[]), Ok(()), "{row:?}");
        }
    }

    #[test]
    fn invalid_host_records_are_refused() {
        for row in [
            row(".", "192.0.2.1"),
            row("*", "192.0.2.1"),
            row("a.*.b", "192.0.2.1"),
            row("a!.b", "192.0.2.1"),
            row("a\"b", "192.0.2.1"),
            row("a", "0.0.0.0"),
            row("a", "127.0.0.1"),
            row("a", "224.0.0.1"),
            row("a", "255.255.255.255"),
            row("a", "::"),
            row("a", "::1"),
            row("a", "ff02::1"),
            row("a", "::ffff:127.0.0.1"),
            row("a", "::ffff:255.255.255.255"),
            cname("a", "."),
            cname("a", "*.b"),
            cname("a", "b/c"),
            ptr("web.example", "b"),
            ptr("1.ip6.arpa", "."),
        ] {
            assert!(check(&row, &[]).is_err(), "{row:?}");
        }
    }

    #[test]
    fn localhost_is_refused_unless_a_zone_allows_it() {
        for row in [
            row("localhost", "192.0.2.1"),
            row("*.localhost", "192.0.2.1"),
            cname("a.localhost", "b.example"),
            ptr("1.2.0.192.in-addr.arpa", "a.localhost"),
        ] {
            assert!(check(&row, &[]).is_err(), "{row:?}");
            assert_eq!(check(&row, &["localhost".parse().unwrap()]), Ok(()));
        }
    }

    #[test]
    fn an_address_and_its_reverse_name_are_both_accepted_or_refused() {
        for (address, fits) in [
            ("192.0.2.1", true),
            ("2001:db8::7f00:1", true),
            ("127.0.0.9", false),
            ("0.0.0.0", false),
            ("::1", false),
            ("::ffff:127.0.0.1", false),
            ("ff02::1", false),
        ] {
            let reverse = Name::reverse(address.parse().unwrap()).to_string();
            for row in [row("web.example", address), ptr(&reverse, "web.example")] {
                assert_eq!(check(&row, &[]).is_ok(), fits, "{row:?}");
            }
        }
    }

    #[test]
    fn allowed_zones_restrict_names_and_ptr_targets() {
        let zones = ["lan".parse().unwrap(), "b.example".parse().unwrap()];
        for (row, fits) in [
            (row("a.lan", "192.0.2.1"), true),
            (row("lan", "192.0.2.1"), true),
            (row("*.lan", "192.0.2.1"), true),
            (row("xlan", "192.0.2.1"), false),
            (row("a.example", "192.0.2.1"), false),
            (cname("a.b.example", "c.example"), true),
            (ptr("1.in-addr.arpa", "c.lan"), true),
            (ptr("1.in-addr.arpa", "c.example"), false),
        ] {
            assert_eq!(check(&row, &zones).is_ok(), fits, "{row:?}");
        }
    }

    fn row(owner: &str, address: &str) -> RecordRow {
        let address: IpAddr = address.parse().unwrap();
        row_with_rdata(owner, address.into())
    }

    fn cname(owner: &str, target: &str) -> RecordRow {
        row_with_rdata(owner, Rdata::Cname(target.parse().unwrap()))
    }

    fn ptr(owner: &str, target: &str) -> RecordRow {
        row_with_rdata(owner, Rdata::Ptr(target.parse().unwrap()))
    }

    fn row_with_rdata(owner: &str, rdata: Rdata) -> RecordRow {
        let owner = owner.parse().unwrap();
        RecordRow::new(owner, rdata, 60)
    }
}
