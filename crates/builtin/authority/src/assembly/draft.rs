//! A zone version before it has a serial.

use portolan_proto::Rtype;
use portolan_zone::Zone;
use portolan_zone::dnssec::ZoneSigner;

use crate::directive_zones::SerialSource;

/// A zone version that still needs a serial.
pub(super) struct ZoneDraft<'z> {
    /// The zone as its directive provides it, before local names are merged in.
    pub(super) base: &'z Zone,
    /// The zone with the local names merged in.
    pub(super) merged: &'z Zone,
    pub(super) signer: Option<&'z ZoneSigner>,
    pub(super) origin: ZoneProvenance,
}

/// The directive that a zone comes from, and the inputs for choosing its serials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ZoneProvenance {
    pub(super) serial_source: SerialSource,
    pub(super) plugin: &'static str,
    /// The serial in the zone file. It is lower than the zone's after an edit that did not raise
    /// it.
    pub(super) file_serial: Option<u32>,
    /// Whether the server block has a source of local names, such as Docker, that can add names to
    /// the zone.
    pub(super) takes_local_names: bool,
    /// The number of feeds, of `dynupdate` or `etcd`, that add records to the zone.
    pub(super) feeds: usize,
    /// Whether the SOA is one of the zone's dynamic records.
    pub(super) is_seeded: bool,
    /// Whether the zone may have secondaries.
    pub(super) is_transferred: bool,
    /// The serial that is stored with the dynamic records, if it replaces that of the directive.
    pub(super) stored_serial: Option<u32>,
}

impl ZoneProvenance {
    /// Returns whether the SOA comes from a zone file, and is neither dynamic nor generated.
    pub(super) fn has_file(self) -> bool {
        let is_written = matches!(
            self.serial_source,
            SerialSource::Origin | SerialSource::Primary
        );
        is_written && !self.is_seeded
    }

    /// Returns the inputs for a zone whose dynamic records are stored with `serial`. That serial
    /// is served only if the zone has no other source and no signatures. It never goes to a
    /// secondary, because it misses changes of the configuration and returns with a backup.
    pub(super) fn with_stored_serial(self, serial: u32, is_signed: bool) -> Self {
        let is_alone = !self.has_file() && self.feeds == 1 && !self.takes_local_names && !is_signed;
        let serial_source = if is_alone && !self.is_transferred {
            SerialSource::Stored
        } else if self.is_seeded {
            SerialSource::Origin
        } else {
            return self;
        };
        Self {
            serial_source,
            stored_serial: Some(serial),
            file_serial: None,
            ..self
        }
    }
}

impl ZoneDraft<'_> {
    /// Returns a digest that changes whenever the zone needs a new serial.
    pub(super) fn content(&self) -> u64 {
        // An update may change nothing but the serial to which the clock is added.
        let has_base = self.origin.is_seeded && self.origin.is_transferred;
        match self.origin.stored_serial {
            Some(base) if has_base => self.digest() ^ u64::from(base),
            _ => self.digest(),
        }
    }

    fn digest(&self) -> u64 {
        self.merged.digest() ^ self.signer.map_or(0, ZoneSigner::digest)
    }

    /// Returns whether the zone contains neither local names nor signatures made by this server.
    pub(super) fn is_plain(&self) -> bool {
        self.digest() == self.base.digest()
    }

    /// Returns whether the zone was signed elsewhere, so that its serial cannot be changed.
    pub(super) fn has_signed_serial(&self) -> bool {
        self.base.rrset(self.base.apex(), Rtype::RRSIG).is_some()
    }

    /// Returns the serial written in the zone's file or, without a file, that of the unmerged zone.
    /// A restart would begin from this serial.
    pub(super) fn written_serial(&self) -> u32 {
        self.origin
            .file_serial
            .unwrap_or_else(|| self.origin_serial())
    }

    /// Returns the serial of the unmerged zone, or the stored serial that replaces it.
    pub(super) fn origin_serial(&self) -> u32 {
        self.origin
            .stored_serial
            .unwrap_or_else(|| self.base.soa().serial)
    }
}
