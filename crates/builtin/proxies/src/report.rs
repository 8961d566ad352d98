//! Reports the paths, files and places of a directive whose names are not served.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;

use portolan_file_watch::problems::{DOUBTFUL_FILE, FILE_MISSING, FILE_TOO_LARGE, FILE_UNREADABLE};
use portolan_file_watch::{FileMonitor, PathError, PathErrorKind, problems};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_source::MemoryRefusal;
use portolan_text::shell_word;

use crate::findings::{Omission, OmissionCause};
use crate::includes::IncludeFault;
use crate::layout::{Evidence, Layout};
use crate::problems::{BAD_PROXY_FILE, NO_PROXY_SITES, SKIPPED_PROXY_NAMES};
use crate::site::{Place, Proxy};
use crate::syntax_error::SyntaxError;
use crate::tree::{ConfigRoot, ConfigTree, SiteSearch};
use crate::{MAX_DEPTH, MAX_NAMES, words};

/// The reporter of the problems that all proxies can have, and of mistakes in the files of nginx and Caddy.
#[derive(Debug)]
pub(crate) struct SiteProblemReporter {
    plugin: &'static str,
    expects_sites: bool,
    /// The roots in which the last search found neither a site nor a reason for that.
    empty_roots: BTreeSet<Arc<str>>,
    reporter: ProblemReporter,
}

/// The kind, the title and the remedy of a problem.
type Description = (ProblemKind, String, String);

const EARLIER_SITES_STAY: &str = "Any sites that were read from there earlier are still served.";

/// The maximum number of places that one problem lists.
const MAX_LISTED_PLACES: usize = 5;

/// The maximum number of causes that are reported.
const MAX_CAUSES: usize = 50;

impl SiteProblemReporter {
    pub(crate) fn new(plugin: &'static str, expects_sites: bool) -> Self {
        Self {
            plugin,
            expects_sites,
            empty_roots: BTreeSet::new(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Reports a file that cannot be parsed.
    pub(crate) fn report_broken(&self, path: &str, error: SyntaxError) {
        let title = format!("{path}:{} has a mistake: {}.", error.line, error.kind);
        let problem = Problem::new(BAD_PROXY_FILE, path, title)
            .with_detail(EARLIER_SITES_STAY)
            .with_remedy("Correct the file.")
            .with_plugin(self.plugin);
        self.reporter.raise(problem);
    }

    /// Clears the problem of a file that is intact or gone.
    pub(crate) fn clear_broken(&self, path: &str) {
        self.reporter.clear(BAD_PROXY_FILE, path);
    }

    /// Reports the omissions of a search, with one problem for each cause.
    pub(crate) fn report_omissions(&self, search: &SiteSearch) {
        let mut places = BTreeMap::<_, Vec<_>>::new();
        for Omission { cause, place } in &search.omissions {
            places.entry(cause).or_default().push(place);
        }
        let problems: Vec<_> = places
            .iter()
            .take(MAX_CAUSES)
            .filter_map(|(cause, places)| omission_problem(cause, places))
            .map(|problem| problem.with_plugin(self.plugin))
            .collect();
        for kind in [SKIPPED_PROXY_NAMES, DOUBTFUL_FILE, FILE_TOO_LARGE] {
            let of_kind = problems.iter().filter(|problem| problem.kind == kind);
            self.reporter.replace(kind, of_kind.cloned());
        }
    }

    /// Remembers the roots in which a search has found neither a site nor a reason for that.
    pub(crate) fn find_empty_roots(&mut self, tree: &ConfigTree, search: &SiteSearch) {
        let is_empty = |root: &&ConfigRoot| {
            let is_explained = search.omissions.iter().any(|Omission { cause, place }| {
                root.contains(&place.file) && describe(cause, place).0 != DOUBTFUL_FILE
            });
            !root.has_sites && !is_explained
        };
        self.empty_roots = tree
            .roots
            .iter()
            .filter(is_empty)
            .map(|root| Arc::clone(&root.path))
            .collect();
    }

    /// Reports the paths that cannot be read, and those without a site unless another problem says why.
    /// `bad_files` are the files that have such a problem. `has_earlier_sites` says whether a configured path has
    /// sites from before the start.
    pub(crate) fn report_paths(
        &self,
        monitor: &FileMonitor,
        tree: &ConfigTree,
        bad_files: &[&Arc<str>],
        has_earlier_sites: impl Fn(&str) -> bool,
    ) {
        let mut errors = monitor.errors();
        // One file stands for all that do not fit into the memory.
        let first_refused = errors.iter().find(|error| is_refused(error)).cloned();
        let is_repeated =
            |error: &PathError| is_refused(error) && Some(error) != first_refused.as_ref();
        let is_missing = |error: &PathError| error.kind == PathErrorKind::Missing;
        // The default directory of `traefik-externals` may be missing without a problem, unless it had sites.
        let is_gone = |root: &ConfigRoot| {
            errors
                .iter()
                .any(|error| is_missing(error) && error.path == root.path)
        };
        let emptied: BTreeSet<&str> = tree
            .roots
            .iter()
            .filter(|root| root.is_empty || (!self.expects_sites && is_gone(root)))
            .filter(|root| (root.has_sites && self.expects_sites) || has_earlier_sites(&root.path))
            .map(|root| &*root.path)
            .collect();
        let of_emptied = emptied
            .iter()
            .map(|path| emptied_problem(path, self.expects_sites).with_plugin(self.plugin));
        if !self.expects_sites {
            monitor.report(|error| !is_repeated(error) && !emptied.contains(&*error.path));
            self.reporter.replace(FILE_MISSING, of_emptied);
            return;
        }
        monitor.report(|error| {
            let has_own_problem = is_missing(error) || is_forbidden(error);
            error.kind != PathErrorKind::Empty && !has_own_problem && !is_repeated(error)
        });
        errors.retain(|error| error.kind != PathErrorKind::Empty);
        let missing = errors
            .iter()
            .filter(|error| is_missing(error) && !emptied.contains(&*error.path))
            .map(|error| missing_problem(&error.path).with_plugin(self.plugin));
        self.reporter
            .replace(FILE_MISSING, missing.chain(of_emptied));
        let forbidden = errors
            .iter()
            .filter(|error| is_forbidden(error))
            .take(MAX_LISTED_PLACES)
            .map(|error| permission_problem(monitor, error).with_plugin(self.plugin));
        self.reporter.replace(FILE_UNREADABLE, forbidden);

        let has_other_problem = |root: &ConfigRoot| {
            emptied.contains(&*root.path)
                || errors.iter().any(|error| root.contains(&error.path))
                || bad_files.iter().any(|file| root.contains(file))
        };
        let without_sites = tree
            .roots
            .iter()
            .filter(|root| self.empty_roots.contains(&root.path) && !has_other_problem(root))
            .map(|root| no_sites_problem(root, tree).with_plugin(self.plugin));
        self.reporter.replace(NO_PROXY_SITES, without_sites);
    }
}

fn is_forbidden(error: &PathError) -> bool {
    matches!(
        error.kind,
        PathErrorKind::Unreadable(ErrorKind::PermissionDenied, _)
    )
}

fn is_refused(error: &PathError) -> bool {
    matches!(error.kind, PathErrorKind::NoMemory(_))
}

fn missing_problem(path: &str) -> Problem {
    let title = format!("{path} does not exist, or the proxy's main file in it is gone.");
    Problem::new(FILE_MISSING, path, title)
        .with_detail(EARLIER_SITES_STAY)
        .with_remedy(
            "Restore it, or correct the path in PROXY_FILES or proxy-names. In a container, check \
             that it is mounted. If you have replaced the directory, restart Portolan.",
        )
}

/// Describes a directory that has lost all its files. `expects_sites` is false if it may be missing or empty.
fn emptied_problem(path: &str, expects_sites: bool) -> Problem {
    let (state, way_out) = if expects_sites {
        ("empty", "remove the path from the configuration")
    } else {
        ("empty or missing", "put an empty file into the directory")
    };
    let remedy = format!(
        "If the directory has moved, correct the path. If its disk was mounted after Portolan started, restart \
         Portolan. If the proxy has no sites there any more, {way_out}."
    );
    Problem::new(
        FILE_MISSING,
        path,
        format!("{path} is {state}, but had sites."),
    )
    .with_detail("They are still served.")
    .with_remedy(remedy)
}

/// Describes a path that the server may not read. The command is not recursive, because of the keys beside it.
fn permission_problem(monitor: &FileMonitor, error: &PathError) -> Problem {
    let user = rustix::process::geteuid().as_raw();
    let path = shell_word(&error.path);
    let title = problems::cause(&monitor.target(), error);
    let remedy = format!(
        "Let user {user} read it, and enter the directories above it. If the proxy creates the file anew for each \
         change, both must run as one user: set PUID={user} for Nginx Proxy Manager or SWAG, or PORTOLAN_USER for \
         Portolan. Otherwise, with the package acl, run this on the host: sudo setfacl -m u:{user}:rX {path}"
    );
    Problem::new(FILE_UNREADABLE, &*error.path, title)
        .with_detail("New and changed sites in there are not served.")
        .with_remedy(remedy)
}

fn no_sites_problem(root: &ConfigRoot, tree: &ConfigTree) -> Problem {
    let path = &*root.path;
    let is_recognized = |layout: &&Layout| {
        layout.evidence > Evidence::None || tree.files.keys().any(|file| root.contains(file))
    };
    if root.is_empty {
        return Problem::new(NO_PROXY_SITES, path, format!("{path} is empty."))
            .with_detail("Docker creates an empty directory if the source of a mount is missing.")
            .with_remedy(
                "Correct the path in PROXY_FILES or proxy-names. If its disk was mounted after \
                 Portolan started, restart Portolan.",
            );
    }
    let Some(layout) = root.layout.as_ref().filter(is_recognized) else {
        let title = format!("{path} has no files of nginx, Caddy or Traefik.");
        return Problem::new(NO_PROXY_SITES, path, title).with_remedy(
            "Change the path in PROXY_FILES or proxy-names to the directory of the Caddyfile, of \
             nginx.conf or of Traefik's dynamic configuration. For Nginx Proxy Manager, that is \
             data/nginx.",
        );
    };
    let proxy = layout.proxy;
    let remedy = match proxy {
        Proxy::Nginx | Proxy::Caddy => {
            "Add a site with a host name to the proxy. If it has some, change the path in \
             PROXY_FILES or proxy-names to the directory that contains all their files."
        }
        Proxy::Traefik => {
            "Add a router with a Host rule, or correct the path. For rules in the labels of \
             containers, set NAMES_OF=traefik instead."
        }
    };
    Problem::new(NO_PROXY_SITES, path, format!("{path} has no site."))
        .with_detail(format!("It was read as the configuration of {proxy}."))
        .with_remedy(remedy)
}

/// Describes the places that have one cause.
fn omission_problem(cause: &OmissionCause, places: &[&Place]) -> Option<Problem> {
    let (first, others) = places.split_first()?;
    let (kind, title, remedy) = describe(cause, first);
    let mut listed: Vec<_> = others
        .iter()
        .take(MAX_LISTED_PLACES)
        .map(ToString::to_string)
        .collect();
    if others.len() > listed.len() {
        listed.push(format!("and {} more", others.len() - listed.len()));
    }
    // One line can have several causes.
    let subject = format!("{first} ({})", cause.summary());
    let problem = Problem::new(kind, subject, title).with_remedy(remedy);
    if listed.is_empty() {
        return Some(problem);
    }
    Some(problem.with_detail(format!("The same holds for {}.", listed.join(", "))))
}

fn variable_remedy(variable: &str) -> String {
    format!(
        "Set PROXY_ENV={variable}=VALUE, with the value that the proxy has, which may be empty. If PROXY_ENV has \
         other variables, add this one after a comma. With Compose, put that into .env, and run docker compose up -d."
    )
}

/// Describes the problem at `place`.
fn describe(cause: &OmissionCause, place: &Place) -> Description {
    const ADD_RECORD: &str = "If a name is missing, add it with 'portolan record set'.";
    const WIDEN_PATH: &str = "If it has sites, change the path in PROXY_FILES or proxy-names to a directory \
 that also contains it.";
    let name = |why: &str| format!("The name at {place} is skipped, because {why}.");
    let include = |why: &str| format!("The include at {place} is not followed, because {why}.");
    let outside = include("it leads out of the directories that Portolan reads");
    let (kind, title, remedy) = match cause {
        OmissionCause::Variable(variable) => {
            let title = name(&format!("it needs the variable {variable}"));
            return (SKIPPED_PROXY_NAMES, title, variable_remedy(variable));
        }
        OmissionCause::LocalDefault(variable) => {
            let title = name(&format!(
                "the variable {variable} is not known, and its default is localhost"
            ));
            return (DOUBTFUL_FILE, title, variable_remedy(variable));
        }
        OmissionCause::NoDomain => (
            SKIPPED_PROXY_NAMES,
            name("it ends in '.*' and no domain is set"),
            "Set PROXY_DOMAIN to your domain, as in PROXY_DOMAIN=example.org.",
        ),
        OmissionCause::Placeholder => (
            SKIPPED_PROXY_NAMES,
            name("it has a placeholder that only the proxy can fill in"),
            ADD_RECORD,
        ),
        OmissionCause::InvalidName(error) => (
            SKIPPED_PROXY_NAMES,
            name(&format!("it is not valid: {error}")),
            "Correct the name, or check for a missing separator before it.",
        ),
        OmissionCause::StrayLine => (
            SKIPPED_PROXY_NAMES,
            format!("{place} is outside of all sites, and is skipped."),
            "Move the line into a site, or add the missing braces.",
        ),
        OmissionCause::Expression => (
            DOUBTFUL_FILE,
            format!("{place} selects names by an expression, so they cannot be listed."),
            ADD_RECORD,
        ),
        OmissionCause::StreamMap => (
            DOUBTFUL_FILE,
            format!("{place} passes on TLS connections by their names, which are not read."),
            ADD_RECORD,
        ),
        OmissionCause::Include(IncludeFault::BadName) => (
            SKIPPED_PROXY_NAMES,
            format!("A file that {place} includes is skipped, because its name is not UTF-8."),
            "Rename the file.",
        ),
        OmissionCause::DoubtfulWildcard => (
            DOUBTFUL_FILE,
            format!(
                "The wildcard at {place} is skipped, because a part of its site is missing or unknown, and the rest does not serve its names."
            ),
            "If the proxy serves all these names, add the wildcard with 'portolan record set'.",
        ),
        OmissionCause::Include(IncludeFault::Outside) => (SKIPPED_PROXY_NAMES, outside, WIDEN_PATH),
        OmissionCause::OutsideOfNamedSite => (DOUBTFUL_FILE, outside, WIDEN_PATH),
        OmissionCause::Include(IncludeFault::NoFile) => (
            SKIPPED_PROXY_NAMES,
            include("there is no such file or snippet"),
            "Correct the line, or give Portolan the directory that has the file.",
        ),
        OmissionCause::Include(IncludeFault::NoDirectory) => (
            DOUBTFUL_FILE,
            include("its directory does not exist"),
            WIDEN_PATH,
        ),
        OmissionCause::Loop => (
            SKIPPED_PROXY_NAMES,
            include("it leads into a loop"),
            "Remove the line, or make its pattern narrower.",
        ),
        OmissionCause::TooComplex => return too_complex(place),
        OmissionCause::NoMemoryToExpand(limit_mib) => {
            return no_memory_to_expand(place, *limit_mib);
        }
        OmissionCause::TooManyNames => (
            FILE_TOO_LARGE,
            format!("Some names of {place} exceed the limit of {MAX_NAMES} names."),
            "Remove sites from the proxy.",
        ),
    };
    (kind, title, remedy.to_owned())
}

fn too_complex(place: &Place) -> Description {
    let title = format!("Reading stops at {place}, because the includes grow too large.");
    let remedy = format!("Nest fewer than {MAX_DEPTH} includes, and repeat them less often.");
    (FILE_TOO_LARGE, title, remedy)
}

fn no_memory_to_expand(place: &Place, limit_mib: u64) -> Description {
    let title =
        format!("There is not enough memory to read on at {place}. The earlier sites stay.");
    let remedy = format!(
        "Raise the memory limit of {limit_mib} MiB, or make the files and their includes smaller."
    );
    (FILE_TOO_LARGE, title, remedy)
}

/// Describes the sites that the inventory has refused.
pub(crate) fn no_memory(refusal: &MemoryRefusal) -> Problem {
    let place = words::place_of(&refusal.source);
    let limit_mib = refusal.error.limit_mib;
    let title = format!(
        "There is not enough memory for all sites. The first without a name is at {place}."
    );
    let remedy =
        format!("Raise the memory limit of {limit_mib} MiB, or remove sites from the proxy.");
    Problem::new(FILE_TOO_LARGE, format!("{place} (memory)"), title).with_remedy(remedy)
}
