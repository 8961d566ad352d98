//! The directory in which the server keeps files between runs.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_file_watch::{Mount, read_mount_table};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use tokio::sync::watch;

use crate::location::{self, SYSTEM_DIRECTORY};
use crate::notice::StoredNoticeInner;
use crate::ownership;

/// A handle to the state directory. Clones share the same state.
///
/// A server that starts as root applies its first configuration before it switches to an ordinary
/// user. That user could not open the files that root creates, so the directory can be
/// [held back](Self::hold) until the switch.
#[derive(Clone, Debug)]
pub struct StateDirectory(Arc<StateDirectoryInner>);

#[derive(Debug)]
struct StateDirectoryInner {
    path: Option<PathBuf>,
    is_held: watch::Sender<bool>,
    problems: ProblemReporter,
    notices: Mutex<Vec<Weak<StoredNoticeInner>>>,
}

/// The reason why nothing can be stored in the state directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}. {remedy}")]
pub struct UnusableDirectory {
    /// The cause, as a sentence without a capital or a full stop.
    pub cause: String,
    /// The fix, in full sentences.
    pub remedy: String,
}

const NO_STATE_DIRECTORY: ProblemKind = ProblemKind::info("no_state_directory");

/// The problem of a state directory that cannot be used.
pub const STATE_DIRECTORY_UNUSABLE: ProblemKind = ProblemKind::warning("state_directory_unusable");

/// The sentence that ends the confirmation of a change that is kept only in memory.
pub const UNSTORED_NOTE: &str = "Without a state directory, this lasts until the server stops.";

const CONSEQUENCE: &str = "The settings, downloaded lists and the query log are kept in memory \
                           and are lost when the server stops.";

impl StateDirectory {
    /// Creates a handle for `path`, which need not exist yet. With `None`, nothing is stored.
    pub fn new(path: Option<PathBuf>) -> Self {
        Self(Arc::new(StateDirectoryInner {
            path,
            is_held: watch::Sender::new(false),
            problems: ProblemReporter::new(),
            notices: Mutex::default(),
        }))
    }

    /// Creates a handle for `$STATE_DIRECTORY` or, if that is unset, for the default directory of
    /// this user and one of the DNS `ports`: the first that has a directory, or else the first.
    pub fn from_environment(ports: &[u16]) -> Self {
        let variable = |name: &str| std::env::var_os(name).map(PathBuf::from);
        let uid = rustix::process::geteuid().as_raw();
        let paths = ports
            .iter()
            .filter_map(|port| location::choose(variable, uid, *port));
        Self::new(paths.min_by_key(|path| !path.exists()))
    }

    /// Creates the directory if it is root's default one, which the final user could not do. The
    /// first use of the directory reports a failure. This blocks.
    pub fn create_system_default(&self) {
        let parent = Path::new(SYSTEM_DIRECTORY);
        if let Some(path) = self.path().filter(|path| path.parent() == Some(parent)) {
            // The servers on other ports may run as other users.
            drop(
                fs::create_dir(parent)
                    .and_then(|()| fs::set_permissions(parent, fs::Permissions::from_mode(0o755))),
            );
            drop(DirBuilder::new().mode(0o700).create(path));
        }
    }

    /// Returns the configured path, without checking that it exists.
    pub fn path(&self) -> Option<&Path> {
        self.0.path.as_deref()
    }

    /// Creates the directory `name` in the state directory if it is missing, and returns its path.
    ///
    /// Returns `None` and raises a problem if there is no state directory, or if the server cannot
    /// write to it.
    ///
    /// This [waits for the final user](Self::wait_for_final_user), so call it from a task and not
    /// while a configuration is being built.
    pub async fn subdirectory(&self, name: &str) -> Option<PathBuf> {
        self.wait_for_final_user().await;
        let directory = self.clone();
        let name = name.to_owned();
        tokio::task::spawn_blocking(move || directory.prepare(Some(&name)).ok())
            .await
            .ok()
            .flatten()
    }

    /// Waits until the process runs as the user that it will keep. No file may be created before
    /// that, in this directory or in one that the configuration names.
    pub async fn wait_for_final_user(&self) {
        let mut is_held = self.0.is_held.subscribe();
        // This handle owns the sender, so the channel cannot close.
        drop(is_held.wait_for(|is_held| !is_held).await);
    }

    /// Delays all use of the directory until [`release`](Self::release) is called.
    pub fn hold(&self) {
        self.0.is_held.send_replace(true);
    }

    /// Allows the use of the directory, because the process has switched to its final user.
    pub fn release(&self) {
        self.0.is_held.send_replace(false);
    }

    /// Returns whether the process has yet to switch to its final user.
    pub fn is_held(&self) -> bool {
        *self.0.is_held.borrow()
    }

    /// Clears the directory's problems, because the configuration no longer stores anything.
    pub fn clear_problems(&self) {
        self.0.problems.replace(NO_STATE_DIRECTORY, None);
        self.0.problems.replace(STATE_DIRECTORY_UNUSABLE, None);
    }

    pub(crate) fn notices(&self) -> &Mutex<Vec<Weak<StoredNoticeInner>>> {
        &self.0.notices
    }

    /// Creates and checks the state directory or its subdirectory `name`, and returns the path. This
    /// blocks, and must not be called before [the final user runs](Self::wait_for_final_user).
    ///
    /// # Errors
    ///
    /// Fails and raises a problem if there is no state directory, or if the server cannot write to it.
    pub fn prepare(&self, name: Option<&str>) -> Result<PathBuf, UnusableDirectory> {
        let Some(root) = self.path() else {
            let problem = not_set();
            let error = UnusableDirectory {
                cause: "the server has no state directory".to_owned(),
                remedy: problem.remedy.clone(),
            };
            self.0.problems.raise_with(problem, |problem| {
                let code = problem.kind.code;
                let hint = &problem.remedy;
                tracing::warn!(problem = code, hint, "{} {}", problem.title, problem.detail);
            });
            return Err(error);
        };
        let path = name.map_or_else(|| root.to_owned(), |name| root.join(name));
        self.create_system_default();
        // If the state directory itself is at fault, all of its users raise the same problem.
        for directory in [root, &path] {
            if let Err(error) = create_writable(directory) {
                let problem = unusable(root, directory, &error);
                let error = UnusableDirectory {
                    cause: format!(
                        "cannot write to the state directory {}: {error}",
                        directory.display()
                    ),
                    remedy: problem.remedy.clone(),
                };
                self.0.problems.raise(problem);
                return Err(error);
            }
        }
        self.0
            .problems
            .clear(STATE_DIRECTORY_UNUSABLE, &root.display().to_string());
        if root == Path::new(SYSTEM_DIRECTORY)
            && is_in_container_layer(root, Path::new("/"), &read_mount_table())
        {
            self.0.problems.raise(no_volume());
        }
        let subject = path.display().to_string();
        if let Some(file) = name.and_then(|_| ownership::denied_entry(&path)) {
            let title = format!("The server's user may not write to {}.", file.display());
            let problem = Problem::new(STATE_DIRECTORY_UNUSABLE, subject, title)
                .with_detail("The file may have been copied with another owner.")
                .with_remedy(ownership::remedy(root));
            self.0.problems.raise(problem);
        } else {
            self.0.problems.clear(STATE_DIRECTORY_UNUSABLE, &subject);
        }
        Ok(path)
    }
}

/// Creates a directory that only its owner can read, if it is missing.
pub(crate) fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates a directory if it is missing, and checks that files can be created in it.
pub(crate) fn create_writable(path: &Path) -> io::Result<()> {
    static NEXT_PROBE: AtomicU64 = AtomicU64::new(0);
    create_private(path)?;
    let number = NEXT_PROBE.fetch_add(1, Ordering::Relaxed);
    let probe = path.join(format!(".write-test-{}-{number}", std::process::id()));
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    match options.open(&probe) {
        Ok(_) => fs::remove_file(&probe),
        // The files on a full disk can still be read, and each write reports its own failure.
        Err(error) => match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Ok(()),
            _ => Err(error),
        },
    }
}

/// Returns whether `system` is the root of a Docker or Podman container, and `path` is on the same
/// file system.
fn is_in_container_layer(path: &Path, system: &Path, mount_table: &str) -> bool {
    let device = |path| fs::metadata(path).map(|it| it.dev()).ok();
    let mut markers = [".dockerenv", "run/.containerenv"].into_iter();
    // With some storage drivers, a volume is on the same device as the container.
    let is_mounted = Mount::parse_table(mount_table)
        .iter()
        .any(|mount| mount.point == path);
    markers.any(|it| system.join(it).exists()) && device(path) == device(system) && !is_mounted
}

fn no_volume() -> Problem {
    let title = "The state directory is not on a volume.";
    Problem::new(NO_STATE_DIRECTORY, SYSTEM_DIRECTORY, title)
        .with_detail("Records, rules and the query log are lost when the container is replaced.")
        .with_remedy(format!("Mount a volume at {SYSTEM_DIRECTORY}."))
}

fn not_set() -> Problem {
    Problem::new(NO_STATE_DIRECTORY, "", "The server has no state directory.")
        .with_detail(CONSEQUENCE)
        .with_remedy(
            "Set the environment variable STATE_DIRECTORY to a directory that the server's user \
             may write to, and restart the server.",
        )
}

fn unusable(root: &Path, path: &Path, error: &io::Error) -> Problem {
    let path = path.display().to_string();
    let title = format!("Cannot write to the state directory {path}: {error}.");
    let remedy = if error.kind() == ErrorKind::ReadOnlyFilesystem {
        "If the disk has turned read-only by itself, it is failing: run portolan backup, and replace \
         it. Otherwise mount it for writing, and restart the server. In a container, mount a writable \
         volume there that belongs to user 1000."
    } else if error.kind() == ErrorKind::PermissionDenied {
        &ownership::remedy(root)
    } else {
        "Create the directory if it is missing, make the server's user its owner, and restart the \
         server. In a container, mount a writable volume there that belongs to user 1000."
    };
    Problem::new(STATE_DIRECTORY_UNUSABLE, path, title)
        .with_detail(
            "Changes are refused, and new lists and queries are only kept in memory. Files that \
             can be read stay in use.",
        )
        .with_remedy(remedy)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn codes(directory: &StateDirectory) -> Vec<&'static str> {
        let problems = directory.0.problems.active();
        problems.iter().map(|it| it.problem.kind.code).collect()
    }

    #[test]
    fn only_a_directory_on_the_root_of_a_container_is_in_its_layer() {
        let system = tempfile::tempdir().unwrap();
        let system = system.path();
        assert!(!is_in_container_layer(system, system, ""));
        fs::write(system.join(".dockerenv"), "").unwrap();
        assert!(is_in_container_layer(system, system, ""));
        assert!(!is_in_container_layer(Path::new("/proc"), system, ""));
    }

    #[test]
    fn a_volume_whose_mount_point_is_escaped_is_not_in_the_layer() {
        let system = tempfile::tempdir().unwrap();
        let system = system.path();
        fs::write(system.join(".dockerenv"), "").unwrap();
        let volume = system.join(r"my state\1");
        fs::create_dir(&volume).unwrap();
        let table = format!(
            r"71 48 254:0 /volumes/state {}/my\040state\1341 rw - ext4 /dev/vda rw",
            system.display()
        );
        assert!(is_in_container_layer(&volume, system, ""));
        assert!(!is_in_container_layer(&volume, system, &table));
    }

    #[tokio::test]
    async fn nothing_is_created_before_the_final_user_asks_for_it() {
        let parent = tempfile::tempdir().unwrap();
        let root = parent.path().join("state");
        let directory = StateDirectory::new(Some(root.clone()));
        directory.hold();
        let early = tokio::time::timeout(Duration::from_millis(50), directory.subdirectory("a"));
        assert!(early.await.is_err() && !root.exists());

        directory.release();
        let path = directory.subdirectory("a").await.unwrap();
        assert_eq!(path, root.join("a"));
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        assert_eq!(path.read_dir().unwrap().count(), 0);
        assert!(codes(&directory).is_empty());
    }

    #[tokio::test]
    async fn a_missing_or_unusable_directory_raises_one_problem() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (path, code) in [
            (None, "no_state_directory"),
            (Some(file.path().to_owned()), "state_directory_unusable"),
        ] {
            let directory = StateDirectory::new(path);
            assert_eq!(directory.subdirectory("a").await, None);
            assert_eq!(directory.subdirectory("b").await, None);
            assert_eq!(codes(&directory), [code]);
            directory.clear_problems();
            assert!(codes(&directory).is_empty());
        }
    }
}
