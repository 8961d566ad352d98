//! Parses the `custom-records` directive.

use ipnet::IpNet;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::networks;
use portolan_corefile::words::ArgumentCursor;

/// The settings of all `custom-records` directives of a server block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CustomRecordsSettings {
    /// The networks in which clients get only the addresses of their own; empty for those of this host.
    pub localise_queries: Option<Vec<IpNet>>,
}

/// The name of the directive.
pub const PLUGIN: &str = "custom-records";

/// The syntax of the directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new(PLUGIN)
    .properties(&[PropertySyntax::zones("localise_queries [NETWORK...]").single()]);

/// Parses the directives of a server block, as if they were one.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<CustomRecordsSettings>> {
    for directive in written {
        let end = ArgumentCursor::arguments(scope.plugin, directive).end();
        scope.sink.ok_or_record(end);
    }
    let mut settings = CustomRecordsSettings::default();
    scope.merged_properties(written, |words, _| {
        match words.current().text.as_str() {
            // The other types of a public name are always passed on.
            "fallthrough_unsupported" => {
                return Err(
                    words.error("'fallthrough_unsupported' has no effect here: delete this line")
                );
            }
            "localise_queries" => settings.localise_queries = Some(networks(words)?),
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    });
    Some(Located::new(settings, &written.first()?.name.position))
}
