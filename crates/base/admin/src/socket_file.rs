//! The socket file, over which root and the server's user administer the server.
//!
//! Other containers cannot see the file, even if they share the network. Everyone who can see it may
//! connect, because root in a container often has no right to the files of other users. The peer's
//! user ID then decides.
//!
//! The name is random, so servers can share a directory, and no other program can take it first.

use std::fmt;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::path::{self, Path, PathBuf};

use parking_lot::Mutex;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio_util::sync::DropGuard;

/// The route of the abstract socket that responds with the path of the socket file.
pub const SOCKET_FILE_ROUTE: &str = "/socket-file";

const NAME_PREFIX: &str = "portolan-";

const NAME_SUFFIX: &str = ".sock";

/// The socket file of this server, which is created again if it has been deleted or replaced.
pub(crate) struct SocketFile {
    /// The places for the file, the best one first.
    directories: Vec<PathBuf>,
    serve: Box<ServeFn>,
    current: Mutex<Option<ServedFile>>,
}

/// A function that serves a listener until the returned guard is dropped.
type ServeFn = dyn Fn(UnixListener) -> io::Result<DropGuard> + Send + Sync;

/// A socket file that is being served. Dropping it removes the file.
struct ServedFile {
    path: String,
    /// The device and the inode. The listener keeps the inode in use, so no other file can get it.
    identity: (u64, u64),
    _serving: DropGuard,
}

/// Returns whether a directory entry has the name of a server's socket file.
pub fn is_socket_file_name(name: &str) -> bool {
    name.starts_with(NAME_PREFIX) && name.ends_with(NAME_SUFFIX)
}

/// Returns a short path for an open file or directory. The address of a socket has only 107 bytes.
pub fn descriptor_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

impl SocketFile {
    /// Prepares a file in the first of `directories` that can hold one.
    pub(crate) fn new(
        directories: Vec<PathBuf>,
        serve: impl Fn(UnixListener) -> io::Result<DropGuard> + Send + Sync + 'static,
    ) -> Self {
        Self {
            directories,
            serve: Box::new(serve),
            current: Mutex::default(),
        }
    }

    /// Creates the file unless it is in place, and returns its absolute path. This blocks.
    pub(crate) fn open(&self) -> io::Result<String> {
        let mut current = self.current.lock();
        if let Some(file) = &*current
            && file.is_in_place()
        {
            return Ok(file.path.clone());
        }

        let mut failures = Vec::new();
        for directory in &self.directories {
            match self.open_in(directory) {
                Ok(file) => return Ok(current.insert(file).path.clone()),
                Err(error) => failures.push(format!("{}: {error}", directory.display())),
            }
        }
        let failures = failures.join("; ");
        Err(io::Error::other(format!(
            "no directory can hold the socket file: {failures}"
        )))
    }

    fn open_in(&self, directory: &Path) -> io::Result<ServedFile> {
        let name = format!("{NAME_PREFIX}{:016x}{NAME_SUFFIX}", rand::random::<u64>());
        let path = path::absolute(directory.join(&name))?
            .into_os_string()
            .into_string()
            .map_err(|_| ErrorKind::InvalidFilename)?;
        let handle = File::open(directory.join("."))?;
        let directory = descriptor_path(&handle);
        remove_stale_files(&directory);

        // Until the socket listens, another server would take it for a stale one.
        let draft = directory.join(format!("{name}.new"));
        let listener = UnixListener::bind(&draft)?;
        let publish = || {
            listener.set_nonblocking(true)?;
            let serving = (self.serve)(listener)?;
            fs::set_permissions(&draft, Permissions::from_mode(0o666))?;
            let identity = identity(&draft)?;
            fs::rename(&draft, directory.join(&name))?;
            Ok(ServedFile {
                path,
                identity,
                _serving: serving,
            })
        };
        publish().inspect_err(|_| drop(fs::remove_file(&draft)))
    }
}

impl fmt::Debug for SocketFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SocketFile")
    }
}

impl ServedFile {
    /// Returns whether the path still leads to the listener. A copy of a socket file leads nowhere.
    fn is_in_place(&self) -> bool {
        identity(Path::new(&self.path)).is_ok_and(|found| found == self.identity)
    }
}

impl Drop for ServedFile {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = fs::metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

/// Removes the socket files of servers that were killed, as far as this user may.
fn remove_stale_files(directory: &Path) {
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_name().to_str().is_some_and(is_socket_file_name)
            && probe(&path).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            drop(fs::remove_file(path));
        }
    }
}

/// Connects to a socket, without waiting for a server that hangs.
fn probe(path: &Path) -> io::Result<()> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.connect(&SockAddr::unix(path)?)
}

#[cfg(test)]
mod tests {
    use tokio_util::sync::CancellationToken;

    use super::*;

    #[test]
    fn the_first_usable_directory_gets_the_file_until_the_server_stops() {
        let root = tempfile::tempdir().unwrap();
        let long = root.path().join("x".repeat(200));
        fs::create_dir(&long).unwrap();
        let plain_file = root.path().join("file");
        fs::write(&plain_file, "").unwrap();
        let socket = socket_file(&[&root.path().join("missing"), &plain_file, &long]);

        let path = PathBuf::from(socket.open().unwrap());

        assert_eq!(path.parent(), Some(&*long));
        assert_eq!(PathBuf::from(socket.open().unwrap()), path);
        drop(socket);
        assert_eq!(long.read_dir().unwrap().count(), 0);
    }

    #[test]
    fn only_the_files_of_dead_servers_are_removed() {
        let root = tempfile::tempdir().unwrap();
        let running = socket_file(&[root.path()]);
        let live = running.open().unwrap();
        let stale = root.path().join("portolan-0.sock");
        let foreign = root.path().join("other.sock");
        drop([&stale, &foreign].map(|path| UnixListener::bind(path).unwrap()));

        socket_file(&[root.path()]).open().unwrap();

        assert!(Path::new(&live).exists() && foreign.exists() && !stale.exists());
    }

    #[test]
    fn a_deleted_file_is_created_again() {
        let root = tempfile::tempdir().unwrap();
        let socket = socket_file(&[root.path()]);
        fs::remove_file(socket.open().unwrap()).unwrap();

        probe(Path::new(&socket.open().unwrap())).unwrap();
    }

    #[test]
    fn two_servers_create_their_files_again_in_a_copy_of_their_directory() {
        let root = tempfile::tempdir().unwrap();
        let state = root.path().join("state");
        fs::create_dir(&state).unwrap();
        let sockets = [socket_file(&[&state]), socket_file(&[&state])];
        let before = sockets.each_ref().map(|socket| socket.open().unwrap());
        fs::rename(&state, root.path().join("old")).unwrap();
        fs::create_dir(&state).unwrap();
        for path in before {
            drop(UnixListener::bind(path).unwrap());
        }

        let after = sockets.each_ref().map(|socket| socket.open().unwrap());

        for path in after {
            probe(Path::new(&path)).unwrap();
        }
        assert_eq!(state.read_dir().unwrap().count(), 2);
    }

    #[test]
    fn the_error_names_each_directory() {
        let socket = socket_file(&[Path::new("/missing"), Path::new("/proc")]);

        let error = socket.open().unwrap_err().to_string();

        assert!(error.contains("/missing: ") && error.contains("; /proc: "));
    }

    /// Returns a socket file whose listeners stay open, but accept nothing.
    fn socket_file(directories: &[&Path]) -> SocketFile {
        let listeners = Mutex::new(Vec::new());
        let directories = directories.iter().map(PathBuf::from).collect();
        SocketFile::new(directories, move |listener| {
            listeners.lock().push(listener);
            Ok(CancellationToken::new().drop_guard())
        })
    }
}
