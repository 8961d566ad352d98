//! Parses the response to `/events`: an endless stream with one JSON event per line.

use std::sync::Arc;

use futures_util::{Stream, stream};
use hyper::body::Incoming;
use portolan_client::BodyLineReader;
use serde::Deserialize;

use crate::error::EngineError;
use crate::model::{ContainerEvent, ContainerEventAction, Labels, strip_leading_slash};

/// Maximum size of an event in octets. An event contains all labels of its container.
const MAX_EVENT_SIZE: usize = 16 << 20;

/// The relevant fields of an event as the engine sends it. Missing and null values are both `None`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct EventJson {
    #[serde(rename = "Action")]
    action: Option<String>,
    /// The type of object, such as `container` or `network`.
    #[serde(rename = "Type")]
    kind: Option<String>,
    #[serde(rename = "Actor")]
    actor: Option<EventActor>,
    /// The result of a health check. Only Podman reports it in this field.
    #[serde(rename = "HealthStatus")]
    health: Option<String>,
    /// Unix time in seconds.
    time: Option<i64>,
    /// Unix time in nanoseconds.
    #[serde(rename = "timeNano")]
    time_nano: Option<i64>,
}

/// The container or network that an event is about.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct EventActor {
    #[serde(rename = "ID")]
    id: Option<String>,
    /// The object's labels and its name.
    #[serde(rename = "Attributes")]
    attributes: Option<Labels>,
}

/// Converts the response body of `/events` into a stream of events.
pub(crate) fn event_stream(
    body: Incoming,
) -> impl Stream<Item = Result<ContainerEvent, EngineError>> {
    stream::try_unfold(
        BodyLineReader::new(body, MAX_EVENT_SIZE),
        |mut lines| async move {
            while let Some(line) = lines.next().await? {
                if let Some(event) = parse_line(&line)? {
                    return Ok(Some((event, lines)));
                }
            }
            Ok(None)
        },
    )
}

/// Parses one line of the event stream. Returns `None` if it is blank or identifies no container.
fn parse_line(line: &[u8]) -> Result<Option<ContainerEvent>, EngineError> {
    if line.trim_ascii().is_empty() {
        return Ok(None);
    }
    Ok(convert_event(serde_json::from_slice(line)?))
}

/// Converts the engine's JSON into an event. Returns `None` if it identifies no container.
fn convert_event(message: EventJson) -> Option<ContainerEvent> {
    let actor = message.actor?;
    let id = actor.id.filter(|id| !id.is_empty())?;
    let mut labels = actor.attributes.unwrap_or_default();
    if message.kind.as_deref() == Some("network") {
        let is_move = matches!(message.action.as_deref(), Some("connect" | "disconnect"));
        let (id, action) = match labels.remove("container").filter(|id| !id.is_empty()) {
            Some(container) => (container, ContainerEventAction::Network),
            // For Podman, the actor is the container instead of the network.
            None if is_move => (id, ContainerEventAction::PodmanNetwork),
            None => return None,
        };
        return Some(ContainerEvent {
            id: Arc::from(id),
            action,
            name: None,
            labels: Labels::new(),
            time: message.time_nano.unwrap_or_default(),
        });
    }
    let health = message.health.as_deref();
    let health = health.or_else(|| labels.get("health_status").map(String::as_str));
    let action = match message.kind.as_deref() {
        Some("service" | "node") => ContainerEventAction::Swarm,
        _ => ContainerEventAction::parse(message.action.as_deref().unwrap_or_default(), health),
    };
    let seconds = || {
        message
            .time
            .and_then(|time| time.checked_mul(1_000_000_000))
    };
    Some(ContainerEvent {
        id: Arc::from(id),
        action,
        name: labels.get("name").map(|name| strip_leading_slash(name)),
        labels,
        time: message.time_nano.or_else(seconds).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::HealthStatus;

    #[test]
    fn lines_without_an_event_are_skipped_and_invalid_json_fails() {
        for line in [
            "",
            "\r",
            "{}",
            r#"{"Action":"pull"}"#,
            r#"{"Actor":{"ID":""}}"#,
        ] {
            assert!(parse_line(line.as_bytes()).unwrap().is_none(), "{line}");
        }
        assert!(matches!(parse_line(b"<html>"), Err(EngineError::Json(_))));
    }

    #[test]
    fn health_status_is_read_from_docker_and_podman_events() {
        for (message, expected) in [
            (
                r#""Action": "health_status: healthy""#,
                ContainerEventAction::Health(HealthStatus::Healthy),
            ),
            (
                r#""Action": "health_status", "HealthStatus": "unhealthy""#,
                ContainerEventAction::PodmanHealth(HealthStatus::Unhealthy),
            ),
            (
                r#""Action": "health_status""#,
                ContainerEventAction::PodmanHealth(HealthStatus::Unknown),
            ),
            (
                r#""Action": "health_status", "HealthStatus": null"#,
                ContainerEventAction::PodmanHealth(HealthStatus::Unknown),
            ),
        ] {
            let line = format!(r#"{{"Actor": {{"ID": "c1", "Attributes": null}}, {message}}}"#);
            let event = parse_line(line.as_bytes()).unwrap().unwrap();
            assert_eq!(event.action, expected, "{message}");
        }
    }

    #[test]
    fn network_event_is_attributed_to_its_container() {
        let line = r#"{"Type":"network","Action":"connect","Actor":{"ID":"949d",
            "Attributes":{"container":"c1","name":"shop_default","type":"bridge"}}}"#;
        let event = parse_line(line.as_bytes()).unwrap().unwrap();
        assert_eq!(
            (&*event.id, event.action),
            ("c1", ContainerEventAction::Network)
        );
        assert!(event.name.is_none() && event.facts().is_none());
        let line = r#"{"Type":"network","Action":"connect","Actor":{"ID":"c1",
            "Attributes":{"containerExitCode":"0","image":"","name":"web","podId":""}}}"#;
        let event = parse_line(line.as_bytes()).unwrap().unwrap();
        assert_eq!(
            (&*event.id, event.action),
            ("c1", ContainerEventAction::PodmanNetwork)
        );
        let line = line.replace("connect", "create");
        assert!(parse_line(line.as_bytes()).unwrap().is_none());
    }

    #[test]
    fn an_event_has_its_time_in_nanoseconds() {
        for (message, expected) in [
            (r#""time": 7, "timeNano": 7000000001"#, 7_000_000_001),
            (r#""time": 7"#, 7_000_000_000),
            (r#""scope": "local""#, 0),
        ] {
            let line = format!(r#"{{"Actor": {{"ID": "c1"}}, {message}}}"#);
            let event = parse_line(line.as_bytes()).unwrap().unwrap();
            assert_eq!(event.time, expected, "{message}");
        }
    }
}
