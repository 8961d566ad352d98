//! What each directive of the block says to a question.

use portolan_console::{Row, Step};
use portolan_forward::UpstreamState;
use portolan_proto::Rtype;
use portolan_server::{Trace, Word};
use portolan_table::{LayerId, Source};

use super::facts::Gathered;
use super::held::Held;
use super::records::{row_of, shown};
use super::upstreams::answers;
use crate::at_work::BlockAtWork;
use crate::zones_at_work::has_zones;

/// What a directive says: the result, and what there is to say about it.
type Said = (&'static str, String);

/// The part of the trace that tells what a directive did.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Layers,
    Zones,
    Signing,
    Cache,
    Forward,
    Dns64,
    Last,
    /// A guard or a stage with a note in the trace, or a directive that takes no step.
    Other,
}

/// The directives of the block that is asked, in their order, and what each says.
pub(super) fn steps(gathered: &Gathered, trace: &Trace) -> Vec<Step> {
    let block = trace.block.as_ref();
    let Some(block) = block.and_then(|block| gathered.layout.block(block)) else {
        return Vec::new();
    };
    let mut steps = Vec::new();
    if gathered.layout.blocks.len() > 1
        && let Some(asked) = &gathered.facts.block
    {
        steps.push(Step {
            step: "block".to_owned(),
            result: "passes".to_owned(),
            text: asked.name.clone(),
            written: asked.written.clone(),
            rows: Vec::new(),
        });
    }
    let mut stanza = 0;
    // Those behind the one that decides are not asked.
    let mut is_over = false;
    // All layers are searched before one of them decides about an unknown name.
    let mut is_answered = false;
    for (name, written) in &block.stages {
        let is_repeated = steps.last().is_some_and(|step| step.step == *name);
        let kind = Kind::of(block, name);
        let said = match kind {
            Kind::Layers if !is_repeated => {
                let (result, text) = local(gathered, trace, block, name, is_answered);
                match &gathered.facts.zone {
                    Some(zone) if zone.directive.name == *name => ("answers", text),
                    _ => (result, text),
                }
            }
            Kind::Zones => zone(gathered, trace, written, is_answered),
            Kind::Signing => ("passes", gathered.facts.signing_step()),
            Kind::Cache => cache(trace, is_over),
            Kind::Forward => {
                stanza += 1;
                forward(trace, stanza - 1, is_over)
            }
            Kind::Dns64 if gathered.facts.rtype == "AAAA" && trace.asked_type == Rtype::A => (
                "passes",
                "looks up A records and translates them to AAAA".to_owned(),
            ),
            // All lines of such a directive are asked as one.
            _ if let Some(step) = steps.last_mut().filter(|_| is_repeated) => {
                step.written = step
                    .written
                    .take()
                    .map(|first| format!("{first}, {written}"));
                continue;
            }
            _ => match heard(trace, name, kind) {
                Some(said) => said,
                None if *name == trace.plugin => ("answers", String::new()),
                None if kind == Kind::Last => not_reached(),
                None => continue,
            },
        };
        is_over |= matches!(said.0, "answers" | "decides");
        is_answered |= said.0 == "answers" || said.0 == "decides" && kind != Kind::Layers;
        steps.push(Step {
            step: (*name).to_owned(),
            result: said.0.to_owned(),
            text: said.1,
            written: pool_place(gathered, block, name).or_else(|| Some(written.clone())),
            rows: rows(gathered, trace, block, name),
        });
    }
    steps
}

// === impl Kind ===

impl Kind {
    fn of(block: &BlockAtWork, directive: &str) -> Self {
        match directive {
            // It has no layer if the environment switches it off.
            "traefik-externals" => Self::Layers,
            _ if layers(block, directive).next().is_some() => Self::Layers,
            _ if has_zones(directive) => Self::Zones,
            "dnssec" => Self::Signing,
            "cache" => Self::Cache,
            "forward" => Self::Forward,
            "dns64" => Self::Dns64,
            "whoami" => Self::Last,
            _ => Self::Other,
        }
    }
}

/// Where the pool is written that has the name, if the step is that of pools: all are one stage.
fn pool_place(gathered: &Gathered, block: &BlockAtWork, step: &str) -> Option<String> {
    let mut rows = gathered.rows.iter().filter(|it| block.has(it.row.layer));
    rows.find_map(|held| match &held.row.source {
        Source::Pool(pool) if step == "pool" => block.pool_place(pool),
        _ => None,
    })
}

/// That a directive is not asked.
fn not_reached() -> Said {
    ("not_reached", "not reached".to_owned())
}

/// What a guard or a stage has said that answers by itself.
fn heard(trace: &Trace, name: &str, kind: Kind) -> Option<Said> {
    let notes = trace.notes.iter().filter(|note| note.plugin == name);
    let note = notes.min_by_key(|note| note.word == Word::Passes)?;
    if kind == Kind::Last {
        return Some(("answers", "answers every query that reaches it".to_owned()));
    }
    Some(match &note.word {
        Word::Passes => ("passes", "passes the query on".to_owned()),
        Word::Decides => ("answers", "answers the query".to_owned()),
        Word::Denies => ("passes", "the name does not exist in its zones".to_owned()),
        Word::Rewrites(name) => ("passes", format!("rewrites the name to {name}")),
        Word::Leads(name) => ("answers", format!("answers with a CNAME to {name}")),
    })
}

/// What the directive with zones says that is written at a place.
fn zone(gathered: &Gathered, trace: &Trace, written: &str, is_over: bool) -> Said {
    let zone = gathered.facts.zone.as_ref();
    match zone.filter(|zone| zone.directive.written.as_deref() == Some(written)) {
        Some(zone) => match zone.state.fault() {
            Some(fault) => ("decides", format!("zone {} {fault}", zone.apex)),
            None => (
                "answers",
                format!("zone {}, {} records", zone.apex, zone.records),
            ),
        },
        None if is_over || !trace.notes.iter().any(|note| has_zones(note.plugin)) => not_reached(),
        None => ("passes", "not in its zones".to_owned()),
    }
}

/// The layers of a block that a directive has.
fn layers<'b>(block: &'b BlockAtWork, name: &str) -> impl Iterator<Item = LayerId> + use<'b> {
    let name = name.to_owned();
    let layers = block.layers.iter().filter(move |it| it.plugin == name);
    layers.map(|it| it.layer)
}

/// What a directive says that has names.
fn local(
    gathered: &Gathered,
    trace: &Trace,
    block: &BlockAtWork,
    name: &str,
    is_over: bool,
) -> Said {
    let mine: Vec<LayerId> = layers(block, name).collect();
    let words = trace.local.layers.iter();
    let words: Vec<_> = words.filter(|word| mine.contains(&word.layer)).collect();
    if words.iter().all(|word| !word.serves) {
        return ("skipped", "does not handle this name".to_owned());
    }
    let figures = gathered.figures.layers.iter();
    let figures = figures.filter(|it| mine.contains(&it.layer));
    let names: usize = figures.map(|it| it.names - it.reverse_names).sum();
    let count = match names {
        0 => "no names".to_owned(),
        1 => "1 name".to_owned(),
        _ => format!("{names} names"),
    };
    let has = words.iter().any(|word| word.has);
    let decides = trace.local.decider.is_some_and(|it| mine.contains(&it));
    let is_in_zone = gathered.facts.zone.is_some();
    let is_heard =
        |held: &Held| mine.contains(&held.row.layer) && gathered.facts.owners.contains(&held.owner);
    let is_hidden = |held: &Held| mine.contains(&held.row.layer) && held.reason.is_some();
    match (has, decides && trace.plugin == name) {
        _ if is_in_zone && gathered.rows.iter().any(is_heard) => (
            "passes",
            format!("adds to the zone: {}", answer(gathered, &mine)),
        ),
        _ if is_in_zone && gathered.rows.iter().any(is_hidden) => {
            ("not_reached", "has this name, but is shadowed".to_owned())
        }
        _ if is_in_zone => ("passes", format!("{count}, none used in this answer")),
        _ if is_over && has => ("not_reached", "has this name, but is shadowed".to_owned()),
        _ if is_over => not_reached(),
        (_, true) if trace.local.end.is_some() => ("answers", answer(gathered, &mine)),
        (_, true) => ("decides", format!("{count}, no match and no fallthrough")),
        (_, false) if names == 0 => ("passes", count),
        (_, false) => ("passes", format!("{count}, no match")),
    }
}

/// The records of the layers that answer, and who says so.
fn answer(gathered: &Gathered, layers: &[LayerId]) -> String {
    let is_served = |held: &&Held| layers.contains(&held.row.layer) && held.row.hidden.is_none();
    let mut lines: Vec<String> = Vec::new();
    for held in gathered.rows.iter().filter(is_served).take(MAX_LINES) {
        let (rtype, value) = shown(&held.row.rdata);
        let value = value.trim_end_matches('.');
        lines.push(format!("{rtype} {value}, TTL {} s", held.row.ttl));
        let label = held.owner.label.as_ref();
        let label = label.map_or_else(String::new, |label| format!(", label {label}"));
        let by = format!("{}{label}", held.owner.phrase());
        if lines.contains(&by) {
            continue;
        }
        lines.push(by);
    }
    lines.join("\n")
}

/// What the cache says.
fn cache(trace: &Trace, is_over: bool) -> Said {
    match &trace.kept {
        _ if is_over => not_reached(),
        Some(kept) => match kept.remaining {
            Some(seconds) => ("answers", format!("cached for another {seconds} s")),
            None => ("answers", "expired, served stale".to_owned()),
        },
        None if trace.is_special || trace.is_client_refused => not_reached(),
        None => ("passes", "not cached".to_owned()),
    }
}

/// What a `forward` directive says, by its number.
fn forward(trace: &Trace, number: usize, is_over: bool) -> Said {
    let order = trace
        .outlook
        .as_ref()
        .filter(|outlook| outlook.stanza == number);
    let is_own = trace.stanza == Some(number);
    match order {
        _ if is_over => not_reached(),
        Some(outlook) => ("answers", upstreams(&outlook.upstreams)),
        None if is_own && trace.is_special => {
            ("decides", "special-use names are not forwarded".to_owned())
        }
        None if is_own && trace.is_client_refused => {
            ("decides", "client is not in allow_from".to_owned())
        }
        None => ("skipped", "does not handle this name".to_owned()),
    }
}

/// Upstreams in their order, each in a line.
fn upstreams(upstreams: &[UpstreamState]) -> String {
    let lines = upstreams.iter().enumerate().map(|(index, upstream)| {
        let order = if index == 0 { "" } else { "then " };
        format!("{order}{}, {}", upstream.address, answers(upstream))
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// What a directive has of the name.
fn rows(gathered: &Gathered, trace: &Trace, block: &BlockAtWork, name: &str) -> Vec<Row> {
    let mine: Vec<LayerId> = layers(block, name).collect();
    let rows = gathered
        .rows
        .iter()
        .filter(|it| mine.contains(&it.row.layer));
    let shown = |held: &Held| {
        let is_heard = gathered.facts.zone.is_some() || trace.local.decider == Some(held.row.layer);
        let reason = held
            .reason
            .or_else(|| (!is_heard).then_some("earlier_stage"));
        row_of(&held.name, &held.row, name, reason, held.owner.clone())
    };
    rows.map(shown).collect()
}

/// Most records that a step tells of.
const MAX_LINES: usize = 8;
