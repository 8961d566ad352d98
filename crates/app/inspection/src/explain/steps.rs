//! Summarizes what each directive of the server block does with a query.

use portolan_config::DirectivePlace;
use portolan_corefile::source::LocalDataKind;
use portolan_forward::{Resolver, UpstreamOrigin, UpstreamStatus};
use portolan_pool::POOL;
use portolan_proto::{Name, Rtype};
use portolan_server::{PassReason, QueryTrace, QueryTraceResult, TraceStepOutcome, allow_private};
use portolan_table::TableLayerId;

use super::facts::collect::CollectedQueryFacts;
use super::facts::rows::RecordWithProvenance;
use crate::active::block::ActiveServerBlock;
use crate::active::directive::DirectiveKind;
use crate::items::{ExplanationStep, ExplanationStepResult, RecordItem, UnservedRecordReason};
use crate::records::{record_item, type_and_value};
use crate::status::upstreams::describe_state;
use crate::text::grouped;

/// The result of an explanation step and its description.
type QueryStepSummary = (ExplanationStepResult, String);

/// The kind of a directive, which determines the part of the query trace that describes its effect
/// on the query.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QueryStepKind {
    Layers,
    Zones,
    Signing,
    ForwardFilter,
    Cache,
    Forward,
    Dns64,
    Last,
    /// Any other directive: one that records its own notes in the query trace, or one that plays no
    /// part in answering.
    Other,
}

/// Returns a step for each directive of the block that handles the query, in execution order. The owners of
/// their rows have links only if the reader `is_authorized`.
pub(crate) fn steps(
    collected: &CollectedQueryFacts,
    trace: &QueryTrace,
    is_authorized: bool,
) -> Vec<ExplanationStep> {
    let block = trace.block.as_ref();
    let Some(block) = block.and_then(|block| collected.layout.block(block)) else {
        return Vec::new();
    };
    let mut steps = Vec::new();
    if collected.layout.blocks.len() > 1
        && let Some(asked) = &collected.facts.routing.block
    {
        steps.push(ExplanationStep {
            step: "block".to_owned(),
            result: ExplanationStepResult::Passes,
            text: asked.name.clone(),
            written: asked.written.clone(),
            rows: Vec::new(),
        });
    }
    if trace.allow_private_line.is_some() {
        steps.push(ExplanationStep {
            step: allow_private::FORM.name().to_owned(),
            result: ExplanationStepResult::Decides,
            text: "the client may not see private names".to_owned(),
            written: block.directive_location(allow_private::FORM.name()),
            rows: Vec::new(),
        });
        return steps;
    }
    let mut stanza = 0;
    // Directives after the deciding one are not reached.
    let mut is_over = false;
    // All layers are searched before one of them decides about an unknown name.
    let mut is_answered = false;
    for (name, written) in &block.stages {
        let is_repeated = steps.last().is_some_and(|step| step.step == *name);
        let kind = QueryStepKind::classify(block, name);
        let answering = block.answering_location(name, trace);
        let summary = match kind {
            QueryStepKind::Layers if !is_repeated => {
                let (result, text) = local_summary(collected, trace, block, name, is_answered);
                match &collected.facts.zone {
                    Some(zone) if zone.directive.name == *name => {
                        (ExplanationStepResult::Answers, text)
                    }
                    _ => (result, text),
                }
            }
            QueryStepKind::Zones => zone(collected, trace, block, written, is_answered),
            QueryStepKind::Signing => (
                ExplanationStepResult::Passes,
                collected.facts.signing_step(),
            ),
            // The plugin fills this in if the query gets that far.
            QueryStepKind::ForwardFilter if !is_repeated => not_reached(),
            QueryStepKind::Cache => cache_summary(trace, is_over),
            QueryStepKind::Forward => {
                stanza += 1;
                forward_summary(trace, stanza - 1, is_over)
            }
            QueryStepKind::Dns64
                if collected.facts.rtype == Rtype::AAAA && trace.effective_type == Rtype::A =>
            {
                (
                    ExplanationStepResult::Passes,
                    "looks up A records and translates them to AAAA".to_owned(),
                )
            }
            // Repeated lines of such a directive form a single step. It names the line that answers,
            // or else all of them.
            _ if is_repeated && answering.is_some() => continue,
            _ if is_repeated && let Some(step) = steps.last_mut() => {
                step.written = step
                    .written
                    .take()
                    .map(|first| format!("{first}, {written}"));
                continue;
            }
            _ => match summary_from_notes(trace, name, kind) {
                Some(summary) => summary,
                None if *name == trace.plugin => (ExplanationStepResult::Answers, String::new()),
                None if kind == QueryStepKind::Last => not_reached(),
                None => continue,
            },
        };
        let (result, text) = summary;
        is_over |= matches!(
            result,
            ExplanationStepResult::Answers | ExplanationStepResult::Decides
        );
        is_answered |= match result {
            ExplanationStepResult::Answers => true,
            ExplanationStepResult::Decides => kind != QueryStepKind::Layers,
            _ => false,
        };
        let location = match kind {
            QueryStepKind::Forward => block.forward_location(stanza - 1, &trace.effective_name),
            _ => answering.or_else(|| pool_location(collected, block, name)),
        };
        steps.push(ExplanationStep {
            step: (*name).to_owned(),
            result,
            text,
            written: location.or_else(|| Some(written.clone())),
            rows: rows(collected, trace, block, name, is_authorized),
        });
    }
    with_settings_marked(steps, block)
}

/// Marks the `forward` directives that come from the settings. Those for zones are left out unless they
/// take part, because they have no lines that a reader would look for.
fn with_settings_marked(
    mut steps: Vec<ExplanationStep>,
    block: &ActiveServerBlock,
) -> Vec<ExplanationStep> {
    let mut stanzas = block.resolver.iter().flat_map(Resolver::stanzas);
    steps.retain_mut(|step| {
        if DirectiveKind::from_name(&step.step) != DirectiveKind::Forward {
            return true;
        }
        let Some(stanza) = stanzas
            .next()
            .filter(|stanza| stanza.origin() == UpstreamOrigin::Setting)
        else {
            return true;
        };
        step.written = Some("settings".to_owned());
        let is_idle = matches!(
            step.result,
            ExplanationStepResult::Skipped | ExplanationStepResult::NotReached
        );
        !is_idle || stanza.forwarded_zones().iter().any(Name::is_root)
    });
    steps
}

impl QueryStepKind {
    fn classify(block: &ActiveServerBlock, directive: &str) -> Self {
        if block
            .source_kind(directive)
            .is_some_and(LocalDataKind::is_table)
        {
            return Self::Layers;
        }
        if block.has_zones(directive) {
            return Self::Zones;
        }
        let mut filters = block.plugins.at(DirectivePlace::BeforeCache);
        if filters.any(|filter| filter.name == directive) {
            return Self::ForwardFilter;
        }
        match DirectiveKind::from_name(directive) {
            DirectiveKind::Dnssec => Self::Signing,
            DirectiveKind::Cache => Self::Cache,
            DirectiveKind::Forward => Self::Forward,
            DirectiveKind::Dns64 => Self::Dns64,
            DirectiveKind::Whoami => Self::Last,
            DirectiveKind::Source(_) | DirectiveKind::Template | DirectiveKind::Other => {
                Self::Other
            }
        }
    }
}

/// Returns the file and line of the `pool` directive that contains the queried name, if the
/// directive named `step` provides pools. An explanation shows all pools as one step.
fn pool_location(
    collected: &CollectedQueryFacts,
    block: &ActiveServerBlock,
    step: &str,
) -> Option<String> {
    collected
        .rows
        .iter()
        .filter(|entry| layers(block, step).any(|layer| layer == entry.row.layer))
        .find_map(|entry| block.pool_location(&entry.row.source.of_kind(&POOL)?.name))
}

fn not_reached() -> QueryStepSummary {
    (ExplanationStepResult::NotReached, "not reached".to_owned())
}

/// Summarizes the notes that the directive `name` left in the query trace while filtering or
/// answering the query. Returns `None` if it left none.
fn summary_from_notes(
    trace: &QueryTrace,
    name: &str,
    kind: QueryStepKind,
) -> Option<QueryStepSummary> {
    let note = trace
        .steps
        .iter()
        .filter(|note| note.plugin == name)
        .min_by_key(|note| note.outcome == TraceStepOutcome::Passes)?;
    if kind == QueryStepKind::Last {
        return Some((
            ExplanationStepResult::Answers,
            "answers every query that reaches it".to_owned(),
        ));
    }
    Some(match &note.outcome {
        TraceStepOutcome::Passes => (
            ExplanationStepResult::Passes,
            "passes the query on".to_owned(),
        ),
        TraceStepOutcome::Decides => (
            ExplanationStepResult::Answers,
            "answers the query".to_owned(),
        ),
        TraceStepOutcome::Denies => (
            ExplanationStepResult::Passes,
            "the name does not exist in its zones".to_owned(),
        ),
        TraceStepOutcome::Rewrites(name) => (
            ExplanationStepResult::Passes,
            format!("rewrites the name to {name}"),
        ),
        TraceStepOutcome::Chases(name) => (
            ExplanationStepResult::Answers,
            format!("answers with a CNAME to {name}"),
        ),
    })
}

/// Summarizes what the zone directive at the file and line `written` did with the query.
fn zone(
    collected: &CollectedQueryFacts,
    trace: &QueryTrace,
    block: &ActiveServerBlock,
    written: &str,
    is_over: bool,
) -> QueryStepSummary {
    let zone = collected.facts.zone.as_ref();
    match zone.filter(|zone| zone.directive.written.as_deref() == Some(written)) {
        Some(zone) => match zone.state.unavailable_reason() {
            Some(error) => (
                ExplanationStepResult::Decides,
                format!("zone {} {error}", zone.apex),
            ),
            None => (
                ExplanationStepResult::Answers,
                format!("zone {}, {} records", zone.apex, grouped(zone.records)),
            ),
        },
        None if is_over || !trace.steps.iter().any(|note| block.has_zones(note.plugin)) => {
            not_reached()
        }
        None => (
            ExplanationStepResult::Passes,
            "no match in its zones".to_owned(),
        ),
    }
}

/// Iterates over the record table layers of `block` that belong to the directive `name`.
fn layers(block: &ActiveServerBlock, name: &str) -> impl Iterator<Item = TableLayerId> {
    block
        .layers
        .iter()
        .filter(move |local| local.source.name == name)
        .map(|local| local.layer)
}

/// Summarizes what a directive that provides local names, such as `hosts`, did with the query.
fn local_summary(
    collected: &CollectedQueryFacts,
    trace: &QueryTrace,
    block: &ActiveServerBlock,
    name: &str,
    is_over: bool,
) -> QueryStepSummary {
    let mine: Vec<TableLayerId> = layers(block, name).collect();
    let layer_traces: Vec<_> = trace
        .local
        .layers
        .iter()
        .filter(|layer_trace| mine.contains(&layer_trace.layer))
        .collect();
    if layer_traces.iter().all(|layer_trace| !layer_trace.serves) {
        return (
            ExplanationStepResult::Skipped,
            "does not handle this name".to_owned(),
        );
    }
    let names: usize = collected
        .stats
        .layers
        .iter()
        .filter(|stats| mine.contains(&stats.layer))
        .map(|stats| stats.names - stats.reverse_names)
        .sum();
    let count = match names {
        0 => "no names".to_owned(),
        1 => "1 name".to_owned(),
        _ => format!("{} names", grouped(names)),
    };
    let has = layer_traces.iter().any(|layer_trace| layer_trace.has_name);
    let decides = trace.local.decider.is_some_and(|it| mine.contains(&it));
    let is_in_zone = collected.facts.zone.is_some();
    let is_served = |entry: &RecordWithProvenance| {
        mine.contains(&entry.row.layer) && collected.facts.local.owners.contains(&entry.owner)
    };
    let is_hidden =
        |entry: &RecordWithProvenance| mine.contains(&entry.row.layer) && entry.reason.is_some();
    match (has, decides && trace.plugin == name) {
        _ if is_in_zone && collected.rows.iter().any(is_served) => (
            ExplanationStepResult::Passes,
            format!("adds to the zone: {}", describe_answer(collected, &mine)),
        ),
        _ if is_in_zone && collected.rows.iter().any(is_hidden) => (
            ExplanationStepResult::NotReached,
            "has this name, but is shadowed".to_owned(),
        ),
        _ if is_in_zone => (
            ExplanationStepResult::Passes,
            format!("{count}, none used in this answer"),
        ),
        _ if let Some((layer, reason)) = trace.local.passed_on
            && mine.contains(&layer)
            && !is_over =>
        {
            (
                ExplanationStepResult::Passes,
                describe_pass(reason).to_owned(),
            )
        }
        _ if is_over && has => (
            ExplanationStepResult::NotReached,
            "has this name, but is shadowed".to_owned(),
        ),
        _ if is_over => not_reached(),
        (_, true) if trace.local.end.is_some() => (
            ExplanationStepResult::Answers,
            describe_answer(collected, &mine),
        ),
        (_, true) => (
            ExplanationStepResult::Decides,
            format!("{count}, no match and no fallthrough"),
        ),
        (true, false) if !decides => (
            ExplanationStepResult::Passes,
            format!("{count}, another source has a better match"),
        ),
        (_, false) if names == 0 => (ExplanationStepResult::Passes, count),
        (_, false) => (ExplanationStepResult::Passes, format!("{count}, no match")),
    }
}

fn describe_pass(reason: PassReason) -> &'static str {
    match reason {
        PassReason::KeptPublic => "keeps this name public",
        PassReason::ForwardedZone => "has a wildcard, but forward names this zone",
        PassReason::OtherType => "has this name, and leaves other types to the upstreams",
        PassReason::Attribute => "has a wildcard, which is only for the names of hosts",
    }
}

/// Lists the records that the record table layers `layers` serve for the queried name, each with
/// its source, one per line.
fn describe_answer(collected: &CollectedQueryFacts, layers: &[TableLayerId]) -> String {
    let is_served = |entry: &&RecordWithProvenance| {
        layers.contains(&entry.row.layer) && entry.row.hidden.is_none() && entry.reason.is_none()
    };
    let mut lines: Vec<String> = Vec::new();
    for entry in collected.rows.iter().filter(is_served).take(MAX_LINES) {
        let (rtype, value) = type_and_value(&entry.row.rdata);
        let value = value.trim_end_matches('.');
        lines.push(format!("{rtype} {value}, TTL {} s", entry.row.ttl));
        let label = entry
            .owner
            .label
            .as_ref()
            .map_or_else(String::new, |label| format!(", label {label}"));
        let by = format!("{}{label}", entry.owner.phrase());
        if lines.contains(&by) {
            continue;
        }
        lines.push(by);
    }
    lines.join("\n")
}

fn cache_summary(trace: &QueryTrace, is_over: bool) -> QueryStepSummary {
    match &trace.cached {
        _ if is_over => not_reached(),
        Some(hit) => match hit.remaining {
            Some(seconds) => (
                ExplanationStepResult::Answers,
                format!("cached for another {seconds} s"),
            ),
            None => (
                ExplanationStepResult::Answers,
                "expired, served stale".to_owned(),
            ),
        },
        None if trace.is_special || trace.is_client_refused => not_reached(),
        None if !trace.reads_cache => (
            ExplanationStepResult::Passes,
            "its content is shown only with a login or a token, or to root".to_owned(),
        ),
        None => (ExplanationStepResult::Passes, "not cached".to_owned()),
    }
}

/// Summarizes what the `forward` directive with index `number` did with the query.
fn forward_summary(trace: &QueryTrace, number: usize, is_over: bool) -> QueryStepSummary {
    let order = trace
        .preview
        .iter()
        .flat_map(|first| first.chain())
        .find(|preview| preview.stanza == number);
    let is_passed_on = trace.answering_stanza.is_some_and(|last| number < last);
    let is_own = trace.stanza == Some(number);
    match order {
        _ if trace.is_forwarded_by_other_block => not_reached(),
        Some(preview) if is_over && matches!(trace.result, QueryTraceResult::Upstreams) => {
            let upstreams = upstreams(&preview.upstreams);
            (
                ExplanationStepResult::NotReached,
                format!("if the query is passed on: {upstreams}"),
            )
        }
        _ if is_over => not_reached(),
        Some(preview) if is_passed_on => {
            let upstreams = upstreams(&preview.upstreams);
            (
                ExplanationStepResult::Passes,
                format!("passes the query on after asking {upstreams}"),
            )
        }
        Some(preview) => (
            ExplanationStepResult::Answers,
            upstreams(&preview.upstreams),
        ),
        None if is_own && trace.is_special => (
            ExplanationStepResult::Decides,
            "special-use names are not forwarded".to_owned(),
        ),
        None if is_own && trace.is_client_refused => (
            ExplanationStepResult::Decides,
            "client is not in allow_from".to_owned(),
        ),
        None => (
            ExplanationStepResult::Skipped,
            "does not handle this name".to_owned(),
        ),
    }
}

/// Lists the upstreams in the order in which they are tried, one per line.
fn upstreams(upstreams: &[UpstreamStatus]) -> String {
    let lines = upstreams.iter().enumerate().map(|(index, upstream)| {
        let order = match (upstream.is_backup, index) {
            (true, _) => "as a backup ",
            (false, 0) => "",
            (false, _) => "then ",
        };
        format!("{order}{}, {}", upstream.address, describe_state(upstream))
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the rows that the directive `name` provides for the queried name.
fn rows(
    collected: &CollectedQueryFacts,
    trace: &QueryTrace,
    block: &ActiveServerBlock,
    name: &str,
    is_authorized: bool,
) -> Vec<RecordItem> {
    let mine: Vec<TableLayerId> = layers(block, name).collect();
    let rows = collected
        .rows
        .iter()
        .filter(|it| mine.contains(&it.row.layer));
    let to_api_row = |entry: &RecordWithProvenance| {
        let is_served =
            collected.facts.zone.is_some() || trace.local.matching_layer() == Some(entry.row.layer);
        let reason = entry
            .reason
            .clone()
            .or_else(|| (!is_served).then_some(UnservedRecordReason::EarlierStage));
        let mut owner = entry.owner.clone();
        if is_authorized {
            owner = owner.with_link_of(&entry.row.source);
        }
        record_item(&entry.name, &entry.row, name, reason, owner)
    };
    rows.map(to_api_row).collect()
}

/// The maximum number of records listed for one directive in a query explanation.
const MAX_LINES: usize = 8;
