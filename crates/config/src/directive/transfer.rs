//! `transfer`: zones for other servers.

use std::net::IpAddr;
use std::net::SocketAddr;

use ipnet::IpNet;
use portolan_proto::Name;

use crate::address::split_host_port;
use crate::diagnostic::ConfigError;
use crate::directive::loadbalance::network;
use crate::form::Form;
use crate::form::Part;
use crate::form::Property;
use crate::form::Shape;
use crate::key::DEFAULT_PORT;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::token::Token;
use crate::words::Words;
use crate::zone::list;

/// How it is written.
pub(crate) const FORM: Form = Form::new("transfer [ZONES...]")
    .shaped(Shape::Tables)
    .arguments(&[Part::words("zones")])
    .properties(&[
        Property::words("to ADDRESS... [key NAME]"),
        Property::word("source ADDRESS"),
    ]);

/// Who gets some zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The zones within these. Default the block's.
    pub zones: Vec<Name>,
    /// Who gets them; at least one.
    pub to: Vec<TransferTo>,
    /// The address that they are told from that a zone has changed.
    pub source: Option<IpAddr>,
}

/// Who gets zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferTo {
    /// Where from.
    pub clients: TransferClients,
    /// What the question has to be signed with.
    pub key: Option<Located<Name>>,
}

/// Clients of transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferClients {
    /// Anybody.
    Any,
    /// Whoever is in a network.
    Network(IpNet),
    /// One server, which is told when a zone has changed, at this port.
    Server(SocketAddr),
}

/// What it does for queries.
pub(crate) fn note(transfer: &Transfer) -> String {
    format!(
        "serves zone transfers for zones within {}",
        list(&transfer.zones)
    )
}

/// Reads the occurrences of `transfer`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Vec<Located<Transfer>> {
    let mut transfers = Vec::with_capacity(written.len());
    for directive in written {
        let words = &mut Words::arguments(scope.plugin, directive);
        let tokens = words.rest();
        let zones = scope.zones_or_own(words, tokens);
        let mut transfer = Transfer {
            zones: scope.sink.keep(zones).unwrap_or_default(),
            to: Vec::new(),
            source: None,
        };
        let mut is_told = false;
        scope.properties(directive, |words, _| {
            match words.current().text.as_str() {
                "to" => {
                    is_told = true;
                    let to = with_keys(words, read_clients)?.into_iter();
                    let to = to.map(|(clients, key)| TransferTo { clients, key });
                    transfer.to.extend(to);
                }
                "source" => {
                    let token = words.expect()?;
                    let address = token.text.parse();
                    let address = address.map_err(|_| {
                        words.error_at(token, format!("'{}' is not an IP address", token.text))
                    })?;
                    transfer.source = Some(address);
                    words.end()?;
                }
                _ => return Err(words.unknown_property()),
            }
            Ok(())
        });
        if !is_told {
            let message = "no secondary is allowed to transfer the zones: write 'to ADDRESS' into \
                           the braces, or 'to *'";
            scope.error_at(&directive.name, message);
        }
        transfers.push(Located::new(transfer, &directive.name.position));
    }
    transfers
}

/// An address, and the key for it.
pub(crate) type WithKey<T> = (T, Option<Located<Name>>);

/// Reads `ADDRESS... [key NAME]`, which may follow one another. A key is for the
/// addresses before it.
pub(crate) fn with_keys<T>(
    words: &mut Words<'_>,
    read: impl Fn(&Words<'_>, &Token) -> Result<T, ConfigError>,
) -> Result<Vec<WithKey<T>>, ConfigError> {
    let mut tokens = words.some()?.iter();
    let mut found = Vec::new();
    let mut without_key = 0;
    while let Some(token) = tokens.next() {
        if token.text != "key" {
            found.push((read(words, token)?, None));
            continue;
        }
        let Some(name) = tokens.next().filter(|_| without_key < found.len()) else {
            let message =
                "'key' must follow the addresses and needs a key name: write 'ADDRESS key NAME'";
            return Err(words.error_at(token, message));
        };
        let key = Name::from_ascii_or_idn(&name.text);
        let key = key.map_err(|error| words.error_at(name, format!("'{}': {error}", name.text)))?;
        for (_, missing) in found.iter_mut().skip(without_key) {
            *missing = Some(Located::new(key.clone(), &name.position));
        }
        without_key = found.len();
    }
    Ok(found)
}

/// Who is meant by a word.
fn read_clients(words: &Words<'_>, token: &Token) -> Result<TransferClients, ConfigError> {
    match token.text.as_str() {
        "*" => Ok(TransferClients::Any),
        text if text.contains('/') => network(words, token).map(TransferClients::Network),
        _ => server(words, token).map(TransferClients::Server),
    }
}

/// The server that a word names: an address, with a port or without.
pub(crate) fn server(words: &Words<'_>, token: &Token) -> Result<SocketAddr, ConfigError> {
    let text = token.text.as_str();
    let with_port = || {
        let (host, port) = split_host_port(text).ok()?;
        let port = port.parse().ok().filter(|port| *port != 0)?;
        Some(SocketAddr::new(host.parse().ok()?, port))
    };
    let alone = text.parse().ok();
    let alone = alone.map(|address: IpAddr| SocketAddr::new(address, DEFAULT_PORT));
    let canonical = |it: SocketAddr| SocketAddr::new(it.ip().to_canonical(), it.port());
    alone.or_else(with_port).map(canonical).ok_or_else(|| {
        let message =
            format!("'{text}' is not an IP address (as in 192.0.2.53 or [2001:db8::1]:5300)");
        words.error_at(token, message)
    })
}
