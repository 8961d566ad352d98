//! The zones of server blocks. Each directive hands in its own, as they are at any time
//! ([`Given`]); together they are what queries, transfers and NOTIFY read
//! ([`ServedZones`]).

mod asked;
mod assembly;
mod clock;
mod copies;
mod files;
mod hidden;
mod kubernetes;
mod made;
mod metrics;
mod names;
mod numbers;
mod presigned;
mod problems;
mod signing;
mod together;
mod zone_set;

use std::any::Any;
use std::sync::Arc;

use portolan_cluster::Versions;
use portolan_config::ServerBlock;
use portolan_kubernetes::Handle;
use portolan_proto::Name;
use portolan_server::{Fallthrough, LocalLayer, Notified, ServedZones, Stage, Startup, ZoneStage};
use portolan_table::Table;
use portolan_transfer::CopyParts;
use portolan_tsig::Keys;
use portolan_zone::Zones;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::asked::Secondaries;
use self::assembly::Assembly;
use self::copies::ZoneCopies;
use self::files::ZoneFiles;
use self::metrics::Families;
use self::names::Names;
use self::numbers::AllNumbers;
use self::signing::Signing;
use crate::builder::BuilderHandle;
use crate::readiness::Holder;
use crate::zones_at_work::ZonesAtWork;

pub(crate) use self::files::check;
pub(super) use self::made::aliases;
pub(super) use self::names::moved;

/// What keeps zones true to where they come from, whatever the configuration in effect.
pub(crate) struct ZoneOrigins {
    /// For `file` and `auto`.
    files: ZoneFiles,
    /// For `secondary`.
    copies: ZoneCopies,
    /// The names of local stages.
    table: Arc<Table>,
    /// Tells when these change.
    builder: BuilderHandle,
    /// The serials that were given.
    numbers: AllNumbers,
    /// For `dnssec`.
    signing: Signing,
    /// What zones count.
    families: Families,
}

/// What a block knows of names beside its zones.
pub(crate) struct LocalNames<'a> {
    /// The local stages.
    pub(crate) layers: &'a [LocalLayer],
    /// The sources of its `k8s_gateway` directives that answer, in their order.
    pub(crate) gateways: Vec<Arc<Handle>>,
    /// How far their sources have come.
    pub(crate) startup: Startup,
    /// Other members of a cluster that have them too.
    pub(crate) versions: Option<Versions>,
}

/// The zones of one directive.
struct Given {
    /// Name of the directive.
    plugin: &'static str,
    /// The zones as they are now.
    zones: watch::Receiver<Zones>,
    /// Where their serials come from.
    numbering: Numbering,
    /// By apex, which names that do not exist go on to the next stage.
    fallthrough: Vec<(Name, Fallthrough)>,
    /// What follows their origin, for as long as somebody has it.
    _origin: Arc<dyn Any + Send + Sync>,
}

/// Where the serials of a zone come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Numbering {
    /// From where the zone does, as long as they rise.
    #[default]
    Origin,
    /// From the clock: seconds of Unix time.
    Clock,
    /// From another server, which knows what it has given to whom.
    Copied,
}

/// The zones of a server block.
pub(super) struct BlockZones {
    /// The versions that secondaries get.
    pub(super) transferred: ServedZones,
    /// The zones within these are never sent as changes.
    pub(super) always_whole: Vec<Name>,
    /// The zones for people.
    pub(super) shown: ZonesAtWork,
    /// What answers queries from them.
    pub(super) stage: Arc<dyn Stage>,
    /// What hears that one has changed elsewhere.
    pub(super) notified: Option<Arc<dyn Notified>>,
}

// === impl ZoneOrigins ===

impl ZoneOrigins {
    /// Follows nothing yet. The names of local stages are in `table`, which `builder`
    /// writes.
    pub(crate) fn new(
        table: Arc<Table>,
        builder: BuilderHandle,
        copies: CopyParts,
        metrics: &Registry,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            files: ZoneFiles::new(tasks, stop),
            copies: ZoneCopies::new(copies, tasks, stop),
            table,
            builder,
            numbers: AllNumbers::default(),
            signing: Signing::new(metrics)?,
            families: Families::register(metrics)?,
        })
    }

    /// The names of local stages.
    pub(super) fn table(&self) -> Arc<Table> {
        Arc::clone(&self.table)
    }

    /// Makes readiness wait for the first copies of zones that are new.
    pub(crate) fn count_for_readiness(&self, readiness: &Holder) {
        self.copies.count_for_readiness(readiness);
    }

    /// The zones of a block, if it has some, with its local names. Their changes are served
    /// until `stop`.
    pub(super) async fn serve(
        &self,
        block: &ServerBlock,
        local: LocalNames<'_>,
        pools: Option<Arc<dyn portolan_server::Finisher>>,
        keys: &Keys,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Option<BlockZones>> {
        let block_keys = block.keys.iter().map(|key| format!("{:?}", key.value));
        let block_id: String = block_keys.chain([block.view_name().to_owned()]).collect();
        // The first directive that has a zone counts.
        let (copies, notified) = self.copies.of(block, &block_id, keys);
        let given = [
            self.files.of(block).await?,
            copies,
            made::of(block)?,
            kubernetes::of(block, &local.gateways, tasks, stop)?,
        ];
        let given = given.into_iter().flatten().collect::<Vec<Given>>();
        // `k8s_gateway .` has no zone.
        let has_zone = |it: &&Given| {
            it.plugin != portolan_kubernetes::PLUGIN || it.zones.borrow().iter().next().is_some()
        };
        let Some(first) = given.iter().find(has_zone) else {
            return Ok(None);
        };
        let plugin = first.plugin;
        let has_files_or_copies = matches!(plugin, "file" | "auto" | "secondary");
        let fallthrough = given.iter().flat_map(|given| given.fallthrough.clone());
        let fallthrough = fallthrough.collect();
        let served = ServedZones::default();
        let shown = ZonesAtWork {
            served: served.clone(),
            given: given
                .iter()
                .map(|it| (it.plugin, it.zones.clone()))
                .collect(),
        };
        if has_files_or_copies {
            let report = presigned::report_expiry(shown.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(report));
        }
        let layers = local.layers.to_vec();
        let names = Names::new(
            Arc::clone(&self.table),
            layers,
            aliases(block),
            &local.gateways,
        );
        let secondaries = Secondaries::of(block);
        let numbers = self.numbers.of(block_id, secondaries.clone(), clock::now());
        let families = self.families.of_block(block)?;
        signing::refuse_presigned(block, &given)?;
        let signing = self
            .signing
            .start(block, &local, &served, families.server(), tasks, stop);
        let (signers, signing, transferred) = match signing.await? {
            Some(it) => (Some(it.signers), Some(it.stage), it.transferred),
            None => (None, None, served.clone()),
        };
        // Members of a cluster give one serial to one content, but each has signatures of its own.
        let signed = block.dnssec.as_ref().filter(|_| local.versions.is_some());
        let always_whole = signed.map(|it| it.zones.clone()).unwrap_or_default();
        let around = (local.startup, local.versions);
        let assembly = Assembly::new(
            given,
            names,
            around,
            numbers,
            served.clone(),
            families,
            signers,
        );
        together::serve(assembly, secondaries.servers, &self.builder, tasks, stop).await;
        let stage = Arc::new(
            ZoneStage::new(plugin, served, fallthrough)
                .with_name_servers(has_files_or_copies)
                .choosing(pools)
                .signing(signing),
        );
        Ok(Some(BlockZones {
            transferred,
            always_whole,
            shown,
            stage,
            notified,
        }))
    }
}
