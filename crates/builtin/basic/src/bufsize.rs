//! The `bufsize` directive: limits the size of UDP responses.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_server::{DnsRequest, QueryFilter, QueryFilterVerdict};

use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("bufsize [OCTETS]").arguments(&[ArgumentSyntax::word("octets")]);

pub(crate) fn note(octets: &u16) -> String {
    format!("limits UDP responses to {octets} bytes")
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<u16>> {
    let directive = scope.last(written)?;
    let octets = read(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    let octets = scope.sink.ok_or_record(octets)?;
    Some(Located::new(octets, &directive.name.position))
}

/// Parses `[OCTETS]`.
fn read(words: &mut ArgumentCursor<'_>) -> Result<u16, ConfigError> {
    if words.remaining() == 0 {
        return Ok(DEFAULT_SIZE);
    }
    let octets: u16 = words.count("bufsize")?;
    if !SIZE_RANGE.contains(&octets) {
        let min = SIZE_RANGE.start();
        let max = SIZE_RANGE.end();
        let message = format!("bufsize must be within {min} - {max}: {octets}");
        return Err(words.error(message));
    }
    words.end()?;
    Ok(octets)
}

/// The default limit in octets, which avoids fragmentation on practically every path (RFC 9715).
const DEFAULT_SIZE: u16 = 1232;

/// The valid UDP payload sizes, in octets (RFC 6891 §6.2.5).
const SIZE_RANGE: std::ops::RangeInclusive<u16> = 512..=4096;

pub(crate) fn install(
    octets: &Located<u16>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    handlers.add_query_filter(BufsizeFilter(octets.value));
    Ok(())
}

/// A query filter that passes every query and limits its UDP response to the given number of
/// octets.
#[derive(Clone, Copy, Debug)]
struct BufsizeFilter(u16);

impl QueryFilter for BufsizeFilter {
    fn plugin(&self) -> &'static str {
        "bufsize"
    }

    fn check(&self, _: &DnsRequest<'_>) -> QueryFilterVerdict {
        QueryFilterVerdict::Pass
    }

    fn udp_limit(&self) -> Option<u16> {
        Some(self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use portolan_proto::{Query, Rtype};
    use portolan_server::{RuntimeServerBlock, ServerBlockComponents};

    use super::*;
    use crate::testing::{query, request};

    #[test]
    fn only_the_default_size_keeps_the_fast_path() {
        for (octets, expected) in [
            (512, (512, false)),
            (1232, (1232, true)),
            (4096, (4096, false)),
        ] {
            let block = RuntimeServerBlock::new(ServerBlockComponents {
                query_filters: vec![Arc::new(BufsizeFilter(octets))],
                ..ServerBlockComponents::default()
            });
            let limit = block.udp_payload(Ipv4Addr::LOCALHOST.into());
            let message = query("a.test", Rtype::A);
            let is_fast = block.allows_fast_path(&request(&Query::read(&message).unwrap()));
            assert_eq!((limit, is_fast), expected);
        }
    }
}
