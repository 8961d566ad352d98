//! The phrases that describe a record and its owner.

use super::{RecordItem, RecordOwnerKind, RecordProvenance, UnservedRecordReason};

impl RecordItem {
    /// Returns the record's state, followed by the reason if it is hidden.
    pub fn state_phrase(&self) -> String {
        let Some(reason) = &self.reason else {
            return self.state.to_string();
        };
        let why = match reason {
            UnservedRecordReason::BesideOtherData => "the name has other records",
            UnservedRecordReason::SeveralAliases => "another alias comes first",
            UnservedRecordReason::EarlierStage => "another directive comes first",
            UnservedRecordReason::NotAsked => {
                "queries for the name are rewritten or go to another server block"
            }
            UnservedRecordReason::ZoneData => "the zone has its own records",
            UnservedRecordReason::Delegated => "the zone delegates it",
            UnservedRecordReason::SignedZone => "the zone was signed elsewhere",
            UnservedRecordReason::ZoneMissing => "the zone is missing",
            UnservedRecordReason::CheckFails => "its health check fails",
            UnservedRecordReason::NoAddress => "it has no address",
            UnservedRecordReason::TooMany => "the record limit is exceeded",
            UnservedRecordReason::Held => "it is held, and another container has the name",
            UnservedRecordReason::Down if self.owner.kind == RecordOwnerKind::Config => {
                "a container has the name"
            }
            UnservedRecordReason::Down => "its container is not running",
            UnservedRecordReason::Other(word) => word,
        };
        format!("{}: {why}", self.state)
    }
}

impl RecordProvenance {
    /// Describes the record's source, including its host, for use in a sentence.
    pub fn phrase(&self) -> String {
        let file = self.file.as_deref().unwrap_or_default();
        match (&self.kind, self.line, &self.router) {
            (RecordOwnerKind::Container, ..) => {
                format!("{} on {}", self.short(), self.host_phrase())
            }
            (RecordOwnerKind::Service, ..) => {
                format!("{} in the swarm of {}", self.short(), self.host_phrase())
            }
            (RecordOwnerKind::Kubernetes, ..) => format!(
                "{} ({})",
                self.name.as_deref().unwrap_or_default(),
                self.host
            ),
            (RecordOwnerKind::Custom, ..) => "the custom records".to_owned(),
            (RecordOwnerKind::Etcd, ..) => {
                format!("etcd key {}", self.name.as_deref().unwrap_or_default())
            }
            (RecordOwnerKind::Pool, ..) => {
                format!("the pool {}", self.name.as_deref().unwrap_or_default())
            }
            (RecordOwnerKind::Zone, ..) => format!(
                "the zone {} ({file})",
                self.name.as_deref().unwrap_or_default()
            ),
            (RecordOwnerKind::Dynamic, ..) => {
                format!("dynupdate ({})", self.author.as_deref().unwrap_or(file))
            }
            (RecordOwnerKind::Traefik, _, Some(router)) => {
                format!("router {router} in {}", file_name(file))
            }
            (RecordOwnerKind::Traefik, ..) => file_name(file).to_owned(),
            (_, Some(line), _) => format!("line {line} of {file}"),
            (RecordOwnerKind::Config, ..) if !self.here => {
                format!("the configuration of {}", self.host)
            }
            (RecordOwnerKind::Config, ..) if file.is_empty() => "the configuration".to_owned(),
            _ => file.to_owned(),
        }
    }

    /// Describes the record's source, leaving out the host of a container or service.
    pub fn short(&self) -> String {
        match &self.name {
            Some(name) if self.kind == RecordOwnerKind::Container => format!("container {name}"),
            Some(name) if self.kind == RecordOwnerKind::Service => format!("service {name}"),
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
    use crate::items::RecordState;

    #[test]
    fn the_state_of_a_record_is_described_in_words() {
        let describe = |state: RecordState, reason: Option<UnservedRecordReason>| {
            let row = RecordItem {
                name: "a.example.".to_owned(),
                rtype: "A".to_owned(),
                value: "192.0.2.1".to_owned(),
                ttl: 60,
                stage: "hosts".to_owned(),
                state,
                reason,
                owner: RecordProvenance::default(),
            };
            row.state_phrase()
        };
        assert_eq!(describe(RecordState::Served, None), "served");
        let hidden = describe(RecordState::Hidden, Some(UnservedRecordReason::ZoneData));
        assert_eq!(hidden, "hidden: the zone has its own records");
        let newer = UnservedRecordReason::Other("newer".to_owned());
        assert_eq!(describe(RecordState::Hidden, Some(newer)), "hidden: newer");
    }
}
