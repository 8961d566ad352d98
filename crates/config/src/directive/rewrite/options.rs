//! `rewrite edns0`: options of the queries to upstreams.

use portolan_proto::OPTION_NSID;
use portolan_proto::OPTION_SUBNET;

use crate::diagnostic::ConfigError;
use crate::token::Token;
use crate::words::ArgumentCursor;

/// Puts an EDNS option into the query, or takes it out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdnsOptionRule {
    /// Code of the option.
    pub code: u16,
    /// What is done.
    pub action: OptionAction,
    /// What it says; nothing where it is taken out.
    pub data: OptionData,
}

/// What is done with an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionAction {
    /// It takes the place of one that is there, or is added.
    Set,
    /// It is added where none is there.
    Append,
    /// It takes the place of one that is there.
    Replace,
    /// One that is there is taken out.
    Unset,
}

/// What an option says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionData {
    /// These octets.
    Octets(Vec<u8>),
    /// What is known of the query.
    Variable(OptionVariable),
    /// The subnet of the client: so many bits of an IPv4 address, and of an IPv6 one.
    Subnet(u8, u8),
}

/// What an option may say about a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionVariable {
    /// The name asked for.
    Qname,
    /// The type asked for.
    Qtype,
    /// The address of the client.
    ClientIp,
    /// Its port.
    ClientPort,
    /// How the query came.
    Protocol,
    /// The address that it was sent to.
    ServerIp,
    /// Its port.
    ServerPort,
}

/// Reads `local ACTION CODE [DATA]`, `nsid ACTION` or `subnet ACTION [BITS BITS]`.
pub(super) fn read(words: &mut ArgumentCursor<'_>) -> Result<EdnsOptionRule, ConfigError> {
    let kind = words.expect()?.text.to_lowercase();
    let action = words.expect()?.text.to_lowercase();
    let action = match action.as_str() {
        "set" => OptionAction::Set,
        "append" => OptionAction::Append,
        "replace" => OptionAction::Replace,
        "unset" => OptionAction::Unset,
        _ => {
            let message =
                format!("invalid action: {action:?} (valid: set, append, replace, unset)");
            return Err(words.error(message));
        }
    };
    let is_unset = action == OptionAction::Unset;
    let nothing = || OptionData::Octets(Vec::new());
    let (code, data) = match kind.as_str() {
        "local" => {
            let code = read_code(words)?;
            let data = if is_unset {
                nothing()
            } else {
                read_data(words)?
            };
            (code, data)
        }
        "nsid" => (OPTION_NSID, nothing()),
        "subnet" if is_unset => (OPTION_SUBNET, nothing()),
        "subnet" => {
            let (v4, v6) = (read_bits(words, 32)?, read_bits(words, 128)?);
            (OPTION_SUBNET, OptionData::Subnet(v4, v6))
        }
        _ => {
            let message = format!("invalid rule type {kind:?} (valid: local, nsid, subnet)");
            return Err(words.error(message));
        }
    };
    // CoreDNS passes the options of responses on, unless it is told to put them back.
    // Here they end anyway.
    if words.peek().is_some_and(|word| word.text == "revert") {
        words.take();
    }
    Ok(EdnsOptionRule { code, action, data })
}

/// Reads the code of an option, in any of Go's notations.
fn read_code(words: &mut ArgumentCursor<'_>) -> Result<u16, ConfigError> {
    let token = words.expect()?;
    let code = portolan_gotemplate::parse_integer(&token.text);
    code.and_then(|code| code.try_into().ok()).ok_or_else(|| {
        let message = format!(
            "invalid option code {:?}: write a number up to 65535 or 0xffff",
            token.text
        );
        words.error(message)
    })
}

/// Reads what an option says: octets behind `0x`, a variable in braces, or text.
fn read_data(words: &mut ArgumentCursor<'_>) -> Result<OptionData, ConfigError> {
    let token = words.expect()?;
    let text = token.text.as_str();
    if let Some(digits) = text.strip_prefix("0x") {
        let octets = decode_hex(digits).ok_or_else(|| {
            words.error(format!(
                "invalid data {text:?}: 0x must be followed by two hexadecimal digits for each \
                 byte"
            ))
        })?;
        return Ok(OptionData::Octets(octets));
    }
    match text.strip_prefix('{').and_then(|it| it.strip_suffix('}')) {
        Some(name) => Ok(OptionData::Variable(parse_variable(words, token, name)?)),
        None => Ok(OptionData::Octets(text.as_bytes().to_vec())),
    }
}

/// The variable with a name.
fn parse_variable(
    words: &ArgumentCursor<'_>,
    token: &Token,
    name: &str,
) -> Result<OptionVariable, ConfigError> {
    Ok(match name {
        "qname" => OptionVariable::Qname,
        "qtype" => OptionVariable::Qtype,
        "client_ip" => OptionVariable::ClientIp,
        "client_port" => OptionVariable::ClientPort,
        "protocol" => OptionVariable::Protocol,
        "server_ip" => OptionVariable::ServerIp,
        "server_port" => OptionVariable::ServerPort,
        _ => {
            let message = format!(
                "unsupported variable name \"{{{name}}}\" (valid: {{qname}}, {{qtype}}, {{client_ip}}, \
                {{client_port}}, {{protocol}}, {{server_ip}}, {{server_port}})"
            );
            return Err(words.error_at(token, message));
        }
    })
}

/// The octets that hexadecimal digits stand for.
fn decode_hex(digits: &str) -> Option<Vec<u8>> {
    if !digits.len().is_multiple_of(2) {
        return None;
    }
    let digits = digits.chars().map(|digit| digit.to_digit(16));
    let digits: Vec<u32> = digits.collect::<Option<_>>()?;
    let octets = digits.chunks(2);
    let octets = octets.map(|pair| pair.iter().fold(0, |octet, digit| octet << 4 | digit));
    octets.map(|octet| u8::try_from(octet).ok()).collect()
}

/// Reads how many bits of an address are told.
fn read_bits(words: &mut ArgumentCursor<'_>, max: u8) -> Result<u8, ConfigError> {
    let token = words.expect()?;
    let bits = portolan_gotemplate::parse_integer(&token.text);
    let bits = bits.and_then(|bits| u8::try_from(bits).ok().filter(|bits| *bits <= max));
    bits.ok_or_else(|| {
        let message = format!("invalid length {:?}: write 0 to {max}", token.text);
        words.error(message)
    })
}
