//! Container churn on a fake engine, applied while a server is under load.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::docker::EngineControl;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use super::engine::{ContainerEngine, container};
use crate::machine::CpuAffinity;

/// A fake engine that starts and stops containers continuously while enabled. It stays off the
/// server's core, so that only the server's own work can delay a query.
pub(crate) struct ContainerChurn {
    /// The directive that serves the engine's containers.
    pub(super) directive: String,
    /// Whether churn is enabled.
    is_on: Arc<AtomicBool>,
    /// Dropping this sender stops the thread.
    end: Option<oneshot::Sender<()>>,
    /// The thread that runs the engine.
    thread: Option<JoinHandle<anyhow::Result<()>>>,
}

impl ContainerChurn {
    /// Starts an engine with churn disabled.
    pub(super) fn start() -> anyhow::Result<Self> {
        let is_on = Arc::new(AtomicBool::new(false));
        let on = Arc::clone(&is_on);
        let (end, ended) = oneshot::channel();
        let (started, has_started) = mpsc::sync_channel(1);
        let thread = thread::Builder::new().name("engine".to_owned());
        let thread = thread.spawn(move || {
            CpuAffinity::Spare.pin_thread()?;
            let runtime = Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let engine = ContainerEngine::start()?;
                // Lingering names would expire while another server is being measured.
                started.send(engine.directive("linger 0"))?;
                tokio::select! {
                    () = change_containers(engine.control(), &on) => {}
                    _ = ended => {}
                }
                Ok(())
            })
        })?;
        let Ok(directive) = has_started.recv() else {
            let result = thread.join().ok().context("the engine panicked")?;
            return Err(result.err().context("the engine stopped")?);
        };
        Ok(Self {
            directive,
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
        let index = number / 2 % CONTAINERS;
        let id = format!("{index:064x}");
        if number.is_multiple_of(2) {
            let name = format!("churn{index}.example.org");
            control.run(container(&id, &name));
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
