//! The `template` directive: answers that are computed from the question.

mod setup;

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::position::Located;
use portolan_corefile::zone::list;
use portolan_gotemplate::{Template as GoTemplate, TemplateValue};
use portolan_proto::{
    Class, DecodedReply, ExtendedDnsError, Flags, Name, Query, Rcode, ReplyRecord, Rtype, Section,
};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult, RuleIndex};
use portolan_zone::read_record;

pub(crate) use self::setup::{FORM, setup};
use crate::install::{DirectiveInstallContext, ServerBlockHandlers};
use crate::pattern::ComparableRegex;

/// The settings of one `template` directive, which generates responses from the query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    /// The query class to match, or `None` for any.
    pub class: Option<Class>,
    /// The query type to match, or `None` for any.
    pub rtype: Option<Rtype>,
    /// The zones that the directive applies to.
    pub zones: Vec<Name>,
    /// The regular expressions for the query name. The first match applies. If the list is
    /// empty, every name matches.
    pub patterns: Vec<ComparableRegex>,
    /// The records of the response.
    pub records: Vec<RecordTemplate>,
    /// The response code.
    pub rcode: Rcode,
    /// The info code and text of an Extended DNS Error (RFC 8914).
    pub ederror: Option<(ExtendedDnsError, String)>,
    /// The zones in which names that match no pattern fall through to the next stage.
    pub fallthrough: Option<Fallthrough>,
}

/// A Go template that renders one record in zone file syntax. Equality ignores the compiled form.
#[derive(Clone, Debug)]
pub struct RecordTemplate {
    /// The section of the response that the record goes into.
    pub section: Section,
    /// The template as it is written.
    pub text: String,
    compiled: Arc<GoTemplate>,
}

pub(crate) fn note(template: &Template) -> String {
    format!("answers names within {}", list(&template.zones))
}

pub(crate) fn install(
    templates: &[Located<Template>],
    context: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    if !templates.is_empty() {
        let templates = templates.iter().map(|it| it.value.clone()).collect();
        let stage = TemplateStage::new(templates, context.view);
        handlers.early_stages.push(Arc::new(stage));
    }
    Ok(())
}

impl PartialEq for RecordTemplate {
    fn eq(&self, other: &Self) -> bool {
        self.section == other.section && self.text == other.text
    }
}

impl Eq for RecordTemplate {}

/// A stage that answers queries from the `template` directives of a server block.
#[derive(Debug)]
struct TemplateStage {
    /// The directives, in configuration order.
    templates: Vec<Template>,
    /// The positions in `templates`, by zone.
    index: RuleIndex,
    /// The name of the block's view; empty if it has none.
    view: String,
}

impl QueryStage for TemplateStage {
    fn plugin(&self) -> &'static str {
        "template"
    }

    fn always_resolves_cnames(&self) -> bool {
        true
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        self.find(request.query).is_some()
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        let Some(settings) = self.find(query) else {
            return QueryStageResult::Next;
        };
        let zone = settings
            .zones
            .iter()
            .filter(|zone| query.qname.is_within(zone))
            .max_by_key(|zone| zone.label_count());
        let name = query.qname.to_string();
        let Some((zone, groups)) = zone.zip(settings.groups(&name)) else {
            return QueryStageResult::Failed("no pattern of this template matches".to_owned());
        };
        let rtype = settings.rtype.unwrap_or(query.qtype);
        let rendered = data(request, zone, name, rtype, groups, &self.view)
            .ok_or_else(|| "the question is too large".to_owned())
            .and_then(|data| settings.render(&data, query.qclass));
        match rendered {
            Ok(records) => {
                let reply = DecodedReply {
                    rcode: settings.rcode,
                    flags: Flags(Flags::AUTHORITATIVE),
                    records,
                };
                QueryStageResult::Reply(reply, settings.ederror.clone())
            }
            Err(why) => QueryStageResult::Failed(why),
        }
    }
}

impl TemplateStage {
    fn new(templates: Vec<Template>, view: &str) -> Self {
        let mut index = RuleIndex::default();
        for (position, template) in templates.iter().enumerate() {
            for zone in &template.zones {
                index.insert(position, zone, &[]);
            }
        }
        Self {
            templates,
            index,
            view: view.to_owned(),
        }
    }

    /// Returns the first template that does not pass the query on.
    fn find(&self, query: &Query<'_>) -> Option<&Template> {
        let position = self.index.first(&query.qname, None, |position| {
            self.templates[position].handles(query)
        })?;
        self.templates.get(position)
    }
}

impl Template {
    /// Returns whether the template answers or fails a query for a name within its zones.
    fn handles(&self, query: &Query<'_>) -> bool {
        let is_other_type = self.rtype.is_some_and(|qtype| qtype != query.qtype);
        if self.class.is_some_and(|class| class != query.qclass)
            || (is_other_type && !self.answers_any(query))
        {
            return false;
        }
        let mut zones = self.fallthrough.iter().flat_map(|it| &it.zones);
        let falls_through = is_other_type || zones.any(|zone| query.qname.is_within(zone));
        if self.patterns.is_empty() || !falls_through {
            return true;
        }
        let name = query.qname.to_text();
        self.patterns.iter().any(|pattern| pattern.is_match(&name))
    }

    /// Returns whether `query` is of type ANY and the template has records for it. A template that
    /// only denies its own type says nothing about the others.
    fn answers_any(&self, query: &Query<'_>) -> bool {
        query.qtype == Rtype::ANY
            && self
                .records
                .iter()
                .any(|record| record.section == Section::Answer)
    }

    /// Returns the capture groups of the first pattern that matches `name`, or `None` if none does.
    fn groups(&self, name: &str) -> Option<CaptureGroups> {
        if self.patterns.is_empty() {
            return Some(vec![("0".to_owned(), name.to_owned())]);
        }
        self.patterns.iter().find_map(|pattern| {
            let captures = pattern.captures(name)?;
            let text = |group: Option<regex::Match<'_>>| {
                group.map_or_else(String::new, |group| group.as_str().to_owned())
            };
            let numbered = captures
                .iter()
                .enumerate()
                .map(|(number, group)| (number.to_string(), text(group)));
            let named = pattern
                .capture_names()
                .flatten()
                .map(|name| (name.to_owned(), text(captures.name(name))));
            Some(numbered.chain(named).collect())
        })
    }

    /// Renders and parses the records for a query.
    fn render(&self, data: &TemplateValue, class: Class) -> Result<Vec<ReplyRecord>, String> {
        let mut records = Vec::new();
        for template in &self.records {
            let rendered = template
                .compiled
                .render(data, &|_| None)
                .map_err(|error| error.to_string())?;
            if let Some(gap) = rendered.gaps.first_in(&rendered.text) {
                return Err(format!(
                    "the template uses a value that is not available: {gap:?}"
                ));
            }
            let text = &rendered.text;
            let record = read_record(text, template.section, class);
            records.push(record.map_err(|error| format!("{error} in the record {text:?}"))?);
        }
        Ok(records)
    }
}

/// The capture groups of a pattern, keyed by both number and name.
type CaptureGroups = Vec<(String, String)>;

/// Builds the query data that `.` refers to in a Go template. Returns `None` if the data is too
/// large.
fn data(
    request: &DnsRequest<'_>,
    zone: &Name,
    name: String,
    rtype: Rtype,
    groups: CaptureGroups,
    view: &str,
) -> Option<TemplateValue> {
    let query = request.query;
    let numbered = groups
        .iter()
        .filter(|(key, _)| key.parse::<usize>().is_ok())
        .map(|(_, text)| text.as_str().into())
        .collect();
    let question = [("Name".to_owned(), original_case_name(query).into())];
    let message = [("Id".to_owned(), i64::from(query.id).into())];
    let groups = groups
        .iter()
        .map(|(key, text)| (key.clone(), text.as_str().into()));
    let metadata = [("view/name".to_owned(), view.into())];
    let entries: [(&str, TemplateValue); 10] = [
        ("Zone", zone.to_string().into()),
        ("Name", name.into()),
        ("Class", query.qclass.to_string().into()),
        ("Type", rtype.to_string().into()),
        ("Match", TemplateValue::list(numbered)?),
        ("Group", TemplateValue::map(groups.collect())?),
        ("Question", TemplateValue::map(BTreeMap::from(question))?),
        ("Message", TemplateValue::map(BTreeMap::from(message))?),
        ("Meta", TemplateValue::map(BTreeMap::from(metadata))?),
        (
            "Remote",
            request.client.ip().to_canonical().to_string().into(),
        ),
    ];
    TemplateValue::map(entries.map(|(key, value)| (key.to_owned(), value)).into())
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

#[cfg(test)]
mod tests;
