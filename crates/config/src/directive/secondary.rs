//! `secondary`: copies of zones that other servers have.

use std::net::SocketAddr;
use std::path::PathBuf;

use portolan_proto::Name;

use crate::diagnostic::ConfigError;
use crate::directive::fallthrough::Fallthrough;
use crate::directive::transfer::parse_server_address;
use crate::directive::transfer::read_addresses_with_keys;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::form::TomlShape;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("secondary [ZONES...]")
    .shaped(TomlShape::Tables)
    .arguments(&[ArgumentForm::words("zones")])
    .properties(&[
        PropertyForm::choice("transfer from ADDRESS... [key NAME]"),
        PropertyForm::word("store DIRECTORY"),
        PropertyForm::zones("fallthrough [ZONES...]"),
    ]);

/// Zones that are copied from other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecondaryZones {
    /// The zones. Default the block's.
    pub zones: Vec<Name>,
    /// Where they come from; at least one.
    pub primaries: Vec<Primary>,
    /// The directory that keeps the last copies. Default none.
    pub store: Option<PathBuf>,
    /// For which names that do not exist the next stage is asked.
    pub fallthrough: Option<Fallthrough>,
}

/// A server that zones come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primary {
    /// Where it is.
    pub server: SocketAddr,
    /// What questions and answers are signed with.
    pub key: Option<Located<Name>>,
}

/// Reads the occurrences of `secondary`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<SecondaryZones>> {
    let mut directives = Vec::with_capacity(written.len());
    for directive in written {
        let words = &mut ArgumentCursor::arguments(scope.plugin, directive);
        let tokens = words.rest();
        let zones = scope.zones_or_own(words, tokens);
        let mut secondary = SecondaryZones {
            zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
            primaries: Vec::new(),
            store: None,
            fallthrough: None,
        };
        let mut has_primaries = false;
        scope.properties(directive, |words, scope| {
            match words.current().text.as_str() {
                "transfer" => {
                    has_primaries = true;
                    secondary.primaries.extend(read_primaries(words)?);
                }
                "store" => {
                    let directory = words.expect()?;
                    secondary.store = Some(scope.path(&directory.text));
                    words.end()?;
                }
                "fallthrough" => secondary.fallthrough = Some(Fallthrough::read(words)?),
                // Aliases are followed anyway.
                "upstream" => {
                    words.rest();
                }
                "catalog" => {
                    let message =
                        "catalog zones are not supported yet: list the zones after 'secondary'";
                    return Err(words.error(message));
                }
                _ => return Err(words.unknown_property()),
            }
            Ok(())
        });
        if !has_primaries {
            let message = "no primary: write 'transfer from ADDRESS' into the braces";
            scope.error_at(&directive.name, message);
        }
        directives.push(Located::new(secondary, &directive.name.position));
    }
    directives
}

/// Reads `from ADDRESS... [key NAME]`.
fn read_primaries(words: &mut ArgumentCursor<'_>) -> Result<Vec<Primary>, ConfigError> {
    let from = words.expect()?;
    if from.text != "from" {
        return Err(words.error("write 'transfer from ADDRESS'"));
    }
    let primaries = read_addresses_with_keys(words, parse_server_address)?.into_iter();
    Ok(primaries
        .map(|(server, key)| Primary { server, key })
        .collect())
}
