//! The problems of lists that cannot be loaded, updated or stored.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::SystemTime;

use portolan_filtering::index::RefusedExpressions;
use portolan_filtering::list::SharedList;
use portolan_filtering::load::{ListFormat, ListLine, ListLoadError, ParsedList};
use portolan_household::ListLocation;
use portolan_household::catalog::CATALOG;
use portolan_inspection::text::join_abridged;
use portolan_problems::{Problem, ProblemKind};
use portolan_server::BlockedResponse;

const MAX_NAMED_SERVICES: usize = 10;

pub(crate) const LIST_MISSING: ProblemKind = ProblemKind::warning("list_missing");

pub(crate) const LIST_STALE: ProblemKind = ProblemKind::warning("list_stale");

pub(crate) const LIST_SKIPPED: ProblemKind = ProblemKind::notice("list_mostly_skipped");

pub(crate) const LIST_ADDRESSES_SKIPPED: ProblemKind =
    ProblemKind::notice("list_addresses_skipped");

pub(crate) const LIST_BLOCKS_SUFFIX: ProblemKind = ProblemKind::info("list_blocks_suffix");

pub(crate) const LIST_NOT_STORED: ProblemKind = ProblemKind::warning("list_not_stored");

pub(crate) const RULES_TOO_LARGE: ProblemKind = ProblemKind::warning("rules_too_large");
pub(crate) const SERVICE_UNKNOWN: ProblemKind = ProblemKind::warning("service_unknown");

pub(crate) const CLOCK_RESTRICTS: ProblemKind = ProblemKind::warning("clock_restricts");

/// The sentence for a doubt about the clock that decides answers.
pub(crate) const CLOCK_IN_DOUBT: &str =
    "The clock of this host is in doubt, so restrictions that may have ended still apply.";

pub(crate) fn clock_restricts() -> Problem {
    Problem::new(CLOCK_RESTRICTS, "", CLOCK_IN_DOUBT)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail(
            "By the clock alone, an offline time, a timed rule or a pause would be different now.",
        )
        .with_remedy(
            "Check that the host reaches a time server. Until then, portolan group online GROUP \
             lets a group online.",
        )
}

/// Describes the `count` rules whose regular expressions do not fit into the memory.
pub(crate) fn rules_too_large(RefusedExpressions { count, error }: RefusedExpressions) -> Problem {
    let title = "There is not enough memory for all rules with regular expressions.";
    Problem::new(RULES_TOO_LARGE, "rules", title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail(format!("All are kept, but {count} of them have no effect."))
        .with_remedy(format!(
            "Raise the memory limit of {} MiB, or remove expressions with large counts such as {{1,63}}.",
            error.limit_mib
        ))
}

/// Describes the services that rules name and the catalog does not have, if there are any.
pub(crate) fn unknown_services(ids: &[String]) -> Option<Problem> {
    let title = "Rules name services that the catalog does not have.";
    let problem = Problem::new(SERVICE_UNKNOWN, "services", title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail("These rules are kept, but have no effect.")
        .with_private_detail(format!(
            "The services are {}.",
            join_abridged(ids, MAX_NAMED_SERVICES)
        ))
        .with_remedy(
            "Run portolan block services to see whether they have new IDs, and replace or \
             remove the rules.",
        );
    (!ids.is_empty()).then_some(problem)
}

/// Describes a failed attempt. `last_success` is the date of the copy in use, if there is one.
pub(crate) fn update_failed(
    list: &SharedList,
    error: &ListLoadError,
    last_success: Option<SystemTime>,
) -> Problem {
    let location = &list.location;
    let noun = list.format.noun();
    let subject = location.to_string();
    let problem = match last_success {
        None => {
            let title = format!("The {noun} {location} cannot be loaded: {error}.");
            Problem::new(LIST_MISSING, subject, title).with_detail(match list.format {
                ListFormat::Rules => "None of its rules apply.",
                ListFormat::Services => "The rules for services are kept, but block nothing.",
            })
        }
        Some(time) => {
            let title = format!("The {noun} {location} cannot be updated: {error}.");
            let date = humantime::format_rfc3339_seconds(time.max(SystemTime::UNIX_EPOCH));
            Problem::new(LIST_STALE, subject, title)
                .with_detail(format!("The copy from {date} stays in use."))
        }
    };
    let for_catalog = match (location, error) {
        (ListLocation::File(path), ListLoadError::Read(error)) => catalog_remedy(path, error),
        _ => None,
    };
    problem
        .with_plugin(BlockedResponse::PLUGIN)
        .with_remedy(for_catalog.unwrap_or_else(|| remedy(location, error).to_owned()))
}

/// Returns the remedy for a missing file that has the name of a list in the catalog.
pub(crate) fn catalog_remedy(path: &Path, error: &io::Error) -> Option<String> {
    let entry = CATALOG.iter().find(|entry| path.ends_with(entry.name))?;
    (error.kind() == ErrorKind::NotFound).then(|| {
        format!(
            "To use this list from the catalog, write {} in place of its name, or remove the name \
             and run portolan block list add {}.",
            entry.url, entry.name
        )
    })
}

/// Returns the problem if a list has at least nine skipped lines for each rule.
pub(crate) fn mostly_skipped(location: &ListLocation, list: &ParsedList) -> Option<Problem> {
    let rules = list.rules.len();
    let skipped = list.skipped_lines;
    if skipped < 9 * rules {
        return None;
    }

    let example = list.examples.first()?;
    let title = format!("Nearly all lines of the list {location} are skipped.");
    let number = example.line.number;
    let reason = example.reason;
    let detail = format!("{skipped} lines block nothing. In line {number}, {reason}.");
    let problem = Problem::new(LIST_SKIPPED, location.to_string(), title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail(detail)
        .with_remedy("Use the publisher's version of the list for Pi-hole or AdGuard Home.");
    Some(problem)
}

/// Returns the problem if a list has regular expressions that are meant for addresses in answers.
pub(crate) fn addresses_skipped(location: &ListLocation, list: &ParsedList) -> Option<Problem> {
    let subject = location.to_string();
    let lines = match list.address_regexes {
        0 => return None,
        // A list that the server itself offers must not keep it from being healthy.
        _ if CATALOG.iter().any(|entry| entry.url == subject) => return None,
        1 => "1 line is".to_owned(),
        count => format!("{count} lines are"),
    };
    let title =
        format!("The regular expressions for addresses in the list {location} block nothing.");
    let problem = Problem::new(LIST_ADDRESSES_SKIPPED, subject, title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail(format!(
            "{lines} skipped, because regular expressions apply only to names."
        ))
        .with_remedy(
            "If the list is against DNS rebinding, replace it with rebind_protection in the \
             blocklist directive. Otherwise add the addresses to a list as ranges, such as \
             192.0.2.0/24.",
        );
    Some(problem)
}

/// Returns the problem if a list has a rule for a whole common suffix such as `com`.
pub(crate) fn blocks_suffix(location: &ListLocation, list: &ParsedList) -> Option<Problem> {
    let (ListLine { number, text }, suffix) = list.suffix_rule.as_ref()?;
    let (detail, remedy) = match location {
        ListLocation::Url(_) => (
            "is skipped, because it is almost certainly a mistake",
            format!(
                "Tell the publisher. If you do want that, add your own rule for {suffix} with \
                 portolan block deny or portolan block allow."
            ),
        ),
        ListLocation::File(_) => (
            "applies, because the list is a local file",
            "Remove the line unless you want that.".to_owned(),
        ),
    };
    let title = format!("The list {location} has a rule for every name in {suffix}.");
    let problem = Problem::new(LIST_BLOCKS_SUFFIX, location.to_string(), title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail(format!("Line {number}, {text}, {detail}."));
    Some(problem.with_remedy(remedy))
}

pub(crate) fn not_stored(location: &ListLocation, path: &Path, error: &io::Error) -> Problem {
    let directory = path.parent().unwrap_or(path).display();
    let title = format!("The list {location} cannot be stored in {directory}: {error}.");
    Problem::new(LIST_NOT_STORED, location.to_string(), title)
        .with_plugin(BlockedResponse::PLUGIN)
        .with_detail("The list is in use, but it must be downloaded again after a restart.")
        .with_remedy(
            "Make the directory writable for the server's user, or free some space. Then run \
             portolan block refresh.",
        )
}

fn remedy(location: &ListLocation, error: &ListLoadError) -> &'static str {
    let is_file = matches!(location, ListLocation::File(_));
    match error {
        ListLoadError::Read(error) if is_file && error.kind() == ErrorKind::NotFound => {
            "Create the file, or correct its path in the configuration."
        }
        ListLoadError::Read(error) if is_file && error.kind() == ErrorKind::InvalidData => {
            "Save the file as UTF-8 text."
        }
        ListLoadError::Read(_) if is_file => {
            "Make sure that the path is a regular file that the server's user can read."
        }
        ListLoadError::Download(_) | ListLoadError::Read(_) => {
            "Check the URL and the network connection. The download is retried, and portolan \
             block refresh retries it now."
        }
        ListLoadError::RetryLater(..) => {
            "Wait. The download is retried when the server asks for it."
        }
        ListLoadError::Shrunk { .. } => {
            "Open the URL to see whether it shows an error. If the list stays this short, it is \
             accepted after 7 days."
        }
        ListLoadError::BlocksMost { .. } => {
            "If the list names the sites to allow, add it as an allow list. Otherwise wait for \
             its publisher to correct it. To use it as it is, save it as a local file."
        }
        ListLoadError::Html => {
            "Use the URL of the raw text, not that of a page which displays it. A login page \
             of the network or a proxy can also cause this."
        }
        ListLoadError::OtherFormat(_) | ListLoadError::NoRules => {
            "Use the publisher's list in Adblock, hosts or domains format."
        }
        ListLoadError::NoCatalog(_) => {
            "Check that the property services names a copy of AdGuard's services.json. The \
             attempt is repeated."
        }
        ListLoadError::TooLarge => "Use a smaller list, or split it.",
        ListLoadError::TooManyPatterns | ListLoadError::ComplexRegexes => {
            "Use lists that are made for DNS servers rather than browsers, or remove some \
             patterns."
        }
        ListLoadError::OutOfMemory(_) => {
            "The list is tried again. If this lasts, use fewer or smaller lists, or raise the \
             memory limit."
        }
    }
}
