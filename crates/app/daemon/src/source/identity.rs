//! The identity by which a source is recognized across reloads.

use std::any::Any;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// The type-erased settings of a source. Sources with equal identities are interchangeable, so a
/// reload keeps the running one.
#[derive(Clone, Debug)]
pub(crate) struct RecordSourceIdentity {
    parts: Arc<dyn DynEq>,
    hash: u64,
}

/// Equality comparison with a value of any type.
trait DynEq: Any + Debug {
    /// Returns whether `other` has the same type and is equal.
    fn dyn_eq(&self, other: &dyn Any) -> bool;
}

impl RecordSourceIdentity {
    /// Creates an identity from the settings that define a source.
    pub(crate) fn new(parts: impl PartialEq + Debug + 'static) -> Self {
        Self {
            parts: Arc::new(parts),
            hash: 0,
        }
    }

    /// Makes `part`, one of the source's settings, the hash of this identity, so that it is found
    /// quickly in a hash map.
    pub(crate) fn hashed_by(self, part: &impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        part.hash(&mut hasher);
        let hash = hasher.finish();
        Self { hash, ..self }
    }
}

impl PartialEq for RecordSourceIdentity {
    fn eq(&self, other: &Self) -> bool {
        let other: &dyn Any = &*other.parts;
        self.parts.dyn_eq(other)
    }
}

impl Eq for RecordSourceIdentity {}

impl Hash for RecordSourceIdentity {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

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
        let text = RecordSourceIdentity::new("5");
        let number = RecordSourceIdentity::new(5);
        assert_eq!(text, RecordSourceIdentity::new("5"));
        assert_ne!(text, RecordSourceIdentity::new("6"));
        assert_ne!(text, number);
    }
}
