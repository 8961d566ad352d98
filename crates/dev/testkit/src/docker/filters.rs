//! The query parameters with which a client selects containers and events.

use std::collections::BTreeSet;

use serde_json::Value;

use super::FakeContainer;

/// The `all` and `filters` parameters of a request.
#[derive(Debug)]
pub(super) struct RequestFilters {
    all: bool,
    pub(super) states: BTreeSet<String>,
    ids: BTreeSet<String>,
    filters: Value,
}

impl RequestFilters {
    pub(super) fn parse(query: &str) -> Self {
        let value = |prefix| query.split('&').find_map(|pair| pair.strip_prefix(prefix));
        let filters: Value = value("filters=")
            .and_then(|it| serde_json::from_slice(&decode(it)).ok())
            .unwrap_or_default();
        let set = |name| {
            values(&filters, name)
                .into_iter()
                .map(str::to_owned)
                .collect()
        };
        Self {
            all: matches!(value("all="), Some("1" | "true")),
            states: set("status"),
            ids: set("id"),
            filters,
        }
    }

    /// Returns whether a list includes a container.
    pub(super) fn accepts(&self, container: &FakeContainer, is_podman: bool) -> bool {
        let has_id = self.ids.is_empty() || self.ids.iter().any(|id| container.id.starts_with(id));
        has_id && self.accepts_state(&container.state, is_podman)
    }

    fn accepts_state(&self, state: &str, is_podman: bool) -> bool {
        match state {
            // Podman selects its additional state `stopped` by the name `exited`.
            "stopped" if !self.states.is_empty() => self.states.contains("exited"),
            _ if !self.states.is_empty() => self.states.contains(state),
            "running" => true,
            "paused" | "restarting" if !is_podman => true,
            _ => self.all,
        }
    }

    /// Returns whether a subscription includes the event on this line.
    pub(super) fn accepts_event(&self, line: &str) -> bool {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        [("type", "Type"), ("event", "Action")]
            .into_iter()
            .all(|(filter, field)| {
                let wanted = values(&self.filters, filter);
                // The filter `health_status` selects `health_status: healthy`.
                let value = event[field].as_str().and_then(|it| it.split(':').next());
                wanted.is_empty() || value.is_some_and(|it| wanted.contains(&it))
            })
    }
}

/// Returns the values of one filter, which clients write as an array or as an object.
fn values<'a>(filters: &'a Value, name: &str) -> Vec<&'a str> {
    match &filters[name] {
        Value::Array(values) => values.iter().filter_map(Value::as_str).collect(),
        Value::Object(values) => values.keys().map(String::as_str).collect(),
        _ => Vec::new(),
    }
}

/// Decodes percent-encoded text.
fn decode(text: &str) -> Vec<u8> {
    let mut pieces = text.split('%');
    let mut decoded = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for (digits, rest) in pieces.filter_map(|piece| piece.split_at_checked(2)) {
        decoded.extend(u8::from_str_radix(digits, 16).ok());
        decoded.extend(rest.bytes());
    }
    decoded
}
