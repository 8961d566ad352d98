//! How watchers stand, and what the log and the metrics say of them together.

use std::sync::{Arc, Mutex, PoisonError};

use portolan_problems::Reporter;
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::api::Api;
use crate::config::PLUGIN;
use crate::kind::Kind;
use crate::metrics::Families;
use crate::problems;

/// How a watcher stands.
#[derive(Default, PartialEq, Eq)]
pub(crate) enum State {
    /// Its first attempt is under way.
    #[default]
    Starting,
    /// Its watch stands.
    Watching,
    /// Its kind is not installed.
    Absent,
    /// It may not list or watch its kind.
    Forbidden,
    /// Its requests fail: the error, and what may help.
    Away(String, &'static str),
}

/// What the watchers of one client share.
pub(crate) struct Shared {
    /// The server.
    pub(crate) api: Api,
    /// What is counted.
    pub(crate) families: Arc<Families>,
    /// Tells that a listing has changed.
    pub(crate) changed: watch::Sender<()>,
    /// How many are away, and whether the log said last that the server is reached.
    reach: Mutex<(i32, Option<bool>)>,
    /// Reports that requests fail.
    reporter: Reporter,
}

// === impl Shared ===

impl Shared {
    /// Has no watcher yet.
    pub(crate) fn new(api: Api, families: Arc<Families>) -> Self {
        Self {
            api,
            families,
            changed: watch::Sender::new(()),
            reach: Mutex::default(),
            reporter: Reporter::new(),
        }
    }

    /// The name of the cluster.
    pub(crate) fn cluster(&self) -> &Arc<str> {
        &self.api.access.cluster
    }

    /// Counts one for a kind.
    pub(super) fn add(&self, family: &IntCounterVec, kind: Kind, label: &str) {
        family
            .with_label_values(&[&**self.cluster(), kind.name(), label])
            .inc();
    }

    /// Notes that a watcher goes from one state to another. One that is not there is absent.
    pub(super) fn count(&self, kind: Kind, before: &State, now: &State) {
        let more = |is: fn(&State) -> bool| i32::from(is(now)) - i32::from(is(before));
        let cluster = &**self.cluster();
        self.families.count_watches(
            cluster,
            kind,
            more(|it| *it != State::Absent),
            more(|it| *it == State::Watching),
        );
        let (away, told) = &mut *self.reach.lock().unwrap_or_else(PoisonError::into_inner);
        *away += more(|it| matches!(it, State::Away(..)));
        if *away == 0 {
            self.reporter.clear(problems::AWAY, cluster);
        }
        match now {
            State::Away(error, hint) => {
                let (before, problem) = (told.replace(false), problems::AWAY.code);
                let away = problems::away(cluster, error, hint);
                self.reporter.raise_with(away, |_| match before {
                    None => warn!(
                        plugin = PLUGIN,
                        cluster, error, problem, hint, "cannot reach the Kubernetes API, trying on"
                    ),
                    Some(true) => warn!(
                        plugin = PLUGIN,
                        cluster,
                        error,
                        problem,
                        hint,
                        "lost the Kubernetes API, keeping what is known"
                    ),
                    Some(false) => {}
                });
            }
            State::Starting => {}
            _ if *away > 0 || *told == Some(true) => {}
            _ if self.families.is_watched(cluster) => {
                *told = Some(true);
                info!(plugin = PLUGIN, cluster, "connected to the Kubernetes API");
            }
            _ => {}
        }
    }
}
