//! The state of one zone in the assembly.

use std::sync::Arc;

use portolan_zone::dnssec::{NsecChainedZone, ZoneSigner};
use portolan_zone::{MergedZone, Zone};

use super::draft::{ZoneDraft, ZoneProvenance};
use super::metrics::ZoneGauges;
use crate::directive_zones::SerialSource;

/// A zone merged with the block's local names, with its signing state.
pub(super) struct AssembledZone {
    /// The zone as its directive provides it, before local names are merged in.
    pub(super) base: Arc<Zone>,
    /// The zone with the local names merged in.
    pub(super) merged: MergedZone,
    /// The zone's signer, if this server signs it.
    pub(super) signer: Option<Arc<ZoneSigner>>,
    /// The zone with its keys and NSEC chain, as last served.
    pub(super) chained: Option<NsecChainedZone>,
    /// The directive that the zone comes from, and the inputs for choosing its serials.
    pub(super) origin: ZoneProvenance,
    /// The serial that is stored with the zone's dynamic records, if any.
    pub(super) stored_serial: Option<u32>,
    /// Whether the zone differs from its last published version.
    pub(super) has_changed: bool,
    pub(super) gauges: ZoneGauges,
}

impl AssembledZone {
    /// Returns the zone to serve, rebuilding its NSEC chain if it is signed.
    pub(super) fn served(&mut self) -> &Zone {
        let plain = self.merged.zone();
        let before = self.chained.take();
        match &self.signer {
            Some(signer) => self
                .chained
                .insert(NsecChainedZone::new(plain, signer, before.as_ref()))
                .zone(),
            None => plain,
        }
    }

    pub(super) fn draft(&self) -> ZoneDraft<'_> {
        let origin = match self.stored_serial {
            Some(serial) => self
                .origin
                .with_stored_serial(serial, self.signer.is_some()),
            None => self.origin,
        };
        ZoneDraft {
            base: &self.base,
            merged: self.merged.zone(),
            signer: self.signer.as_deref(),
            origin,
        }
    }

    /// Returns whether the zone keeps the serial of its file or primary, because it is unsigned and
    /// has no local names.
    pub(super) fn has_own_serial(&self) -> bool {
        self.origin.serial_source != SerialSource::Clock
            && self.signer.is_none()
            && self.merged.zone().digest() == self.base.digest()
    }
}
