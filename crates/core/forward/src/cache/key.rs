//! The key under which a response is cached.

use portolan_proto::{MAX_NAME, Rtype};

use crate::Question;

/// Maximum length of a key without options: name, type, class and flags.
const MAX_KEY: usize = MAX_NAME + 5;

/// A cache key on the stack: the lower-case name, type, class, DO and CD bits, and stanza limit.
/// EDNS options that are sent upstream are included after the name.
///
/// DO and CD are part of the key because upstreams answer such queries differently: with
/// signatures, and without validation (RFC 6840 §5.9). An answer to one kind of query must not be
/// served for the other.
pub(crate) struct CacheKey {
    octets: [u8; MAX_KEY],
    length: usize,
    /// The whole key if it includes EDNS options; used instead of `octets`.
    with_options: Option<Box<[u8]>>,
}

/// The bit in a cache key's flags octet that marks a key that includes EDNS options.
const HAS_OPTIONS: u8 = 4;

impl CacheKey {
    pub(crate) fn new(question: &Question) -> Self {
        let name = question.qname.as_wire();
        let [t0, t1] = question.qtype.0.to_be_bytes();
        let [c0, c1] = question.qclass.0.to_be_bytes();
        let flags = u8::from(question.dnssec_ok)
            | u8::from(question.checking_disabled) << 1
            | question.stanza_limit_bits() << 3;
        let mut octets = [0; MAX_KEY];
        let (head, tail) = octets.split_at_mut(name.len());
        head.copy_from_slice(name);
        if let Some(rest) = tail.first_chunk_mut() {
            *rest = [t0, t1, c0, c1, flags];
        }
        let with_options = question.options.as_deref().map(|options| {
            let tail = [t0, t1, c0, c1, flags | HAS_OPTIONS];
            [name, options, &tail].concat().into()
        });
        Self {
            octets,
            length: name.len() + 5,
            with_options,
        }
    }

    /// Extracts the name, in wire form, and the type from a key's octets.
    pub(super) fn parts_of(octets: &[u8]) -> Option<(&[u8], Rtype)> {
        let (mut name, [t0, t1, .., flags]) = octets.split_last_chunk::<5>()?;
        if flags & HAS_OPTIONS != 0 {
            name = name.get(..name_len(name)?)?;
        }
        Some((name, Rtype(u16::from_be_bytes([*t0, *t1]))))
    }

    pub(crate) fn as_octets(&self) -> &[u8] {
        match &self.with_options {
            None => self.octets.get(..self.length).unwrap_or_default(),
            Some(octets) => octets,
        }
    }
}

/// Returns the length of the wire-form name at the start of `octets`.
fn name_len(octets: &[u8]) -> Option<usize> {
    let mut at = 0;
    while let length @ 1.. = usize::from(*octets.get(at)?) {
        at += length + 1;
    }
    Some(at + 1)
}

#[cfg(test)]
mod tests {
    use portolan_proto::Class;

    use super::*;
    use crate::question::MAX_STANZA_LIMIT;

    #[test]
    fn everything_that_affects_the_answer_is_in_the_key() {
        let base = Question::new(&"a.example".parse().unwrap(), Rtype::A, Class::IN);
        let mut keys = vec![CacheKey::new(&base).as_octets().to_vec()];
        for change in [
            |q: &mut Question| q.qtype = Rtype::AAAA,
            |q: &mut Question| q.qclass = Class::CH,
            |q: &mut Question| q.dnssec_ok = true,
            |q: &mut Question| q.checking_disabled = true,
            |q: &mut Question| q.stanza_limit = Some(0),
            |q: &mut Question| q.stanza_limit = Some(MAX_STANZA_LIMIT),
            |q: &mut Question| q.options = Some([0, 8, 0, 0].into()),
            |q: &mut Question| q.options = Some([0, 8, 0, 1, 7].into()),
            |q: &mut Question| *q = q.with_name(&"b.example".parse().unwrap()),
        ] {
            let mut question = base.clone();
            change(&mut question);
            let key = CacheKey::new(&question).as_octets().to_vec();
            let parts = CacheKey::parts_of(&key);
            assert_eq!(parts, Some((question.qname.as_wire(), question.qtype)));
            keys.push(key);
        }
        let count = keys.len();
        keys.sort();
        keys.dedup();
        assert_eq!(keys.len(), count);
    }

    #[test]
    fn the_longest_name_has_a_key() {
        let text = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(61));
        let question = Question::new(&text.parse().unwrap(), Rtype::A, Class::IN);
        assert_eq!(CacheKey::new(&question).as_octets().len(), MAX_KEY);
    }
}
