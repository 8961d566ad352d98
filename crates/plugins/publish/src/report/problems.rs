//! The problems that publishers report to the problem registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_problems::{MAX_PER_KIND, Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;

use super::{NamePublishStatus, PublishReportKey, ZonePublishStatus};
use crate::error::PublishError;
use crate::plan::{NO_ZONE_REASONS, NamePublishStatusKind, OTHER_TYPE, PublishNameScope};

pub(crate) const FAILS: ProblemKind = ProblemKind::warning("publish_fails");
pub(crate) const HELD: ProblemKind = ProblemKind::warning("publish_held");
pub(crate) const CONTESTED: ProblemKind = ProblemKind::warning("publish_contested");
pub(crate) const WAITS: ProblemKind = ProblemKind::warning("publish_waits");
pub(crate) const OWNERSHIP_DROPPED: ProblemKind = ProblemKind::warning("publish_ownership_dropped");
pub(crate) const NOT_PUBLISHED: ProblemKind = ProblemKind::notice("name_not_published");
pub(crate) const NO_TRANSFER: ProblemKind = ProblemKind::info("publish_no_transfer");

pub(crate) const WAITS_REMEDY: &str =
    "Make that source work again, or remove it from the configuration.";

pub(crate) const CONTESTED_REMEDY: &str =
    "Give each server that publishes in the zone its own 'owner'.";

pub(crate) const MIXED_REMEDY: &str =
    "Give the name either addresses or an alias as its target, the same in all sources.";

pub(crate) const OWNERSHIP_DROPPED_REMEDY: &str = "If the server behind a webhook does not support TXT \
    records, write 'ownership none'. If it only rejects their names, change 'txt_prefix' and \
    'txt_wildcard'.";

const PLUGIN: &str = "publish";

/// The strength of the request to publish a name, which decides whether skipping it is a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublishRequestLevel {
    /// No source wants the name, so the publisher would delete it or leave it alone.
    None,
    /// The name is requested only because the publisher is set to publish all local names, some of
    /// which are never meant to be published.
    AllNames,
    /// A container label or a Kubernetes annotation requests publication of the name.
    Explicit,
}

/// Builds the problem of a publisher whose `source` is incomplete.
pub(crate) fn waits(publisher: &str, source: &str) -> Problem {
    let title = format!("The publisher {publisher} is waiting for {source}.");
    Problem::new(WAITS, publisher, title)
        .with_plugin(PLUGIN)
        .with_detail(
            "Some names cannot be collected. Until they can, new names are published, but none is \
             updated or deleted.",
        )
        .with_remedy(WAITS_REMEDY)
}

pub(crate) fn no_transfer(zone: &Name, failure: &PublishError) -> Problem {
    let text = without_final_dot(zone);
    let title = format!("The zone {text} cannot be transferred for publishing.");
    Problem::new(NO_TRANSFER, text, title)
        .with_plugin(PLUGIN)
        .with_zone(zone)
        .with_detail(format!(
            "{} Names are published, but obsolete names from before this server started are not \
             deleted. The transfer is retried every hour.",
            sentence(&failure.to_string())
        ))
        .with_remedy(sentence(failure.hint()))
}

/// Returns advice for a skipped name, or `None` if no action is needed or the problem affects the
/// whole zone.
pub(crate) fn remedy(
    name: &Name,
    (state, why): (NamePublishStatusKind, &str),
    demand: PublishRequestLevel,
    scope: &PublishNameScope,
) -> Option<&'static str> {
    let has_no_zone = NO_ZONE_REASONS.contains(&why);
    Some(match state {
        NamePublishStatusKind::Published
        | NamePublishStatusKind::Held
        | NamePublishStatusKind::Contested => return None,
        NamePublishStatusKind::Refused | NamePublishStatusKind::Unstable => {
            "Look for the cause at the provider. The name is retried at least once an hour, and \
             after a restart."
        }
        _ if demand == PublishRequestLevel::None || !scope.contains(name) || why == OTHER_TYPE => {
            return None;
        }
        _ if demand == PublishRequestLevel::AllNames
            && (has_no_zone || state == NamePublishStatusKind::Private) =>
        {
            return None;
        }
        NamePublishStatusKind::Outside if has_no_zone => {
            "Correct the name, add its zone to 'zone' or to the provider's filter, or leave it \
             out with 'exclude'."
        }
        NamePublishStatusKind::Outside => "Choose another name, or leave it out with 'exclude'.",
        NamePublishStatusKind::Private => {
            "Set 'target' to a public address, allow its address with 'networks', or leave it \
             out with 'exclude'."
        }
        NamePublishStatusKind::Waiting => {
            "Give the source of the name an address. portolan explain NAME shows why it has none; \
             for the public address, run portolan wan."
        }
        NamePublishStatusKind::Manual => {
            "If another program manages the records of one type, leave that type out of 'types'. \
             Otherwise give the source an address of that type and take the name over, or choose \
             another name."
        }
        NamePublishStatusKind::Foreign => {
            "Take the name over with 'adopt', leave the other owner's record type out of 'types', \
             or choose another name."
        }
        NamePublishStatusKind::Conflict => {
            "Use addresses instead of an alias, check that 'types' includes the type of the \
             existing record, or choose another name."
        }
    })
}

/// Returns advice for a name whose existing records a takeover would replace.
pub(crate) fn takeover_remedy(name: &Name, state: NamePublishStatusKind) -> String {
    let quote = if name.is_wildcard() { "'" } else { "" };
    let command = format!(
        "portolan publish --take-over {quote}{}{quote}",
        without_final_dot(name)
    );
    match state {
        NamePublishStatusKind::Foreign => format!(
            "If that owner no longer publishes the name, run {command}, or use 'adopt' for all \
             its names. Otherwise choose another name."
        ),
        _ => format!(
            "Stop any other program that updates the record, then run {command} to take it over. \
             To see the change first, add --once --dry-run."
        ),
    }
}

/// Replaces the problems in `reporter` with those found in the reports of all publishers.
///
/// Nothing is logged here, because the publishers already log every failed attempt and every name.
pub(crate) fn update(
    reporter: &ProblemReporter,
    reports: &BTreeMap<PublishReportKey, Arc<ZonePublishStatus>>,
) {
    let zones = |problem: fn(&PublishReportKey, &ZonePublishStatus) -> Option<Problem>| {
        reports
            .iter()
            .filter_map(move |(key, report)| problem(key, report))
    };
    reporter.replace_with(FAILS, zones(fails), |_| {});
    reporter.replace_with(HELD, zones(held), |_| {});
    reporter.replace_with(CONTESTED, zones(contested), |_| {});
    reporter.replace_with(OWNERSHIP_DROPPED, zones(ownership_dropped), |_| {});
    let names = reports.iter().flat_map(|((publisher, _), report)| {
        report.names.all().iter().filter_map(move |(name, entry)| {
            let remedy = entry.remedy.as_deref()?;
            let is_elsewhere = entry.state == NamePublishStatusKind::Outside
                && has_other(reports, publisher, name);
            (!is_elsewhere).then(|| not_published(publisher, name, entry, remedy))
        })
    });
    reporter.replace_with(NOT_PUBLISHED, names.take(MAX_PER_KIND), |_| {});
}

pub(crate) fn confirm_remedy(publisher: &str) -> String {
    format!("Check the list with portolan publish, then run portolan publish confirm {publisher}.")
}

/// Returns whether another publisher is responsible for a name.
fn has_other(
    reports: &BTreeMap<PublishReportKey, Arc<ZonePublishStatus>>,
    publisher: &str,
    name: &Name,
) -> bool {
    reports.iter().any(|((other, zone), report)| {
        let entry = report.names.get(name);
        **other != *publisher
            && name.is_within(zone)
            && entry.is_none_or(|entry| entry.state != NamePublishStatusKind::Outside)
    })
}

fn fails(key: &PublishReportKey, report: &ZonePublishStatus) -> Option<Problem> {
    let (error, hint) = report.failure.as_ref()?;
    let publisher = &key.0;
    let zone = zone_text(&key.1);
    let title = match report.elsewhere {
        None => format!("Changes of {zone} are not published."),
        Some(_) => format!("This server cannot take over publishing in {zone}."),
    };
    let remedy = match *hint {
        "" => "Check the provider's log or status page. The attempt is repeated.".to_owned(),
        hint => sentence(hint),
    };
    let problem = in_zone(FAILS, key, title).with_remedy(remedy);
    Some(problem.with_detail(format!("The publisher {publisher} fails: {error}.")))
}

fn held(key: &PublishReportKey, report: &ZonePublishStatus) -> Option<Problem> {
    let names = count(report, NamePublishStatusKind::Held)?;
    let title = format!("Deletions in {} need a confirmation.", zone_text(&key.1));
    let problem = in_zone(HELD, key, title).with_remedy(confirm_remedy(&key.0));
    Some(problem.with_detail(format!(
        "{names} names would be deleted at once, which is more than 'max_delete' allows."
    )))
}

fn contested(key: &PublishReportKey, report: &ZonePublishStatus) -> Option<Problem> {
    count(report, NamePublishStatusKind::Contested)?;
    let publisher = &key.0;
    let zone = zone_text(&key.1);
    let title = format!("Another program publishes in {zone} with the same owner.");
    let problem = in_zone(CONTESTED, key, title).with_remedy(CONTESTED_REMEDY);
    Some(problem.with_detail(format!(
        "Names come back each time that {publisher} deletes them."
    )))
}

fn ownership_dropped(key: &PublishReportKey, report: &ZonePublishStatus) -> Option<Problem> {
    let count = Some(report.dropped_ownership_records).filter(|count| *count > 0)?;
    let title = format!("The provider of {} drops ownership records.", key.0);
    let problem = in_zone(OWNERSHIP_DROPPED, key, title).with_remedy(OWNERSHIP_DROPPED_REMEDY);
    Some(problem.with_detail(format!(
        "The provider accepted the ownership (TXT) records of {count} RRsets, but does not list \
         them. The publisher updates these RRsets for now, but will not recognize them as its own \
         after a restart."
    )))
}

fn not_published(publisher: &str, name: &Name, entry: &NamePublishStatus, remedy: &str) -> Problem {
    let text = without_final_dot(name);
    let why = &entry.why;
    let (title, detail) = match entry.state {
        NamePublishStatusKind::Published => (
            format!("The alias for {text} is not published."),
            "Another source gives the name addresses, which take precedence.".to_owned(),
        ),
        _ => (
            if entry.sources.is_empty() {
                format!("{text} cannot be deleted at the provider.")
            } else {
                format!("{text} is not published.")
            },
            format!("The publisher {publisher} skips it: {why}."),
        ),
    };
    let source = entry
        .sources
        .first()
        .map(|source| format!(" The name comes from {source}."));
    Problem::new(NOT_PUBLISHED, format!("{text} ({publisher})"), title)
        .with_plugin(PLUGIN)
        .with_zone(name)
        .with_detail(detail + &source.unwrap_or_default())
        .with_remedy(remedy)
}

fn in_zone(kind: ProblemKind, (publisher, zone): &PublishReportKey, title: String) -> Problem {
    let subject = format!("{} ({publisher})", zone_text(zone));
    let problem = Problem::new(kind, subject, title).with_plugin(PLUGIN);
    if zone.is_root() {
        problem
    } else {
        problem.with_zone(zone)
    }
}

fn count(report: &ZonePublishStatus, state: NamePublishStatusKind) -> Option<usize> {
    let count = report
        .names
        .values()
        .filter(|entry| entry.state == state)
        .count();
    (count > 0).then_some(count)
}

/// Formats a zone for a message. The root represents the zones that have not been discovered yet.
fn zone_text(zone: &Name) -> String {
    if zone.is_root() {
        "all zones".to_owned()
    } else {
        without_final_dot(zone)
    }
}

pub(crate) fn without_final_dot(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}

fn sentence(clause: &str) -> String {
    let mut letters = clause.chars();
    let mut text = String::new();
    if let Some(first) = letters.next() {
        text.extend(first.to_uppercase());
    }
    text.extend(letters);
    text.push('.');
    text
}
