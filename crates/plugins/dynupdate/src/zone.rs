//! The handle through which a server block reads and changes one dynamic zone.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portolan_console::editor::RecordEdit;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_proto::{Name, Rtype};
use portolan_server::OtherZoneSources;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::directive::DynupdateSettings;
use crate::history::{DeletedRrset, RefusedUpdate};
use crate::limits::{MAX_WAITING_UPDATES, UPDATE_TIMEOUT, ZoneLimits};
use crate::queue::{BlockSources, PendingChange, WriterJob};
use crate::records::{ChangeOrigin, DynamicRrset, ZoneRecords};
use crate::refusal::{Refusal, RefusalKind};
use crate::report;
use crate::shared::{SharedZone, StoreLocation};
use crate::update::{ChangeRequest, RrsetChange, prescan};
use crate::writer::{RecoveryChoice, RecoveryRequest};

/// A dynamic zone as one server block sees it. Clones share the same state.
#[derive(Clone)]
pub struct DynamicZone {
    pub(crate) shared: Arc<SharedZone>,
    pub(crate) settings: Arc<Located<DynupdateSettings>>,
    pub(crate) sources: Arc<BlockSources>,
}

/// The state of a dynamic zone.
#[derive(Clone, Debug)]
pub struct DynamicZoneStatus {
    /// The place in which the records are stored.
    pub location: StoreLocation,
    /// Whether the records have been read from the store.
    pub is_loaded: bool,
    /// The last error of the store, unless it has worked since.
    pub error: Option<String>,
    /// Whether the SOA and the apex NS records are dynamic, because they came from a seed file.
    pub is_seeded: bool,
    /// The number of dynamic records.
    pub records: usize,
    /// The size of the dynamic records in uncompressed wire form.
    pub bytes: usize,
    /// The limits of the zone.
    pub limits: ZoneLimits,
}

/// The result of a successful edit.
#[derive(Clone, Debug)]
pub struct EditOutcome {
    /// Whether the edit changed anything.
    pub has_changed: bool,
    /// The RRset before the edit.
    pub before: Option<DynamicRrset>,
    /// The RRset after the edit.
    pub after: Option<DynamicRrset>,
}

/// The interval at which a waiting change checks whether the other sources have loaded.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl DynamicZone {
    /// Returns the name of the zone.
    pub fn apex(&self) -> &Name {
        &self.shared.apex
    }

    /// Returns the position of the `dynupdate` directive.
    pub fn position(&self) -> &SourcePosition {
        &self.settings.position
    }

    /// Changes one RRset, and logs the change or the refusal. The change is stored and visible to
    /// queries when this returns. Once it is queued, dropping the future does not cancel it.
    ///
    /// # Errors
    ///
    /// Returns the reason why nothing was changed.
    pub async fn edit(&self, edit: RecordEdit) -> Result<EditOutcome, Refusal> {
        let name = edit.name.clone();
        let rtype = edit.rtype;
        let origin = ChangeOrigin::now(edit.author.clone(), edit.client);
        let checked = prescan::check_edit(self.apex(), &edit, self.settings.limits);
        let changes = self
            .submit(ChangeRequest::Edit(edit), origin, checked)
            .await?;
        let Some(change) = changes.into_iter().next() else {
            let current = self.rrset(&name, rtype);
            return Ok(EditOutcome {
                has_changed: false,
                before: current.clone(),
                after: current,
            });
        };
        Ok(EditOutcome {
            has_changed: true,
            before: change.before,
            after: change.after,
        })
    }

    /// Returns one dynamic RRset, even if another source hides it.
    pub fn rrset(&self, name: &Name, rtype: Rtype) -> Option<DynamicRrset> {
        self.rrsets(name).into_iter().find(|it| it.rtype() == rtype)
    }

    /// Returns the dynamic RRsets of a name, sorted by type.
    pub fn rrsets(&self, name: &Name) -> Vec<DynamicRrset> {
        self.shared.records().rrsets(name)
    }

    /// Returns a consistent copy of all dynamic records, which shares most of their memory.
    pub(crate) fn snapshot(&self) -> ZoneRecords {
        self.shared.records().clone()
    }

    /// Ends the state in which the store has lost records of the zone, and returns the number of records
    /// that it then has.
    pub(crate) async fn recover(&self, choice: RecoveryChoice) -> Result<usize, Refusal> {
        let (reply, result) = oneshot::channel();
        let busy = |_| Refusal::new(RefusalKind::NotReady, "a recovery is already waiting");
        let request = RecoveryRequest { choice, reply };
        self.shared.recoveries.try_send(request).map_err(busy)?;
        result.await.map_err(|_| not_dynamic_any_more())?
    }

    /// Returns the view of the zone as its server block serves it.
    pub(crate) fn served(&self) -> Option<Arc<dyn OtherZoneSources>> {
        self.sources.others.clone()
    }

    /// Returns the last refusals of correctly signed updates, newest first.
    pub fn refusals(&self) -> Vec<RefusedUpdate> {
        self.shared.history().refusals.iter().cloned().collect()
    }

    /// Returns the RRsets that were deleted last, newest first. They may exist again.
    pub fn deletions(&self) -> Vec<DeletedRrset> {
        self.shared.history().deletions.iter().cloned().collect()
    }

    /// Returns the state of the zone.
    pub fn status(&self) -> DynamicZoneStatus {
        let records = self.shared.records();
        DynamicZoneStatus {
            location: self.shared.location(),
            is_loaded: *self.shared.is_loaded.borrow(),
            error: self.shared.error.borrow().as_ref().map(ToString::to_string),
            is_seeded: records.is_seeded(),
            records: records.totals.records,
            bytes: records.totals.bytes,
            limits: self.settings.limits,
        }
    }

    /// Hands a change to the writer if it has passed the checks that need no records, and waits
    /// for the result. Either this or the writer reports the result.
    pub(crate) async fn submit(
        &self,
        request: ChangeRequest,
        origin: Arc<ChangeOrigin>,
        checked: Result<(), Refusal>,
    ) -> Result<Vec<RrsetChange>, Refusal> {
        let change = Arc::new(PendingChange {
            request,
            origin,
            limits: self.settings.limits,
            sources: Arc::clone(&self.sources),
        });
        let queued = match checked {
            Ok(()) => self.enqueue(&change).await,
            Err(refusal) => Err(refusal),
        };
        let refusal = match queued {
            Ok(reply) => match reply.await {
                Ok(result) => return result,
                Err(_) => not_dynamic_any_more(),
            },
            Err(refusal) => refusal,
        };
        report::refused(&self.shared, &change.request, &change.origin, &refusal);
        Err(refusal)
    }

    async fn enqueue(
        &self,
        change: &Arc<PendingChange>,
    ) -> Result<oneshot::Receiver<Result<Vec<RrsetChange>, Refusal>>, Refusal> {
        let permit = Arc::clone(&self.shared.permits)
            .try_acquire_owned()
            .map_err(|_| {
                let reason = format!("{MAX_WAITING_UPDATES} updates are already waiting");
                Refusal::new(RefusalKind::NotReady, reason)
            })?;
        timeout(UPDATE_TIMEOUT, self.wait_until_loaded())
            .await
            .map_err(|_| self.not_loaded())?;
        let (reply, receiver) = oneshot::channel();
        let job = WriterJob {
            change: Arc::clone(change),
            deadline: Instant::now() + UPDATE_TIMEOUT,
            reply,
            permit,
        };
        // The queue has room for every permit, so it only fails once the writer has ended.
        self.shared
            .queue
            .try_send(job)
            .map_err(|_| not_dynamic_any_more())?;
        Ok(receiver)
    }

    fn not_loaded(&self) -> Refusal {
        let refusal = Refusal::new(RefusalKind::NotReady, "the zone is still loading");
        match &*self.shared.error.borrow() {
            Some(error) => {
                refusal.with_hint(format!("Its store has failed: {error}. {}", error.remedy))
            }
            None => refusal,
        }
    }

    /// Waits for the stored records, and for the other sources. Before those have loaded, an update
    /// could take the name of a container.
    async fn wait_until_loaded(&self) {
        self.shared.wait_until_loaded().await;
        while self.sources.startup.is_waiting() {
            tokio::time::sleep(STARTUP_POLL_INTERVAL).await;
        }
    }
}

impl fmt::Debug for DynamicZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynamicZone").field(self.apex()).finish()
    }
}

fn not_dynamic_any_more() -> Refusal {
    let reason = "the server is stopping, or its configuration has changed";
    Refusal::new(RefusalKind::NotReady, reason)
}
