//! Parses the JSON values of SkyDNS keys.

use std::net::IpAddr;

use portolan_proto::{Name, Rtype};
use serde_json::Value;

/// The maximum size of a value, in bytes.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// The maximum length of `text` in bytes, which leaves room for the rest of a DNS message.
const MAX_TEXT_BYTES: usize = 48_000;

/// The maximum TTL (RFC 2181 §8).
pub(crate) const MAX_TTL: u32 = 0x7fff_ffff;

const DEFAULT_PRIORITY: u16 = 10;
const DEFAULT_WEIGHT: u32 = 100;

/// The value of a key, which SkyDNS calls a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Service {
    pub(crate) host: Option<Host>,
    pub(crate) port: u16,
    pub(crate) priority: u16,
    pub(crate) weight: u32,
    /// The RDATA of the TXT record.
    pub(crate) text: Option<Box<[u8]>>,
    pub(crate) is_mail: bool,
    pub(crate) ttl: Option<u32>,
    /// The number of leading labels to remove from the target of a record.
    pub(crate) target_strip: u8,
    pub(crate) group: Option<Box<str>>,
}

/// The `host` field of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    V4([u8; 4]),
    V6([u8; 16]),
    /// A name, which is boxed because most keys have an address.
    Name(Box<Name>),
}

/// The reason why a value cannot be used. The messages never quote the value, which may be
/// another program's secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("the value is larger than 64 KiB")]
    TooLarge,
    #[error("the value is not valid JSON (line {line}, column {column})")]
    InvalidJson { line: usize, column: usize },
    #[error("the value is not a JSON object")]
    NotAnObject,
    #[error("{field} must be {expected}")]
    WrongType {
        field: &'static str,
        expected: &'static str,
    },
    #[error("{field} must be a whole number from 0 to {max}")]
    OutOfRange { field: &'static str, max: u32 },
    #[error("host must be an IP address or a domain name, without a port")]
    InvalidHost,
    #[error("text is longer than {MAX_TEXT_BYTES} bytes")]
    LongText,
}

impl Service {
    /// Parses a value. Unknown fields and the case of field names are ignored.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ValueError> {
        if bytes.len() > MAX_VALUE_BYTES {
            return Err(ValueError::TooLarge);
        }
        let value = serde_json::from_slice(bytes).map_err(|error| ValueError::InvalidJson {
            line: error.line(),
            column: error.column(),
        })?;
        let Value::Object(fields) = value else {
            return Err(ValueError::NotAnObject);
        };
        let field = |name: &'static str| {
            let value = fields
                .iter()
                .find(|(key, value)| key.eq_ignore_ascii_case(name) && !value.is_null())
                .map(|(_, value)| value);
            Field { name, value }
        };
        let priority = field("priority").number(u16::MAX)?;
        Ok(Self {
            host: field("host").text()?.map(Host::parse).transpose()?,
            port: field("port").number(u16::MAX)?.unwrap_or(0),
            priority: priority.unwrap_or(DEFAULT_PRIORITY),
            weight: field("weight").number(u32::MAX)?.unwrap_or(DEFAULT_WEIGHT),
            text: field("text").text()?.map(txt_rdata).transpose()?,
            is_mail: field("mail").flag()?,
            ttl: field("ttl").number(MAX_TTL)?,
            target_strip: field("targetstrip").number(u8::MAX)?.unwrap_or(0),
            group: field("group").text()?.map(Box::from),
        })
    }

    /// Returns `host` if it is a name.
    pub(crate) fn host_name(&self) -> Option<&Name> {
        match &self.host {
            Some(Host::Name(name)) => Some(name),
            _ => None,
        }
    }

    /// Returns the RDATA of the A or AAAA record, if `host` is an address of that type.
    pub(crate) fn address(&self, rtype: Rtype) -> Option<&[u8]> {
        match (rtype, &self.host) {
            (Rtype::A, Some(Host::V4(address))) => Some(address),
            (Rtype::AAAA, Some(Host::V6(address))) => Some(address),
            _ => None,
        }
    }

    /// Returns whether `host` is an address.
    pub(crate) fn has_address(&self) -> bool {
        matches!(self.host, Some(Host::V4(_) | Host::V6(_)))
    }

    /// Returns the target if the service can be an alias: it has a name, but no `port` or `mail`.
    pub(crate) fn alias_target(&self) -> Option<&Name> {
        if self.port != 0 || self.is_mail {
            return None;
        }
        self.host_name()
    }
}

impl Host {
    fn parse(text: &str) -> Result<Self, ValueError> {
        match text.parse().map(|address: IpAddr| address.to_canonical()) {
            Ok(IpAddr::V4(address)) => return Ok(Self::V4(address.octets())),
            Ok(IpAddr::V6(address)) => return Ok(Self::V6(address.octets())),
            Err(_) => {}
        }
        let name = Name::from_ascii_or_idn(text).map_err(|_| ValueError::InvalidHost)?;
        // RFC 1123 §2.1: the last label of a host name is never numeric, so this is a bad address.
        let last = name.labels().last();
        if text.contains([':', '/']) || last.is_some_and(|it| it.iter().all(u8::is_ascii_digit)) {
            return Err(ValueError::InvalidHost);
        }
        Ok(Self::Name(Box::new(name)))
    }
}

/// A field of a JSON object. As in Go, zero and the empty string mean the same as no field.
struct Field<'v> {
    name: &'static str,
    value: Option<&'v Value>,
}

impl<'v> Field<'v> {
    fn text(&self) -> Result<Option<&'v str>, ValueError> {
        match self.value {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.as_str()).filter(|it| !it.is_empty())),
            Some(_) => Err(self.wrong_type("a string")),
        }
    }

    fn flag(&self) -> Result<bool, ValueError> {
        self.value
            .map_or(Some(false), Value::as_bool)
            .ok_or_else(|| self.wrong_type("true or false"))
    }

    fn number<N: Into<u32> + TryFrom<u64>>(&self, max: N) -> Result<Option<N>, ValueError> {
        let max = max.into();
        let number = match self.value {
            None => return Ok(None),
            Some(Value::Number(number)) => number.as_u64(),
            Some(_) => return Err(self.wrong_type("a number")),
        };
        if number == Some(0) {
            return Ok(None);
        }
        number
            .filter(|it| *it <= u64::from(max))
            .and_then(|it| N::try_from(it).ok())
            .map(Some)
            .ok_or(ValueError::OutOfRange {
                field: self.name,
                max,
            })
    }

    fn wrong_type(&self, expected: &'static str) -> ValueError {
        let field = self.name;
        ValueError::WrongType { field, expected }
    }
}

/// Splits a text into character strings of at most 255 bytes (RFC 1035 §3.3.14).
fn txt_rdata(text: &str) -> Result<Box<[u8]>, ValueError> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(ValueError::LongText);
    }
    let mut rdata = Vec::with_capacity(text.len() + 1);
    for part in text.as_bytes().chunks(u8::MAX.into()) {
        rdata.push(u8::try_from(part.len()).unwrap_or(u8::MAX));
        rdata.extend_from_slice(part);
    }
    Ok(rdata.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_fields_and_the_case_of_field_names_are_ignored() {
        let value = br#"{"Host":"::ffff:192.0.2.1","TTL":60,"priority":0,"text":null,"x":[]}"#;
        let expected = Service {
            host: Some(Host::V4([192, 0, 2, 1])),
            ttl: Some(60),
            priority: 10,
            weight: 100,
            ..Service::default()
        };
        assert_eq!(Service::parse(value), Ok(expected));
    }

    #[test]
    fn a_bad_value_is_rejected_with_its_reason() {
        let text = |length| format!(r#"{{"text":"{}"}}"#, "x".repeat(length));
        for (value, reason) in [
            ("", "not valid JSON"),
            (&"[".repeat(10_000), "not valid JSON"),
            ("[]", "not a JSON object"),
            (r#"{"port":"80"}"#, "port must be a number"),
            (r#"{"port":70000}"#, "from 0 to 65535"),
            (r#"{"ttl":-1}"#, "ttl must be a whole number"),
            (r#"{"ttl":2147483648}"#, "from 0 to 2147483647"),
            (r#"{"mail":1}"#, "mail must be true or false"),
            (r#"{"host":1}"#, "host must be a string"),
            (r#"{"host":"192.0.2.1:80"}"#, "without a port"),
            (r#"{"host":"192.0.2.256"}"#, "an IP address or a domain"),
            (&text(MAX_TEXT_BYTES + 1), "longer than 48000 bytes"),
            (&text(MAX_VALUE_BYTES), "larger than 64 KiB"),
        ] {
            let error = Service::parse(value.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
