//! Container churn on a fake engine, applied while a server is under load.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use portolan_testkit::docker::{FakeContainer, FakeDocker};
use tokio::runtime::{Builder, Runtime};

/// A fake engine that starts and stops containers continuously while enabled.
pub(crate) struct ContainerChurn {
    _engine: FakeDocker,
    /// Whether churn is enabled.
    is_on: Arc<AtomicBool>,
    /// Dropping this sender stops the thread.
    end: Option<mpsc::Sender<()>>,
    /// The thread that starts and stops containers.
    thread: Option<JoinHandle<()>>,
    /// The engine's runtime. Declared last, so that it outlives the engine.
    _runtime: Runtime,
}

impl ContainerChurn {
    /// Starts an engine with its socket at `path`, with churn disabled.
    pub(crate) fn start(path: &Path) -> anyhow::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let entered = runtime.enter();
        let engine = FakeDocker::start(path)?;
        drop(entered);
        let control = engine.control();
        let is_on = Arc::new(AtomicBool::new(false));
        let on = Arc::clone(&is_on);
        let (end, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            for number in 0_u32.. {
                if ended.recv_timeout(PAUSE) != Err(mpsc::RecvTimeoutError::Timeout) {
                    return;
                }
                if !on.load(Ordering::Relaxed) {
                    continue;
                }
                // Each container is removed by the change after the one that started it.
                let container = number / 2 % CONTAINERS;
                let id = format!("{container:064x}");
                if number % 2 == 0 {
                    let name = format!("churn{container}.example.org");
                    control.run(FakeContainer::new(&id, "coredns.host.name", &name));
                } else {
                    control.destroy(&id);
                }
            }
        });
        Ok(Self {
            _engine: engine,
            is_on,
            end: Some(end),
            thread: Some(thread),
            _runtime: runtime,
        })
    }

    /// Enables or disables churn.
    pub(crate) fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
    }
}

impl Drop for ContainerChurn {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// The interval between changes, for 100 changes per second.
const PAUSE: Duration = Duration::from_millis(10);

/// The number of distinct containers.
const CONTAINERS: u32 = 1000;
