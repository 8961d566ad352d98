//! `rewrite edns0`: modifies the EDNS options of queries sent to upstreams.

use portolan_proto::OPTION_NSID;
use portolan_proto::OPTION_SUBNET;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;

/// A rule that adds an EDNS option to a query, replaces it or removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdnsOptionRule {
    /// The EDNS option code.
    pub code: u16,
    /// The operation to perform on the option.
    pub action: OptionAction,
    /// The option's payload. Empty for `unset`.
    pub data: OptionData,
}

/// The operation that a `rewrite edns0` rule performs on an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionAction {
    /// Replaces the option if present, and adds it otherwise.
    Set,
    /// Adds the option if it is not present.
    Append,
    /// Replaces the option only if it is present.
    Replace,
    /// Removes the option.
    Unset,
}

/// The payload of an EDNS option set by `rewrite edns0`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionData {
    /// Fixed bytes.
    Octets(Vec<u8>),
    /// A value taken from the query.
    Variable(OptionVariable),
    /// The client subnet, with the prefix lengths for IPv4 and IPv6.
    Subnet(u8, u8),
}

/// A property of the query that can be sent as the payload of an EDNS option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionVariable {
    /// The query name.
    Qname,
    /// The query type.
    Qtype,
    /// The address of the client.
    ClientIp,
    /// The client's port.
    ClientPort,
    /// The transport protocol of the query.
    Protocol,
    /// The local address that received the query.
    ServerIp,
    /// The local port that received the query.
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
    // CoreDNS forwards the options of a response unless `revert` is given. We never forward them,
    // so the keyword has no effect.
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

/// Parses an option payload: hex bytes after `0x`, a variable in braces, or literal text.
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

/// Parses a subnet prefix length from 0 to `max`.
fn read_bits(words: &mut ArgumentCursor<'_>, max: u8) -> Result<u8, ConfigError> {
    let token = words.expect()?;
    let bits = portolan_gotemplate::parse_integer(&token.text);
    let bits = bits.and_then(|bits| u8::try_from(bits).ok().filter(|bits| *bits <= max));
    bits.ok_or_else(|| {
        let message = format!("invalid length {:?}: write 0 to {max}", token.text);
        words.error(message)
    })
}
