//! Values of a template.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::gaps::strip_markers;

/// A value. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub enum TemplateValue {
    /// None.
    #[default]
    Nil,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Number(i64),
    /// A text.
    Text(Arc<str>),
    /// A list.
    List(ValueList),
    /// Values by name.
    Map(ValueMap),
}

/// A list of values.
#[derive(Clone, Debug)]
pub struct ValueList {
    /// The values.
    pub(crate) items: Arc<[TemplateValue]>,
    /// How many lists and maps are in one another.
    depth: usize,
}

/// Values by name.
#[derive(Clone, Debug)]
pub struct ValueMap {
    /// The values.
    pub(crate) entries: Arc<BTreeMap<String, TemplateValue>>,
    /// How many lists and maps are in one another.
    depth: usize,
}

// === impl Value ===

impl TemplateValue {
    /// A list, unless lists and maps are too deep in one another: a value is
    /// let go of by recursion.
    pub fn list(items: Vec<Self>) -> Option<Self> {
        let depth = depth_above(&items)?;
        let items = items.into();
        Some(Self::List(ValueList { items, depth }))
    }

    /// A map, with the same bound.
    pub fn map(entries: BTreeMap<String, Self>) -> Option<Self> {
        let depth = depth_above(entries.values())?;
        let entries = Arc::new(entries);
        Some(Self::Map(ValueMap { entries, depth }))
    }

    /// Whether it counts as true: neither zero nor empty.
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

    /// Octets that whoever judges it or compares it reads.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            _ => 0,
        }
    }

    /// The text of a value that is neither a list nor a map.
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        Some(match self {
            Self::Nil => "<no value>".into(),
            Self::Bool(is_true) => is_true.to_string().into(),
            Self::Number(number) => number.to_string().into(),
            Self::Text(text) => (&**text).into(),
            Self::List(_) | Self::Map(_) => return None,
        })
    }

    /// The number of a value, or of the text that it is.
    pub(crate) fn number(&self) -> Option<i64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => strip_markers(text).trim().parse().ok(),
            _ => None,
        }
    }

    /// How many lists and maps are in one another.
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

/// The depth of a list or map of these values, within the bound.
fn depth_above<'a>(values: impl IntoIterator<Item = &'a TemplateValue>) -> Option<usize> {
    let below = values
        .into_iter()
        .map(TemplateValue::depth)
        .max()
        .unwrap_or(0);
    (below < MAX_NESTING).then_some(below + 1)
}

/// How many lists and maps may be in one another.
const MAX_NESTING: usize = 16;
