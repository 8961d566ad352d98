//! `traefik-externals` as a source of names.

use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::host_ip::HostAddresses;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules};
use portolan_file_watch::{FileMonitorConfig, path_texts};
use portolan_host_network::HostAddressConsumer;
use portolan_proto::{Name, Rtype};
use portolan_server::LookupLog;
use portolan_sites::AddressPolicy;
use portolan_source::{
    FileSearch, GroupStatus, Inventory, InventorySettings, LayerRole, LookupSettings, NameMention,
    NameSource, SourceContext, SourceEffects, SourceInspector, SourceLayer, SourceServices,
    SourceUsage, StartedSource,
};
use portolan_table::{
    LoadPolicy, RecordSource, Sharing, SourceDetails, SourceKind, SourceLoad, TableLayerId,
    WildcardDepth,
};

use super::directive::{FORM, setup};
use super::router::router_with;
use super::{
    EXCLUDED, EXTENSIONS, MAX_FILE_SIZE, MAX_FILES, PLUGIN, TRAEFIK_FILE, TraefikExternals,
    TraefikMetrics,
};
use crate::container::FactsByPath;
use crate::environment::process_variables;
use crate::items::{ItemSettings, SiteGrouping};
use crate::reader::ReaderSettings;
use crate::site::Proxy;
use crate::task::{ProxyTask, ProxyTaskHandle, SiteAddresses, inventory_settings};

/// Finds the routers of one directive, and its files that cannot be parsed.
struct TraefikInspector {
    config: Arc<TraefikExternals>,
    task: ProxyTaskHandle,
}

/// Counts the queries that reach the directive.
struct TraefikQueryCounter(TraefikMetrics);

/// Describes this directive in reports about missing host addresses.
const ADDRESS_CONSUMER: HostAddressConsumer = HostAddressConsumer {
    plugin: PLUGIN,
    lost: "names of Traefik's files have no address and are not served",
};

impl NameSource for TraefikExternals {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("env_file", ArgumentListKind::Words),
        ("fallthrough", ArgumentListKind::AllOrZones),
        ("host_ip", ArgumentListKind::Addresses),
    ];
    const ACCEPTS_COMMAS: bool = true;
    const KINDS: &'static [&'static SourceKind] = &[&TRAEFIK_FILE];

    type Shared = TraefikMetrics;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        setup(scope, raw).into_iter().collect()
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            fallthrough: self.fallthrough.clone(),
            unknown: UnknownNameAction::Drop,
            ..LookupSettings::default()
        }
    }

    fn layers(&self) -> Vec<SourceLayer> {
        let layer = |wildcard_depth| SourceLayer {
            wildcard_depth,
            role: LayerRole::Shared(Sharing::OwnFirst),
        };
        vec![layer(WildcardDepth::One), layer(WildcardDepth::Any)]
    }

    fn effects(source: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects {
            usage: if source.enabled {
                SourceUsage::Answers
            } else {
                SourceUsage::Disabled("disabled by TRAEFIK_EXTERNALS_ENABLED")
            },
            host: Some(&source.host),
            follows_containers: source.host == HostAddresses::detected(),
            has_sites: true,
            stores_names: true,
            public_address_use: (!source.host.public.is_empty()).then_some(&source.position),
            ..SourceEffects::default()
        }
    }

    fn new_shared(services: &SourceServices) -> anyhow::Result<TraefikMetrics> {
        Ok(TraefikMetrics::register(&services.registry)?)
    }

    async fn start(
        &self,
        metrics: &TraefikMetrics,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<StartedSource> {
        let &[one_label, any_depth] = context.layers else {
            anyhow::bail!("{PLUGIN} needs two layers");
        };
        let config = Arc::new(Self {
            host: context.container_host.unwrap_or(&self.host).clone(),
            ..self.clone()
        });
        let (settings, reader, items) = config.task_settings(one_label, any_depth, metrics);
        let usual = ADDRESS_CONSUMER.follow(&config.host, &context.host());
        let policy = AddressPolicy::of_host(&config.host, context.exports_names);
        let addresses = SiteAddresses::new(usual, policy, context.services);
        let task = ProxyTask::start(settings, reader, items, addresses, context).await?;
        let load = SourceLoad {
            subject: "Traefik's files".into(),
            policy: LoadPolicy::FILES,
            zones: vec![Name::root()],
            state: task.inventory.load_state(),
        };
        Ok(StartedSource {
            lookup_log: Some(Arc::new(TraefikQueryCounter(metrics.clone()))),
            ..StartedSource::new(vec![load], Arc::new(TraefikInspector { config, task }))
        })
    }
}

impl TraefikExternals {
    pub(super) fn task_settings(
        &self,
        one_label: TableLayerId,
        any_depth: TableLayerId,
        metrics: &TraefikMetrics,
    ) -> (InventorySettings, ReaderSettings, ItemSettings) {
        let monitor = FileMonitorConfig {
            plugin: PLUGIN,
            kind: "Traefik file",
            missing: "directory does not exist yet",
            paths: vec![self.directory.to_string_lossy().into_owned()],
            optional: &["/etc/traefik/external-enabled"],
            selection: FileSelectionRules {
                extensions: &EXTENSIONS,
                excluded: &EXCLUDED,
                max_files: MAX_FILES,
                directories: DirectoryScanMode::Tree,
            },
            max_size: MAX_FILE_SIZE,
            size_remedy: "Split it into smaller files.",
            reload: Some(self.reload),
            notify: true,
            accepts_partial: true,
        };
        let reader = ReaderSettings {
            monitor,
            proxy: Some(Proxy::Traefik),
            env_files: path_texts(&self.env_files),
            variables: process_variables(),
            has_process_variables: true,
            variable_remedy: "Set the variable in the environment of this server or in an env_file.",
            domains: Vec::new(),
            containers: None,
            earlier_facts: FactsByPath::new(),
            serves_every_rule: true,
            expects_sites: false,
            metrics: Some(metrics.clone()),
            state_directory: None,
        };
        let inventory = InventorySettings {
            // Its groups are the files in its one directory.
            variant: self.directory.to_string_lossy().into_owned(),
            separate_groups: Vec::new(),
            removal_hold: Duration::ZERO,
            ..inventory_settings::<Self>(&reader)
        };
        let items = ItemSettings {
            any_depth,
            one_label,
            grouping: SiteGrouping::ByTraefikFile,
            ttl: self.ttl,
            awaits_public_address: !self.host.public.is_empty(),
        };
        (inventory, reader, items)
    }
}

impl SourceInspector for TraefikInspector {
    fn inventory(&self) -> Option<&Inventory> {
        Some(&self.task.inventory)
    }

    fn groups(&self) -> Vec<GroupStatus> {
        let broken = self.task.broken.borrow();
        broken
            .iter()
            .map(|path| {
                let problem = Some("cannot be read".to_owned());
                GroupStatus::new(TRAEFIK_FILE.group, Arc::clone(path), problem)
            })
            .collect()
    }

    /// Reads only the files that have the name.
    fn search(&self, name: &Name, files: Vec<RecordSource>) -> Option<FileSearch> {
        if files.is_empty() {
            return None;
        }
        let config = Arc::clone(&self.config);
        let name = name.clone();
        Some(Box::new(move || {
            files
                .into_iter()
                .filter_map(|file| find_router(&config, file, &name))
                .collect()
        }))
    }
}

fn find_router(config: &TraefikExternals, file: RecordSource, name: &Name) -> Option<NameMention> {
    let path = &file.local()?.name;
    let details = SourceDetails {
        file: Some(path.to_string()),
        router: Some(router_with(config, path, name)?),
        ..SourceDetails::default()
    };
    Some(NameMention {
        source: file,
        details,
        error: None,
    })
}

impl LookupLog for TraefikQueryCounter {
    fn record_lookup(&self, qtype: Rtype, plugin: Option<&'static str>) {
        // A name that no source has counts as a miss here.
        if plugin.is_none_or(|plugin| plugin == PLUGIN) {
            self.0.count_query(qtype, plugin.is_some());
        }
    }
}
