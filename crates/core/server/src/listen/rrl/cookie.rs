//! DNS cookies (RFC 7873), with server cookies in the format of RFC 9018.
//!
//! A client that returns a valid server cookie has received an earlier response, so its address
//! is not forged.

use std::net::IpAddr;

use portolan_proto::write_option;
use siphasher::sip::SipHasher24;

/// The code of the EDNS COOKIE option.
pub(super) const OPTION: u16 = 10;

/// A cookie is valid for an hour, and five minutes ahead of the clock (RFC 9018 §4.3).
const VALID_AGE: std::ops::RangeInclusive<i32> = -300..=3_600;

/// The version and the reserved bytes of a server cookie (RFC 9018 §4).
const VERSION: [u8; 4] = [1, 0, 0, 0];

/// The key of the hash in server cookies.
pub(super) struct CookieSecret(SipHasher24);

/// The COOKIE option for a response, and whether the query's cookie was valid.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseCookie {
    /// The client cookie, the version, the timestamp and the hash.
    option: [u8; 24],
    /// Whether the query had a valid server cookie.
    pub(super) was_valid: bool,
}

impl CookieSecret {
    pub(super) fn new(key: [u8; 16]) -> Self {
        Self(SipHasher24::new_with_key(&key))
    }

    /// Verifies the COOKIE option of a query and creates a fresh cookie for the response. Returns
    /// `None` if the option has an invalid length (RFC 7873 §4).
    pub(super) fn respond(
        &self,
        option: &[u8],
        client: IpAddr,
        unix_time: u64,
    ) -> Option<ResponseCookie> {
        let (client_cookie, server_cookie) = option.split_first_chunk::<8>()?;
        if !matches!(server_cookie.len(), 0 | 8..=32) {
            return None;
        }
        // Timestamps use serial number arithmetic.
        let [.., a, b, c, d] = unix_time.to_be_bytes();
        let now = [a, b, c, d];
        let mut head = [0; 16];
        head[..8].copy_from_slice(client_cookie);
        head[8..12].copy_from_slice(&VERSION);
        head[12..].copy_from_slice(&now);
        let mut fresh = [0; 24];
        fresh[..16].copy_from_slice(&head);
        fresh[16..].copy_from_slice(&self.hash(&head, client).to_le_bytes());
        Some(ResponseCookie {
            option: fresh,
            was_valid: self.is_valid(option, client, i32::from_be_bytes(now)),
        })
    }

    fn is_valid(&self, option: &[u8], client: IpAddr, now: i32) -> bool {
        let Some((head @ [.., a, b, c, d], hash)) = option.split_first_chunk::<16>() else {
            return false;
        };
        let age = now.wrapping_sub(i32::from_be_bytes([*a, *b, *c, *d]));
        let hash = hash.try_into().map(u64::from_le_bytes);
        VALID_AGE.contains(&age) && hash.is_ok_and(|hash| hash == self.hash(head, client))
    }

    /// Hashes the first 16 bytes of the option and the client's address (RFC 9018 §4.4).
    fn hash(&self, head: &[u8; 16], client: IpAddr) -> u64 {
        let input = match client {
            IpAddr::V4(v4) => [&head[..], &v4.octets()].concat(),
            IpAddr::V6(v6) => [&head[..], &v6.octets()].concat(),
        };
        self.0.hash(&input)
    }
}

impl ResponseCookie {
    /// Adds the option to an OPT record.
    pub(super) fn append_to(&self, opt: &mut Vec<u8>) {
        write_option(opt, OPTION, &self.option);
        if let Some(([.., high, low], options)) = opt.split_first_chunk_mut::<11>() {
            [*high, *low] = u16::try_from(options.len())
                .unwrap_or(u16::MAX)
                .to_be_bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The example of RFC 9018, appendix A.1.
    const TIME: u64 = 1_559_731_985;
    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(198, 51, 100, 100));
    const CLIENT_COOKIE: [u8; 8] = 0x2464_c4ab_cf10_c957_u64.to_be_bytes();
    const SERVER_COOKIE: [u8; 16] = 0x0100_0000_5cf7_9f11_1f81_30c3_eee2_9480_u128.to_be_bytes();

    fn secret() -> CookieSecret {
        CookieSecret::new(0xe5e9_73e5_a6b2_a43f_48e7_dc84_9e37_bfcf_u128.to_be_bytes())
    }

    fn option() -> Vec<u8> {
        [&CLIENT_COOKIE[..], &SERVER_COOKIE].concat()
    }

    #[test]
    fn the_cookie_matches_the_rfc_example() {
        let cookie = secret().respond(&CLIENT_COOKIE, CLIENT, TIME).unwrap();
        assert_eq!(cookie.option[..], option());
        assert!(!cookie.was_valid);
    }

    #[test]
    fn a_cookie_is_valid_only_unchanged_from_its_address_and_for_an_hour() {
        let is_valid =
            |option: &[u8], client, time| secret().respond(option, client, time).unwrap().was_valid;
        for (time, expected) in [
            (TIME - 301, false),
            (TIME - 300, true),
            (TIME + 3_600, true),
            (TIME + 3_601, false),
        ] {
            assert_eq!(is_valid(&option(), CLIENT, time), expected, "{time}");
        }
        assert!(!is_valid(&option(), [198, 51, 100, 101].into(), TIME));
        assert!(!is_valid(&[option(), vec![0]].concat(), CLIENT, TIME));
        for index in 0..24 {
            let mut changed = option();
            changed[index] ^= 1;
            assert!(!is_valid(&changed, CLIENT, TIME), "byte {index}");
        }
    }

    #[test]
    fn only_the_lengths_of_the_rfc_are_accepted() {
        for length in 0..50 {
            let is_accepted = secret().respond(&vec![0; length], CLIENT, TIME).is_some();
            assert_eq!(is_accepted, matches!(length, 8 | 16..=40), "{length}");
        }
    }
}
