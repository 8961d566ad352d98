//! Keeps a zone's wildcard answering for the empty non-terminals above names from Kubernetes.
//!
//! A Service is named `NAME.NAMESPACE.ZONE` without anybody asking for that. By RFC 4592 §2.2.2, this
//! would take `NAMESPACE.ZONE` and its subdomains away from `*.ZONE`.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_table::{RecordTable, TableLayerId};
use portolan_zone::{LookupOutcome, ZoneAnswer, ZoneMap};

/// The table layers whose empty non-terminals do not block a wildcard.
pub struct ImpliedNames {
    /// The record table.
    pub table: Arc<RecordTable>,
    /// The layers of `k8s_gateway`.
    pub layers: Vec<TableLayerId>,
}

impl ImpliedNames {
    /// Returns the answer of the wildcard that an empty non-terminal of these layers keeps from
    /// matching `qname`.
    pub(super) fn wildcard_answer(
        &self,
        zones: &ZoneMap,
        qname: &Name,
        qtype: Rtype,
    ) -> Option<ZoneAnswer> {
        let zone = zones.zone(zones.apex_of(qname)?)?;
        // A validator would reject the answer.
        if zone.signer().is_some() || zone.is_presigned() {
            return None;
        }
        let snapshot = self.table.load();
        let is_implied = |name: &Name| {
            let entries = snapshot.find(name.as_wire());
            self.layers.iter().any(|layer| entries.exists_in(*layer))
        };
        let existing = |name: &Name| {
            zones
                .answer(name, qtype, false)
                .filter(|answer| !has_no_records(answer))
        };
        let (wildcard, mut answer) = qname
            .ancestors()
            .take_while(|name| name != zone.apex())
            .skip_while(|name| !is_implied(name))
            .take_while(|name| existing(name).is_none())
            .find_map(|name| {
                let wildcard = name.parent()?.wildcard_child()?;
                existing(&wildcard).map(|answer| (wildcard, answer))
            })?;
        for record in &mut answer.reply.records {
            if record.owner == wildcard {
                record.owner = qname.clone();
            }
        }
        Some(answer)
    }
}

impl fmt::Debug for ImpliedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ImpliedNames").field(&self.layers).finish()
    }
}

/// Returns whether the queried name, unless it is an apex, has no records of any type.
pub(super) fn has_no_records(answer: &ZoneAnswer) -> bool {
    answer.outcome == LookupOutcome::Denied { passes: true }
}
