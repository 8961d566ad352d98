//! The syntax and settings of the `transfer` directive.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::values::network;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::list;
use portolan_proto::Name;

use crate::address::{parse_server_address, read_addresses_with_keys};

/// The syntax of the `transfer` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("transfer [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::words("to ADDRESS... [key NAME]"),
        PropertySyntax::word("source ADDRESS"),
    ]);

/// The settings of one `transfer` directive, which controls outgoing zone transfers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferSettings {
    /// The directive applies to all zones at or below these names. Defaults to the server block's
    /// zones.
    pub zones: Vec<Name>,
    /// The clients that may transfer the zones. Never empty.
    pub to: Vec<TransferGrant>,
    /// The source address of NOTIFY messages.
    pub source: Option<IpAddr>,
}

/// A rule that allows some clients to transfer zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferGrant {
    /// The client addresses that the rule covers.
    pub clients: TransferClients,
    /// The name of the TSIG key that requests must be signed with, if any.
    pub key: Option<Located<Name>>,
}

/// The client addresses that may request a zone transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferClients {
    /// Any client.
    Any,
    /// Any client in this network.
    Network(IpNet),
    /// One server, which is also sent a NOTIFY at this port when a zone changes.
    Server(SocketAddr),
}

/// Returns a one-line description of the `transfer` directive's effect on queries.
pub fn note(transfer: &TransferSettings) -> String {
    format!(
        "serves zone transfers for zones within {}",
        list(&transfer.zones)
    )
}

/// Parses the `transfer` directives of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<TransferSettings>> {
    let mut transfers = Vec::with_capacity(written.len());
    for directive in written {
        let words = &mut ArgumentCursor::arguments(scope.plugin, directive);
        let tokens = words.rest();
        let zones = scope.zones_or_own(words, tokens);
        let mut transfer = TransferSettings {
            zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
            to: Vec::new(),
            source: None,
        };
        let mut has_to = false;
        scope.properties(directive, |words, _| {
            match words.current().text.as_str() {
                "to" => {
                    has_to = true;
                    let to = read_addresses_with_keys(words, read_clients)?
                        .into_iter()
                        .map(|(clients, key)| TransferGrant { clients, key });
                    transfer.to.extend(to);
                }
                "source" => {
                    let token = words.expect()?;
                    let address = token.text.parse().map_err(|_| {
                        words.error_at(token, format!("'{}' is not an IP address", token.text))
                    })?;
                    transfer.source = Some(address);
                    words.end()?;
                }
                _ => return Err(words.unknown_property()),
            }
            Ok(())
        });
        if !has_to {
            let message = "no secondary is allowed to transfer the zones: write 'to ADDRESS' into \
                           the braces, or 'to *'";
            scope.error_at(&directive.name, message);
        }
        transfers.push(Located::new(transfer, &directive.name.position));
    }
    transfers
}

/// Parses `*`, a network or a server address.
fn read_clients(words: &ArgumentCursor<'_>, token: &Token) -> Result<TransferClients, ConfigError> {
    match token.text.as_str() {
        "*" => Ok(TransferClients::Any),
        text if text.contains('/') => network(words, token).map(TransferClients::Network),
        _ => parse_server_address(words, token).map(TransferClients::Server),
    }
}
