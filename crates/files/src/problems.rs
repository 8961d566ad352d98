//! The kinds of problems that files can have, and the problems of paths in any format. Those of
//! a file's content are described beside its format.

use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::{Kind, MAX_PER_KIND, Problem, Reporter};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::paths::is_pattern;
use crate::state::{Fault, PathFault};
use crate::stopped::Stopped;
use crate::target::Target;
use crate::watch::WatchError;

pub(crate) const ZONE_MISSING: Kind = Kind::critical("zone_missing");
pub(crate) const FILE_MISSING: Kind = Kind::warning("file_missing");
pub(crate) const FILE_UNREADABLE: Kind = Kind::warning("file_unreadable");
pub(crate) const FILE_TOO_LARGE: Kind = Kind::warning("file_too_large");
pub(crate) const FILE_LOADING: Kind = Kind::warning("file_loading");
/// The kind of [`stale_mount`].
pub const STALE_MOUNT: Kind = Kind::warning("stale_mount");
pub(crate) const BAD_TRAEFIK_FILE: Kind = Kind::warning("bad_traefik_file");
pub(crate) const BAD_ZONE_FILE: Kind = Kind::warning("bad_zone_file");
pub(crate) const BAD_HOSTS_LINES: Kind = Kind::notice("bad_hosts_lines");
pub(crate) const BAD_TRAEFIK_ROUTERS: Kind = Kind::notice("bad_traefik_routers");
pub(crate) const BAD_ENV_LINES: Kind = Kind::notice("bad_env_lines");
pub(crate) const BAD_ZONE_RECORDS: Kind = Kind::notice("bad_zone_records");
pub(crate) const DUPLICATE_ZONE_FILE: Kind = Kind::notice("duplicate_zone_file");
pub(crate) const TOO_MANY_INCLUDES: Kind = Kind::warning("too_many_includes");
pub(crate) const NO_FILES: Kind = Kind::info("no_files");
pub(crate) const FILE_WATCH_FAILS: Kind = Kind::info("file_watch_fails");
pub(crate) const DOUBTFUL_FILE: Kind = Kind::info("doubtful_file");

/// How long the first load may take before it is a problem. No names are served meanwhile.
pub(crate) const SLOW_FIRST_LOAD: Duration = Duration::from_secs(2);

/// How long a later load may take before it is a problem. The old content is served meanwhile.
pub(crate) const SLOW_RELOAD: Duration = Duration::from_secs(30);

/// Makes the problems of these faults the only ones that a reporter has about paths.
pub(crate) fn report_paths(
    reporter: &Reporter,
    target: &Target,
    faults: &[PathFault],
    has_unread_siblings: bool,
) {
    let described = faults
        .iter()
        .filter_map(|fault| Some((fault, of_path(target, fault, has_unread_siblings)?)));
    let described: Vec<_> = described.collect();
    for kind in [FILE_MISSING, FILE_UNREADABLE, FILE_TOO_LARGE, NO_FILES] {
        // The registry would not keep more, and so would log them again at each look.
        let of_kind = || {
            described
                .iter()
                .filter(|(_, it)| it.kind == kind)
                .take(MAX_PER_KIND)
        };
        reporter.replace_with(kind, of_kind().map(|(_, it)| it.clone()), |problem| {
            if let Some((fault, _)) = of_kind().find(|(_, it)| it.subject == problem.subject) {
                log_path(target, fault, problem);
            }
        });
    }
}

/// Returns the problem that `path` is read, but its changes are not noticed.
pub(crate) fn too_many_includes(target: &Target, path: &str, limit: usize) -> Problem {
    let paths = subject(target);
    let title = format!("The zones of {paths} include more than {limit} files.");
    Problem::new(TOO_MANY_INCLUDES, paths, title)
        .with_detail(format!(
            "Changes to further files, such as {path}, are not noticed."
        ))
        .with_remedy("Merge some of the included files, and restart the server.")
        .with_plugin(target.plugin)
}

/// Writes the log line of a problem that a fault has caused.
pub(crate) fn log_path(target: &Target, fault: &PathFault, problem: &Problem) {
    let (plugin, kind, path) = (target.plugin, target.kind, &fault.path);
    let (problem, hint) = (problem.kind.code, &*problem.remedy);
    let error = match &fault.fault {
        Fault::Missing => return warn!(plugin, problem, hint, "{}: {path}", target.missing),
        Fault::Empty => return info!(plugin, %path, problem, hint, "no files to read"),
        Fault::TooMany => {
            let limit = target.selection.max_files;
            return warn!(plugin, %path, problem, hint, "more than {limit} files, the first by name are read");
        }
        Fault::TooLarge => &format!("larger than {} MiB", target.max_size >> 20),
        Fault::Unreadable(_, error) => error,
    };
    warn!(plugin, file = %path, error, problem, hint, "{kind} cannot be read, what was read before stays in effect");
}

/// Returns a sentence that says what is wrong with a path.
pub(crate) fn cause(target: &Target, fault: &PathFault) -> String {
    let (path, limit) = (&fault.path, target.selection.max_files);
    match &fault.fault {
        Fault::Missing if is_pattern(path) => format!("The directory of {path} does not exist."),
        Fault::Missing => format!("{path} does not exist."),
        Fault::Empty if is_pattern(path) => format!("No {} matches {path}.", target.kind),
        Fault::Empty => format!("The directory {path} contains no {}.", target.kind),
        Fault::TooMany => format!("{path} has more than {limit} files."),
        Fault::TooLarge => format!("{path} is larger than {} MiB.", target.max_size >> 20),
        Fault::Unreadable(_, error) => format!("{path} cannot be read: {error}."),
    }
}

/// Returns the sentences that say how to fix a fault.
pub(crate) fn remedy(target: &Target, fault: &PathFault) -> String {
    let path = std::path::absolute(&*fault.path).unwrap_or_else(|_| (*fault.path).into());
    let path = path.display();
    let remedy = match &fault.fault {
        Fault::Missing => format!(
            "Create {path}, or correct the path in the configuration. In a container, check that \
             its volume is mounted."
        ),
        Fault::Empty => "If you expect files there, check the path and the names of the files. \
                         Docker creates an empty directory if the source of a mount is missing."
            .to_owned(),
        Fault::TooMany => {
            "Merge some of the files, or remove those that are not needed.".to_owned()
        }
        Fault::TooLarge => target.size_remedy.to_owned(),
        Fault::Unreadable(ErrorKind::PermissionDenied, _) => format!(
            "Allow the user that the server runs as to read {path} and to enter the directories \
             above it."
        ),
        Fault::Unreadable(ErrorKind::IsADirectory, _) => {
            "Specify a file instead of the directory. In a container, check the source of the \
             mount."
                .to_owned()
        }
        Fault::Unreadable(ErrorKind::InvalidInput, _) => {
            "Correct the pattern in the configuration.".to_owned()
        }
        Fault::Unreadable(..) => {
            format!("Check that {path} is a regular file, and that its file system works.")
        }
    };
    with_restart(target, remedy)
}

/// Adds to a remedy that a restart is needed, if the files are read only once.
pub(crate) fn with_restart(target: &Target, mut remedy: String) -> String {
    if target.reload.is_none() {
        remedy.push_str(
            " Then restart the server, because 'reload 0s' keeps it from reading changes.",
        );
    }
    remedy
}

/// Describes a file that is mounted on its own, and whose source has been replaced.
pub fn stale_mount(path: &str) -> Problem {
    let title =
        format!("The file that is mounted at {path} has been replaced or deleted on the host.");
    Problem::new(STALE_MOUNT, path, title)
        .with_detail(
            "A mount of a single file keeps the old file when an editor saves a new one, so the \
             server still reads the old content.",
        )
        .with_remedy(
            "Mount the directory instead of the file, and restart the container with the new \
             mount. A restart alone helps only until the next edit.",
        )
}

/// Raises the problem that the operating system does not report changes.
pub(crate) fn raise_watch_fails(reporter: &Reporter, target: &Target, error: &WatchError) {
    let (plugin, paths) = (target.plugin, subject(target));
    let title = format!("Changes to {paths} are noticed late.");
    let interval = target.reload.unwrap_or_default();
    let problem = Problem::new(FILE_WATCH_FAILS, paths, title)
        .with_detail(format!(
            "The files are only checked every {interval:?}, because there is {error}."
        ))
        .with_remedy(match error.is_limit() {
            true => "Raise that inotify limit with sysctl, and restart the server.",
            false => {
                "Allow the user that the server runs as to read the files and their directories, \
                 and restart the server."
            }
        })
        .with_plugin(plugin);
    reporter.raise_with(problem, |problem| {
        let (problem, hint) = (problem.kind.code, &*problem.remedy);
        warn!(plugin, %error, problem, hint, "changes are found by looking every reload interval");
    });
}

/// Runs `load`, and keeps a problem raised for as long as it takes more than `patience`.
pub(crate) async fn while_loading<T>(
    target: &Target,
    patience: Duration,
    load: impl Future<Output = T>,
) -> T {
    let mut load = pin!(load);
    if let Ok(done) = tokio::time::timeout(patience, &mut load).await {
        return done;
    }
    let (reporter, paths) = (Reporter::new(), subject(target));
    reporter.raise(
        Problem::new(
            FILE_LOADING,
            &*paths,
            format!("The server is still loading {paths}."),
        )
        .with_detail("The names that it has not read yet are not served.")
        .with_remedy(
            "Wait if the files are large. Otherwise, check that their file system responds.",
        )
        .with_plugin(target.plugin),
    );
    let done = load.await;
    reporter.clear(FILE_LOADING, &paths);
    done
}

/// Runs a task, and reports if its first names take long to become `ready` in the record table.
/// When the task fails, reports that until the future is dropped.
pub(crate) async fn supervise(
    target: Arc<Target>,
    mut ready: watch::Receiver<bool>,
    task: impl Future<Output = Stopped>,
) {
    let first_load = async move { ready.wait_for(|is_ready| *is_ready).await.is_ok() };
    let first_load = while_loading(&target, SLOW_FIRST_LOAD, first_load);
    let (_, error) = tokio::join!(first_load, task);
    report_stopped(target, error).await;
}

/// Reports that a task has failed, until the future is dropped.
pub(crate) async fn report_stopped(target: Arc<Target>, error: Stopped) {
    // Without the record table, the process is ending.
    if matches!(error, Stopped::NoTable) {
        return;
    }
    let (reporter, paths) = (Reporter::new(), subject(&target));
    reporter.raise(
        Problem::new(
            FILE_UNREADABLE,
            &*paths,
            format!("Changes to {paths} are no longer read."),
        )
        .with_detail(format!("An internal error occurred: {error}."))
        .with_remedy("Restart the server, and report this as a bug with the log.")
        .with_plugin(target.plugin),
    );
    std::future::pending::<()>().await;
}

fn of_path(target: &Target, fault: &PathFault, has_unread_siblings: bool) -> Option<Problem> {
    let path = &*fault.path;
    let is_optional = target.optional.contains(&path);
    let consequence = match fault.has_old_content {
        true => "The content that was read earlier is still in effect.",
        false => "No content from this path is in effect.",
    };
    let problem = |kind, detail| {
        Problem::new(kind, path, cause(target, fault))
            .with_detail(detail)
            .with_remedy(remedy(target, fault))
            .with_plugin(target.plugin)
    };
    Some(match fault.fault {
        Fault::Missing if is_optional && has_unread_siblings => {
            problem(FILE_MISSING, "The other files in its directory are not read.").with_remedy(
                "To read them all, name the directory in the configuration or in HOSTS_DIRECTORY.",
            )
        }
        Fault::Missing if is_optional && !fault.has_old_content => {
            problem(NO_FILES, "This default path is optional.")
                .with_remedy("Nothing needs to be done unless you expect names from there. In that case, create or mount it.")
        }
        Fault::Missing => problem(FILE_MISSING, consequence),
        Fault::Empty if is_optional => return None,
        Fault::Empty => problem(NO_FILES, ""),
        Fault::TooMany => problem(FILE_TOO_LARGE, "Files are read in name order, up to the limit."),
        Fault::TooLarge => problem(FILE_TOO_LARGE, consequence),
        Fault::Unreadable(..) => problem(FILE_UNREADABLE, consequence),
    })
}

/// Names all paths of a directive by the first one.
fn subject(target: &Target) -> String {
    match &target.paths[..] {
        [] => format!("the inline entries of {}", target.plugin),
        [only] => only.clone(),
        [first, ..] => format!("{first} and other files"),
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::LayerId;

    use super::*;
    use crate::hosts;

    fn kind(path: &str, fault: Fault, has_old_content: bool, has_siblings: bool) -> Option<Kind> {
        let fault = PathFault {
            path: path.into(),
            fault,
            has_old_content,
        };
        let target = hosts::target(&hosts::Config::new(LayerId(1)));
        of_path(&target, &fault, has_siblings).map(|problem| problem.kind)
    }

    #[test]
    fn the_paths_of_stock_configurations_may_be_absent_or_empty() {
        for path in ["/etc/hosts.d", "/etc/hosts.d/hosts"] {
            assert_eq!(kind(path, Fault::Missing, false, false), Some(NO_FILES));
        }
        assert_eq!(kind("/etc/hosts.d", Fault::Empty, false, false), None);
        assert_eq!(
            kind("/etc/host.d", Fault::Missing, false, false),
            Some(FILE_MISSING)
        );
    }

    #[test]
    fn a_stock_path_is_a_problem_if_it_vanishes_or_other_files_take_its_place() {
        let path = "/etc/hosts.d/hosts";
        assert_eq!(kind(path, Fault::Missing, true, false), Some(FILE_MISSING));
        assert_eq!(kind(path, Fault::Missing, false, true), Some(FILE_MISSING));
    }
}
