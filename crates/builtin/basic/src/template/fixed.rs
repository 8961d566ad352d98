//! Records in which only the owner depends on the query. Most templates have no others, and rendering and
//! parsing them for each query would be a large part of its cost.

use portolan_proto::{Class, Qname, ReplyRecord};
use portolan_zone::read_record;

use super::RecordTemplate;

/// The records of a template, as they are for a query of the class IN.
#[derive(Debug)]
pub(super) struct FixedRecords(Vec<FixedRecord>);

#[derive(Debug)]
struct FixedRecord {
    record: ReplyRecord,
    /// Whether the queried name replaces the owner.
    is_for_query: bool,
}

impl FixedRecords {
    /// Parses the records. Returns `None` if one has to be rendered, or is invalid.
    pub(super) fn new(templates: &[RecordTemplate]) -> Option<Self> {
        let records: Option<_> = templates.iter().map(FixedRecord::new).collect();
        records.map(Self)
    }

    pub(super) fn for_name(&self, qname: &Qname) -> Vec<ReplyRecord> {
        let with_owner = |fixed: &FixedRecord| {
            let mut record = fixed.record.clone();
            if fixed.is_for_query {
                record.owner = qname.to_name();
            }
            record
        };
        self.0.iter().map(with_owner).collect()
    }
}

impl FixedRecord {
    fn new(template: &RecordTemplate) -> Option<Self> {
        let after_name = text_after_name(&template.text);
        let text = after_name.map_or_else(|| template.text.clone(), |rest| format!(". {rest}"));
        if text.contains("{{") {
            return None;
        }
        Some(Self {
            record: read_record(&text, template.section, Class::IN).ok()?,
            is_for_query: after_name.is_some(),
        })
    }
}

/// Returns the rest of a record whose whole owner is `{{ .Name }}`.
fn text_after_name(text: &str) -> Option<&str> {
    let (action, rest) = text.strip_prefix("{{")?.split_once("}} ")?;
    (action.trim() == ".Name").then_some(rest)
}
