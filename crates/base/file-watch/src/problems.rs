//! The kinds of problems that files can have, and the problems of paths in any format. Problems of
//! a file's content are described in the module of its format.

use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_memory::NotEnoughMemory;
use portolan_problems::{MAX_PER_KIND, Problem, ProblemKind, ProblemReporter};
use tracing::{info, warn};

use crate::paths::is_pattern;
use crate::state::{PathError, PathErrorKind};
use crate::stopped::FileTaskError;
use crate::target::FileMonitorConfig;
use crate::watch::WatchError;

/// The kind of problem raised for a path that does not exist.
pub const FILE_MISSING: ProblemKind = ProblemKind::warning("file_missing");
/// The kind of problem raised for a path that cannot be read.
pub const FILE_UNREADABLE: ProblemKind = ProblemKind::warning("file_unreadable");
/// The kind of problem raised for a file or directory that exceeds a limit.
pub const FILE_TOO_LARGE: ProblemKind = ProblemKind::warning("file_too_large");
pub(crate) const FILE_LOADING: ProblemKind = ProblemKind::warning("file_loading");
/// The kind of problem raised for a bind-mounted file whose source has been replaced.
pub const STALE_MOUNT: ProblemKind = ProblemKind::warning("stale_mount");
pub(crate) const TOO_MANY_INCLUDES: ProblemKind = ProblemKind::warning("too_many_includes");
pub(crate) const NO_FILES: ProblemKind = ProblemKind::info("no_files");
pub(crate) const FILE_WATCH_FAILS: ProblemKind = ProblemKind::info("file_watch_fails");
/// The kind of problem raised for a file that is valid, but probably not what was meant.
pub const DOUBTFUL_FILE: ProblemKind = ProblemKind::info("doubtful_file");

/// The time after which a running first load is reported as a problem. No names are served
/// meanwhile.
pub const SLOW_FIRST_LOAD: Duration = Duration::from_secs(2);

/// The time after which a running reload is reported as a problem. The old content is served
/// meanwhile.
pub const SLOW_RELOAD: Duration = Duration::from_secs(30);

/// Replaces the path problems of `reporter` with those for `path_errors`.
pub(crate) fn report_paths(
    reporter: &ProblemReporter,
    target: &FileMonitorConfig,
    path_errors: &[PathError],
    has_unread_siblings: bool,
) {
    let described: Vec<_> = path_errors
        .iter()
        .filter_map(|path_error| {
            let problem = path_problem(target, path_error, has_unread_siblings)?;
            Some((path_error, problem))
        })
        .collect();
    for kind in [FILE_MISSING, FILE_UNREADABLE, FILE_TOO_LARGE, NO_FILES] {
        // The registry would not keep more, and would log the excess again on each scan.
        let of_kind = || {
            described
                .iter()
                .filter(|(_, it)| it.kind == kind)
                .take(MAX_PER_KIND)
        };
        reporter.replace_with(kind, of_kind().map(|(_, it)| it.clone()), |problem| {
            if let Some((path_error, _)) = of_kind().find(|(_, it)| it.subject == problem.subject) {
                log_path(target, path_error, problem);
            }
        });
    }
}

/// Returns the problem that `path` is read, but its changes are not detected.
pub(crate) fn too_many_includes(target: &FileMonitorConfig, path: &str, limit: usize) -> Problem {
    let paths = subject(target);
    let title = format!("The zones of {paths} include more than {limit} files.");
    Problem::new(TOO_MANY_INCLUDES, paths, title)
        .with_detail(format!(
            "Changes to further files, such as {path}, are not noticed."
        ))
        .with_remedy("Merge some of the included files, and restart the server.")
        .with_plugin(target.plugin)
}

/// Logs the problem that was raised for a path error.
pub fn log_path(target: &FileMonitorConfig, path_error: &PathError, problem: &Problem) {
    let plugin = target.plugin;
    let kind = target.kind;
    let path = &path_error.path;
    let hint = &*problem.remedy;
    let problem = problem.kind.code;
    let error = match &path_error.kind {
        PathErrorKind::Missing => {
            return warn!(plugin, problem, hint, "{}: {path}", target.missing);
        }
        PathErrorKind::Empty => return info!(plugin, %path, problem, hint, "no files to read"),
        PathErrorKind::TooMany => {
            let limit = target.selection.max_files;
            return warn!(
                plugin,
                %path,
                problem,
                hint,
                "more than {limit} files, the first by name are read"
            );
        }
        PathErrorKind::TooLarge => &format!("larger than {} MiB", target.max_size >> 20),
        PathErrorKind::NoMemory(error) => &error.to_string(),
        PathErrorKind::Unreadable(_, error) => error,
    };
    warn!(
        plugin,
        file = %path,
        error,
        problem,
        hint,
        "{kind} cannot be read, what was read before stays in effect"
    );
}

/// Returns a sentence that says what is wrong with a path.
pub fn cause(target: &FileMonitorConfig, path_error: &PathError) -> String {
    let path = &path_error.path;
    let limit = target.selection.max_files;
    match &path_error.kind {
        PathErrorKind::Missing if is_pattern(path) => {
            format!("The directory of {path} does not exist.")
        }
        PathErrorKind::Missing => format!("{path} does not exist."),
        PathErrorKind::Empty if is_pattern(path) => format!("No {} matches {path}.", target.kind),
        PathErrorKind::Empty => format!("The directory {path} contains no {}.", target.kind),
        PathErrorKind::TooMany => format!("{path} has more than {limit} files."),
        PathErrorKind::TooLarge => format!("{path} is larger than {} MiB.", target.max_size >> 20),
        PathErrorKind::NoMemory(_) => format!("{path} cannot be read: not enough memory."),
        PathErrorKind::Unreadable(_, error) => format!("{path} cannot be read: {error}."),
    }
}

/// Returns the sentences that say how to fix a path error.
pub fn remedy(target: &FileMonitorConfig, path_error: &PathError) -> String {
    let path = std::path::absolute(&*path_error.path).unwrap_or_else(|_| (*path_error.path).into());
    let path = path.display();
    let remedy = match &path_error.kind {
        PathErrorKind::Missing => format!(
            "Create {path}, or correct the path in the configuration. In a container, check that \
             its volume is mounted."
        ),
        PathErrorKind::Empty => {
            "If you expect files there, check the path and the names of the files. \
                         Docker creates an empty directory if the source of a mount is missing."
                .to_owned()
        }
        PathErrorKind::TooMany => {
            "Merge some of the files, or remove those that are not needed.".to_owned()
        }
        PathErrorKind::TooLarge => target.size_remedy.to_owned(),
        PathErrorKind::NoMemory(error) => return memory_remedy(*error, "make the file smaller"),
        PathErrorKind::Unreadable(ErrorKind::PermissionDenied, _) => format!(
            "Allow the user that the server runs as to read {path} and to enter the directories \
             above it."
        ),
        PathErrorKind::Unreadable(ErrorKind::IsADirectory, _) => {
            "Specify a file instead of the directory. In a container, check the source of the \
             mount."
                .to_owned()
        }
        PathErrorKind::Unreadable(ErrorKind::InvalidInput, _) => {
            "Correct the pattern in the configuration.".to_owned()
        }
        PathErrorKind::Unreadable(ErrorKind::InvalidData, _) => format!("Save {path} as UTF-8."),
        PathErrorKind::Unreadable(..) => {
            format!("Check that {path} is a regular file, and that its file system works.")
        }
    };
    with_restart(target, remedy)
}

/// Returns the remedy for a file that did not fit into the memory, with an `alternative` to a higher limit.
pub fn memory_remedy(error: NotEnoughMemory, alternative: &str) -> String {
    format!(
        "The file is tried again. If there is still not enough memory, raise the limit of {} MiB, or \
         {alternative}.",
        error.limit_mib
    )
}

/// Adds to a remedy that a restart is needed, if the files are read only once.
pub fn with_restart(target: &FileMonitorConfig, mut remedy: String) -> String {
    if target.reload.is_none() {
        remedy.push_str(
            " Then restart the server, because 'reload 0s' keeps it from reading changes.",
        );
    }
    remedy
}

/// Returns the problem for a bind-mounted file whose source has been replaced on the host.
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
pub(crate) fn raise_watch_fails(
    reporter: &ProblemReporter,
    target: &FileMonitorConfig,
    error: &WatchError,
) {
    let plugin = target.plugin;
    let paths = subject(target);
    let title = format!("Changes to {paths} are noticed late.");
    let interval = target.reload.unwrap_or_default();
    let problem = Problem::new(FILE_WATCH_FAILS, paths, title)
        .with_detail(format!(
            "The files are only checked every {interval:?}, because there is {error}."
        ))
        .with_remedy(if error.is_limit() {
            "Raise that inotify limit with sysctl, and restart the server."
        } else {
            "Allow the user that the server runs as to read the files and their directories, \
                 and restart the server."
        })
        .with_plugin(plugin);
    reporter.raise_with(problem, |problem| {
        let hint = &*problem.remedy;
        let problem = problem.kind.code;
        warn!(plugin, %error, problem, hint, "changes are found by looking every reload interval");
    });
}

/// Runs `load`, and raises a problem if it takes longer than `slow_after`. The problem is cleared
/// when it finishes.
pub async fn while_loading<T>(
    target: &FileMonitorConfig,
    slow_after: Duration,
    load: impl Future<Output = T>,
) -> T {
    let mut load = pin!(load);
    if let Ok(done) = tokio::time::timeout(slow_after, &mut load).await {
        return done;
    }
    let reporter = ProblemReporter::new();
    let paths = subject(target);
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

/// Runs a file task, and raises a problem if its first names take long to become `ready` in the
/// record table. If the task fails, raises a problem that lasts until this future is dropped.
pub async fn supervise(
    target: Arc<FileMonitorConfig>,
    first_load: impl Future<Output = ()>,
    task: impl Future<Output = FileTaskError>,
) {
    let first_load = while_loading(&target, SLOW_FIRST_LOAD, first_load);
    let ((), error) = tokio::join!(first_load, task);
    report_stopped(target, error).await;
}

/// Reports that a task has failed, until the future is dropped.
pub async fn report_stopped(target: Arc<FileMonitorConfig>, error: FileTaskError) {
    // Without a receiver, the process is ending.
    if matches!(error, FileTaskError::NoReceiver) {
        return;
    }
    let reporter = ProblemReporter::new();
    let paths = subject(&target);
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

fn path_problem(
    target: &FileMonitorConfig,
    path_error: &PathError,
    has_unread_siblings: bool,
) -> Option<Problem> {
    let path = &*path_error.path;
    let is_optional = target.optional.contains(&path);
    let consequence = if path_error.has_old_content {
        "The content that was read earlier is still in effect."
    } else {
        "No content from this path is in effect."
    };
    let problem = |kind, detail| {
        Problem::new(kind, path, cause(target, path_error))
            .with_detail(detail)
            .with_remedy(remedy(target, path_error))
            .with_plugin(target.plugin)
    };
    Some(match path_error.kind {
        PathErrorKind::Missing if is_optional && has_unread_siblings => problem(
            FILE_MISSING,
            "The other files in its directory are not read.",
        )
        .with_remedy(
            "To read them all, name the directory in the configuration or in HOSTS_DIRECTORY.",
        ),
        PathErrorKind::Missing if is_optional && !path_error.has_old_content => {
            problem(NO_FILES, "This default path is optional.").with_remedy(
                "Nothing needs to be done unless you expect names from there. In that case, \
                 create or mount it.",
            )
        }
        PathErrorKind::Missing => problem(FILE_MISSING, consequence),
        PathErrorKind::Empty if is_optional => return None,
        PathErrorKind::Empty => problem(NO_FILES, ""),
        PathErrorKind::TooMany => problem(
            FILE_TOO_LARGE,
            "Files are read in name order, up to the limit.",
        ),
        PathErrorKind::TooLarge => problem(FILE_TOO_LARGE, consequence),
        PathErrorKind::NoMemory(_) | PathErrorKind::Unreadable(..) => {
            problem(FILE_UNREADABLE, consequence)
        }
    })
}

/// Returns the text that identifies all paths of a directive in a problem report, based on the
/// first path.
fn subject(target: &FileMonitorConfig) -> String {
    match &target.paths[..] {
        [] => format!("the inline entries of {}", target.plugin),
        [only] => only.clone(),
        [first, ..] => format!("{first} and other files"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paths::FileSelectionRules;

    fn kind(
        path: &str,
        path_error: PathErrorKind,
        has_old_content: bool,
        has_siblings: bool,
    ) -> Option<ProblemKind> {
        let path_error = PathError {
            path: path.into(),
            kind: path_error,
            has_old_content,
        };
        let target = FileMonitorConfig {
            plugin: "hosts",
            kind: "hosts file",
            missing: "File does not exist",
            paths: vec![path.to_owned()],
            optional: &["/etc/hosts.d", "/etc/hosts.d/hosts"],
            selection: FileSelectionRules::ANY,
            max_size: 1 << 20,
            size_remedy: "",
            reload: None,
            notify: false,
            accepts_partial: true,
        };
        path_problem(&target, &path_error, has_siblings).map(|problem| problem.kind)
    }

    #[test]
    fn the_paths_of_stock_configurations_may_be_absent_or_empty() {
        for path in ["/etc/hosts.d", "/etc/hosts.d/hosts"] {
            assert_eq!(
                kind(path, PathErrorKind::Missing, false, false),
                Some(NO_FILES)
            );
        }
        assert_eq!(
            kind("/etc/hosts.d", PathErrorKind::Empty, false, false),
            None
        );
        assert_eq!(
            kind("/etc/host.d", PathErrorKind::Missing, false, false),
            Some(FILE_MISSING)
        );
    }

    #[test]
    fn a_stock_path_is_a_problem_if_it_vanishes_or_has_unread_siblings() {
        let path = "/etc/hosts.d/hosts";
        assert_eq!(
            kind(path, PathErrorKind::Missing, true, false),
            Some(FILE_MISSING)
        );
        assert_eq!(
            kind(path, PathErrorKind::Missing, false, true),
            Some(FILE_MISSING)
        );
    }
}
