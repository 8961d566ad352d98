//! The zones of server blocks. Each directive provides the current state of its own zones
//! ([`DirectiveZones`]). They are merged into the zones that queries, transfers and NOTIFY use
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

use portolan_authority::SecondaryShared;
use portolan_cluster::ZoneVersionExchange;
use portolan_config::ServerBlock;
use portolan_kubernetes::KubernetesHandle;
use portolan_proto::Name;
use portolan_server::Fallthrough;
use portolan_server::LocalLayer;
use portolan_server::NotifyHandler;
use portolan_server::ServedZones;
use portolan_server::Stage;
use portolan_server::StartupProgress;
use portolan_server::ZoneStage;
use portolan_table::RecordTable;
use portolan_tsig::TsigKeyring;
use portolan_zone::ZoneMap;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::assembly::ZoneAssembler;
use self::files::ZoneFileTasks;
pub(crate) use self::files::check;
use self::metrics::ZoneMetrics;
use self::names::LocalNameTracker;
pub(super) use self::names::rebase;
use self::secondary::SecondaryTasks;
use self::secondary_serials::BlockSecondaries;
use self::serials::SerialRegistry;
use self::signing::SigningServices;
pub(super) use self::synthesized::aliases;
use crate::active_zones::ActiveZones;
use portolan_table::writer::BuilderHandle;
use portolan_telemetry::readiness_gate::ReadinessGate;

/// The services that load zones and keep them up to date, shared across reloads.
pub(crate) struct ZoneServices {
    /// The zone files of `file` and `auto` directives.
    files: ZoneFileTasks,
    /// The zones of `secondary` directives.
    secondary_zones: SecondaryTasks,
    /// The record table, whose names are merged into the zones.
    table: Arc<RecordTable>,
    /// The table builder, which signals changes to the table.
    builder: BuilderHandle,
    /// The serials assigned so far.
    serials: SerialRegistry,
    /// The shared state of `dnssec` directives.
    signing: SigningServices,
    /// The zone metrics.
    families: ZoneMetrics,
}

/// The local name sources of a block, which are merged into its zones.
pub(crate) struct LocalNames<'a> {
    /// The table layers of the block, in lookup order.
    pub(crate) layers: &'a [LocalLayer],
    /// The sources of the block's answering `k8s_gateway` directives, in order.
    pub(crate) gateways: Vec<Arc<KubernetesHandle>>,
    /// The loading progress of the sources.
    pub(crate) startup: StartupProgress,
    /// The exchange of zone versions with the other cluster members, if the block is clustered.
    pub(crate) versions: Option<ZoneVersionExchange>,
}

/// The zones that one directive provides.
struct DirectiveZones {
    /// The name of the directive.
    plugin: &'static str,
    /// The current state of the zones.
    zones: watch::Receiver<ZoneMap>,
    /// The source of the zones' serials.
    serial_source: SerialSource,
    /// For each apex, the nonexistent names that fall through to the next stage.
    fallthrough: Vec<(Name, Fallthrough)>,
    /// Keeps the task that loads the zones alive.
    _origin: Arc<dyn Any + Send + Sync>,
}

/// The source of a zone's SOA serials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SerialSource {
    /// The serials of the zone's origin, such as its file, as long as they increase.
    #[default]
    Origin,
    /// The clock, in seconds of Unix time.
    Clock,
    /// The primary server's serials, unchanged, because it tracks which versions its secondaries
    /// have.
    Primary,
}

/// The zones of a server block.
pub(super) struct BlockZones {
    /// The zone versions that are transferred to secondaries.
    pub(super) transferred: ServedZones,
    /// Zones at or below these names are always transferred in full, never incrementally.
    pub(super) always_whole: Vec<Name>,
    /// The zones, for the console.
    pub(super) active: ActiveZones,
    /// The stage that answers queries from the zones.
    pub(super) stage: Arc<dyn Stage>,
    /// The handler of NOTIFY messages for secondary zones.
    pub(super) notified: Option<Arc<dyn NotifyHandler>>,
}

impl ZoneServices {
    /// Creates the services, with no zones yet. `builder` writes the local names to `table`.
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

    pub(super) fn table(&self) -> Arc<RecordTable> {
        Arc::clone(&self.table)
    }

    /// Delays readiness until new secondary zones have been transferred for the first time.
    pub(crate) fn gate_readiness(&self, readiness: &ReadinessGate) {
        self.secondary_zones.gate_readiness(readiness);
    }

    /// Builds the zones of a block, merged with its local names, and keeps them updated until
    /// `stop` is cancelled. Returns `None` if the block has no zones.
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
        // If several directives provide the same zone, the first one wins.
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
        // Cluster members use the same serial for the same content, but each has its own
        // signatures.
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
