//! What a source is made from.

use std::any::Any;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// What a source is made from, whatever the source is: the same again is the same source.
#[derive(Clone, Debug)]
pub(crate) struct SourceIdentity {
    parts: Arc<dyn DynEq>,
    hash: u64,
}

/// What can be compared with something of any type.
trait DynEq: Any + Debug {
    /// Whether `other` is of this type and equal.
    fn dyn_eq(&self, other: &dyn Any) -> bool;
}

// === impl Identity ===

impl SourceIdentity {
    /// What a source is made from.
    pub(crate) fn new(parts: impl PartialEq + Debug + 'static) -> Self {
        Self {
            parts: Arc::new(parts),
            hash: 0,
        }
    }

    /// Hashes the identity by one of its parts, so that it is found quickly among many.
    pub(crate) fn hashed_by(self, part: &impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        part.hash(&mut hasher);
        let hash = hasher.finish();
        Self { hash, ..self }
    }
}

impl PartialEq for SourceIdentity {
    fn eq(&self, other: &Self) -> bool {
        let other: &dyn Any = &*other.parts;
        self.parts.dyn_eq(other)
    }
}

impl Eq for SourceIdentity {}

impl Hash for SourceIdentity {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

// === impl Same ===

impl<T: PartialEq + Debug + 'static> DynEq for T {
    fn dyn_eq(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_of_two_directives_are_never_the_same() {
        let (text, number) = (SourceIdentity::new("5"), SourceIdentity::new(5));
        assert_eq!(text, SourceIdentity::new("5"));
        assert_ne!(text, SourceIdentity::new("6"));
        assert_ne!(text, number);
    }
}
