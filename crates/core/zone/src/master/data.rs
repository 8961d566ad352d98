//! Converts RDATA from presentation format to wire format.

use std::net::{Ipv4Addr, Ipv6Addr};

use data_encoding::BASE32HEX_NOPAD;
use portolan_proto::Rtype;
use portolan_text::base64;

use super::cursor::{RdataParser, hex};
use super::entry::{MasterFileToken, excerpt};
use super::mnemonic::{algorithm, certificate, rtype_of, scheme};
use super::name::unescape;
use super::{ParseErrorKind, TextPosition, service, special, time};
use crate::fields;
use crate::fields::RdataFieldKind;

/// The size of a buffer that most RDATA fits into.
const USUAL_RDATA_BYTES: usize = 32;

impl<'e, 't> RdataParser<'e, 't> {
    /// Parses the RDATA of a record of type `rtype`. `position` is that of the type token, for
    /// errors about missing data.
    pub(crate) fn read(
        rtype: Rtype,
        tokens: &'e [MasterFileToken<'t>],
        origin: &'e [u8],
        position: TextPosition,
    ) -> Result<Vec<u8>, (TextPosition, ParseErrorKind)> {
        let mut data = Self {
            tokens,
            origin,
            position,
            out: Vec::with_capacity(USUAL_RDATA_BYTES),
        };
        let error = match data.record(rtype) {
            Ok(()) if data.out.len() > usize::from(u16::MAX) => ParseErrorKind::TooMuchData,
            Ok(()) => match data.tokens.first() {
                None => return Ok(data.out),
                Some(token) => {
                    data.position = token.position;
                    ParseErrorKind::TrailingToken(token.excerpt())
                }
            },
            Err(error) => error,
        };
        Err((data.position, error))
    }

    /// Parses all fields of `rtype`, or the generic `\#` form.
    fn record(&mut self, rtype: Rtype) -> Result<(), ParseErrorKind> {
        if self.tokens.first().is_some_and(|token| token.is(r"\#")) {
            return self.generic(rtype);
        }
        let Some(fields) = fields::fields(rtype) else {
            return Err(ParseErrorKind::UnknownForm(rtype));
        };
        for field in fields {
            self.field(*field, rtype)?;
        }
        Ok(())
    }

    /// Parses RDATA in the generic `\#` form (RFC 3597 §5).
    fn generic(&mut self, rtype: Rtype) -> Result<(), ParseErrorKind> {
        self.next("")?;
        let length: usize = self.number("the length in bytes")?;
        self.hex("")?;
        if self.out.len() != length {
            return Err(ParseErrorKind::LengthMismatch(length, self.out.len()));
        }
        if fields::matches_layout(rtype, &self.out) {
            Ok(())
        } else {
            Err(ParseErrorKind::InvalidRdata(rtype))
        }
    }

    fn field(&mut self, field: RdataFieldKind, rtype: Rtype) -> Result<(), ParseErrorKind> {
        match field {
            RdataFieldKind::Byte => {
                let number: u8 = self.number("a number up to 255")?;
                self.out.push(number);
            }
            RdataFieldKind::Short => self.short()?,
            RdataFieldKind::Long => self.long("a number", time::number)?,
            RdataFieldKind::Time => self.long("a time such as 3600 or 1h", time::seconds)?,
            RdataFieldKind::Date => self.long("a date such as 20300131000000", time::date)?,
            RdataFieldKind::Rtype => {
                let rtype = self.word("a record type", rtype_of)?;
                self.out.extend_from_slice(&rtype.0.to_be_bytes());
            }
            RdataFieldKind::Algorithm => {
                let algorithm = self.word("the number of an algorithm", algorithm)?;
                self.out.push(algorithm);
            }
            RdataFieldKind::Certificate => {
                let kind = self.word("the type of a certificate", certificate)?;
                self.out.extend_from_slice(&kind.to_be_bytes());
            }
            RdataFieldKind::Scheme => {
                let scheme = self.word("NOTIFY or the number of a scheme", scheme)?;
                self.out.push(scheme);
            }
            RdataFieldKind::Name => self.name()?,
            RdataFieldKind::V4 => {
                let address: Ipv4Addr = self.word("an IPv4 address", |text| text.parse().ok())?;
                self.out.extend_from_slice(&address.octets());
            }
            RdataFieldKind::V6 => {
                let address: Ipv6Addr = self.word("an IPv6 address", |text| text.parse().ok())?;
                self.out.extend_from_slice(&address.octets());
            }
            RdataFieldKind::Text => self.text(false)?,
            RdataFieldKind::OptionalText if self.tokens.is_empty() => {}
            RdataFieldKind::OptionalText => self.text(false)?,
            RdataFieldKind::Texts => {
                self.text(true)?;
                while !self.tokens.is_empty() {
                    self.text(true)?;
                }
            }
            RdataFieldKind::LongText => {
                let token = self.next("a text in quotes")?;
                for octet in unescape(token.text) {
                    self.out.push(octet?.value());
                }
            }
            RdataFieldKind::Hex => self.hex("hexadecimal digits")?,
            RdataFieldKind::Base64 => {
                let text = self.join_remaining("base 64")?;
                let octets = base64(&text)
                    .ok_or_else(|| ParseErrorKind::Expected("base 64", excerpt(text.as_bytes())))?;
                self.out.extend_from_slice(&octets);
            }
            RdataFieldKind::Salt => {
                let salt = self.word("hexadecimal digits or -", |text| match text {
                    "-" => Some(Vec::new()),
                    text => hex(text),
                })?;
                self.push_with_length(&salt)?;
            }
            RdataFieldKind::Hash => {
                let hash = self.word("a hash in base 32", |text| {
                    BASE32HEX_NOPAD
                        .decode(&text.as_bytes().to_ascii_uppercase())
                        .ok()
                })?;
                self.push_with_length(&hash)?;
            }
            RdataFieldKind::Types => self.types()?,
            RdataFieldKind::Digits(length) => {
                let octets = self.word("hexadecimal digits in groups", |text| {
                    digits(text, length).filter(|octets| octets.len() == length)
                })?;
                self.out.extend_from_slice(&octets);
            }
            RdataFieldKind::Parameters => service::parameters(self)?,
            RdataFieldKind::Special => special::read(rtype, self)?,
        }
        Ok(())
    }

    fn short(&mut self) -> Result<(), ParseErrorKind> {
        let number: u16 = self.number("a number up to 65535")?;
        self.out.extend_from_slice(&number.to_be_bytes());
        Ok(())
    }

    fn long(
        &mut self,
        expected: &'static str,
        read: impl Fn(&str) -> Option<u32>,
    ) -> Result<(), ParseErrorKind> {
        let number = self.word(expected, read)?;
        self.out.extend_from_slice(&number.to_be_bytes());
        Ok(())
    }

    /// Parses a character string. If `may_be_several` is set, an overlong string is split into
    /// several: DKIM keys are published that way and concatenated by their readers (RFC 6376
    /// §3.6.2.2).
    fn text(&mut self, may_be_several: bool) -> Result<(), ParseErrorKind> {
        let token = self.next("a text in quotes")?;
        let octets: Vec<u8> = unescape(token.text)
            .map(|octet| octet.map(super::name::DecodedOctet::value))
            .collect::<Result<_, _>>()?;
        if octets.is_empty() || !may_be_several {
            return self.push_with_length(&octets);
        }
        octets
            .chunks(255)
            .try_for_each(|part| self.push_with_length(part))
    }

    /// Decodes the remaining tokens as hexadecimal digits. Having none is an error unless
    /// `expected` is empty.
    fn hex(&mut self, expected: &'static str) -> Result<(), ParseErrorKind> {
        let text = self.join_remaining(expected)?;
        let octets = hex(&text).ok_or_else(|| {
            ParseErrorKind::Expected("hexadecimal digits", excerpt(text.as_bytes()))
        })?;
        self.out.extend_from_slice(&octets);
        Ok(())
    }

    /// Parses the remaining tokens as record types and appends their bitmap.
    fn types(&mut self) -> Result<(), ParseErrorKind> {
        let mut types = Vec::new();
        while !self.tokens.is_empty() {
            types.push(self.word("a record type", rtype_of)?);
        }
        write_types(types, &mut self.out);
        Ok(())
    }
}

/// Appends types as a bitmap (RFC 4034 §4.1.2).
fn write_types(mut types: Vec<Rtype>, out: &mut Vec<u8>) {
    types.sort_unstable();
    types.dedup();
    for window in types.chunk_by(|a, b| a.0 >> 8 == b.0 >> 8) {
        let mut bits = [0_u8; 32];
        let mut length = 0;
        for rtype in window {
            let [number, low] = rtype.0.to_be_bytes();
            let at = usize::from(low / 8);
            if let Some(octet) = bits.get_mut(at) {
                *octet |= 0x80 >> (low % 8);
            }
            if length == 0 {
                out.extend_from_slice(&[number, 0]);
            }
            length = at + 1;
        }
        let start = out.len() - 1;
        if let (Some(octet), Ok(count)) = (out.get_mut(start), u8::try_from(length)) {
            *octet = count;
        }
        out.extend_from_slice(bits.get(..length).unwrap_or_default());
    }
}

/// Decodes equally long groups of hexadecimal digits into exactly `length` octets:
/// `00-00-5e-00-53-2a`, `0014:4fff:ff20:ee64`.
fn digits(text: &str, length: usize) -> Option<Vec<u8>> {
    let size = if text.contains('-') { 2 } else { 4 };
    let groups: String = text
        .split(['-', ':'])
        .map(|group| {
            // The groups of a locator may omit leading zeros, like those of an IPv6 address.
            let is_shortened = size == 4 && (1..4).contains(&group.len());
            let is_whole = group.len() == size || is_shortened;
            is_whole.then(|| format!("{group:0>size$}"))
        })
        .collect::<Option<_>>()?;
    hex(&groups).filter(|octets| octets.len() == length)
}
