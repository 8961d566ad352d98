//! Helpers for the unit tests.

use std::sync::Arc;

use portolan_proto::Name;

use crate::copy::KeyCopy;
use crate::entry::Entry;

pub(crate) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Creates the entry for `key`, which is relative to `/skydns/`.
pub(crate) fn entry(key: &str, value: &str) -> Arc<Entry> {
    let key = format!("/skydns/{key}");
    let text = (key.as_bytes(), value.as_bytes());
    Arc::new(Entry::parse("/skydns/", text, 1, None))
}

/// Creates a copy from keys that are relative to `/skydns/org/example/`.
pub(crate) fn copy(keys: &[(&str, &str)]) -> KeyCopy {
    let mut copy = KeyCopy::default();
    for (key, value) in keys {
        copy.put(&entry(&format!("org/example/{key}"), value));
    }
    copy
}
