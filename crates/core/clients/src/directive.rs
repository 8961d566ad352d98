//! The `clients` directive: names for clients, and the forwarders that identify their clients.

use std::collections::BTreeMap;

use ipnet::IpNet;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::network;
use portolan_corefile::words::ArgumentCursor;

use crate::name::ClientName;
use crate::pattern::{ClientId, resembles_address};

/// The syntax of the directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("clients")
    .shaped(DirectiveTomlShape::Process)
    .properties(&[
        PropertySyntax::tables(
            "name NAME ID...",
            &[ArgumentSyntax::word("name"), ArgumentSyntax::words("ids")],
        ),
        PropertySyntax::words("forwarders RANGE..."),
    ]);

/// The settings of the `clients` directive, which apply to the whole process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSettings {
    /// The `name` lines, in file order.
    pub names: Vec<ClientNameRule>,
    /// The senders whose EDNS options are trusted to identify the real client.
    pub forwarders: Vec<IpNet>,
}

/// One `name` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientNameRule {
    /// The name.
    pub name: ClientName,
    /// The addresses, ranges and MAC addresses that get the name.
    pub ids: Vec<ClientId>,
}

/// Parses the `clients` directives of a server block. Their lines add up.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ClientSettings>> {
    let first = written.first()?;
    let mut settings = ClientSettings::default();
    let mut owners = BTreeMap::new();
    for directive in written {
        let end = ArgumentCursor::arguments(scope.plugin, directive).end();
        scope.sink.ok_or_record(end);
        scope.properties(directive, |words, _| {
            match words.current().text.as_str() {
                "name" => settings.names.push(read_name(words, &mut owners)?),
                "forwarders" => {
                    for token in words.expect_rest()? {
                        settings.forwarders.push(network(words, token)?);
                    }
                }
                _ => return Err(words.unknown_property()),
            }
            Ok(())
        });
    }
    Some(Located::new(settings, &first.name.position))
}

/// Parses `NAME ID...`. `owners` holds the name of each ID of the earlier lines.
fn read_name(
    words: &mut ArgumentCursor<'_>,
    owners: &mut BTreeMap<ClientId, ClientName>,
) -> Result<ClientNameRule, ConfigError> {
    let text = &words.expect()?.text;
    if ClientId::parse(text).is_some() || resembles_address(text) {
        let message = format!("'{text}' is an address, not a name: write 'name NAME ID...'");
        return Err(words.error(message));
    }
    let name = ClientName::parse(text).ok_or_else(|| {
        words.error(format!(
            "'{text}' is not a client name: write up to 63 letters, digits, '-', '_' and '.'"
        ))
    })?;
    let mut ids = Vec::new();
    for token in words.expect_rest()? {
        let text = &token.text;
        let id = ClientId::parse_typed(text).ok_or_else(|| {
            let message = format!(
                "'{text}' is not an address, a range or a MAC address: write it as in 192.0.2.7, \
                 192.0.2.0/24 or 02:00:00:00:00:07"
            );
            words.error_at(token, message)
        })?;
        let owner = *owners.entry(id).or_insert(name);
        if owner != name {
            let message = format!("{id} is already named '{owner}': remove it from one line");
            return Err(words.error_at(token, message));
        }
        ids.push(id);
    }
    Ok(ClientNameRule { name, ids })
}
