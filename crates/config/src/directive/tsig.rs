//! `tsig`: keys that messages are signed with, and questions that have to be signed.

pub(crate) mod key_file;

use portolan_proto::Name;
use portolan_proto::Opcode;
use portolan_proto::Rtype;
use portolan_tsig::Algorithm;
use portolan_tsig::Key;

use crate::diagnostic::ConfigError;
use crate::form::Form;
use crate::form::Part;
use crate::form::Property;
use crate::mnemonic;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::words::Words;
use crate::zone::list;

/// How it is written.
pub(crate) const FORM: Form = Form::new("tsig [ZONES...]")
    .arguments(&[Part::words("zones")])
    .properties(&[
        Property::tables(
            "secret NAME SECRET [ALGORITHM]",
            &[
                Part::word("name"),
                Part::word("secret"),
                Part::word("algorithm"),
            ],
        ),
        Property::word("secrets FILE"),
        Property::words("require TYPE..."),
        Property::words("require_opcode OPCODE..."),
    ]);

/// Signed messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tsig {
    /// Only questions for names within these are looked at. Default the block's.
    pub zones: Vec<Name>,
    /// The keys. They are known to every server block.
    pub keys: Vec<Located<Key>>,
    /// Questions of these types have to be signed. Default none.
    pub require: Required<Rtype>,
    /// Messages of these kinds have to be signed. Default none.
    pub require_opcode: Required<Opcode>,
}

/// What has to be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Required<T> {
    /// Everything.
    All,
    /// These.
    Only(Vec<T>),
}

// === impl Required ===

impl<T: PartialEq> Required<T> {
    /// Whether it has to be signed.
    pub fn has(&self, value: &T) -> bool {
        match self {
            Self::All => true,
            Self::Only(some) => some.contains(value),
        }
    }
}

/// What it does for queries.
pub(crate) fn note(tsig: &Tsig) -> String {
    let what = match (&tsig.require, &tsig.require_opcode) {
        (Required::Only(types), Required::Only(opcodes))
            if types.is_empty() && opcodes.is_empty() =>
        {
            "verifies TSIG-signed messages"
        }
        (Required::All, _) => "refuses messages without a TSIG signature",
        _ => "requires a TSIG signature for some query types or opcodes",
    };
    format!("{what}, within {}", list(&tsig.zones))
}

/// Reads the occurrences of `tsig`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<Tsig>> {
    let directive = scope.once(written)?;
    let words = &mut Words::arguments(scope.plugin, directive);
    let tokens = words.rest();
    let zones = scope.zones_or_own(words, tokens);
    let mut tsig = Tsig {
        zones: scope.sink.keep(zones).unwrap_or_default(),
        keys: Vec::new(),
        require: Required::Only(Vec::new()),
        require_opcode: Required::Only(Vec::new()),
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "secret" => tsig.keys.push(read_secret(words)?),
            "secrets" => {
                let file = words.expect()?;
                words.end()?;
                let keys = key_file::read(&scope.path(&file.text));
                let keys = keys.map_err(|error| words.error_at(file, error))?;
                let keys = keys.into_iter();
                let keys = keys.map(|key| Located::new(key, &file.position));
                tsig.keys.extend(keys);
            }
            "require" => {
                tsig.require = read_required(words, |text| {
                    mnemonic::record_type(text).ok_or_else(|| format!("invalid RR type {text}"))
                })?;
            }
            "require_opcode" => {
                tsig.require_opcode = read_required(words, |text| {
                    text.parse().map_err(|_| {
                        format!(
                            "invalid opcode {text} (valid: QUERY, IQUERY, STATUS, NOTIFY, UPDATE)"
                        )
                    })
                })?;
            }
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    });
    Some(Located::new(tsig, &directive.name.position))
}

/// Reads `NAME SECRET [ALGORITHM]`. No message repeats a word that may be the secret.
fn read_secret(words: &mut Words<'_>) -> Result<Located<Key>, ConfigError> {
    let property = words.current();
    let (name, secret, algorithm) = match words.rest() {
        [name, secret] => (name, secret, None),
        [name, secret, algorithm] => (name, secret, Some(algorithm)),
        _ => {
            let message = "write 'secret NAME SECRET [ALGORITHM]'";
            return Err(words.error_at(property, message));
        }
    };
    let algorithm = algorithm.map(|token| {
        let parsed = token.text.parse::<Algorithm>();
        parsed.map_err(|error| words.error_at(token, format!("the algorithm is {error}")))
    });
    let algorithm = algorithm.transpose()?.unwrap_or_default();
    let key = name_of(&name.text).zip(decode(&secret.text));
    let Some((name, octets)) = key else {
        let message = "the key name is not a valid domain name, or its secret is not valid \
                       base64: write 'secret NAME SECRET' as tsig-keygen prints them";
        return Err(words.error_at(name, message));
    };
    Ok(Located::new(
        Key::new(name, algorithm, &octets),
        &property.position,
    ))
}

/// The name of a key.
pub(crate) fn name_of(text: &str) -> Option<Name> {
    Name::from_ascii_or_idn(text).ok()
}

/// A secret in base 64; an empty one is none.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    portolan_text::base64(text).filter(|octets| !octets.is_empty())
}

/// Reads words that each name something, or `all`, or `none`.
fn read_required<T>(
    words: &mut Words<'_>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Required<T>, ConfigError> {
    let tokens = words.some()?;
    match tokens {
        [first, ..] if first.text == "all" => return Ok(Required::All),
        [only] if only.text == "none" => return Ok(Required::Only(Vec::new())),
        _ => {}
    }
    let parsed = tokens
        .iter()
        .map(|token| parse(&token.text).map_err(|message| words.error_at(token, message)));
    Ok(Required::Only(parsed.collect::<Result<_, _>>()?))
}
