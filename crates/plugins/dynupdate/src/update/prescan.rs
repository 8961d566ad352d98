//! The checks of a request that need no records. They run before it is queued, so a request that
//! fails them never occupies the writer.

use portolan_console::editor::{EditAction, MAX_TTL, RecordEdit};
use portolan_proto::{Class, Name, ReplyRecord, Rrset, Rtype, UpdateMessage};
use portolan_zone::{is_valid_rdata, type_name};

use super::types::{is_dnssec, is_meta, is_singleton};
use crate::limits::ZoneLimits;
use crate::refusal::{Refusal, RefusalKind};
use crate::rights::{KeyRights, relative};

/// Checks the format and size of an update, and the permissions of its key.
pub(crate) fn check_update(
    message: &UpdateMessage,
    rights: &KeyRights<'_>,
    limits: ZoneLimits,
) -> Result<(), Refusal> {
    let compared = message
        .prerequisites
        .iter()
        .filter(|record| record.class == Class::IN);
    let changed = message
        .updates
        .iter()
        .filter(|record| matches!(record.class, Class::IN | Class::NONE));
    for record in compared.chain(changed).filter(|it| !is_meta(it.rtype)) {
        check_value(&record.owner, record.rtype, &record.rdata)?;
    }
    for record in &message.updates {
        check_form(rights.apex, record)?;
        check_not_dnssec(&record.owner, record.rtype)?;
        rights.check(&record.owner, record.rtype)?;
    }
    rights.check_known()?;
    let only_deletes = message.updates.iter().all(|it| it.class != Class::IN);
    let counted_updates = if only_deletes {
        0
    } else {
        message.updates.len()
    };
    check_count(message.prerequisites.len() + counted_updates, limits)
}

/// Checks the name, type and values of an edit.
pub(crate) fn check_edit(
    apex: &Name,
    edit: &RecordEdit,
    limits: ZoneLimits,
) -> Result<(), Refusal> {
    let name = &edit.name;
    let rtype = edit.rtype;
    check_within(apex, name, rtype)?;
    let (ttl, added, removed) = match &edit.action {
        EditAction::Set { ttl, values } => (Some(*ttl), &values[..], &[][..]),
        EditAction::Modify { ttl, add, remove } => (*ttl, &add[..], &remove[..]),
        EditAction::Delete => (None, &[][..], &[][..]),
    };
    let fault = if is_meta(rtype) {
        format!("{} is not a record type", type_name(rtype))
    } else if ttl.is_some_and(|ttl| ttl > MAX_TTL) {
        format!("the TTL must be from 0 to {MAX_TTL}")
    } else if added.is_empty() && matches!(edit.action, EditAction::Set { .. }) {
        "an RRset needs at least one value".to_owned()
    } else if added.len() > 1 && is_singleton(rtype) {
        format!("a name has at most one {} record", type_name(rtype))
    } else {
        check_not_dnssec(name, rtype)?;
        for value in added.iter().chain(removed) {
            check_value(name, rtype, value)?;
        }
        return check_count(added.len(), limits);
    };
    Err(Refusal::new(RefusalKind::Malformed, fault).about(name, rtype))
}

/// Checks that a name is in the zone.
pub(super) fn check_within(apex: &Name, name: &Name, rtype: Rtype) -> Result<(), Refusal> {
    if name.is_within(apex) {
        return Ok(());
    }
    let reason = format!("{} is not in the zone {}", relative(name), relative(apex));
    Err(Refusal::new(RefusalKind::OutsideZone, reason).about(name, rtype))
}

/// Returns the refusal of an RRset that would not fit into a response.
pub(super) fn rrset_too_large(name: &Name, rtype: Rtype) -> Refusal {
    let reason = format!(
        "{} would exceed the limit of {} bytes for one RRset",
        describe(name, rtype),
        Rrset::MAX_WIRE
    );
    Refusal::new(RefusalKind::TooLarge, reason).about(name, rtype)
}

/// Formats the name and type of an RRset.
pub(crate) fn describe(name: &Name, rtype: Rtype) -> String {
    format!("{} {}", relative(name), type_name(rtype))
}

/// Checks one record of the update section (RFC 2136 section 3.4.1).
fn check_form(apex: &Name, record: &ReplyRecord) -> Result<(), Refusal> {
    let name = &record.owner;
    let rtype = record.rtype;
    check_within(apex, name, rtype)?;
    let deletes_name = record.class == Class::ANY && rtype == Rtype::ANY;
    let fault = match record.class {
        _ if is_meta(rtype) && !deletes_name => "this type cannot be in a zone",
        Class::ANY | Class::NONE if record.ttl != 0 => "a deletion must have the TTL 0",
        Class::ANY if !record.rdata.is_empty() => "the deletion of an RRset must have no data",
        Class::IN | Class::ANY | Class::NONE => return Ok(()),
        _ => "the class must be IN, ANY or NONE",
    };
    let reason = format!("{}: {fault}", describe(name, rtype));
    Err(Refusal::new(RefusalKind::Malformed, reason).about(name, rtype))
}

fn check_value(name: &Name, rtype: Rtype, rdata: &[u8]) -> Result<(), Refusal> {
    if u16::try_from(rdata.len()).is_err() {
        return Err(rrset_too_large(name, rtype));
    }
    if is_valid_rdata(rtype, rdata) {
        return Ok(());
    }
    let reason = format!(
        "{}: the data is not valid for this type",
        describe(name, rtype)
    );
    Err(Refusal::new(RefusalKind::Malformed, reason).about(name, rtype))
}

fn check_not_dnssec(name: &Name, rtype: Rtype) -> Result<(), Refusal> {
    if !is_dnssec(rtype) {
        return Ok(());
    }
    let reason = format!(
        "{}: DNSSEC records cannot be updated",
        describe(name, rtype)
    );
    Err(Refusal::new(RefusalKind::UnsupportedType, reason).about(name, rtype))
}

fn check_count(count: usize, limits: ZoneLimits) -> Result<(), Refusal> {
    let limit = limits.max_update_records;
    if count <= limit {
        return Ok(());
    }
    let reason =
        format!("the update has {count} records, and the limit is {limit} (max_update_records)");
    let hint = "Send smaller updates, or raise max_update_records in dynupdate.";
    Err(Refusal::new(RefusalKind::TooLarge, reason).with_hint(hint))
}
