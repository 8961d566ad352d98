//! Container churn on a fake engine, applied while a server is under load.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::docker::{EngineControl, FakeContainer, FakeDocker};
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use crate::machine;

/// A fake engine that starts and stops containers continuously while enabled. It stays off the
/// server's core, so that only the server's own work can delay a query.
pub(crate) struct ContainerChurn {
    /// Whether churn is enabled.
    is_on: Arc<AtomicBool>,
    /// Dropping this sender stops the thread.
    end: Option<oneshot::Sender<()>>,
    /// The thread that runs the engine.
    thread: Option<JoinHandle<anyhow::Result<()>>>,
}

impl ContainerChurn {
    /// Starts an engine with its socket at `path`, with churn disabled.
    pub(crate) fn start(path: &Path) -> anyhow::Result<Self> {
        let is_on = Arc::new(AtomicBool::new(false));
        let (on, path) = (Arc::clone(&is_on), path.to_owned());
        let (end, ended) = oneshot::channel();
        let (started, has_started) = mpsc::sync_channel(1);
        let thread = thread::Builder::new().name("engine".to_owned());
        let thread = thread.spawn(move || {
            machine::leave_server_core()?;
            let runtime = Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let engine = FakeDocker::start(path)?;
                started.send(())?;
                tokio::select! {
                    () = change_containers(engine.control(), &on) => {}
                    _ = ended => {}
                }
                Ok(())
            })
        })?;
        if has_started.recv().is_err() {
            let result = thread.join().ok().context("the engine panicked")?;
            return Err(result.err().context("the engine stopped")?);
        }
        Ok(Self {
            is_on,
            end: Some(end),
            thread: Some(thread),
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

/// Starts or removes a container at each interval in which `is_on` is set.
async fn change_containers(control: EngineControl, is_on: &AtomicBool) {
    let mut interval = tokio::time::interval(PAUSE);
    let mut number = 0_u32;
    loop {
        interval.tick().await;
        if !is_on.load(Ordering::Relaxed) {
            continue;
        }
        // Each container is removed by the change after the one that started it.
        let container = number / 2 % CONTAINERS;
        let id = format!("{container:064x}");
        if number.is_multiple_of(2) {
            let name = format!("churn{container}.example.org");
            control.run(FakeContainer::new(&id, "coredns.host.name", &name));
        } else {
            control.destroy(&id);
        }
        number += 1;
    }
}

/// The interval between changes, for 100 changes per second.
const PAUSE: Duration = Duration::from_millis(10);

/// The number of distinct containers.
const CONTAINERS: u32 = 1000;
