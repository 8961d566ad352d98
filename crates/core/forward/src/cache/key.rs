//! The key under which a response is cached.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use portolan_proto::{Class, Name, Rtype, are_equal};
use quick_cache::Equivalent;

use super::memory::ARC_OVERHEAD;
use crate::Question;

/// Everything about a question that can change its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CacheKey {
    pub(crate) name: Name,
    pub(crate) parameters: QueryParameters,
    /// The EDNS options that are sent upstream, in wire form.
    options: Option<Arc<[u8]>>,
}

/// A [`CacheKey`] that borrows its name and options, so that a lookup copies neither.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CacheKeyRef<'a> {
    name: &'a [u8],
    parameters: QueryParameters,
    options: Option<&'a [u8]>,
}

/// The part of a [`CacheKey`] that has a fixed size.
///
/// DO and CD are part of the key because upstreams answer such queries differently: with
/// signatures, and without validation (RFC 6840 §5.9). An answer to one kind of query must not be
/// served for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueryParameters {
    pub(crate) qtype: Rtype,
    pub(crate) qclass: Class,
    pub(crate) dnssec_ok: bool,
    pub(crate) checking_disabled: bool,
    stanza_limit: Option<u8>,
}

impl CacheKey {
    #[inline]
    pub(crate) fn new(question: &Question) -> Self {
        Self {
            name: question.qname.to_name(),
            parameters: QueryParameters::new(question),
            options: question.options.clone(),
        }
    }

    /// Returns the key of another question with the same flags and options.
    pub(crate) fn with_question(&self, name: Name, qtype: Rtype) -> Self {
        Self {
            name,
            parameters: QueryParameters {
                qtype,
                ..self.parameters
            },
            options: self.options.clone(),
        }
    }

    #[inline]
    pub(crate) fn borrowed(&self) -> CacheKeyRef<'_> {
        CacheKeyRef {
            name: self.name.as_wire(),
            parameters: self.parameters,
            options: self.options.as_deref(),
        }
    }

    /// Returns the size in octets of each heap allocation, for memory accounting.
    pub(super) fn heap_sizes(&self) -> [usize; 2] {
        let options = self
            .options
            .as_ref()
            .map_or(0, |options| ARC_OVERHEAD + options.len());
        [self.name.heap_size(), options]
    }
}

/// A key has the same hash as its borrowed form, which finds it in a store.
impl Hash for CacheKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.borrowed().hash(state);
    }
}

impl<'a> CacheKeyRef<'a> {
    #[inline]
    pub(crate) fn new(question: &'a Question) -> Self {
        Self {
            name: question.qname.as_wire(),
            parameters: QueryParameters::new(question),
            options: question.options.as_deref(),
        }
    }
}

/// The hash covers the fields with which a client could make many keys collide. The others have
/// only a few values.
impl Hash for CacheKeyRef<'_> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.name);
        state.write_u16(self.parameters.qtype.0);
        state.write_u16(self.parameters.qclass.0);
        if let Some(options) = self.options {
            state.write(options);
        }
    }
}

impl Equivalent<CacheKey> for CacheKeyRef<'_> {
    #[inline]
    fn equivalent(&self, key: &CacheKey) -> bool {
        let CacheKey {
            name,
            parameters,
            options,
        } = key;
        self.parameters == *parameters
            && are_equal(self.name, name.as_wire())
            && self.options == options.as_deref()
    }
}

impl QueryParameters {
    #[inline]
    fn new(question: &Question) -> Self {
        Self {
            qtype: question.qtype,
            qclass: question.qclass,
            dnssec_ok: question.dnssec_ok,
            checking_disabled: question.checking_disabled,
            stanza_limit: question.stanza_limit,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher as _, RandomState};

    use super::*;

    #[test]
    fn everything_that_affects_the_answer_is_in_the_key() {
        let questions = different_questions();
        for (index, question) in questions.iter().enumerate() {
            for (other_index, other) in questions.iter().enumerate() {
                let is_same = index == other_index;
                let key = CacheKey::new(other);
                assert_eq!(CacheKey::new(question) == key, is_same, "{key:?}");
                assert_eq!(CacheKeyRef::new(question).equivalent(&key), is_same);
            }
        }
    }

    #[test]
    fn a_borrowed_key_has_the_hash_of_the_stored_one() {
        let hasher = RandomState::new();
        for question in different_questions() {
            assert_eq!(
                hasher.hash_one(CacheKeyRef::new(&question)),
                hasher.hash_one(CacheKey::new(&question)),
            );
        }
    }

    fn different_questions() -> Vec<Question> {
        let base = Question::new(&"a.example".parse().unwrap(), Rtype::A, Class::IN);
        let longest = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(61));
        let mut questions = vec![base.clone(), base.with_name(&longest.parse().unwrap())];
        for change in [
            |q: &mut Question| q.qtype = Rtype::AAAA,
            |q: &mut Question| q.qclass = Class::CH,
            |q: &mut Question| q.dnssec_ok = true,
            |q: &mut Question| q.checking_disabled = true,
            |q: &mut Question| q.stanza_limit = Some(0),
            |q: &mut Question| q.stanza_limit = Some(u8::MAX),
            |q: &mut Question| q.options = Some([0, 8, 0, 0].into()),
            |q: &mut Question| q.options = Some([0, 8, 0, 1, 7].into()),
            |q: &mut Question| *q = q.with_name(&"b.example".parse().unwrap()),
        ] {
            let mut question = base.clone();
            change(&mut question);
            questions.push(question);
        }
        questions
    }
}
