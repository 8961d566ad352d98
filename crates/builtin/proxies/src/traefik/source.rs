//! `traefik-externals` as a source of names.

use std::sync::Arc;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_host_network::HostAddressConsumer;
use portolan_proto::{Name, Rtype};
use portolan_server::LookupLog;
use portolan_source::{
    FileSearch, GroupStatus, LayerRole, LookupSettings, NameMention, NameSource, SourceContext,
    SourceEffects, SourceInspector, SourceLayer, SourceServices, SourceUsage, StartedSource,
};
use portolan_table::{
    LoadPolicy, RecordSource, SourceDetails, SourceKind, SourceLoad, WildcardDepth,
};

use super::directive::{FORM, setup};
use super::{
    PLUGIN, TRAEFIK_FILE, TraefikExternals, TraefikMetrics, TraefikTask, TraefikTaskInputs,
    process_variables, router_with,
};
use crate::FileTaskHandle;

/// Finds the routers of one directive, and its files that cannot be parsed.
struct TraefikInspector {
    config: Arc<TraefikExternals>,
    task: FileTaskHandle,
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
        vec![SourceLayer {
            wildcard_depth: WildcardDepth::One,
            role: LayerRole::Shared,
        }]
    }

    fn effects(source: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects {
            usage: if source.enabled {
                SourceUsage::Answers
            } else {
                SourceUsage::Disabled("disabled by TRAEFIK_EXTERNALS_ENABLED")
            },
            host: Some(&source.host),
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
        let config = Arc::new(self.clone());
        let inputs = TraefikTaskInputs {
            layer: context.layer(),
            variables: Arc::new(process_variables()),
            host_ips: ADDRESS_CONSUMER.follow(&self.host, &context.host()),
        };
        let task = TraefikTask::spawn(
            Arc::clone(&config),
            inputs,
            context.batches(),
            metrics.clone(),
            &context.tasks,
        );
        let load = SourceLoad {
            subject: "Traefik's files".into(),
            policy: LoadPolicy::FILES,
            zones: vec![Name::root()],
            state: task.state.clone(),
        };
        Ok(StartedSource {
            lookup_log: Some(Arc::new(TraefikQueryCounter(metrics.clone()))),
            ..StartedSource::new(vec![load], Arc::new(TraefikInspector { config, task }))
        })
    }
}

impl SourceInspector for TraefikInspector {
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
