//! The `template` directive: generates answers from the query.

use std::sync::Arc;

use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_gotemplate::Template;
use portolan_proto::Ede;
use portolan_server::Stage;
use portolan_server::TemplateStage;
use regex::Regex;

use crate::translate;

/// Returns one stage for each `template` directive of a block.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let templates = block.template.iter();
    let templates = templates.map(|from| Arc::new(template(&from.value, block.view_name())) as _);
    templates.collect()
}

/// Translates a `template` directive. Its patterns and templates were validated with the
/// configuration.
fn template(from: &config::Template, view: &str) -> TemplateStage {
    let patterns = from.patterns.iter();
    let records = from.records.iter();
    TemplateStage {
        qclass: from.class,
        qtype: from.rtype,
        zones: from.zones.clone(),
        patterns: patterns
            .filter_map(|pattern| Regex::new(pattern).ok())
            .collect(),
        records: records
            .filter_map(|(section, text)| Some((*section, Template::parse(text).ok()?)))
            .collect(),
        rcode: from.rcode,
        ede: from.ederror.clone().map(|(code, text)| (Ede(code), text)),
        fallthrough: translate::fallthrough(from.fallthrough.as_ref()),
        view: view.to_owned(),
    }
}
