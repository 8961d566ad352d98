//! The data of a record, from text to wire form.

use std::net::Ipv4Addr;
use std::net::Ipv6Addr;

use data_encoding::BASE32HEX_NOPAD;
use portolan_proto::Rtype;
use portolan_text::base64;

use super::Fault;
use super::Place;
use super::cursor::Data;
use super::cursor::hex;
use super::entry::Token;
use super::entry::shown;
use super::mnemonic::algorithm;
use super::mnemonic::certificate;
use super::mnemonic::rtype_of;
use super::mnemonic::scheme;
use super::name::unescape;
use super::service;
use super::special;
use super::time;
use crate::fields;
use crate::fields::Field;

// === impl Data ===

impl<'e, 't> Data<'e, 't> {
    /// Reads the data of a record of a type, which begins behind `place`.
    pub(crate) fn read(
        rtype: Rtype,
        tokens: &'e [Token<'t>],
        origin: &'e [u8],
        place: Place,
    ) -> Result<Vec<u8>, (Place, Fault)> {
        let mut data = Self {
            tokens,
            origin,
            place,
            out: Vec::new(),
        };
        let fault = match data.record(rtype) {
            Ok(()) if data.out.len() > usize::from(u16::MAX) => Fault::TooMuchData,
            Ok(()) => match data.tokens.first() {
                None => return Ok(data.out),
                Some(token) => {
                    data.place = token.place;
                    Fault::TooManyWords(token.shown())
                }
            },
            Err(fault) => fault,
        };
        Err((data.place, fault))
    }

    /// Reads all words.
    fn record(&mut self, rtype: Rtype) -> Result<(), Fault> {
        if self.tokens.first().is_some_and(|token| token.is(r"\#")) {
            return self.unknown(rtype);
        }
        let Some(fields) = fields::fields(rtype) else {
            return Err(Fault::UnknownForm(rtype));
        };
        for field in fields {
            self.field(*field, rtype)?;
        }
        Ok(())
    }

    /// Reads data of any type, in octets (RFC 3597 §5).
    fn unknown(&mut self, rtype: Rtype) -> Result<(), Fault> {
        self.next("")?;
        let length: usize = self.number("the length in bytes")?;
        self.hex("")?;
        if self.out.len() != length {
            return Err(Fault::OtherLength(length, self.out.len()));
        }
        match fields::is_sound(rtype, &self.out) {
            true => Ok(()),
            false => Err(Fault::Unsound(rtype)),
        }
    }

    /// Reads one part.
    fn field(&mut self, field: Field, rtype: Rtype) -> Result<(), Fault> {
        match field {
            Field::Byte => {
                let number: u8 = self.number("a number up to 255")?;
                self.out.push(number);
            }
            Field::Short => self.short()?,
            Field::Long => self.long("a number", time::number)?,
            Field::Time => self.long("a time such as 3600 or 1h", time::seconds)?,
            Field::Date => self.long("a date such as 20300131000000", time::date)?,
            Field::Rtype => {
                let rtype = self.word("a record type", rtype_of)?;
                self.out.extend_from_slice(&rtype.0.to_be_bytes());
            }
            Field::Algorithm => {
                let algorithm = self.word("the number of an algorithm", algorithm)?;
                self.out.push(algorithm);
            }
            Field::Certificate => {
                let kind = self.word("the type of a certificate", certificate)?;
                self.out.extend_from_slice(&kind.to_be_bytes());
            }
            Field::Scheme => {
                let scheme = self.word("NOTIFY or the number of a scheme", scheme)?;
                self.out.push(scheme);
            }
            Field::Name => self.name()?,
            Field::V4 => {
                let address: Ipv4Addr = self.word("an IPv4 address", |text| text.parse().ok())?;
                self.out.extend_from_slice(&address.octets());
            }
            Field::V6 => {
                let address: Ipv6Addr = self.word("an IPv6 address", |text| text.parse().ok())?;
                self.out.extend_from_slice(&address.octets());
            }
            Field::Text => self.text(false)?,
            Field::OptionalText if self.tokens.is_empty() => {}
            Field::OptionalText => self.text(false)?,
            Field::Texts => {
                self.text(true)?;
                while !self.tokens.is_empty() {
                    self.text(true)?;
                }
            }
            Field::LongText => {
                let token = self.next("a text in quotes")?;
                for octet in unescape(token.text) {
                    self.out.push(octet?.value());
                }
            }
            Field::Hex => self.hex("hexadecimal digits")?,
            Field::Base64 => {
                let text = self.joined("base 64")?;
                let octets = base64(&text)
                    .ok_or_else(|| Fault::Expected("base 64", shown(text.as_bytes())))?;
                self.out.extend_from_slice(&octets);
            }
            Field::Salt => {
                let salt = self.word("hexadecimal digits or -", |text| match text {
                    "-" => Some(Vec::new()),
                    text => hex(text),
                })?;
                self.with_length(&salt)?;
            }
            Field::Hash => {
                let hash = self.word("a hash in base 32", |text| {
                    BASE32HEX_NOPAD
                        .decode(&text.as_bytes().to_ascii_uppercase())
                        .ok()
                })?;
                self.with_length(&hash)?;
            }
            Field::Types => self.types()?,
            Field::Digits(length) => {
                let octets = self.word("hexadecimal digits in groups", |text| {
                    digits(text, length).filter(|octets| octets.len() == length)
                })?;
                self.out.extend_from_slice(&octets);
            }
            Field::Parameters => service::parameters(self)?,
            Field::Special => special::read(rtype, self)?,
        }
        Ok(())
    }

    /// Reads a number of two octets.
    fn short(&mut self) -> Result<(), Fault> {
        let number: u16 = self.number("a number up to 65535")?;
        self.out.extend_from_slice(&number.to_be_bytes());
        Ok(())
    }

    /// Reads a number of four octets.
    fn long(
        &mut self,
        expected: &'static str,
        read: impl Fn(&str) -> Option<u32>,
    ) -> Result<(), Fault> {
        let number = self.word(expected, read)?;
        self.out.extend_from_slice(&number.to_be_bytes());
        Ok(())
    }

    /// Reads a character string. One that is too long becomes several, if there may
    /// be: keys of DKIM are published so, and are read as one (RFC 6376 §3.6.2.2).
    fn text(&mut self, may_be_several: bool) -> Result<(), Fault> {
        let token = self.next("a text in quotes")?;
        let octets: Vec<u8> = unescape(token.text)
            .map(|octet| octet.map(super::name::Octet::value))
            .collect::<Result<_, _>>()?;
        if octets.is_empty() || !may_be_several {
            return self.with_length(&octets);
        }
        octets
            .chunks(255)
            .try_for_each(|part| self.with_length(part))
    }

    /// Appends hexadecimal digits up to the end. There have to be some, if something is
    /// `expected`.
    fn hex(&mut self, expected: &'static str) -> Result<(), Fault> {
        let text = self.joined(expected)?;
        let octets = hex(&text)
            .ok_or_else(|| Fault::Expected("hexadecimal digits", shown(text.as_bytes())))?;
        self.out.extend_from_slice(&octets);
        Ok(())
    }

    /// Reads the types that a name has.
    fn types(&mut self) -> Result<(), Fault> {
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

/// The octets of groups of hexadecimal digits that are equally long, as many as
/// `length` makes of them: `00-00-5e-00-53-2a`, `0014:4fff:ff20:ee64`.
fn digits(text: &str, length: usize) -> Option<Vec<u8>> {
    let size = if text.contains('-') { 2 } else { 4 };
    let groups = text.split(['-', ':']).map(|group| {
        // The groups of a locator may be short, as those of an IPv6 address.
        let is_whole = group.len() == size || size == 4 && (1..4).contains(&group.len());
        is_whole.then(|| format!("{group:0>size$}"))
    });
    let groups: String = groups.collect::<Option<_>>()?;
    hex(&groups).filter(|octets| octets.len() == length)
}
