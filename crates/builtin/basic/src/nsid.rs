//! The `nsid` directive: returns a server identifier to clients that request one (RFC 5001).

use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_proto::OPTION_NSID;
use portolan_server::{DnsRequest, ResponseFilter, host_name};

use crate::install::{DirectiveInstallContext, ResponseFilterPhase, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("nsid [NAME]").arguments(&[ArgumentSyntax::words("name")]);

/// The server identifier sent in the NSID option, or `None` to use the host name.
pub type ServerId = Option<String>;

pub(crate) fn note(name: &ServerId) -> String {
    let name = name.as_deref().unwrap_or("the host name");
    format!("returns {name} as the server identifier (NSID) on request")
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ServerId>> {
    let directive = scope.once(written)?;
    scope.no_properties(directive);
    let mut name = directive
        .arguments
        .iter()
        .map(|token| token.text.as_str())
        .collect::<Vec<_>>()
        .join(" ");
    if let Some(first) = directive.arguments.first()
        && name.len() > MAX_NSID_LEN
    {
        let message = format!("the name is too long: only its first {MAX_NSID_LEN} bytes are sent");
        scope.warn_at(first, message);
        name.truncate(name.floor_char_boundary(MAX_NSID_LEN));
    }
    let name = (!name.is_empty()).then_some(name);
    Some(Located::new(name, &directive.name.position))
}

/// The maximum identifier length in bytes, chosen to leave room for an answer in a 512-byte
/// response.
const MAX_NSID_LEN: usize = 128;

pub(crate) fn install(
    name: &Located<ServerId>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let name = name.value.clone().unwrap_or_else(host_name);
    handlers.add_response_filter(ResponseFilterPhase::Extend, NsidFilter(name));
    Ok(())
}

/// A response filter that provides the server identifier for clients that send the NSID option.
#[derive(Debug)]
struct NsidFilter(String);

impl ResponseFilter for NsidFilter {
    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        let edns = request.query.edns.as_ref();
        edns.is_some_and(|edns| edns.options.find(OPTION_NSID).is_some())
    }

    fn nsid(&self) -> Option<&[u8]> {
        Some(self.0.as_bytes())
    }
}
