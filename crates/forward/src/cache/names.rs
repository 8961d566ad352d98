//! Which entries are to be forgotten.

use portolan_proto::Name;
use portolan_proto::Rtype;

/// The names that a cache is to forget.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlushSelector {
    /// The name.
    pub name: Name,
    /// Only this type of it; `None` for all.
    pub qtype: Option<Rtype>,
    /// Whether the names below it are meant too.
    pub below: bool,
}

// === impl Names ===

impl FlushSelector {
    /// Whether the entry of a name, in wire form, and a type is one of them.
    pub(super) fn matches(&self, name: &[u8], qtype: Rtype) -> bool {
        let Ok(owner) = Name::from_wire(name) else {
            return false;
        };
        let is_meant = owner == self.name || self.below && owner.is_within(&self.name);
        is_meant && self.qtype.is_none_or(|it| it == qtype)
    }
}
