//! Helpers shared by the tests of this crate.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use portolan_corefile::diagnostic::{ConfigWarning, Diagnostics};
use portolan_corefile::lexer::lex;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::scope::ServerBlockSetup;
use portolan_corefile::token::{RawDirective, RawProperty, RawServerBlock};
use portolan_proto::{Class, Name, Query, Rdata, Rtype};
use portolan_server::{DnsRequest, Transport};

use crate::{BasicDirectives, DirectiveGroup};

/// Builds a query as a stub resolver sends it: RD set, no EDNS, ID 7, and the name's case
/// preserved.
pub(crate) fn query(name: &str, qtype: Rtype) -> Vec<u8> {
    query_with(name, qtype, Class::IN, &[])
}

/// Builds a query in `class`. A nonempty `opt` is appended as an OPT record, given without its
/// owner name.
pub(crate) fn query_with(name: &str, qtype: Rtype, class: Class, opt: &[u8]) -> Vec<u8> {
    let mut out = b"\0\x07\x01\0\0\x01\0\0\0\0\0".to_vec();
    out.push(u8::from(!opt.is_empty()));
    for label in name.split('.').filter(|label| !label.is_empty()) {
        out.push(u8::try_from(label.len()).unwrap());
        out.extend_from_slice(label.as_bytes());
    }
    out.push(0);
    out.extend_from_slice(&qtype.0.to_be_bytes());
    out.extend_from_slice(&class.0.to_be_bytes());
    if !opt.is_empty() {
        out.push(0);
        out.extend_from_slice(opt);
    }
    out
}

pub(crate) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Returns A RDATA for `192.0.2.<last>`.
pub(crate) fn a(last: u8) -> Rdata {
    Rdata::A(Ipv4Addr::new(192, 0, 2, last))
}

pub(crate) fn cname(target: &str) -> Rdata {
    Rdata::Cname(name(target))
}

/// Wraps a query as if it came over UDP from 127.0.0.1, port 4000.
pub(crate) fn request<'a>(query: &'a Query<'a>) -> DnsRequest<'a> {
    DnsRequest {
        query,
        client: SocketAddr::from((Ipv4Addr::LOCALHOST, 4000)),
        local: SocketAddr::from((Ipv4Addr::LOCALHOST, 54)),
        transport: Transport::Udp,
    }
}

/// Parses directives as the content of a block for the root zone. Each is on one line, with ` ; `
/// between its properties. Panics if one is invalid.
pub(crate) fn parse(text: &str) -> BasicDirectives {
    let (parsed, _) = try_parse(text).unwrap_or_else(|errors| panic!("{text}\n{errors}"));
    parsed
}

/// Returns the warnings about directives that are written as for [`parse`].
pub(crate) fn warnings(text: &str) -> Vec<String> {
    let (_, warnings) = try_parse(text).unwrap_or_else(|errors| panic!("{text}\n{errors}"));
    warnings.iter().map(ToString::to_string).collect()
}

/// Checks that directives, written as for [`parse`], are refused with `fragment` in the errors.
pub(crate) fn assert_refused(text: &str, fragment: &str) {
    let errors = try_parse(text).expect_err(text);
    assert!(
        errors.contains(fragment),
        "{text}\nlacks {fragment:?}:\n{errors}"
    );
}

fn try_parse(text: &str) -> Result<(BasicDirectives, Vec<ConfigWarning>), String> {
    let mut sink = Diagnostics::default();
    let position = SourcePosition::start_of("Corefile");
    let mut words =
        |text: &str| RawProperty::from_tokens(lex(&position.file, text, &mut sink)).unwrap();
    let directives = text.lines().map(|line| {
        let braces = line
            .trim()
            .strip_suffix(" }")
            .and_then(|it| it.split_once(" { "));
        let RawProperty { name, arguments } = words(braces.map_or(line, |(head, _)| head));
        let block = braces.map(|(_, body)| body.split(" ; ").map(&mut words).collect());
        RawDirective {
            name,
            arguments,
            block,
        }
    });
    let raw = RawServerBlock {
        keys: Vec::new(),
        directives: directives.collect(),
        position,
    };
    let mut setup = ServerBlockSetup {
        raw: &raw,
        is_directive: |_| false,
        zones: &[Name::root()],
        root: Path::new(""),
        env: &|_: &str| None,
        sink: &mut sink,
    };
    let mut parsed = BasicDirectives::default();
    for group in [
        DirectiveGroup::QueryFilters,
        DirectiveGroup::ResponseFilters,
        DirectiveGroup::EarlyStages,
        DirectiveGroup::LateStages,
    ] {
        parsed.read(group, &mut setup);
    }
    sink.finish(parsed).map_err(|errors| errors.to_string())
}
