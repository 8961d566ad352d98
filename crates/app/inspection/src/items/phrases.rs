//! The phrases that describe a record and its owner.

use portolan_table::{AddressOrigin, SourceDetails, SourceKind};

use super::{AddressOriginWord, RecordItem, RecordProvenance, UnservedRecordReason, kinds};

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
            UnservedRecordReason::Outranked => "a source of a higher rank has the name",
            UnservedRecordReason::WithoutTls => "it has no TLS, and another site with the name has",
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
            UnservedRecordReason::Held if !self.owner.source_kind().is_workload => {
                "it is held, and another source has the name"
            }
            UnservedRecordReason::Held => "it is held, and another container has the name",
            UnservedRecordReason::Down if self.owner.is(&SourceKind::CONFIG) => {
                "a container has the name"
            }
            UnservedRecordReason::Down if !self.owner.source_kind().is_workload => {
                "it is on standby, and another source has the name"
            }
            UnservedRecordReason::Down => "its container is not running",
            UnservedRecordReason::Other(word) => word,
        };
        format!("{}: {why}", self.state)
    }

    /// Returns whether the record is hidden for a reason that its owner may not intend.
    pub fn needs_attention(&self) -> bool {
        !matches!(self.reason, None | Some(UnservedRecordReason::WithoutTls))
    }
}

impl RecordProvenance {
    /// Describes a source of `kind`, without its [link](Self::with_link_of). `own_host` is the name of this host.
    pub fn new(kind: &SourceKind, details: SourceDetails, own_host: &str) -> Self {
        Self {
            kind: kind.word.to_owned(),
            name: details.name,
            id: details.id,
            file: details.file,
            here: details.host.is_none(),
            host: details.host.unwrap_or_else(|| own_host.to_owned()),
            label: None,
            line: details.line,
            router: details.router,
            author: details.author,
            place: details.place,
            link: None,
            address_origin: details.address_origin.map(|origin| match origin {
                AddressOrigin::Reported => AddressOriginWord::Reported,
                AddressOrigin::Neighbor => AddressOriginWord::Neighbor,
                AddressOrigin::Configured => AddressOriginWord::Configured,
            }),
        }
    }

    /// Returns whether both describe one machine, which two members may list.
    pub fn is_same_machine(&self, other: &Self) -> bool {
        self.source_kind().is_external
            && self.kind == other.kind
            && self.name == other.name
            && self.id == other.id
            && self.place == other.place
    }

    /// Says where the addresses of a machine were found.
    pub fn address_sentence(&self) -> Option<&'static str> {
        match self.address_origin.as_ref()? {
            AddressOriginWord::Reported => Some("It has reported the address itself."),
            AddressOriginWord::Neighbor => {
                Some("The address was found by its MAC address, in the neighbor table.")
            }
            AddressOriginWord::Configured => {
                Some("The address is the fixed one that was entered for it.")
            }
            AddressOriginWord::Other(_) => None,
        }
    }

    /// Returns the kind of the source, which has the words for it.
    pub fn source_kind(&self) -> &'static SourceKind {
        kinds::find(&self.kind)
    }

    /// Returns whether the source is of this kind.
    pub fn is(&self, kind: &SourceKind) -> bool {
        self.kind == kind.word
    }

    /// Describes the record's source, including its host, for use in a sentence.
    pub fn phrase(&self) -> String {
        let details = SourceDetails {
            name: self.name.clone(),
            id: self.id.clone(),
            file: self.file.clone(),
            line: self.line,
            router: self.router.clone(),
            place: self.place.clone(),
            link: None,
            address_origin: None,
            author: self.author.clone(),
            host: (!self.here).then(|| self.host.clone()),
        };
        (self.source_kind().phrase)(&details)
    }

    /// Describes the source without its host, its directory and an article, as in `Caddy site at Caddyfile:4`.
    pub fn what(&self) -> String {
        let file_name = self
            .file
            .as_deref()
            .and_then(|path| path.rsplit('/').next());
        let brief = Self {
            here: true,
            file: file_name.map(str::to_owned),
            place: self.place.clone().filter(|place| *place != self.host),
            ..self.clone()
        };
        brief.short().trim_prefix("the ").to_owned()
    }

    /// Describes the record's source, leaving out the host of a container or service.
    pub fn short(&self) -> String {
        let kind = self.source_kind();
        match &self.name {
            Some(name) if kind.is_workload => format!("{} {name}", kind.label),
            _ => self.phrase(),
        }
    }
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
        let standby = describe(RecordState::Hidden, Some(UnservedRecordReason::Down));
        assert_eq!(
            standby,
            "hidden: it is on standby, and another source has the name"
        );
        let newer = UnservedRecordReason::Other("newer".to_owned());
        assert_eq!(describe(RecordState::Hidden, Some(newer)), "hidden: newer");
    }
}
