//! The answer to `/events`: one event a line, for as long as the engine runs.

use std::sync::Arc;

use futures_util::Stream;
use futures_util::stream;
use hyper::body::Incoming;
use portolan_transport::Lines;
use serde::Deserialize;

use crate::error::Error;
use crate::model::Action;
use crate::model::Event;
use crate::model::Labels;
use crate::model::plain;

/// Longest event, in octets. It has all labels of a container.
const MAX_EVENT: usize = 16 << 20;

/// An event, as far as it matters. What an engine leaves out or has no value
/// for is as good as nothing.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Message {
    /// What happened.
    #[serde(rename = "Action")]
    action: Option<String>,
    /// To what kind of thing.
    #[serde(rename = "Type")]
    kind: Option<String>,
    /// To which one.
    #[serde(rename = "Actor")]
    actor: Option<Actor>,
    /// What a health check says; Podman has it here.
    #[serde(rename = "HealthStatus")]
    health: Option<String>,
    /// When, in seconds since 1970.
    time: Option<i64>,
    /// When, in nanoseconds since 1970.
    #[serde(rename = "timeNano")]
    time_nano: Option<i64>,
}

/// The container, or the network, of an event.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Actor {
    /// Its id.
    #[serde(rename = "ID")]
    id: Option<String>,
    /// Its labels and its name.
    #[serde(rename = "Attributes")]
    attributes: Option<Labels>,
}

/// The events about containers in the body of an answer, one after the other.
pub(crate) fn events(body: Incoming) -> impl Stream<Item = Result<Event, Error>> {
    stream::try_unfold(Lines::new(body, MAX_EVENT), |mut lines| async move {
        while let Some(line) = lines.next().await? {
            if let Some(event) = read(&line)? {
                return Ok(Some((event, lines)));
            }
        }
        Ok(None)
    })
}

/// Reads an event; one without a container is none.
fn read(line: &[u8]) -> Result<Option<Event>, Error> {
    if line.trim_ascii().is_empty() {
        return Ok(None);
    }
    Ok(event(serde_json::from_slice(line)?))
}

/// The event in our own words.
fn event(message: Message) -> Option<Event> {
    let actor = message.actor?;
    let id = actor.id.filter(|id| !id.is_empty())?;
    let mut labels = actor.attributes.unwrap_or_default();
    if message.kind.as_deref() == Some("network") {
        let is_move = matches!(message.action.as_deref(), Some("connect" | "disconnect"));
        let (id, action) = match labels.remove("container").filter(|id| !id.is_empty()) {
            Some(container) => (container, Action::Network),
            // For Podman, the actor is the container instead of the network.
            None if is_move => (id, Action::PodmanNetwork),
            None => return None,
        };
        return Some(Event {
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
        Some("service" | "node") => Action::Swarm,
        _ => Action::parse(message.action.as_deref().unwrap_or_default(), health),
    };
    let seconds = || {
        message
            .time
            .and_then(|time| time.checked_mul(1_000_000_000))
    };
    Some(Event {
        id: Arc::from(id),
        action,
        name: labels.get("name").map(|name| plain(name)),
        labels,
        time: message.time_nano.or_else(seconds).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Health;

    #[test]
    fn a_line_may_have_no_event_and_has_to_be_json() {
        for line in [
            "",
            "\r",
            "{}",
            r#"{"Action":"pull"}"#,
            r#"{"Actor":{"ID":""}}"#,
        ] {
            assert!(read(line.as_bytes()).unwrap().is_none(), "{line}");
        }
        assert!(matches!(read(b"<html>"), Err(Error::Json(_))));
    }

    #[test]
    fn the_result_of_a_health_check_is_found_where_each_engine_has_it() {
        for (message, expected) in [
            (
                r#""Action": "health_status: healthy""#,
                Action::Health(Health::Healthy),
            ),
            (
                r#""Action": "health_status", "HealthStatus": "unhealthy""#,
                Action::PodmanHealth(Health::Unhealthy),
            ),
            (
                r#""Action": "health_status""#,
                Action::PodmanHealth(Health::Unknown),
            ),
            (
                r#""Action": "health_status", "HealthStatus": null"#,
                Action::PodmanHealth(Health::Unknown),
            ),
        ] {
            let line = format!(r#"{{"Actor": {{"ID": "c1", "Attributes": null}}, {message}}}"#);
            let event = read(line.as_bytes()).unwrap().unwrap();
            assert_eq!(event.action, expected, "{message}");
        }
    }

    #[test]
    fn an_event_of_a_network_is_one_of_the_container_in_it() {
        let line = r#"{"Type":"network","Action":"connect","Actor":{"ID":"949d",
            "Attributes":{"container":"c1","name":"shop_default","type":"bridge"}}}"#;
        let event = read(line.as_bytes()).unwrap().unwrap();
        assert_eq!((&*event.id, event.action), ("c1", Action::Network));
        assert!(event.name.is_none() && event.facts().is_none());
        let line = r#"{"Type":"network","Action":"connect","Actor":{"ID":"c1",
            "Attributes":{"containerExitCode":"0","image":"","name":"web","podId":""}}}"#;
        let event = read(line.as_bytes()).unwrap().unwrap();
        assert_eq!((&*event.id, event.action), ("c1", Action::PodmanNetwork));
        let line = line.replace("connect", "create");
        assert!(read(line.as_bytes()).unwrap().is_none());
    }

    #[test]
    fn an_event_has_its_time_in_nanoseconds() {
        for (message, expected) in [
            (r#""time": 7, "timeNano": 7000000001"#, 7_000_000_001),
            (r#""time": 7"#, 7_000_000_000),
            (r#""scope": "local""#, 0),
        ] {
            let line = format!(r#"{{"Actor": {{"ID": "c1"}}, {message}}}"#);
            let event = read(line.as_bytes()).unwrap().unwrap();
            assert_eq!(event.time, expected, "{message}");
        }
    }
}
