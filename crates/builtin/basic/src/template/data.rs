//! The data about a query that `.` refers to in a Go template.

use std::collections::BTreeMap;

use portolan_gotemplate::TemplateValue;
use portolan_proto::{Name, Query, Rtype};
use portolan_server::DnsRequest;
use regex::{Captures, Match};

use crate::pattern::ComparableRegex;

const QUESTION_NAME: &str = "Name";
const MESSAGE_ID: &str = "Id";

/// A field of the data.
#[derive(Clone, Copy, Debug)]
pub(super) enum DataField {
    Zone,
    Name,
    Class,
    Type,
    Match,
    Group,
    Question,
    Message,
    Meta,
    Remote,
}

/// The way in which a template has matched a name.
pub(super) enum NameMatch<'t> {
    /// The template has no patterns.
    Whole(&'t str),
    Groups(&'t ComparableRegex, Captures<'t>),
}

/// Everything that the fields are made from.
pub(super) struct QueryData<'t> {
    pub(super) request: &'t DnsRequest<'t>,
    pub(super) zone: &'t Name,
    pub(super) name: &'t str,
    pub(super) rtype: Rtype,
    pub(super) found: NameMatch<'t>,
    /// The name of the block's view; empty if it has none.
    pub(super) view: &'t str,
}

impl DataField {
    pub(super) const ALL: [Self; 10] = [
        Self::Zone,
        Self::Name,
        Self::Class,
        Self::Type,
        Self::Match,
        Self::Group,
        Self::Question,
        Self::Message,
        Self::Meta,
        Self::Remote,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Zone => "Zone",
            Self::Name => "Name",
            Self::Class => "Class",
            Self::Type => "Type",
            Self::Match => "Match",
            Self::Group => "Group",
            Self::Question => "Question",
            Self::Message => "Message",
            Self::Meta => "Meta",
            Self::Remote => "Remote",
        }
    }

    /// Returns the names of the fields within this one, in a template with these `patterns`.
    pub(super) fn subfields(self, patterns: &[ComparableRegex]) -> Vec<&str> {
        match self {
            Self::Group => patterns
                .iter()
                .flat_map(|pattern| pattern.capture_names().flatten())
                .collect(),
            Self::Question => vec![QUESTION_NAME],
            Self::Message => vec![MESSAGE_ID],
            Self::Zone
            | Self::Name
            | Self::Class
            | Self::Type
            | Self::Match
            | Self::Meta
            | Self::Remote => Vec::new(),
        }
    }
}

impl NameMatch<'_> {
    /// Returns the text of each group, starting with the whole match.
    fn numbered(&self) -> Vec<TemplateValue> {
        match self {
            Self::Whole(name) => vec![(*name).into()],
            Self::Groups(_, captures) => captures.iter().map(group_text).collect(),
        }
    }

    /// Returns the text of each group under its number, and also under its name if it has one.
    fn by_number_and_name(&self) -> Vec<(String, TemplateValue)> {
        let mut groups: Vec<_> = (0_usize..)
            .map(|number| number.to_string())
            .zip(self.numbered())
            .collect();
        if let Self::Groups(pattern, captures) = self {
            let names = pattern.capture_names().flatten();
            groups.extend(names.map(|name| (name.to_owned(), group_text(captures.name(name)))));
        }
        groups
    }
}

impl QueryData<'_> {
    /// Returns a map with these `fields`, or `None` if it is too large.
    pub(super) fn to_value(&self, fields: &[DataField]) -> Option<TemplateValue> {
        let mut entries = BTreeMap::new();
        for &field in fields {
            entries.insert(field.name().to_owned(), self.field(field)?);
        }
        TemplateValue::map(entries)
    }

    fn field(&self, field: DataField) -> Option<TemplateValue> {
        let query = self.request.query;
        let single = |key: &str, value| TemplateValue::map([(key.to_owned(), value)].into());
        Some(match field {
            DataField::Zone => self.zone.to_string().into(),
            DataField::Name => self.name.into(),
            DataField::Class => query.qclass.to_string().into(),
            DataField::Type => self.rtype.to_string().into(),
            DataField::Match => TemplateValue::list(self.found.numbered())?,
            DataField::Group => {
                TemplateValue::map(self.found.by_number_and_name().into_iter().collect())?
            }
            DataField::Question => single(QUESTION_NAME, original_case_name(query).into())?,
            DataField::Message => single(MESSAGE_ID, i64::from(query.id).into())?,
            DataField::Meta => single("view/name", self.view.into())?,
            DataField::Remote => self.request.client.ip().to_canonical().to_string().into(),
        })
    }
}

fn group_text(group: Option<Match<'_>>) -> TemplateValue {
    group.map_or("", |group| group.as_str()).into()
}

/// Returns the query's name in the letter case that the client used.
fn original_case_name(query: &Query<'_>) -> String {
    let mut text = query.qname.to_string();
    let mut typed = query.question.iter().copied();
    let mut labels = Vec::new();
    while let Some(length) = typed.next().filter(|length| *length > 0) {
        labels.extend(typed.by_ref().take(usize::from(length)));
        labels.push(b'.');
    }
    // Only letters can differ. A name that contains escapes stays in lower case.
    if text.len() == labels.len() {
        text = text
            .chars()
            .zip(labels)
            .map(|(lower, typed)| {
                if typed.eq_ignore_ascii_case(&u8::try_from(lower).unwrap_or_default()) {
                    char::from(typed)
                } else {
                    lower
                }
            })
            .collect();
    }
    text
}
