//! Reads the response to `/events`: an endless stream with one JSON event per line.

use std::sync::Arc;

use bollard::models::{EventMessage, EventMessageScopeEnum, EventMessageTypeEnum};
use futures_util::{Stream, stream};
use hyper::body::{Bytes, Incoming};
use portolan_client::BodyLineReader;
use serde::Deserialize;

use crate::engine::error::EngineError;
use crate::engine::lenient;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::network::LanNetworks;
use crate::facts::{Labels, strip_leading_slash};

/// Maximum size of an event in octets. An event contains all labels of its container.
const MAX_EVENT_SIZE: usize = 16 << 20;

/// The attribute that carries the result of one of Podman's health checks.
const HEALTH_ATTRIBUTE: &str = "health_status";

/// The fields of an event that bollard's model may reject or lacks.
#[derive(Deserialize)]
struct UnusualFields {
    #[serde(rename = "Type")]
    kind: Option<String>,
    scope: Option<String>,
    /// The result of a health check. Only Podman reports it in this field.
    #[serde(rename = "HealthStatus")]
    health: Option<String>,
}

/// Splits the response body of `/events` into events that bollard can decode.
pub(crate) fn lines(body: Incoming) -> impl Stream<Item = Result<Bytes, EngineError>> {
    stream::try_unfold(
        BodyLineReader::new(body, MAX_EVENT_SIZE),
        |mut lines| async move {
            while let Some(line) = lines.next().await? {
                if let Some(line) = adapt(line.freeze())? {
                    return Ok(Some((line, lines)));
                }
            }
            Ok(None)
        },
    )
}

/// Adapts one line to bollard, which would end the stream at an unknown value. Returns `None` if the
/// line is blank or is about an unknown type of object.
fn adapt(line: Bytes) -> Result<Option<Bytes>, serde_json::Error> {
    if line.trim_ascii().is_empty() {
        return Ok(None);
    }
    let UnusualFields {
        kind,
        scope,
        health,
    } = serde_json::from_slice(&line)?;
    if kind.is_some_and(|kind| kind.parse::<EventMessageTypeEnum>().is_err()) {
        return Ok(None);
    }
    let is_scope_known = scope.is_none_or(|scope| scope.parse::<EventMessageScopeEnum>().is_ok());
    if is_scope_known && health.is_none() {
        return Ok(Some(line));
    }
    let mut message: EventMessage = lenient::object(&String::from_utf8_lossy(&line))?;
    if let (Some(actor), Some(health)) = (&mut message.actor, health) {
        let attributes = actor.attributes.get_or_insert_default();
        attributes.insert(HEALTH_ATTRIBUTE.to_owned(), health);
    }
    Ok(Some(serde_json::to_vec(&message)?.into()))
}

/// Converts bollard's model of an event. Returns `None` if it identifies no container.
pub(crate) fn convert(message: EventMessage) -> Option<ContainerEvent> {
    if message.typ == Some(EventMessageTypeEnum::NETWORK) {
        return convert_network_event(message);
    }

    let actor = message.actor?;
    let id = actor.id.filter(|id| !id.is_empty())?;
    let labels: Labels = actor.attributes.into_iter().flatten().collect();
    let health = labels.get(HEALTH_ATTRIBUTE);
    let action = match message.typ {
        Some(EventMessageTypeEnum::SERVICE | EventMessageTypeEnum::NODE) => {
            ContainerEventAction::Swarm
        }
        _ => ContainerEventAction::parse(message.action.as_deref().unwrap_or_default(), health),
    };
    let time_from_seconds = || {
        message
            .time
            .and_then(|time| time.checked_mul(1_000_000_000))
    };
    Some(ContainerEvent {
        id: Arc::from(id),
        action,
        name: labels.get("name").map(strip_leading_slash),
        labels,
        time: message
            .time_nano
            .or_else(time_from_seconds)
            .unwrap_or_default(),
    })
}

/// Converts a network event. Returns `None` unless it concerns a container or a new network in the LAN.
fn convert_network_event(message: EventMessage) -> Option<ContainerEvent> {
    let actor = message.actor?;
    let actor_id = actor.id.filter(|id| !id.is_empty())?;
    let mut attributes = actor.attributes.unwrap_or_default();
    let container_id = attributes.remove("container").filter(|id| !id.is_empty());
    // Docker has the driver in `type`, and Podman in `driver`.
    let driver = attributes.get("type").or_else(|| attributes.get("driver"));
    let is_lan = driver.is_some_and(|driver| LanNetworks::is_driver(driver));

    let (id, action) = match (container_id, message.action.as_deref()) {
        (Some(container_id), _) => (container_id, ContainerEventAction::Network),
        // For Podman, the actor is the container instead of the network.
        (None, Some("connect" | "disconnect")) => (actor_id, ContainerEventAction::PodmanNetwork),
        (None, Some("create")) if is_lan => (actor_id, ContainerEventAction::LanNetwork),
        (None, _) => return None,
    };
    Some(ContainerEvent {
        id: Arc::from(id),
        action,
        name: None,
        labels: Labels::default(),
        time: message.time_nano.unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::HealthStatus;

    /// Reads a line as the client does, with bollard's strict decoding in the middle.
    fn parse_line(line: &[u8]) -> Result<Option<ContainerEvent>, EngineError> {
        let line = adapt(Bytes::copy_from_slice(line))?;
        Ok(line.and_then(|line| convert(serde_json::from_slice(&line).unwrap())))
    }

    #[test]
    fn an_unknown_scope_is_ignored() {
        let line = br#"{"Type":"container","Action":"start","Actor":{"ID":"c1"},"scope":"pod"}"#;
        let event = parse_line(line).unwrap().unwrap();
        assert_eq!(event.action, ContainerEventAction::Start);
    }

    #[test]
    fn lines_without_an_event_are_skipped_and_invalid_json_fails() {
        for line in [
            "",
            "\r",
            "{}",
            r#"{"Action":"pull"}"#,
            r#"{"Actor":{"ID":""}}"#,
            r#"{"Type":"system","Action":"start","Actor":{"ID":"c1"}}"#,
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
        assert!(event.name.is_none() && event.labels.is_empty());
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
    fn a_new_lan_network_is_recognized_in_the_events_of_docker_and_podman() {
        for (attributes, is_lan) in [
            (r#""name": "lan", "type": "macvlan""#, true),
            (r#""name": "", "network": "lan", "driver": "macvlan""#, true),
            (r#""name": "", "network": "lan", "driver": "bridge""#, false),
        ] {
            let line = format!(
                r#"{{"Type": "network", "Action": "create",
                    "Actor": {{"ID": "6b80", "Attributes": {{{attributes}}}}}}}"#
            );
            let action = parse_line(line.as_bytes())
                .unwrap()
                .map(|event| event.action);
            let expected = is_lan.then_some(ContainerEventAction::LanNetwork);
            assert_eq!(action, expected, "{attributes}");
        }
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
