//! The `template` directive: answers that are computed from the question.

mod data;
mod fixed;
mod setup;
mod unknown_fields;

use std::sync::Arc;

use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::position::Located;
use portolan_corefile::zone::list;
use portolan_gotemplate::{Template as GoTemplate, TemplateValue};
use portolan_proto::{
    Class, DecodedReply, ExtendedDnsError, Flags, Name, Qname, Query, Rcode, ReplyRecord, Rtype,
    Section,
};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult, RuleIndex};
use portolan_zone::read_record;

use self::data::{DataField, NameMatch, QueryData};
use self::fixed::FixedRecords;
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
    templates: Vec<PreparedTemplate>,
    /// The positions in `templates`, by zone.
    index: RuleIndex,
    /// The name of the block's view; empty if it has none.
    view: String,
}

/// A directive, with what is the same for all of its queries.
#[derive(Debug)]
struct PreparedTemplate {
    settings: Template,
    /// The fields that its records read. Making the others would be most of the cost of a query.
    fields: Vec<DataField>,
    fixed: Option<FixedRecords>,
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
        let Some(template) = self.find(request.query) else {
            return QueryStageResult::Next;
        };
        let settings = &template.settings;
        match template.records(request, &self.view) {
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
            templates: templates.into_iter().map(PreparedTemplate::new).collect(),
            index,
            view: view.to_owned(),
        }
    }

    /// Returns the first template that does not pass the query on.
    fn find(&self, query: &Query<'_>) -> Option<&PreparedTemplate> {
        let position = self.index.first(&query.qname, None, |position| {
            let settings = &self.templates[position].settings;
            settings.handles_in_zone(&query.qname, query.qtype, query.qclass)
        })?;
        self.templates.get(position)
    }
}

impl PreparedTemplate {
    fn new(settings: Template) -> Self {
        Self {
            fields: settings.used_fields(),
            fixed: FixedRecords::new(&settings.records),
            settings,
        }
    }

    /// Returns the records for a query that the template handles, or the reason why it fails.
    fn records(&self, request: &DnsRequest<'_>, view: &str) -> Result<Vec<ReplyRecord>, String> {
        let settings = &self.settings;
        let query = request.query;
        if let Some(fixed) = &self.fixed
            && query.qclass == Class::IN
            && settings.matches(&query.qname)
        {
            return Ok(fixed.for_name(&query.qname));
        }

        let zone = settings
            .zones
            .iter()
            .filter(|zone| query.qname.is_within(zone))
            .max_by_key(|zone| zone.label_count());
        let name = query.qname.to_text();
        let (zone, found) = zone
            .zip(settings.find_match(&name))
            .ok_or("no pattern of this template matches")?;
        let data = QueryData {
            request,
            zone,
            name: &name,
            rtype: settings.rtype.unwrap_or(query.qtype),
            found,
            view,
        };
        let data = data
            .to_value(&self.fields)
            .ok_or("the question is too large")?;
        settings.render(&data, query.qclass)
    }
}

impl Template {
    /// Returns whether the template answers or fails a query, instead of passing it on.
    pub fn handles(&self, qname: &Qname, qtype: Rtype, qclass: Class) -> bool {
        self.zones.iter().any(|zone| qname.is_within(zone))
            && self.handles_in_zone(qname, qtype, qclass)
    }

    /// Like [`Self::handles`], for a name that is known to be within its zones.
    fn handles_in_zone(&self, qname: &Qname, qtype: Rtype, qclass: Class) -> bool {
        let is_other_type = self.rtype.is_some_and(|rtype| rtype != qtype);
        if self.class.is_some_and(|class| class != qclass)
            || (is_other_type && !self.answers_any(qtype))
        {
            return false;
        }
        let mut zones = self.fallthrough.iter().flat_map(|it| &it.zones);
        let falls_through = is_other_type || zones.any(|zone| qname.is_within(zone));
        !falls_through || self.matches(qname)
    }

    /// Returns whether one of the patterns matches a name, or there are none.
    fn matches(&self, qname: &Qname) -> bool {
        if self.patterns.is_empty() {
            return true;
        }
        let name = qname.to_text();
        self.patterns.iter().any(|pattern| pattern.is_match(&name))
    }

    /// Returns whether `qtype` is ANY and the template has records for it. A template that
    /// only denies its own type says nothing about the others.
    fn answers_any(&self, qtype: Rtype) -> bool {
        qtype == Rtype::ANY
            && self
                .records
                .iter()
                .any(|record| record.section == Section::Answer)
    }

    /// Returns the groups of the first pattern that matches `name`, or `None` if none does.
    fn find_match<'t>(&'t self, name: &'t str) -> Option<NameMatch<'t>> {
        if self.patterns.is_empty() {
            return Some(NameMatch::Whole(name));
        }
        self.patterns
            .iter()
            .find_map(|pattern| Some(NameMatch::Groups(pattern, pattern.captures(name)?)))
    }

    /// Returns the fields that the records can read.
    fn used_fields(&self) -> Vec<DataField> {
        let is_used = |field: &DataField| {
            self.records
                .iter()
                .any(|record| record.compiled.may_read(field.name()))
        };
        DataField::ALL.into_iter().filter(is_used).collect()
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

#[cfg(test)]
mod tests;
