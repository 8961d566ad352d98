//! Parses the JSON of lists and events. Unused fields are skipped during parsing, and the items of
//! a list are passed to a callback one by one.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::kind::ResourceKind;
use crate::object;

/// The settings for parsing one JSON document, and the number of array elements that may still be
/// kept.
struct JsonParseState<'a> {
    kind: ResourceKind,
    /// The keys of the labels and annotations to keep.
    keys: &'a [String],
    /// The callback for each item of a list.
    item: &'a mut dyn FnMut(&Value),
    /// The number of array elements that the current object may still keep.
    element_budget: usize,
}

/// A serde visitor that deserializes one JSON value and drops its unused fields.
struct JsonPruningVisitor<'r, 'a>(&'r mut JsonParseState<'a>, JsonValuePosition);

/// The position of a value in the JSON document, which determines the fields that are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonValuePosition {
    /// The root of the document.
    Top,
    /// The `items` array of a list.
    Items,
    /// The labels or annotations of an object, of which only the needed ones are kept.
    Pairs,
    /// A map of labels from which no entry is dropped.
    AllPairs,
    /// Any other JSON value, of which only the fields in `FIELDS` are kept.
    Field,
}

/// The maximum number of elements kept from one array.
const MAX_ELEMENTS: usize = 2_048;

/// The maximum number of elements kept from all arrays of one object.
const MAX_ALL_ELEMENTS: usize = 32_768;

/// Parses a JSON document. The `items` of a list are passed to `item` and are not in the result.
pub(crate) fn read(
    text: &[u8],
    kind: ResourceKind,
    keys: &[String],
    item: &mut dyn FnMut(&Value),
) -> serde_json::Result<Value> {
    let mut reader = JsonParseState {
        kind,
        keys,
        item,
        element_budget: MAX_ALL_ELEMENTS,
    };
    JsonPruningVisitor(&mut reader, JsonValuePosition::Top)
        .deserialize(&mut serde_json::Deserializer::from_slice(text))
}

impl<'de> DeserializeSeed<'de> for JsonPruningVisitor<'_, '_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for JsonPruningVisitor<'_, '_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Value, A::Error> {
        let Self(reader, context) = self;
        let mut kept = Vec::new();
        while let Some(value) =
            array.next_element_seed(JsonPruningVisitor(reader, JsonValuePosition::Field))?
        {
            if context == JsonValuePosition::Items {
                (reader.item)(&value);
                reader.element_budget = MAX_ALL_ELEMENTS;
            } else if kept.len() < MAX_ELEMENTS && reader.element_budget > 0 {
                reader.element_budget -= 1;
                kept.push(value);
            }
        }
        Ok(Value::Array(kept))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let Self(reader, context) = self;
        let mut kept = Map::new();
        while let Some(key) = map.next_key::<String>()? {
            let inner = match (context, key.as_str()) {
                (JsonValuePosition::Pairs, _) => {
                    object::is_kept_key(&key, reader.keys).then_some(JsonValuePosition::Field)
                }
                (JsonValuePosition::AllPairs, _) => Some(JsonValuePosition::Field),
                // The selector of a listener may name any label of a Namespace.
                (_, "labels") if reader.kind == ResourceKind::Namespace => {
                    Some(JsonValuePosition::AllPairs)
                }
                (_, "matchLabels") => Some(JsonValuePosition::AllPairs),
                (JsonValuePosition::Top, "items") => Some(JsonValuePosition::Items),
                (_, "labels" | "annotations") => Some(JsonValuePosition::Pairs),
                (_, key) => FIELDS.contains(&key).then_some(JsonValuePosition::Field),
            };
            match inner {
                Some(inner) => {
                    drop(kept.insert(key, map.next_value_seed(JsonPruningVisitor(reader, inner))?));
                }
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(Value::Object(kept))
    }
}

/// The names of the fields that are kept, at any depth.
#[rustfmt::skip]
const FIELDS: &[&str] = &[
    "address", "addresses", "allowedRoutes", "clusterIP", "clusterIPs", "code", "conditions",
    "continue", "dnsName", "endpoints", "externalIPs", "externalName", "externalTrafficPolicy",
    "from", "gatewayClassName", "group", "host", "hostname", "hostnames", "ingress",
    "ingressClassName", "ip", "key", "kind", "kinds", "listeners", "loadBalancer",
    "matchExpressions", "metadata", "name", "namespace", "namespaces", "nodeName", "object",
    "operator", "parentRef", "parentRefs", "parents", "port", "protocol", "providerSpecific",
    "publishNotReadyAddresses", "ready", "recordTTL", "recordType", "resourceVersion", "rules",
    "sectionName", "selector", "spec", "status", "targets", "type", "value", "values",
];
