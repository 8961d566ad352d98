//! The `bind` directive: the addresses that a server block listens on.

mod resolve;

use std::fmt;
use std::net::IpAddr;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;

pub use self::resolve::{
    BindResolutionError, interface_index, is_link_local, listeners, listeners_among,
};

/// The syntax of the `bind` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("bind ADDRESS|INTERFACE...")
    .shaped(DirectiveTomlShape::Arguments)
    .arguments(&[ArgumentSyntax::words("bind")])
    .properties(&[PropertySyntax::words("except ADDRESS|INTERFACE...")]);

/// One `bind` directive of a server block. If a block has several, their addresses are combined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BindDirective {
    /// The addresses and interfaces to listen on. Never empty.
    pub addresses: Vec<BindTarget>,
    /// The addresses and interfaces to exclude from `addresses`.
    pub except: Vec<BindTarget>,
}

/// An argument of `bind`: an IP address, or an interface whose addresses are used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BindTarget {
    /// An address; a link-local one may name its interface.
    Address {
        /// The IP address.
        address: IpAddr,
        /// The interface after `%`, for a link-local address.
        scope: Option<String>,
    },
    /// An interface name. Its existence is checked only when the listener is opened.
    Interface(String),
}

impl fmt::Display for BindTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address {
                address,
                scope: None,
            } => write!(f, "{address}"),
            Self::Address {
                address,
                scope: Some(scope),
            } => write!(f, "{address}%{scope}"),
            Self::Interface(name) => f.write_str(name),
        }
    }
}

/// Parses the `bind` directives of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<BindDirective>> {
    written
        .iter()
        .map(|directive| {
            let mut words = ArgumentCursor::arguments(scope.plugin, directive);
            let addresses = targets(&mut words);
            let addresses = scope.sink.ok_or_record(addresses).unwrap_or_default();
            let mut bind = BindDirective {
                addresses,
                except: Vec::new(),
            };
            scope.properties(directive, |words, _| match words.current().text.as_str() {
                "except" => {
                    bind.except.extend(targets(words)?);
                    Ok(())
                }
                _ => Err(words.unknown_property()),
            });
            Located::new(bind, &directive.name.position)
        })
        .collect()
}

/// Parses the remaining words as bind targets. At least one is required.
fn targets(words: &mut ArgumentCursor<'_>) -> Result<Vec<BindTarget>, ConfigError> {
    words
        .expect_rest()?
        .iter()
        .map(|token| target(words, token))
        .collect()
}

/// Parses a word as an address or an interface name.
fn target(words: &ArgumentCursor<'_>, token: &Token) -> Result<BindTarget, ConfigError> {
    let text = token.text.as_str();
    let (address, scope) = match text.split_once('%') {
        Some((address, scope)) => (address, Some(scope.to_owned())),
        None => (text, None),
    };
    if let Ok(address) = address.parse() {
        return Ok(BindTarget::Address { address, scope });
    }
    if !is_interface_name(text) {
        let mut message = format!("not a valid IP address or interface name: {text:?}");
        if let Some((host, port)) = with_port(text) {
            message.push_str(&format!(
                " (write {host}: the port goes after the zone of the server block, as in \
                 '.:{port}')"
            ));
        }
        return Err(words.error_at(token, message));
    }
    Ok(BindTarget::Interface(text.to_owned()))
}

/// Splits a text into an address and a port, if it contains both.
fn with_port(text: &str) -> Option<(IpAddr, &str)> {
    let (host, port) = text.rsplit_once([':', '@', '#'])?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    port.parse::<u16>().ok()?;
    Some((host.parse().ok()?, port))
}

/// Returns whether `text` is a valid Linux interface name.
fn is_interface_name(text: &str) -> bool {
    // A name that begins with a digit and has dots is a mistyped address
    // rather than an interface.
    if text.starts_with(|c: char| c.is_ascii_digit()) && text.contains('.') {
        return false;
    }
    let is_forbidden = |c: char| matches!(c, '/' | ':' | ',') || c.is_whitespace();
    (1..=MAX_INTERFACE_NAME).contains(&text.len()) && !text.contains(is_forbidden)
}

/// The maximum length of an interface name: `IFNAMSIZ` without the terminating NUL.
const MAX_INTERFACE_NAME: usize = 15;
