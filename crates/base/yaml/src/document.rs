//! A minimal YAML document model: scalars, lists and maps.
//!
//! All nodes are stored in one arena and refer to each other by index, so an alias is never
//! expanded and nothing recurses. Aliases may form cycles and merge keys (`<<`) may multiply the
//! work, so all lookups in a document share one step budget.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::HashSet;

/// A parsed YAML document.
#[derive(Debug)]
pub struct YamlDocument<'a> {
    /// The nodes; the first is the root.
    nodes: Vec<YamlNode<'a>>,
    /// The number of steps that map lookups in this document may still take before they fail.
    steps_left: Cell<usize>,
}

/// A scalar, list or map in a YAML document.
#[derive(Debug)]
pub(crate) enum YamlNode<'a> {
    /// A scalar of any type, as text.
    Text(Cow<'a, str>),
    List(Vec<NodeId>),
    /// A map, with its entries in source order.
    Map(Vec<(NodeId, NodeId)>),
}

/// The index of a node in its YAML document.
pub type NodeId = usize;

/// The error for a document that exceeds the limit on nodes or lookup steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("more than {MAX_NODES} nodes, or too many references")]
pub struct YamlTooComplexError;

impl<'a> YamlDocument<'a> {
    pub(crate) fn new() -> Self {
        Self {
            nodes: Vec::new(),
            steps_left: Cell::new(MAX_STEPS),
        }
    }

    pub(crate) fn add(&mut self, node: YamlNode<'a>) -> Result<NodeId, YamlTooComplexError> {
        if self.nodes.len() == MAX_NODES {
            return Err(YamlTooComplexError);
        }
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    pub(crate) fn node_mut(&mut self, id: NodeId) -> Option<&mut YamlNode<'a>> {
        self.nodes.get_mut(id)
    }

    /// Returns the root node, or `None` if the document is empty.
    pub fn root(&self) -> Option<NodeId> {
        (!self.nodes.is_empty()).then_some(0)
    }

    /// Returns the text of a scalar node, or `None` for other nodes.
    pub fn text(&self, id: NodeId) -> Option<&str> {
        match self.nodes.get(id) {
            Some(YamlNode::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns the items of a list node, or an empty slice for other nodes.
    pub fn items(&self, id: NodeId) -> &[NodeId] {
        match self.nodes.get(id) {
            Some(YamlNode::List(items)) => items,
            _ => &[],
        }
    }

    /// Looks up a key in a map, ignoring case as Traefik does. Returns `None` if the key is missing
    /// or the node is not a map.
    pub fn value(&self, map: NodeId, key: &str) -> Result<Option<NodeId>, YamlTooComplexError> {
        let mut found = None;
        self.visit(map, |name, value| {
            if name.eq_ignore_ascii_case(key) {
                found = Some(value);
            }
            found.is_none()
        })?;
        Ok(found)
    }

    /// Returns the entries of a map, including merged ones. For a duplicate key the first value
    /// wins.
    pub fn entries(&self, map: NodeId) -> Result<Vec<(&str, NodeId)>, YamlTooComplexError> {
        let mut seen = HashSet::new();
        let mut entries = Vec::new();
        self.visit(map, |name, value| {
            if seen.insert(name) {
                entries.push((name, value));
            }
            true
        })?;
        Ok(entries)
    }

    /// Visits the entries of a map, then those of its merged maps, nearest first, until `visitor`
    /// returns `false`.
    fn visit<'d>(
        &'d self,
        map: NodeId,
        mut visitor: impl FnMut(&'d str, NodeId) -> bool,
    ) -> Result<(), YamlTooComplexError> {
        let mut visited = HashSet::new();
        let mut waiting = vec![map];
        while let Some(id) = waiting.pop() {
            self.spend_step()?;
            if !visited.insert(id) {
                continue;
            }
            match self.nodes.get(id) {
                Some(YamlNode::Map(entries)) => {
                    for &(key, value) in entries {
                        self.spend_step()?;
                        let Some(name) = self.text(key) else {
                            continue;
                        };
                        if name == MERGE {
                            waiting.push(value);
                        } else if !visitor(name, value) {
                            return Ok(());
                        }
                    }
                }
                // A list is reached only through a merge key, and holds the maps to merge.
                Some(YamlNode::List(maps)) if id != map => {
                    for &map in maps.iter().rev() {
                        self.spend_step()?;
                        waiting.push(map);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Counts one step against the document's limit on lookup steps. Fails if the limit is reached.
    fn spend_step(&self) -> Result<(), YamlTooComplexError> {
        let left = self
            .steps_left
            .get()
            .checked_sub(1)
            .ok_or(YamlTooComplexError)?;
        self.steps_left.set(left);
        Ok(())
    }
}

/// The key that merges other maps into a map.
const MERGE: &str = "<<";

/// Maximum number of nodes in a document.
const MAX_NODES: usize = 1 << 18;

/// Maximum total number of steps for all lookups in a document.
const MAX_STEPS: usize = 1 << 22;
