//! A position in a YAML document, which may be missing.

use portolan_yaml::{NodeId, YamlDocument, YamlTooComplexError};

/// A node of a YAML document, which may be absent. An absent node has no text, items or entries.
#[derive(Clone, Copy)]
pub(super) struct YamlNode<'d> {
    document: &'d YamlDocument<'d>,
    id: Option<NodeId>,
}

impl<'d> YamlNode<'d> {
    /// Returns the root of a document.
    pub(super) fn root(document: &'d YamlDocument<'d>) -> Self {
        let id = document.root();
        Self { document, id }
    }

    /// Returns the node at a path of keys, such as `spec.values`.
    pub(super) fn at(self, path: &str) -> Result<Self, YamlTooComplexError> {
        let mut id = self.id;
        for key in path.split('.') {
            let Some(map) = id else { break };
            id = self.document.value(map, key)?;
        }
        Ok(Self { id, ..self })
    }

    /// Returns the text of a scalar that is neither empty nor null.
    pub(super) fn text(self) -> Option<&'d str> {
        let text = self.document.text(self.id?)?;
        Some(text).filter(|text| !matches!(*text, "" | "~" | "null"))
    }

    /// Returns the items of a list.
    pub(super) fn items(self) -> impl Iterator<Item = Self> {
        self.id
            .map(|id| self.document.items(id))
            .into_iter()
            .flatten()
            .map(move |id| self.with_id(*id))
    }

    /// Returns the text of a scalar, or the texts in a list.
    pub(super) fn texts(self) -> Vec<&'d str> {
        self.items().chain([self]).filter_map(Self::text).collect()
    }

    /// Returns the entries of a map.
    pub(super) fn entries(self) -> Result<Vec<(&'d str, Self)>, YamlTooComplexError> {
        let Some(id) = self.id else {
            return Ok(Vec::new());
        };
        let entries = self
            .document
            .entries(id)?
            .into_iter()
            .map(|(key, id)| (key, self.with_id(id)))
            .collect();
        Ok(entries)
    }

    /// Returns whether the node is true in a Helm template: not empty, null or `false`.
    pub(super) fn is_set(self) -> Result<bool, YamlTooComplexError> {
        Ok(self.text().is_some_and(|text| text != "false")
            || self.items().next().is_some()
            || !self.entries()?.is_empty())
    }

    fn with_id(self, id: NodeId) -> Self {
        let id = Some(id);
        Self { id, ..self }
    }
}
