//! The query parameters with which a client selects containers and events.

use serde_json::Value;

/// The `all` and `filters` parameters of a request.
#[derive(Debug)]
pub(super) struct RequestFilters {
    all: bool,
    filters: Value,
}

impl RequestFilters {
    pub(super) fn parse(query: &str) -> Self {
        let value = |prefix| query.split('&').find_map(|pair| pair.strip_prefix(prefix));
        let filters = value("filters=").and_then(|it| serde_json::from_slice(&decode(it)).ok());
        Self {
            all: matches!(value("all="), Some("1" | "true")),
            filters: filters.unwrap_or_default(),
        }
    }

    /// Returns whether a list includes a container in this state.
    pub(super) fn accepts_state(&self, state: &str) -> bool {
        let wanted = self.values("status");
        if wanted.is_empty() {
            return self.all || matches!(state, "running" | "paused" | "restarting");
        }
        // Podman selects its additional state `stopped` by the name `exited`.
        wanted.contains(&if state == "stopped" { "exited" } else { state })
    }

    /// Returns whether a subscription includes the event on this line.
    pub(super) fn accepts_event(&self, line: &str) -> bool {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        [("type", "Type"), ("event", "Action")]
            .into_iter()
            .all(|(filter, field)| {
                let (wanted, value) = (self.values(filter), event[field].as_str());
                // The filter `health_status` selects `health_status: healthy`.
                let value = value.and_then(|it| it.split(':').next());
                wanted.is_empty() || value.is_some_and(|it| wanted.contains(&it))
            })
    }

    /// Returns the values of one filter, which clients write as an array or as an object.
    fn values(&self, name: &str) -> Vec<&str> {
        match &self.filters[name] {
            Value::Array(values) => values.iter().filter_map(Value::as_str).collect(),
            Value::Object(values) => values.keys().map(String::as_str).collect(),
            _ => Vec::new(),
        }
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
