//! Decodes the responses that bollard's models reject.
//!
//! The models follow one version of Docker's API, and their enums are closed. Other versions and
//! other engines send further values, mostly in fields that do not affect names. Such a field is
//! read as if it were absent.

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::Segment;

/// The fields that are never left out, because a container would then lose its names.
const ESSENTIAL_FIELDS: [&str; 4] = ["Id", "ID", "Names", "Labels"];

/// Maximum number of single fields that are left out of one object, since each costs another attempt.
/// After that, as many whole maps are left out, such as all networks of a container.
const MAX_IGNORED_FIELDS: usize = 64;

/// Decodes one object.
///
/// # Errors
///
/// Fails if `json` is not an object, or if one of its essential fields is invalid.
pub(crate) fn object<T: DeserializeOwned>(json: &str) -> Result<T, serde_json::Error> {
    decode(serde_json::from_str(json)?)
}

/// Decodes a list of objects, each as by [`object`]. Go encodes an empty list as `null`.
pub(crate) fn list<T: DeserializeOwned>(json: &str) -> Result<Vec<T>, serde_json::Error> {
    let objects: Option<Vec<Value>> = serde_json::from_str(json)?;
    objects.into_iter().flatten().map(decode).collect()
}

fn decode<T: DeserializeOwned>(mut object: Value) -> Result<T, serde_json::Error> {
    let mut ignored = 0;
    loop {
        let error = match serde_path_to_error::deserialize(&object) {
            Ok(model) => return Ok(model),
            Err(error) => error,
        };
        ignored += 1;
        // After too many single fields, a shortened path leaves out the whole map around the next one.
        let depth = if ignored > MAX_IGNORED_FIELDS {
            2
        } else {
            usize::MAX
        };
        let path: Vec<&Segment> = error.path().iter().take(depth).collect();
        if ignored > 2 * MAX_IGNORED_FIELDS || !remove(&mut object, &path) {
            return Err(error.into_inner());
        }
    }
}

/// Removes the value at `path`, and returns whether that was possible. A field of an array's element
/// is removed from all elements, so that a range of ports needs only one more attempt.
fn remove(value: &mut Value, path: &[&Segment]) -> bool {
    match (value, path) {
        (_, [Segment::Map { key }, ..]) if ESSENTIAL_FIELDS.contains(&key.as_str()) => false,
        (Value::Object(fields), [Segment::Map { key }]) => match fields.get_mut(key) {
            // Some fields must be present, but may be null. The entries of a map must not be null.
            Some(Value::Null) => fields.remove(key).is_some(),
            field => field.map(Value::take).is_some(),
        },
        (Value::Object(fields), [Segment::Map { key }, rest @ ..]) => {
            fields.get_mut(key).is_some_and(|field| remove(field, rest))
        }
        (Value::Array(elements), [Segment::Seq { index }]) if *index < elements.len() => {
            elements.remove(*index);
            true
        }
        (Value::Array(elements), [Segment::Seq { .. }, rest @ ..]) => {
            let removals = elements.iter_mut().map(|element| remove(element, rest));
            removals.filter(|is_removed| *is_removed).count() > 0
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use bollard::models::{ContainerSummary, ContainerSummaryStateEnum};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unknown_value_costs_only_its_own_field() {
        let port = json!({ "IP": "192.0.2.2", "PrivatePort": 80, "Type": "quic" });
        let json = json!([
            { "Id": "c1", "State": "frozen", "Ports": vec![port; 2 * MAX_IGNORED_FIELDS] },
            { "Id": "c2", "State": "paused", "Created": "today", "Ports": [{}] },
        ]);
        let [first, second] = &list::<ContainerSummary>(&json.to_string()).unwrap()[..] else {
            panic!("a container is missing");
        };
        let ports = first.ports.as_ref().unwrap();
        assert_eq!((first.state, ports.len()), (None, 2 * MAX_IGNORED_FIELDS));
        assert_eq!(ports[0].ip.as_deref(), Some("192.0.2.2"));
        assert_eq!(second.state, Some(ContainerSummaryStateEnum::PAUSED));
    }

    #[test]
    fn too_many_invalid_fields_cost_their_map_and_then_the_container() {
        let networks: Value = (0..1_000).map(|n| (n.to_string(), Value::Null)).collect();
        let json = json!({ "Id": "c1", "NetworkSettings": { "Networks": networks } });
        let container: ContainerSummary = object(&json.to_string()).unwrap();
        assert_eq!(container.network_settings.unwrap().networks, None);
        let json = json!({ "Id": "c1", "Mounts": vec![7; 2 * MAX_IGNORED_FIELDS + 1] });
        assert!(object::<ContainerSummary>(&json.to_string()).is_err());
    }

    #[test]
    fn list_with_any_invalid_entry_is_rejected() {
        for answer in [
            "",
            "{}",
            "<html>",
            r#"[{"Id": "c1"}"#,
            r#"[{"Id": "c1"}, 7]"#,
            r#"[{"Id": "c1"}, {"Id": 7}]"#,
            r#"[{"Id": "c1", "Labels": {"a": 7}}]"#,
            r#"[{"Id": "c1"}] []"#,
        ] {
            assert!(list::<ContainerSummary>(answer).is_err(), "{answer}");
        }
        assert_eq!(list::<ContainerSummary>("[]").unwrap(), []);
    }
}
