//! Reports the zones of a `file` or `auto` directive that are not served as written in their files.

use std::sync::Arc;

use portolan_file_watch::problems::{self, DOUBTFUL_FILE, FILE_MISSING};
use portolan_file_watch::{FileMonitorConfig, PathError};
use portolan_problems::{MAX_PER_KIND, Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;
use portolan_zone::{ParseError, ParseErrorKind, ZoneWarning, ZoneWarningKind};
use tracing::warn;

const ZONE_MISSING: ProblemKind = ProblemKind::critical("zone_missing");
const BAD_ZONE_FILE: ProblemKind = ProblemKind::warning("bad_zone_file");
const BAD_ZONE_RECORDS: ProblemKind = ProblemKind::notice("bad_zone_records");
const DUPLICATE_ZONE_FILE: ProblemKind = ProblemKind::notice("duplicate_zone_file");

/// The reporter of problems with the zones of one directive.
#[derive(Debug)]
pub(super) struct ZoneFileReporter {
    reporter: ProblemReporter,
    target: Arc<FileMonitorConfig>,
}

/// A file that is ignored because an earlier one has the same zone.
#[derive(Debug)]
pub(super) struct DuplicateZoneFile {
    pub(super) apex: Name,
    pub(super) ignored: Arc<str>,
    pub(super) served: Arc<str>,
}

impl ZoneFileReporter {
    pub(super) fn new(target: Arc<FileMonitorConfig>) -> Self {
        Self {
            reporter: ProblemReporter::new(),
            target,
        }
    }

    /// Reports a zone that is not served because its file has never been read.
    pub(super) fn unread(&self, apex: &Name, path_error: &PathError) {
        let cause = problems::cause(&self.target, path_error);
        let problem = self
            .missing(apex)
            .with_detail(format!("{cause} Queries for the zone get SERVFAIL."))
            .with_remedy(problems::remedy(&self.target, path_error));
        self.reporter.raise_with(problem, |problem| {
            problems::log_path(&self.target, path_error, problem);
        });
    }

    /// Reports a zone whose files have an error, or do not fit into the memory.
    pub(super) fn broken(&self, apex: &Name, error: &ParseError, is_served: bool) {
        let (cause, remedy) = match error.kind {
            ParseErrorKind::Memory(error) => (
                "There is not enough memory for the zone.",
                problems::memory_remedy(error, "make the zone smaller"),
            ),
            _ => (
                "The zone file has an error.",
                problems::with_restart(&self.target, format!("Correct {error}.")),
            ),
        };
        let (problem, message) = if is_served {
            let zone = subject(apex);
            let title = format!("The last change of the zone {zone} is not in effect.");
            let problem = self.about(apex, Problem::new(BAD_ZONE_FILE, zone, title));
            let detail = format!("{cause} The previous content is still served.");
            (
                problem.with_detail(detail),
                "zone not loaded, keeping the last",
            )
        } else {
            let detail = format!("{cause} Queries for the zone get SERVFAIL.");
            (
                self.missing(apex).with_detail(detail),
                "zone not loaded, its names are answered SERVFAIL",
            )
        };
        let problem = problem.with_remedy(remedy);
        self.reporter.raise_with(problem, |problem| {
            warn!(
                plugin = self.target.plugin,
                zone = %apex,
                error = %error,
                problem = problem.kind.code,
                hint = problem.remedy,
                "{message}"
            );
        });
    }

    /// Reports that a zone has been loaded, with these warnings.
    pub(super) fn loaded(&self, apex: &Name, warnings: &[ZoneWarning]) {
        let zone = subject(apex);
        self.reporter.clear(ZONE_MISSING, &zone);
        self.reporter.clear(BAD_ZONE_FILE, &zone);
        let (harmless, losses): (Vec<_>, Vec<_>) =
            warnings.iter().partition(|it| is_served_anyway(it));
        for (kind, warnings, title) in [
            (
                BAD_ZONE_RECORDS,
                losses,
                format!("Some records of the zone {zone} are not served as intended."),
            ),
            (
                DOUBTFUL_FILE,
                harmless,
                format!("The file of the zone {zone} has questionable records."),
            ),
        ] {
            let Some((first, others)) = warnings.split_first() else {
                self.reporter.clear(kind, &zone);
                continue;
            };
            let others = if others.is_empty() {
                ""
            } else {
                " The log lists more."
            };
            let remedy = if warnings.iter().any(|it| is_misread_as_root(it)) {
                "Name the zone in the Corefile, as in 'file DBFILE example.org'. Without that, \
                     the file answers for all names."
            } else {
                "Correct the zone file; portolan check lists all its warnings."
            };
            let problem = Problem::new(kind, &*zone, title)
                .with_detail(format!("{first}.{others}"))
                .with_remedy(problems::with_restart(&self.target, remedy.to_owned()));
            // Each warning is logged with the version of the zone that has it.
            self.reporter.raise_with(self.about(apex, problem), |_| {});
        }
    }

    /// Clears all problems of a zone that has been removed.
    pub(super) fn removed(&self, apex: &Name) {
        self.loaded(apex, &[]);
    }

    /// Reports these files as duplicates, and clears the problem for all others.
    pub(super) fn duplicates(&self, duplicates: &[DuplicateZoneFile]) {
        let duplicates = duplicates.get(..MAX_PER_KIND).unwrap_or(duplicates);
        self.reporter.retain(DUPLICATE_ZONE_FILE, |file| {
            duplicates
                .iter()
                .any(|duplicate| *duplicate.ignored == *file)
        });
        for DuplicateZoneFile {
            apex,
            ignored,
            served,
        } in duplicates
        {
            let problem = Problem::new(
                DUPLICATE_ZONE_FILE,
                &**ignored,
                format!("{ignored} is ignored."),
            )
            .with_detail(format!(
                "The zone {} is served from {served}.",
                subject(apex)
            ))
            .with_remedy(problems::with_restart(
                &self.target,
                "Remove one of the two files.".to_owned(),
            ));
            self.reporter
                .raise_with(self.about(apex, problem), |problem| {
                    warn!(
                        plugin = self.target.plugin,
                        zone = %apex,
                        file = %ignored,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "another file has this zone, the first by name is served: {served}"
                    );
                });
        }
    }

    /// Reports a directory that contains files, such as `example`, none of which is a zone file. If
    /// `example` is `None`, clears that problem.
    pub(super) fn no_zones(&self, directory: &str, example: Option<&str>) {
        let problem = example.map(|example| {
            let remedy = "Rename the files, for example to db.example.org for the default pattern, \
                          or change the pattern or the zones of 'auto'.";
            Problem::new(
                FILE_MISSING,
                directory,
                format!("No file in {directory} is served as a zone."),
            )
            .with_detail(format!(
                "The file name {example} does not match a zone of this directive."
            ))
            .with_remedy(problems::with_restart(&self.target, remedy.to_owned()))
            .with_plugin(self.target.plugin)
        });
        self.reporter.replace(FILE_MISSING, problem);
    }

    fn missing(&self, apex: &Name) -> Problem {
        let zone = subject(apex);
        let title = format!("The zone {zone} is not loaded.");
        self.about(apex, Problem::new(ZONE_MISSING, zone, title))
    }

    fn about(&self, apex: &Name, problem: Problem) -> Problem {
        problem.with_plugin(self.target.plugin).with_zone(apex)
    }
}

/// Returns whether clients of this server get all records in spite of a warning.
fn is_served_anyway(warning: &ZoneWarning) -> bool {
    matches!(
        warning.kind,
        ZoneWarningKind::NoNs
            | ZoneWarningKind::AliasAtApex(_)
            | ZoneWarningKind::TtlMismatch(..)
            | ZoneWarningKind::LongTtl
            | ZoneWarningKind::MovedSoa(_)
            | ZoneWarningKind::DoubledQuotes
            | ZoneWarningKind::UnusableDigest(..)
    ) && !is_misread_as_root(warning)
}

/// Returns whether the file of another zone is served as the root zone.
fn is_misread_as_root(warning: &ZoneWarning) -> bool {
    matches!(&warning.kind, ZoneWarningKind::MovedSoa(apex) if apex.is_root())
}

/// Returns the name of a zone without its final dot, unless it is the root.
fn subject(apex: &Name) -> String {
    let name = apex.to_string();
    name.strip_suffix('.')
        .filter(|short| !short.is_empty())
        .unwrap_or(&name)
        .to_owned()
}
