//! Where the changes of a task go, and who hears that they are served.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_table::Batch;
use portolan_table::Change;
use tokio::sync::mpsc;
use tokio::sync::watch;

use crate::stopped::Stopped;

/// A running task as others see it.
#[derive(Clone, Debug)]
pub struct Handle {
    /// Becomes true once what the files said at first is served. A file that is
    /// not there does not hold it up.
    pub ready: watch::Receiver<bool>,
    /// Becomes true once all files are there, understood and served.
    pub whole: watch::Receiver<bool>,
    /// The files that cannot be parsed at all. A hosts file is never among them.
    pub broken: watch::Receiver<BTreeSet<Arc<str>>>,
}

/// Where the changes of a task go.
#[derive(Debug)]
pub(crate) struct Outlet {
    /// To the record table.
    changes: mpsc::Sender<Batch>,
    /// Told when the first changes are served; gone from then on.
    ready: Option<watch::Sender<bool>>,
    /// Told when all files are served; gone from then on.
    whole: Option<watch::Sender<bool>>,
    /// Told which files cannot be parsed.
    broken: watch::Sender<BTreeSet<Arc<str>>>,
}

// === impl Outlet ===

impl Outlet {
    /// One that has sent nothing yet, and who hears of it.
    pub(crate) fn new(changes: mpsc::Sender<Batch>) -> (Self, Handle) {
        let (told, ready) = watch::channel(false);
        let (is_whole, whole) = watch::channel(false);
        let outlet = Self {
            whole: Some(is_whole),
            changes,
            ready: Some(told),
            broken: watch::Sender::default(),
        };
        let broken = outlet.broken.subscribe();
        (
            outlet,
            Handle {
                ready,
                whole,
                broken,
            },
        )
    }

    /// Notes whether a file is there and cannot be parsed.
    pub(crate) fn set_broken(&self, path: &Arc<str>, is_broken: bool) {
        self.broken.send_if_modified(|broken| match is_broken {
            true => broken.insert(Arc::clone(path)),
            false => broken.remove(path),
        });
    }

    /// Whether it has sent nothing yet.
    pub(crate) fn is_fresh(&self) -> bool {
        self.ready.is_some()
    }

    /// Sends changes, if any; the first time in any case, and then tells who
    /// waits once they are served. The rows are whole once the task `has_all`
    /// that they are made of, and no file is broken.
    pub(crate) async fn publish(
        &mut self,
        changes: Vec<Change>,
        has_all: bool,
    ) -> Result<(), Stopped> {
        let whole = self
            .whole
            .take_if(|_| self.broken.borrow().is_empty() && has_all);
        let told: Vec<_> = self.ready.take().into_iter().chain(whole).collect();
        let published = (!told.is_empty()).then(|| announce(told));
        if changes.is_empty() && published.is_none() {
            return Ok(());
        }
        let batch = Batch { changes, published };
        let sent = self.changes.send(batch).await;
        sent.map_err(|_| Stopped::NoTable)
    }
}

/// Tells who waits that a batch is served.
fn announce(told: Vec<watch::Sender<bool>>) -> Box<dyn FnOnce() + Send> {
    Box::new(move || {
        for sender in told {
            sender.send_replace(true);
        }
    })
}
