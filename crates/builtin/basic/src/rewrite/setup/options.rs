//! Parsing of `rewrite edns0` rules.

use data_encoding::HEXLOWER_PERMISSIVE;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::{OPTION_NSID, OPTION_SUBNET};

use crate::rewrite::{EdnsOptionAction, EdnsOptionRewrite, EdnsOptionValue};

/// Reads `local ACTION CODE [DATA]`, `nsid ACTION` or `subnet ACTION [BITS BITS]`.
pub(super) fn read(words: &mut ArgumentCursor<'_>) -> Result<EdnsOptionRewrite, ConfigError> {
    let kind = words.expect()?.text.to_lowercase();
    let action = words.expect()?.text.to_lowercase();
    let action = match action.as_str() {
        "set" => EdnsOptionAction::Set,
        "append" => EdnsOptionAction::Append,
        "replace" => EdnsOptionAction::Replace,
        "unset" => EdnsOptionAction::Unset,
        _ => {
            let message =
                format!("invalid action: {action:?} (valid: set, append, replace, unset)");
            return Err(words.error(message));
        }
    };
    let is_unset = action == EdnsOptionAction::Unset;
    let nothing = || EdnsOptionValue::Octets(Vec::new());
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
            let v4 = read_bits(words, 32)?;
            let v6 = read_bits(words, 128)?;
            (OPTION_SUBNET, EdnsOptionValue::Subnet(v4, v6))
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
    Ok(EdnsOptionRewrite { code, action, data })
}

/// Parses an EDNS option code, written in any of Go's integer notations, such as decimal or `0x`
/// hex.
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
fn read_data(words: &mut ArgumentCursor<'_>) -> Result<EdnsOptionValue, ConfigError> {
    let token = words.expect()?;
    let text = token.text.as_str();
    if let Some(digits) = text.strip_prefix("0x") {
        let octets = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).map_err(|_| {
            words.error(format!(
                "invalid data {text:?}: 0x must be followed by two hexadecimal digits for each \
                 byte"
            ))
        })?;
        return Ok(EdnsOptionValue::Octets(octets));
    }
    match text.strip_circumfix('{', '}') {
        Some(name) => parse_variable(words, token, name),
        None => Ok(EdnsOptionValue::Octets(text.as_bytes().to_vec())),
    }
}

fn parse_variable(
    words: &ArgumentCursor<'_>,
    token: &Token,
    name: &str,
) -> Result<EdnsOptionValue, ConfigError> {
    Ok(match name {
        "qname" => EdnsOptionValue::Qname,
        "qtype" => EdnsOptionValue::Qtype,
        "client_ip" => EdnsOptionValue::ClientIp,
        "client_port" => EdnsOptionValue::ClientPort,
        "protocol" => EdnsOptionValue::Protocol,
        "server_ip" => EdnsOptionValue::ServerIp,
        "server_port" => EdnsOptionValue::ServerPort,
        _ => {
            let message = format!(
                "unsupported variable name \"{{{name}}}\" (valid: {{qname}}, {{qtype}}, {{client_ip}}, \
                {{client_port}}, {{protocol}}, {{server_ip}}, {{server_port}})"
            );
            return Err(words.error_at(token, message));
        }
    })
}

/// Parses a subnet prefix length from 0 to `max`.
fn read_bits(words: &mut ArgumentCursor<'_>, max: u8) -> Result<u8, ConfigError> {
    let token = words.expect()?;
    portolan_gotemplate::parse_integer(&token.text)
        .and_then(|bits| u8::try_from(bits).ok())
        .filter(|bits| *bits <= max)
        .ok_or_else(|| {
            let message = format!("invalid length {:?}: write 0 to {max}", token.text);
            words.error(message)
        })
}
