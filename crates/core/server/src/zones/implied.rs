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
        let answer_if_has_records = |name: &Name| {
            zones
                .answer(name, qtype, false)
                .filter(|answer| !has_no_records(answer))
        };

        // Walk up from `qname`. The search for a wildcard starts at the first implied name, because
        // only such a name is not allowed to block one.
        let mut has_reached_implied_name = false;
        for name in qname.ancestors() {
            if name == *zone.apex() {
                return None;
            }
            if !has_reached_implied_name && !is_implied(&name) {
                continue;
            }
            has_reached_implied_name = true;

            // A name with records blocks the wildcards above it, as usual (RFC 4592 §3.3.1).
            if answer_if_has_records(&name).is_some() {
                return None;
            }
            if let Some(wildcard) = name.parent().and_then(|parent| parent.wildcard_child())
                && let Some(mut answer) = answer_if_has_records(&wildcard)
            {
                replace_owner(&mut answer, &wildcard, qname);
                return Some(answer);
            }
        }
        None
    }
}

impl fmt::Debug for ImpliedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ImpliedNames").field(&self.layers).finish()
    }
}

/// Makes `qname` the owner of the records of `wildcard` in an answer.
fn replace_owner(answer: &mut ZoneAnswer, wildcard: &Name, qname: &Name) {
    for record in &mut answer.reply.records {
        if record.owner == *wildcard {
            record.owner = qname.clone();
        }
    }
}

/// Returns whether the queried name, unless it is an apex, has no records of any type.
pub(super) fn has_no_records(answer: &ZoneAnswer) -> bool {
    answer.outcome == LookupOutcome::Denied { passes: true }
}
