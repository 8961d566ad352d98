//! The flags and codes in the header of a message.

use std::fmt;

use crate::{Opcode, Rcode};

/// The flags word of a DNS message header, which also holds the opcode and the response code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags(pub u16);

impl Flags {
    /// QR: the message is a response.
    pub const RESPONSE: u16 = 0x8000;
    /// AA: the answer is authoritative.
    pub const AUTHORITATIVE: u16 = 0x0400;
    /// TC: the message was truncated.
    pub const TRUNCATED: u16 = 0x0200;
    /// RD: the client wants recursion.
    pub const RECURSION_DESIRED: u16 = 0x0100;
    /// RA: the server offers recursion.
    pub const RECURSION_AVAILABLE: u16 = 0x0080;
    /// AD: the data was validated (RFC 4035 §3.2.3).
    pub const AUTHENTIC_DATA: u16 = 0x0020;
    /// CD: the client does its own DNSSEC validation (RFC 4035 §3.2.2).
    pub const CHECKING_DISABLED: u16 = 0x0010;

    /// Returns whether all of `bits` are set.
    pub fn has(self, bits: u16) -> bool {
        self.0 & bits == bits
    }

    /// Returns the opcode.
    pub fn opcode(self) -> Opcode {
        Opcode(self.0.to_be_bytes()[0] >> 3 & 0x0f)
    }

    /// Returns the four RCODE bits of the header, without the EDNS extension.
    pub fn rcode(self) -> Rcode {
        Rcode(self.0 & 0x000f)
    }
}

/// Formats the set flags as the query log prints them: `qr,aa,tc,rd,ra,z,ad,cd`.
impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (bit, name) in [
            (Self::RESPONSE, "qr"),
            (Self::AUTHORITATIVE, "aa"),
            (Self::TRUNCATED, "tc"),
            (Self::RECURSION_DESIRED, "rd"),
            (Self::RECURSION_AVAILABLE, "ra"),
            (0x0040, "z"),
            (Self::AUTHENTIC_DATA, "ad"),
            (Self::CHECKING_DISABLED, "cd"),
        ] {
            if self.has(bit) {
                write!(f, "{separator}{name}")?;
                separator = ",";
            }
        }
        Ok(())
    }
}
