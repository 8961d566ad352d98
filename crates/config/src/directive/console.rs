//! `console`: where the pages and the API are, and who may read them.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use portolan_proto::Name;

use crate::address::ListenAddress;
use crate::diagnostic::ConfigError;
use crate::directive::forward::AllowFrom;
use crate::directive::forward::property::read_allow_from;
use crate::directive::health::read_address;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::form::TomlShape;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::secret_file::read_file;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("console [ADDRESS|off]")
    .shaped(TomlShape::Process)
    .negated(OFF)
    .arguments(&[ArgumentForm::word("address")])
    .properties(&[
        PropertyForm::words("allow_from any | [local] RANGE..."),
        PropertyForm::words("host NAME..."),
        PropertyForm::word("token_file PATH"),
    ]);

/// The pages and the API. One in any block is enough for the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleSettings {
    /// Where they are.
    pub endpoint: ConsoleEndpoint,
    /// Who may read them. `None` for clients of this host and of private networks.
    pub allow_from: Option<AllowFrom>,
    /// Names that lead to them, beside those that are known here.
    pub hosts: Vec<Name>,
    /// What opens them to whoever has it.
    pub token: Option<ConsoleToken>,
}

/// Where the pages and the API are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ConsoleEndpoint {
    /// At every `health` address. The default.
    #[default]
    Health,
    /// At an address of their own alone.
    Address(ListenAddress),
    /// At no port.
    Off,
}

/// What opens the pages and the API to whoever has it. Not shown.
#[derive(Clone, PartialEq, Eq)]
pub struct ConsoleToken(pub Arc<[u8]>);

/// Reads the occurrences of `console`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<ConsoleSettings>> {
    let directive = scope.last(written)?;
    let endpoint = read_console_endpoint(&mut ArgumentCursor::arguments(scope.plugin, directive));
    let mut console = ConsoleSettings {
        endpoint: scope.sink.ok_or_record(endpoint).unwrap_or_default(),
        allow_from: None,
        hosts: Vec::new(),
        token: None,
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "allow_from" => read_allow_from(words, &mut console.allow_from)?,
            "host" => {
                for token in words.expect_rest()? {
                    let name = Name::from_ascii_or_idn(&token.text);
                    let wrong = |error| words.error_at(token, format!("'{}': {error}", token.text));
                    console.hosts.push(name.map_err(wrong)?);
                }
            }
            "token_file" => {
                let token = words.expect()?;
                let read = read_token(&scope.path(&token.text));
                let wrong = |error| words.error_at(token, format!("{}: {error}", token.text));
                console.token = Some(read.map_err(wrong)?);
                words.end()?;
            }
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    });
    Some(Located::new(console, &directive.name.position))
}

/// Reads `[ADDRESS|off]`.
fn read_console_endpoint(words: &mut ArgumentCursor<'_>) -> Result<ConsoleEndpoint, ConfigError> {
    if words.peek().is_some_and(|token| token.text == OFF) {
        words.expect()?;
        words.end()?;
        return Ok(ConsoleEndpoint::Off);
    }
    let address = read_address(words)?;
    Ok(address.map_or(ConsoleEndpoint::Health, ConsoleEndpoint::Address))
}

/// Reads the token of a file, which is all that stands there.
fn read_token(path: &Path) -> Result<ConsoleToken, String> {
    let octets = read_file(path).map_err(|error| error.to_string())?;
    let token = octets.trim_ascii();
    let length = token.len();
    // It is sent as a word of a line.
    if !token.iter().all(u8::is_ascii_graphic) {
        return Err(format!(
            "the token must be a single word of ASCII characters: {REMEDY}"
        ));
    }
    if length < MIN_TOKEN_LENGTH {
        return Err(format!(
            "the token is {length} bytes long, must be at least {MIN_TOKEN_LENGTH}: {REMEDY}"
        ));
    }
    Ok(ConsoleToken(token.into()))
}

impl fmt::Debug for ConsoleToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ConsoleToken(…)")
    }
}

/// The word for no address at all.
const OFF: &str = "off";

/// So long, in octets, is the shortest token.
const MIN_TOKEN_LENGTH: usize = 32;

/// How to have a token.
const REMEDY: &str = "generate one with 'openssl rand -hex 32'";
