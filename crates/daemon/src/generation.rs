//! One configuration at work: what is built from it, and handing over from
//! the one before.

mod build;
mod listeners;
mod local;
mod next;
mod rrl;
mod source_set;
mod upstreams;

use std::sync::Arc;
use std::time::Duration;

use portolan_config::Config;
use portolan_target::WanSettings;
use portolan_telemetry::errors::ErrorReporter;
use tokio_util::sync::CancellationToken;

use self::build::Build;
use self::next::{Lasting, Next};
use crate::parts::Parts;
use crate::source::Source;
use crate::{clusters, pools, wan};

pub(crate) use self::next::Plan;

/// What one configuration has at work.
pub(crate) struct Generation {
    /// What the next one may keep.
    lasting: Lasting,
    /// Ends what belongs to it alone.
    stop: CancellationToken,
    /// How long to go on after the signal to stop.
    pub(crate) lameduck: Duration,
    /// The `consolidate` windows that are open.
    reporters: Vec<Arc<ErrorReporter>>,
}

// === impl Generation ===

impl Generation {
    /// Nothing at work.
    pub(crate) fn none() -> Self {
        Self {
            lasting: Lasting::default(),
            stop: CancellationToken::new(),
            lameduck: Duration::ZERO,
            reporters: Vec::new(),
        }
    }

    /// Builds what `config` asks for, and starts its new sources. Nothing
    /// that is served changes. New sources get `patience` to load.
    ///
    /// # Errors
    ///
    /// What only the running system can tell: a file of weights or of CA certificates that
    /// cannot be read, for example.
    pub(crate) async fn prepare(
        &self,
        config: &Config,
        parts: &mut Parts,
        patience: Duration,
    ) -> anyhow::Result<Next> {
        let mut next = Next::new(&parts.stop);
        match Build::new(&self.lasting, &mut next, parts)
            .all(config)
            .await
        {
            Ok(()) => {
                let all = async {
                    for source in next.lasting.sources.all() {
                        source.loaded().await;
                    }
                };
                // What has not loaded by then is served when it has.
                drop(tokio::time::timeout(patience, all).await);
                clusters::settle(&next.lasting.clusters, &self.lasting.clusters).await;
                Ok(next)
            }
            Err(error) => {
                self.discard(next, parts).await;
                Err(error)
            }
        }
    }

    /// Makes `next` the current generation, once its listeners are served:
    /// ends what it does not use.
    pub(crate) fn hand_over(&mut self, next: Next, parts: &Parts) {
        let Next {
            lasting,
            identities,
            stop,
            begun,
            plan: _,
            lameduck,
            reporters,
            blocks,
            enabled,
            publishers,
            wan,
        } = next;
        let before = std::mem::replace(&mut self.lasting, lasting);
        for source in self.lasting.sources.all() {
            source.serve();
        }
        let is_kept = |source: &Source| identities.contains(source.identity());
        let sources = before.sources.into_vec().into_iter();
        let (kept, ended): (Vec<_>, Vec<_>) = sources.partition(is_kept);
        for source in kept {
            self.lasting.sources.push(source);
        }
        clusters::hand_over(before.clusters, &self.lasting.clusters, &parts.tasks);
        parts.clusters.replace(&self.lasting.clusters);
        parts.publishers.replace(publishers);
        for source in ended {
            source.retire(&parts.sources);
        }
        self.stop.cancel();
        self.flush();
        self.stop = stop;
        begun.cancel();
        parts.caches.replace(self.lasting.caches.all());
        let sources = self.lasting.sources.all().iter().map(Source::shown);
        parts.at_work.replace(blocks, sources.collect());
        pools::hand_over(
            self.lasting.sources.all(),
            &self.lasting.clusters,
            &parts.sources,
            &self.stop,
        );
        self.find_public_address(wan.as_ref(), parts);
        self.lameduck = lameduck;
        self.reporters = reporters;
        parts.plugin_enabled.reset();
        for ([server, zone, view], name) in enabled {
            parts
                .plugin_enabled
                .with_label_values(&[&*server, &zone, &view, name])
                .set(1);
        }
    }

    /// Has the public address found in this way from now on, or not at all.
    fn find_public_address(&self, settings: Option<&WanSettings>, parts: &Parts) {
        let wan = &parts.sources.wan;
        wan.configure(settings, &parts.tasks, &parts.stop);
        if settings.is_none() {
            return wan.note_records("", &[]);
        }
        let (table, layout) = (Arc::clone(&parts.table), Arc::clone(&parts.at_work.load()));
        let work = wan::follow(wan.clone(), table, parts.sources.builder.clone(), layout);
        parts
            .tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(work));
    }

    /// Makes readiness wait for what is new in `next`, which is served from now
    /// on.
    pub(crate) fn count_for_readiness(&self, next: &Next, parts: &Parts) {
        for source in next.lasting.sources.all() {
            source.count_for_readiness(&parts.sources);
        }
        parts.zones.count_for_readiness(&parts.sources.readiness);
        let (next, before) = (&next.lasting.clusters, &self.lasting.clusters);
        clusters::count_for_readiness(next, before, &parts.sources.readiness, &parts.stop);
    }

    /// Ends what was started for a generation that will not be.
    pub(crate) async fn discard(&self, next: Next, parts: &Parts) {
        next.stop.cancel();
        for source in next.lasting.sources.into_vec() {
            source.discard(&parts.sources).await;
        }
        clusters::discard(next.lasting.clusters, &self.lasting.clusters).await;
    }

    /// Tells other members that this server ends.
    pub(crate) async fn leave(&self) {
        for running in &self.lasting.clusters {
            running.cluster.leave().await;
        }
    }

    /// Waits until a member ends, although nobody told it to.
    pub(crate) async fn member_ended(&self) {
        clusters::ended(&self.lasting.clusters).await;
    }

    /// Logs the errors that were being counted.
    pub(crate) fn flush(&self) {
        for reporter in &self.reporters {
            reporter.flush();
        }
    }
}
