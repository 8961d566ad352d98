//! The one inotify instance of the process, and the thread that reads its events.
//!
//! All processes of a user share a small number of instances, 128 on many systems. Subscribers
//! therefore share this one, and each is woken only by the names that it depends on.

mod table;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use std::{fs, io, thread};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use parking_lot::Mutex;
use rustix::fs::inotify::{
    CreateFlags, Reader, WatchFlags, {self},
};
use rustix::io::Errno;
use tokio::sync::Notify;

use self::table::{InotifySubscriberTable, InotifyWatchKey};
use crate::watch_paths::WatchPaths;

/// The events that indicate a change. Reading a file causes none of them.
const CHANGES: WatchFlags = WatchFlags::ATTRIB
    .union(WatchFlags::CLOSE_WRITE)
    .union(WatchFlags::CREATE)
    .union(WatchFlags::DELETE)
    .union(WatchFlags::DELETE_SELF)
    .union(WatchFlags::MODIFY)
    .union(WatchFlags::MOVE)
    .union(WatchFlags::MOVE_SELF)
    .union(WatchFlags::EXCL_UNLINK);

/// The maximum number of events that are read while the lock is held. It equals the kernel's
/// default queue length.
const MAX_EVENTS: usize = 16_384;

/// The process-wide inotify instance, which is created on first use and never dropped.
static INSTANCE: Mutex<Option<Arc<InotifyInstance>>> = Mutex::new(None);

/// The inotify watches of one subscriber, which are released on drop.
#[derive(Debug)]
pub(crate) struct InotifySubscription {
    instance: Arc<InotifyInstance>,
    id: u64,
    keys: Vec<InotifyWatchKey>,
    /// The watch descriptor of each watched path.
    watches: BTreeMap<PathBuf, i32>,
}

#[derive(Debug)]
struct InotifyInstance {
    descriptor: OwnedFd,
    table: Mutex<InotifySubscriberTable>,
}

impl InotifySubscription {
    /// Subscribes `wake` to changes of `watch_paths`. Also returns an error for each path that
    /// cannot be watched. Blocks.
    pub(crate) fn new(
        watch_paths: &WatchPaths,
        wake: &Arc<Notify>,
    ) -> io::Result<(Self, Vec<io::Error>)> {
        let instance = InotifyInstance::get()?;
        let id = instance.table.lock().begin_subscription();
        let mut keys = Vec::new();
        let mut watches = BTreeMap::new();
        let mut errors = Vec::new();
        // The lock is not held here, because resolving a path can hang on a network file system.
        for path in watch_paths.paths() {
            match inotify::add_watch(&instance.descriptor, path, CHANGES) {
                Ok(watch) => {
                    watches.insert(path.to_owned(), watch);
                    keys.push((watch, None));
                    keys.extend(
                        watch_paths
                            .names(path)
                            .map(|it| (watch, Some(it.to_owned()))),
                    );
                }
                // The path was just removed, so it will not be among the watch paths of the next
                // scan.
                Err(Errno::NOENT) => {}
                Err(error) => errors.push(error.into()),
            }
        }
        let mut table = instance.table.lock();
        table.end_subscription(id, &keys, wake);
        instance.remove_unused(&mut table);
        drop(table);
        let subscription = Self {
            instance,
            id,
            keys,
            watches,
        };
        Ok((subscription, errors))
    }

    /// Returns the time of the first write to a file that has not been closed since. Blocks.
    pub(crate) fn written_since(&self, path: &Path) -> Option<Instant> {
        let path = fs::canonicalize(path).ok()?;
        // A new file has no watch yet, and the directory of a bind-mounted file gets no events.
        let own = self.watches.get(&path).map(|watch| (*watch, None));
        let entry = path
            .parent()
            .and_then(|directory| self.watches.get(directory))
            .map(|watch| (*watch, path.file_name().map(OsStr::to_owned)));
        let mut table = self.instance.table.lock();
        // The thread may not have read the event of a write that the caller has already seen.
        self.instance.read_events(&mut table);
        own.into_iter()
            .chain(entry)
            .filter_map(|key| table.written_since(&key))
            .min()
    }
}

impl Drop for InotifySubscription {
    fn drop(&mut self) {
        let mut table = self.instance.table.lock();
        table.unsubscribe(self.id, &self.keys);
        self.instance.remove_unused(&mut table);
    }
}

impl InotifyInstance {
    fn get() -> io::Result<Arc<Self>> {
        let mut shared = INSTANCE.lock();
        if let Some(instance) = &*shared {
            return Ok(Arc::clone(instance));
        }
        let instance = Arc::new(Self {
            descriptor: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?,
            table: Mutex::default(),
        });
        let reader = Arc::clone(&instance);
        let thread = thread::Builder::new().name("file-watcher".to_owned());
        thread.spawn(move || reader.run())?;
        *shared = Some(Arc::clone(&instance));
        Ok(instance)
    }

    fn run(&self) {
        loop {
            let mut readable = [PollFd::new(self.descriptor.as_fd(), PollFlags::POLLIN)];
            match poll(&mut readable, PollTimeout::NONE) {
                Ok(_) => self.read_events(&mut self.table.lock()),
                Err(nix::Error::EINTR | nix::Error::ENOMEM) => {}
                // Polling still finds every change.
                Err(_) => return,
            }
        }
    }

    #[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
    fn read_events(&self, table: &mut InotifySubscriberTable) {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = Reader::new(&self.descriptor, &mut buffer);
        let now = Instant::now();
        let mut count = 0;
        while count < MAX_EVENTS || !reader.is_buffer_empty() {
            let Ok(event) = reader.next() else {
                return;
            };
            let name = event.file_name().map(|it| OsStr::from_bytes(it.to_bytes()));
            table.handle((event.wd(), name.map(OsStr::to_owned)), event.events(), now);
            count += 1;
        }
    }

    fn remove_unused(&self, table: &mut InotifySubscriberTable) {
        for watch in table.take_unused() {
            // This fails if the kernel has removed the watch together with its file.
            let _ = inotify::remove_watch(&self.descriptor, watch);
        }
    }
}
