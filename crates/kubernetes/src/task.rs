//! The task of one directive: from what its watchers know to the table and the publishers.

mod report;

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use portolan_feed::Wishes;
use portolan_problems::Reporter;
use portolan_table::{Batch, Change, LayerId};
use portolan_target::Public;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::client::{Client, Watch};
use crate::config::{Config, PLUGIN};
use crate::handle::{Handle, Trouble};
use crate::inventory::Figures;
use crate::kind::Kind;
use crate::object::Objects;
use crate::watcher::State;

/// Where the names of a source go.
pub struct Outlet {
    /// Its layer.
    pub layer: LayerId,
    /// The builder of the table.
    pub table: mpsc::Sender<Batch>,
    /// What publishers are told, if there are any.
    pub wishes: Option<Wishes>,
}

/// The task.
struct Task {
    /// What others see of it.
    handle: Arc<Handle>,
    /// Its cluster.
    client: Arc<Client>,
    /// Where its names go.
    outlet: Outlet,
    /// The kinds that it watches, as bits.
    needs: u16,
    /// Their watches, by kind and namespace.
    watches: Vec<Arc<Watch>>,
    /// What it adds to the gauges.
    figures: [Figures; Kind::COUNT],
    /// Whether the log says that its names are known.
    has_settled: bool,
    /// Holds its problems.
    reporter: Reporter,
}

/// How far the first lists have come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// A kind has not answered, or all are forbidden.
    Waiting,
    /// All have, and one is forbidden.
    Settled,
    /// All were listed or are absent.
    Complete,
}

/// Changes within this time are taken together.
const PACE: Duration = Duration::from_millis(10);

/// For so long queries wait for the first lists, and no kind is served without the others.
const QUERIES_WAIT: Duration = Duration::from_secs(1);

/// For so long unknown names of the root zone fail without the first lists.
const ROOT_WAITS: Duration = Duration::from_secs(5);

/// The same for other zones, and for readiness.
const ZONES_WAIT: Duration = Duration::from_mins(1);

/// Starts a source, which runs until `stop`.
pub fn follow(
    mut config: Config,
    client: Arc<Client>,
    public: watch::Receiver<Public>,
    outlet: Outlet,
    stop: CancellationToken,
) -> Arc<Handle> {
    // The objects of one watch after another are then in the order of their keys.
    for namespaces in [&mut config.namespaces, &mut config.gateway_namespaces] {
        namespaces.sort_unstable();
        namespaces.dedup();
    }
    let handle = Arc::new(Handle::new(
        config,
        Arc::clone(client.shared.cluster()),
        Instant::now(),
    ));
    let tasks = client.shared.api.tasks.clone();
    let mut task = Task {
        handle: Arc::clone(&handle),
        client,
        outlet,
        needs: 0,
        watches: Vec::new(),
        figures: [Figures::default(); Kind::COUNT],
        has_settled: false,
        reporter: Reporter::new(),
    };
    task.watch();
    tasks.spawn(async move {
        stop.run_until_cancelled(task.run(public)).await;
        task.count(&[Figures::default(); Kind::COUNT]);
    });
    handle
}

// === impl Task ===

impl Task {
    /// Follows the watchers and the public address, for ever.
    async fn run(&mut self, mut public: watch::Receiver<Public>) {
        let (began, mut changed) = (Instant::now(), self.client.shared.changed.subscribe());
        loop {
            let now = Instant::now();
            changed.mark_unchanged();
            let address = *public.borrow_and_update();
            let progress = self.update(address, now);
            self.report_kinds();
            if progress > Progress::Waiting || self.has_settled || now >= began + QUERIES_WAIT {
                self.send().await;
                self.announce(progress, now - began);
            }
            let marks = [QUERIES_WAIT, ROOT_WAITS, ZONES_WAIT].map(|time| began + time);
            let due = marks
                .into_iter()
                .filter(|mark| *mark > now)
                .chain(self.handle.inventory().due())
                .min();
            sleep_until(now + PACE).await;
            tokio::select! {
                _ = changed.changed() => {}
                Ok(()) = public.changed() => {}
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            }
        }
    }

    /// Hands the objects to the inventory; again if these need other kinds.
    fn update(&mut self, public: Public, now: Instant) -> Progress {
        loop {
            let (mut objects, mut progress, mut troubles) =
                (Objects::default(), Progress::Complete, Vec::new());
            let knows_any = self.watches.iter().any(|it| it.listing.borrow().is_known);
            let (mut listed, mut awaited) = (0, 0);
            for watch in &self.watches {
                let listing = watch.listing.borrow();
                objects.0.extend_from_slice(&listing.objects.0);
                progress = progress.min(match listing.state {
                    // Routes are judged by their status alone if Namespaces are forbidden.
                    _ if listing.is_known
                        || watch.kind == Kind::Namespace && listing.state == State::Forbidden =>
                    {
                        listed |= watch.kind.bit();
                        Progress::Complete
                    }
                    State::Forbidden if knows_any => Progress::Settled,
                    _ => {
                        awaited |= watch.kind.bit();
                        Progress::Waiting
                    }
                });
                match &listing.state {
                    State::Away(error, hint) => {
                        troubles.push(Trouble::Away(error.clone(), hint));
                    }
                    State::Forbidden
                        if self.requires(watch.kind) || listing.is_known || !knows_any =>
                    {
                        troubles.push(Trouble::Forbidden(watch.kind));
                    }
                    _ => {}
                }
            }
            *self
                .handle
                .troubles
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = troubles;
            self.handle
                .inventory()
                .update(objects, listed & !awaited, public, now);
            if !self.watch() {
                return progress;
            }
        }
    }

    /// Watches the kinds that are needed now, and says whether those are others.
    fn watch(&mut self) -> bool {
        let needs = self.handle.inventory().needs();
        if std::mem::replace(&mut self.needs, needs) == needs {
            return false;
        }
        let mut watches = Vec::new();
        for kind in Kind::all().filter(|kind| needs & kind.bit() != 0) {
            let watch = |namespace: &str| self.client.watch(kind, namespace, self.requires(kind));
            let namespaces = self.handle.config().namespaces_of(kind);
            match namespaces.is_empty() {
                true => watches.push(watch("")),
                false => watches.extend(namespaces.iter().map(|it| watch(it))),
            }
        }
        self.watches = watches;
        true
    }

    /// Whether somebody counts on a kind: it is not merely one of the usual ones.
    fn requires(&self, kind: Kind) -> bool {
        let config = self.handle.config();
        if kind == Kind::Namespace {
            return self.outlet.wishes.is_some();
        }
        config.resources.is_some()
            || self.outlet.wishes.is_some()
            || kind != Kind::Gateway && !config.kinds().contains(&kind)
    }

    /// Sends what has changed, and waits until queries see it.
    async fn send(&mut self) {
        let (handle, outlet, mut changes) = (&self.handle, &self.outlet, Vec::new());
        let (config, mut wished) = (handle.config(), Vec::new());
        let records = handle.inventory().tell(&mut |entry, has_grace| {
            report::report_object(&self.reporter, handle, entry);
            let source = handle.source(entry);
            if outlet.wishes.is_some() {
                wished.push((source.clone(), entry.wishes(config, has_grace)));
            }
            if !config.publish_only {
                changes.push(Change {
                    layer: outlet.layer,
                    source,
                    rows: entry.rows(),
                });
            }
        });
        self.clear_lost_addresses();
        if let Some(all) = outlet.wishes.as_ref().filter(|_| !wished.is_empty()) {
            // All at once: a name that moves to another object is never missing.
            let mut wanted = all.listen().borrow().clone();
            for (source, wishes) in wished {
                match wishes.is_empty() {
                    true => wanted.remove(&source),
                    false => wanted.insert(source, wishes.into()),
                };
            }
            all.replace(wanted);
        }
        if let Some(records) = records.filter(|it| *it != **handle.records.borrow()) {
            handle.records.send_replace(Arc::new(records));
        }
        let (published, is_published) = oneshot::channel::<()>();
        let batch = Batch {
            changes,
            published: Some(Box::new(move || drop(published))),
        };
        if !batch.changes.is_empty() && outlet.table.send(batch).await.is_ok() {
            drop(is_published.await);
        }
        let figures = self.handle.inventory().figures();
        self.count(&figures);
    }

    /// Tells those who wait how far the source has come at some age.
    fn announce(&mut self, progress: Progress, age: Duration) {
        let (handle, is_settled) = (&self.handle, progress > Progress::Waiting);
        let raise =
            |flag: &watch::Sender<bool>| flag.send_if_modified(|is| !std::mem::replace(is, true));
        if progress == Progress::Complete {
            raise(&handle.is_complete);
        }
        if age >= ROOT_WAITS {
            handle.holds_root.store(false, Ordering::Release);
        }
        if is_settled || age >= ZONES_WAIT {
            handle.holds_zones.store(false, Ordering::Release);
            raise(&handle.is_ready);
        }
        raise(&handle.has_begun);
        if is_settled && !std::mem::replace(&mut self.has_settled, true) {
            let objects: i64 = self.figures.iter().map(|it| it.objects).sum();
            let names: i64 = self.figures.iter().map(|it| it.names).sum();
            info!(
                plugin = PLUGIN,
                cluster = &**handle.cluster(),
                objects,
                names,
                "names are known"
            );
        }
    }

    /// Replaces what it adds to the gauges.
    fn count(&mut self, figures: &[Figures; Kind::COUNT]) {
        let (cluster, kinds) = (self.handle.cluster(), self.handle.config().kinds());
        self.client
            .shared
            .families
            .recount(cluster, kinds, &self.figures, figures);
        self.figures = *figures;
    }
}
