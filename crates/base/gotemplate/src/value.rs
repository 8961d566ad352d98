//! Values of a template.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::gaps::strip_markers;

/// A dynamically typed template value. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub enum TemplateValue {
    /// Go's `nil`.
    #[default]
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Number(i64),
    /// A string.
    Text(Arc<str>),
    /// A list of values.
    List(ValueList),
    /// A map with string keys.
    Map(ValueMap),
}

/// An immutable, shared list of template values.
#[derive(Clone, Debug)]
pub struct ValueList {
    pub(crate) items: Arc<[TemplateValue]>,
    /// The nesting depth of lists and maps, including this one.
    depth: usize,
}

/// An immutable, shared map from strings to template values.
#[derive(Clone, Debug)]
pub struct ValueMap {
    pub(crate) entries: Arc<BTreeMap<String, TemplateValue>>,
    /// The nesting depth of lists and maps, including this one.
    depth: usize,
}

impl TemplateValue {
    /// Creates a list. Returns `None` if it would be nested more than `MAX_NESTING` deep, a limit
    /// needed because values are dropped recursively.
    pub fn list(items: Vec<Self>) -> Option<Self> {
        let depth = depth_above(&items)?;
        let items = items.into();
        Some(Self::List(ValueList { items, depth }))
    }

    /// Creates a map. Returns `None` if it would be nested more than `MAX_NESTING` deep.
    pub fn map(entries: BTreeMap<String, Self>) -> Option<Self> {
        let depth = depth_above(entries.values())?;
        let entries = Arc::new(entries);
        Some(Self::Map(ValueMap { entries, depth }))
    }

    /// Returns whether the value is true in a condition, that is, neither zero nor empty.
    pub(crate) fn is_true(&self) -> bool {
        match self {
            Self::Nil => false,
            Self::Bool(is_true) => *is_true,
            Self::Number(number) => *number != 0,
            Self::Text(text) => !strip_markers(text).is_empty(),
            Self::List(list) => !list.items.is_empty(),
            Self::Map(map) => !map.entries.is_empty(),
        }
    }

    /// Returns the cost of testing or comparing the value, in bytes charged to the render budget.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            _ => 0,
        }
    }

    /// Formats a scalar as text. Returns `None` for lists and maps.
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        Some(match self {
            Self::Nil => "<no value>".into(),
            Self::Bool(is_true) => is_true.to_string().into(),
            Self::Number(number) => number.to_string().into(),
            Self::Text(text) => (&**text).into(),
            Self::List(_) | Self::Map(_) => return None,
        })
    }

    /// Returns the value as an integer, parsing it if it is a string.
    pub(crate) fn number(&self) -> Option<i64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => strip_markers(text).trim().parse().ok(),
            _ => None,
        }
    }

    /// Returns the nesting depth of lists and maps, which is 0 for a scalar.
    fn depth(&self) -> usize {
        match self {
            Self::List(list) => list.depth,
            Self::Map(map) => map.depth,
            _ => 0,
        }
    }
}

impl From<bool> for TemplateValue {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for TemplateValue {
    fn from(value: i64) -> Self {
        Self::Number(value)
    }
}

impl From<&str> for TemplateValue {
    fn from(value: &str) -> Self {
        Self::Text(value.into())
    }
}

impl From<String> for TemplateValue {
    fn from(value: String) -> Self {
        Self::Text(value.into())
    }
}

/// Returns the depth of a container holding these values, or `None` if it would exceed
/// `MAX_NESTING`.
fn depth_above<'a>(values: impl IntoIterator<Item = &'a TemplateValue>) -> Option<usize> {
    let below = values
        .into_iter()
        .map(TemplateValue::depth)
        .max()
        .unwrap_or(0);
    (below < MAX_NESTING).then_some(below + 1)
}

/// Maximum nesting depth of lists and maps.
const MAX_NESTING: usize = 16;
