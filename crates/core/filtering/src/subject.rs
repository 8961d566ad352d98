//! A name that is being checked, and the fingerprints by which lists store names and networks.

use std::cell::{Cell, OnceCell};
use std::hash::Hasher as _;
use std::iter::successors;
use std::net::IpAddr;
use std::sync::LazyLock;

use ipnet::IpNet;
use portolan_proto::{MAX_NAME, Rtype};
use siphasher::sip::SipHasher13;

/// A name and a record type that are checked against lists. What the lists need of the name is
/// computed once, on first use, without an allocation.
pub struct CheckedName<'a> {
    wire: &'a [u8],
    pub(crate) rtype: Rtype,
    /// The fingerprints of the longest suffixes, or 0 for those that are not computed yet.
    fingerprints: [Cell<u64>; CACHED_SUFFIXES],
    dotted: OnceCell<[u8; MAX_NAME]>,
}

const CACHED_SUFFIXES: usize = 8;

/// The names with which Firefox and iCloud Private Relay ask whether they may bypass this server,
/// in wire form. Their makers specify NXDOMAIN as the refusal.
const CANARY_NAMES: [&[u8]; 3] = [
    b"\x13use-application-dns\x03net\0",
    b"\x04mask\x06icloud\x03com\0",
    b"\x07mask-h2\x06icloud\x03com\0",
];

/// The hash function of all lists. Its key is random, so nobody can choose names that collide.
static HASHER: LazyLock<SipHasher13> = LazyLock::new(|| SipHasher13::new_with_key(&rand::random()));

impl<'a> CheckedName<'a> {
    /// Prepares a name in lower-case wire form.
    #[inline]
    pub fn new(wire: &'a [u8], rtype: Rtype) -> Self {
        Self {
            wire,
            rtype,
            fingerprints: Default::default(),
            dotted: OnceCell::new(),
        }
    }

    pub(crate) fn wire(&self) -> &'a [u8] {
        self.wire
    }

    /// Returns whether a device asks with this name whether it may bypass this server.
    pub(crate) fn is_canary(&self) -> bool {
        CANARY_NAMES.contains(&self.wire)
    }

    /// Iterates over the name and its parents in wire form, without the root.
    #[inline]
    pub(crate) fn suffixes(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let parent = |name: &&'a [u8]| name.get(1 + usize::from(*name.first()?)..);
        successors(Some(self.wire), parent).take_while(|name| name.len() > 1)
    }

    /// Returns the fingerprint of `suffix`, which must be item `index` of [`Self::suffixes`].
    #[inline]
    pub(crate) fn suffix_fingerprint(&self, index: usize, suffix: &[u8]) -> u64 {
        let Some(cached) = self.fingerprints.get(index) else {
            return name_fingerprint(suffix);
        };
        if cached.get() == 0 {
            cached.set(name_fingerprint(suffix));
        }
        cached.get()
    }

    /// Returns the labels joined by dots, without a final dot.
    pub fn text(&self) -> &[u8] {
        let dotted = self.dotted.get_or_init(|| {
            let mut dotted = [0; MAX_NAME];
            if let Some(start) = dotted.get_mut(..self.wire.len()) {
                start.copy_from_slice(self.wire);
            }
            for suffix in self.suffixes() {
                if let Some(length) = dotted.get_mut(self.wire.len() - suffix.len()) {
                    *length = b'.';
                }
            }
            dotted
        });
        let end = self.wire.len().saturating_sub(1);
        dotted.get(1..end).unwrap_or_default()
    }
}

/// Returns the fingerprint of a name in lower-case wire form.
#[inline]
pub(crate) fn name_fingerprint(wire: &[u8]) -> u64 {
    HASHER.hash(wire)
}

/// Returns the fingerprint of a network whose host bits are zero.
pub(crate) fn network_fingerprint(network: IpNet) -> u64 {
    let mut hasher = hasher();
    // No name starts with this byte.
    hasher.write(&[0xff, network.prefix_len()]);
    match network.addr() {
        IpAddr::V4(address) => hasher.write(&address.octets()),
        IpAddr::V6(address) => hasher.write(&address.octets()),
    }
    hasher.finish()
}

/// Returns a hasher with the key of the fingerprints.
pub(crate) fn hasher() -> SipHasher13 {
    *HASHER
}
