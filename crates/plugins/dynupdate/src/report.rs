//! The log lines, metrics and history of the changes to a zone.

use std::sync::Arc;

use portolan_proto::{Name, Rcode, Rtype};
use portolan_runtime::clock::now;
use portolan_zone::type_name;

use crate::history::{DeletedRrset, RefusedUpdate};
use crate::limits::MAX_LOGGED_RRSETS;
use crate::records::ChangeOrigin;
use crate::refusal::{Refusal, RefusalKind};
use crate::shared::SharedZone;
use crate::update::prescan::describe;
use crate::update::{ChangeRequest, RrsetChange};
use crate::{PLUGIN, problems};

/// Reports a request that has succeeded.
pub(crate) fn accepted(zone: &SharedZone, origin: &Arc<ChangeOrigin>, changes: &[RrsetChange]) {
    zone.metrics.count_update(Rcode::NOERROR);
    let key = problems::key_in_zone(&zone.apex, &origin.author);
    zone.refused_keys.on_success(key, now());
    let author = origin.author.as_str();
    let client = origin.client.map(tracing::field::display);
    if changes.is_empty() {
        tracing::debug!(
            plugin = PLUGIN,
            zone = %zone.apex,
            author,
            client,
            "update changed nothing"
        );
        return;
    }
    for change in changes.iter().filter(|change| change.after.is_none()) {
        zone.history().add_deletion(DeletedRrset {
            name: change.name.clone(),
            rtype: change.rtype,
            origin: Arc::clone(origin),
        });
    }
    let changes = summary(changes);
    tracing::info!(plugin = PLUGIN, zone = %zone.apex, author, client, changes, "records changed");
}

/// Reports a signed update or an edit that was refused.
pub(crate) fn refused(
    zone: &SharedZone,
    request: &ChangeRequest,
    origin: &Arc<ChangeOrigin>,
    refusal: &Refusal,
) {
    zone.metrics.count_update(refusal.rcode());
    let subject = refusal.subject.clone().or_else(|| request.subject());
    log_refusal(&zone.apex, subject.as_ref(), origin, refusal);
    if let ChangeRequest::Update(_) = request {
        remember_refusal(zone, subject, origin, refusal);
    }
}

/// Adds the refusal of a signed update to the history of a zone.
pub(crate) fn remember_refusal(
    zone: &SharedZone,
    subject: Option<(Name, Rtype)>,
    origin: &Arc<ChangeOrigin>,
    refusal: &Refusal,
) {
    if refusal.blames_client() {
        let problem = problems::updates_refused(&zone.apex, &origin.author, refusal);
        zone.refused_keys.on_failure(problem, now());
    }
    let (name, rtype) = subject.unwrap_or_else(|| (zone.apex.clone(), Rtype::SOA));
    zone.history().add_refusal(RefusedUpdate {
        name,
        rtype,
        refusal: refusal.clone(),
        origin: Arc::clone(origin),
    });
}

/// Logs a refusal. `subject` is the name and type of the record at fault.
pub(crate) fn log_refusal(
    zone: &Name,
    subject: Option<&(Name, Rtype)>,
    origin: &ChangeOrigin,
    refusal: &Refusal,
) {
    macro_rules! log {
        ($level:ident, $message:literal) => {
            tracing::$level!(
                plugin = PLUGIN,
                %zone,
                author = origin.author,
                client = origin.client.map(tracing::field::display),
                name = subject.map(|(name, _)| name.to_string()),
                r#type = subject.map(|(_, rtype)| type_name(*rtype)),
                rcode = %refusal.rcode(),
                reason = refusal.reason,
                hint = refusal.hint,
                $message
            )
        };
    }
    match refusal.kind {
        // DHCP servers find out who owns a name by trying prerequisites, so this is routine.
        RefusalKind::Prerequisite(_) | RefusalKind::StaleVersion | RefusalKind::NotFound => {
            log!(info, "update not applied");
        }
        _ => log!(warn, "update refused"),
    }
}

/// Lists the changed RRsets, as in `added printer.example.org A, deleted old.example.org TXT`.
fn summary(changes: &[RrsetChange]) -> String {
    let listed = changes.iter().take(MAX_LOGGED_RRSETS).map(|change| {
        let verb = match (&change.before, &change.after) {
            (_, None) => "deleted",
            (None, _) => "added",
            _ => "changed",
        };
        format!("{verb} {}", describe(&change.name, change.rtype))
    });
    let omitted = changes.len().saturating_sub(MAX_LOGGED_RRSETS);
    let more = (omitted > 0).then(|| format!("and {omitted} more"));
    listed.chain(more).collect::<Vec<_>>().join(", ")
}
