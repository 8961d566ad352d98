//! The zones of server blocks. Each directive hands in its own, as they are at any time
//! ([`Given`]); together they are what queries, transfers and NOTIFY read
//! ([`ServedZones`]).

mod assembly;
mod clock;
mod files;
mod hidden;
mod kubernetes;
mod metrics;
mod names;
mod presigned;
mod problems;
mod secondary;
mod secondary_serials;
mod serials;
mod signing;
mod synthesized;
mod updater;
mod zone_set;

use std::any::Any;
use std::sync::Arc;

use portolan_cluster::ZoneVersionExchange;
use portolan_config::ServerBlock;
use portolan_kubernetes::KubernetesHandle;
use portolan_proto::Name;
use portolan_server::{
    Fallthrough, LocalLayer, NotifyHandler, ServedZones, Stage, StartupProgress, ZoneStage,
};
use portolan_table::RecordTable;
use portolan_transfer::SecondaryShared;
use portolan_tsig::TsigKeyring;
use portolan_zone::ZoneMap;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::assembly::ZoneAssembler;
use self::files::ZoneFileTasks;
use self::metrics::ZoneMetrics;
use self::names::LocalNameTracker;
use self::secondary::SecondaryTasks;
use self::secondary_serials::BlockSecondaries;
use self::serials::SerialRegistry;
use self::signing::SigningServices;
use crate::active_zones::ActiveZones;
use crate::builder::BuilderHandle;
use crate::readiness::ReadinessGate;

pub(crate) use self::files::check;
pub(super) use self::names::rebase;
pub(super) use self::synthesized::aliases;

/// What keeps zones true to where they come from, whatever the configuration in effect.
pub(crate) struct ZoneServices {
    /// For `file` and `auto`.
    files: ZoneFileTasks,
    /// For `secondary`.
    secondary_zones: SecondaryTasks,
    /// The names of local stages.
    table: Arc<RecordTable>,
    /// Tells when these change.
    builder: BuilderHandle,
    /// The serials that were given.
    serials: SerialRegistry,
    /// For `dnssec`.
    signing: SigningServices,
    /// What zones count.
    families: ZoneMetrics,
}

/// What a block knows of names beside its zones.
pub(crate) struct LocalNames<'a> {
    /// The local stages.
    pub(crate) layers: &'a [LocalLayer],
    /// The sources of its `k8s_gateway` directives that answer, in their order.
    pub(crate) gateways: Vec<Arc<KubernetesHandle>>,
    /// How far their sources have come.
    pub(crate) startup: StartupProgress,
    /// Other members of a cluster that have them too.
    pub(crate) versions: Option<ZoneVersionExchange>,
}

/// The zones of one directive.
struct DirectiveZones {
    /// Name of the directive.
    plugin: &'static str,
    /// The zones as they are now.
    zones: watch::Receiver<ZoneMap>,
    /// Where their serials come from.
    serial_source: SerialSource,
    /// By apex, which names that do not exist go on to the next stage.
    fallthrough: Vec<(Name, Fallthrough)>,
    /// What follows their origin, for as long as somebody has it.
    _origin: Arc<dyn Any + Send + Sync>,
}

/// Where the serials of a zone come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SerialSource {
    /// From where the zone does, as long as they rise.
    #[default]
    Origin,
    /// From the clock: seconds of Unix time.
    Clock,
    /// From another server, which knows what it has given to whom.
    Primary,
}

/// The zones of a server block.
pub(super) struct BlockZones {
    /// The versions that secondaries get.
    pub(super) transferred: ServedZones,
    /// The zones within these are never sent as changes.
    pub(super) always_whole: Vec<Name>,
    /// The zones for people.
    pub(super) active: ActiveZones,
    /// What answers queries from them.
    pub(super) stage: Arc<dyn Stage>,
    /// What hears that one has changed elsewhere.
    pub(super) notified: Option<Arc<dyn NotifyHandler>>,
}

// === impl ZoneOrigins ===

impl ZoneServices {
    /// Follows nothing yet. The names of local stages are in `table`, which `builder`
    /// writes.
    pub(crate) fn new(
        table: Arc<RecordTable>,
        builder: BuilderHandle,
        secondary_shared: SecondaryShared,
        metrics: &Registry,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            files: ZoneFileTasks::new(tasks, stop),
            secondary_zones: SecondaryTasks::new(secondary_shared, tasks, stop),
            table,
            builder,
            serials: SerialRegistry::default(),
            signing: SigningServices::new(metrics)?,
            families: ZoneMetrics::register(metrics)?,
        })
    }

    /// The names of local stages.
    pub(super) fn table(&self) -> Arc<RecordTable> {
        Arc::clone(&self.table)
    }

    /// Makes readiness wait for the first copies of zones that are new.
    pub(crate) fn gate_readiness(&self, readiness: &ReadinessGate) {
        self.secondary_zones.gate_readiness(readiness);
    }

    /// The zones of a block, if it has some, with its local names. Their changes are served
    /// until `stop`.
    pub(super) async fn serve(
        &self,
        block: &ServerBlock,
        local: LocalNames<'_>,
        pools: Option<Arc<dyn portolan_server::ResponseFilter>>,
        keys: &TsigKeyring,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Option<BlockZones>> {
        let block_keys = block.keys.iter().map(|key| format!("{:?}", key.value));
        let block_id: String = block_keys.chain([block.view_name().to_owned()]).collect();
        // The first directive that has a zone counts.
        let (secondary_zones, notified) = self.secondary_zones.for_block(block, &block_id, keys);
        let directive_zones = [
            self.files.for_block(block).await?,
            secondary_zones,
            synthesized::for_block(block)?,
            kubernetes::for_block(block, &local.gateways, tasks, stop)?,
        ];
        let directive_zones = directive_zones
            .into_iter()
            .flatten()
            .collect::<Vec<DirectiveZones>>();
        // `k8s_gateway .` has no zone.
        let has_zone = |it: &&DirectiveZones| {
            it.plugin != portolan_kubernetes::PLUGIN || it.zones.borrow().iter().next().is_some()
        };
        let Some(first) = directive_zones.iter().find(has_zone) else {
            return Ok(None);
        };
        let plugin = first.plugin;
        let has_file_or_secondary = matches!(plugin, "file" | "auto" | "secondary");
        let fallthrough = directive_zones
            .iter()
            .flat_map(|directive_zones| directive_zones.fallthrough.clone());
        let fallthrough = fallthrough.collect();
        let served = ServedZones::default();
        let active = ActiveZones {
            served: served.clone(),
            directive_zones: directive_zones
                .iter()
                .map(|it| (it.plugin, it.zones.clone()))
                .collect(),
        };
        if has_file_or_secondary {
            let report = presigned::report_expiry(active.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(report));
        }
        let layers = local.layers.to_vec();
        let names = LocalNameTracker::new(
            Arc::clone(&self.table),
            layers,
            aliases(block),
            &local.gateways,
        );
        let secondaries = BlockSecondaries::from_block(block);
        let serials = self
            .serials
            .for_block(block_id, secondaries.clone(), clock::now());
        let families = self.families.for_block(block)?;
        signing::refuse_presigned(block, &directive_zones)?;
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
        let assembly = ZoneAssembler::new(
            directive_zones,
            names,
            around,
            serials,
            served.clone(),
            families,
            signers,
        );
        updater::serve(assembly, secondaries.servers, &self.builder, tasks, stop).await;
        let stage = Arc::new(
            ZoneStage::new(plugin, served, fallthrough)
                .with_name_servers(has_file_or_secondary)
                .with_selector(pools)
                .with_signing(signing),
        );
        Ok(Some(BlockZones {
            transferred,
            always_whole,
            active,
            stage,
            notified,
        }))
    }
}
