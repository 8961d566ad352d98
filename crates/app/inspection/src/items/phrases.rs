//! The phrases that describe a record and its owner.

use super::{RecordItem, RecordProvenance};

impl RecordItem {
    /// Returns the record's state, followed by the reason if it is hidden.
    pub fn state_phrase(&self) -> String {
        let why = match self.reason.as_deref() {
            None => return self.state.clone(),
            Some("beside_other_data") => "the name has other records",
            Some("several_aliases") => "another alias comes first",
            Some("earlier_stage") => "another directive comes first",
            Some("not_asked") => "queries for the name are rewritten or go to another server block",
            Some("zone_data") => "the zone has its own records",
            Some("delegated") => "the zone delegates it",
            Some("signed_zone") => "the zone was signed elsewhere",
            Some("zone_missing") => "the zone is missing",
            Some("check_fails") => "its health check fails",
            Some("no_address") => "it has no address",
            Some("too_many") => "the record limit is exceeded",
            Some("held") => "it is held, and another container has the name",
            Some("down") if self.owner.kind == "config" => "a container has the name",
            Some("down") => "its container is not running",
            Some(reason) => reason,
        };
        format!("{}: {why}", self.state)
    }
}

impl RecordProvenance {
    /// Describes the record's source, including its host, for use in a sentence.
    pub fn phrase(&self) -> String {
        let file = self.file.as_deref().unwrap_or_default();
        match (&*self.kind, self.line, &self.router) {
            ("container", ..) => format!("{} on {}", self.short(), self.host_phrase()),
            ("service", ..) => format!("{} in the swarm of {}", self.short(), self.host_phrase()),
            ("kubernetes", ..) => format!(
                "{} ({})",
                self.name.as_deref().unwrap_or_default(),
                self.host
            ),
            ("custom", ..) => "the custom records".to_owned(),
            ("etcd", ..) => format!("etcd key {}", self.name.as_deref().unwrap_or_default()),
            ("pool", ..) => format!("the pool {}", self.name.as_deref().unwrap_or_default()),
            ("zone", ..) => format!(
                "the zone {} ({file})",
                self.name.as_deref().unwrap_or_default()
            ),
            ("dynamic", ..) => format!("dynupdate ({})", self.author.as_deref().unwrap_or(file)),
            ("traefik", _, Some(router)) => format!("router {router} in {}", file_name(file)),
            ("traefik", ..) => file_name(file).to_owned(),
            (_, Some(line), _) => format!("line {line} of {file}"),
            ("config", ..) if !self.here => format!("the configuration of {}", self.host),
            ("config", ..) if file.is_empty() => "the configuration".to_owned(),
            _ => file.to_owned(),
        }
    }

    /// Describes the record's source, leaving out the host of a container or service.
    pub fn short(&self) -> String {
        match &self.name {
            Some(name) if self.kind == "container" => format!("container {name}"),
            Some(name) if self.kind == "service" => format!("service {name}"),
            _ => self.phrase(),
        }
    }

    /// Returns the name of the host that the record's source is on, or "this host".
    pub(crate) fn host_phrase(&self) -> &str {
        if self.here { "this host" } else { &self.host }
    }
}

/// Returns the last component of a path.
pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_a_record_is_described_in_words() {
        let describe = |state: &str, reason: Option<&str>| {
            let row = RecordItem {
                name: "a.example.".to_owned(),
                rtype: "A".to_owned(),
                value: "192.0.2.1".to_owned(),
                ttl: 60,
                stage: "hosts".to_owned(),
                state: state.to_owned(),
                reason: reason.map(str::to_owned),
                owner: RecordProvenance::default(),
            };
            row.state_phrase()
        };
        assert_eq!(describe("served", None), "served");
        let hidden = describe("hidden", Some("zone_data"));
        assert_eq!(hidden, "hidden: the zone has its own records");
        assert_eq!(describe("hidden", Some("newer")), "hidden: newer");
    }
}
