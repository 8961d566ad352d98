//! The identity of a server block across reloads.

use std::fmt;
use std::sync::Arc;

use portolan_corefile::key::ServerBlockKey;
use portolan_corefile::position::Located;

use crate::bind::BindDirective;
use crate::view::ViewDirective;

/// The key under which a server block keeps state across reloads.
///
/// Two blocks of one configuration may differ only in `bind`, or only in their view. They have
/// different clients, so they must not share records. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServerBlockId {
    keys: Arc<[ServerBlockKey]>,
    bind: Arc<[BindDirective]>,
    /// The name and the conditions. Two views may have the same name.
    view: Option<(Arc<str>, Arc<[String]>)>,
}

impl ServerBlockId {
    /// Creates the identity of a block.
    pub fn new(
        keys: &[Located<ServerBlockKey>],
        bind: &[Located<BindDirective>],
        view: Option<&ViewDirective>,
    ) -> Self {
        Self {
            keys: keys.iter().map(|key| key.value.clone()).collect(),
            bind: bind.iter().map(|line| line.value.clone()).collect(),
            view: view.map(|view| (view.name.as_str().into(), view.conditions.as_slice().into())),
        }
    }
}

impl fmt::Display for ServerBlockId {
    /// Formats the identity for stored files, so the text must stay the same in later releases.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        for key in &*self.keys {
            words.extend(
                key.zones
                    .iter()
                    .map(|zone| format!("{}://{zone}:{}", key.scheme.as_str(), key.port)),
            );
        }
        for bind in &*self.bind {
            words.extend(bind.addresses.iter().map(|target| format!("bind {target}")));
            words.extend(bind.except.iter().map(|target| format!("except {target}")));
        }
        if let Some((name, conditions)) = &self.view {
            words.push(format!("view {name} {}", conditions.join(" ")));
        }
        f.write_str(&words.join(" "))
    }
}
