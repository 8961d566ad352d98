//! Parsing of the `dns64` directive.

use std::net::Ipv6Addr;

use ipnet::Ipv6Net;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;

use super::Dns64Settings;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("dns64 [PREFIX]")
    .arguments(&[ArgumentSyntax::word("prefix")])
    .properties(&[
        PropertySyntax::line("prefix PREFIX").single(),
        PropertySyntax::flag("translate_all"),
        PropertySyntax::flag("allow_ipv4"),
    ]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<Dns64Settings>> {
    let directive = scope.last(written)?;
    let mut dns64 = Dns64Settings {
        prefix: well_known(),
        translate_all: false,
        allow_ipv4: false,
    };
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    if let Some(token) = words.take() {
        let prefix = prefix(&words, token).and_then(|prefix| words.end().map(|()| prefix));
        dns64.prefix = scope.sink.ok_or_record(prefix).unwrap_or(dns64.prefix);
    }
    let mut property = None;
    let argument_prefix = dns64.prefix;
    scope.properties(directive, |words, _| {
        match words.current().text.as_str() {
            "prefix" => {
                property = Some(words.current().clone());
                let token = words.expect()?;
                dns64.prefix = prefix(words, token)?;
            }
            "translate_all" => dns64.translate_all = true,
            "allow_ipv4" => dns64.allow_ipv4 = true,
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    });
    if let (Some(argument), Some(property)) = (directive.arguments.first(), property)
        && argument_prefix != dns64.prefix
    {
        scope.warn_replaced(argument, &property, &format!("'prefix {}'", dns64.prefix));
    }
    Some(Located::new(dns64, &directive.name.position))
}

/// Parses and validates a DNS64 prefix.
fn prefix(words: &ArgumentCursor<'_>, token: &Token) -> Result<Ipv6Net, ConfigError> {
    let text = &token.text;
    let prefix: Ipv6Net = text.parse().map_err(|_| {
        let message = format!("invalid CIDR address: {text} (an IPv6 prefix, as 64:ff9b::/96)");
        words.error_at(token, message)
    })?;
    // RFC 6052 §2.2 lists fewer lengths, but CoreDNS accepts any whole number of octets.
    let length = prefix.prefix_len();
    if !(32..=96).contains(&length) || !length.is_multiple_of(8) {
        let message = format!("invalid prefix length {length} (32, 40, 48, 56, 64 or 96): {text}");
        return Err(words.error_at(token, message));
    }
    Ok(prefix.trunc())
}

/// Returns the Well-Known Prefix `64:ff9b::/96` (RFC 6052 §2.1).
fn well_known() -> Ipv6Net {
    let address = Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0);
    Ipv6Net::new_assert(address, 96)
}

#[cfg(test)]
mod tests {
    use crate::testing::{assert_refused, parse};

    #[test]
    fn dns64_has_a_prefix_of_whole_octets() {
        let dns64 = |text| parse(text).dns64.expect("dns64").value;
        assert_eq!(dns64("dns64").prefix.to_string(), "64:ff9b::/96");
        // CoreDNS silently ignores the braces after a prefix.
        let both = dns64("dns64 2001:db8::7/64 { allow_ipv4 ; translate_all }");
        assert_eq!(both.prefix.to_string(), "2001:db8::/64");
        assert!(both.allow_ipv4 && both.translate_all);
        for (text, message) in [
            ("dns64 10.0.0.0/8", "invalid CIDR address: 10.0.0.0/8"),
            ("dns64 { prefix 2001:db8::/33 }", "invalid prefix length 33"),
            ("dns64 64:ff9b::/96 x", "too many arguments"),
        ] {
            assert_refused(text, message);
        }
    }
}
