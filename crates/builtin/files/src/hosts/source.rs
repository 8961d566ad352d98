//! `hosts` as a source of names.

use std::sync::Arc;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{NameChanges, SourcePlace, SourceTraits};
use portolan_corefile::token::RawDirective;
use portolan_proto::Name;
use portolan_source::{
    FileSearch, GroupStatus, LayerRole, LookupSettings, NameMention, NameSource, SourceContext,
    SourceInspector, SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{
    LoadPolicy, RecordSource, SourceDetails, SourceGroupKind, SourceKind, SourceLoad, WildcardDepth,
};

use super::directive::{FORM, setup};
use super::task::INLINE;
use super::{HOSTS_FILE, HostsFileConfig, HostsLineMatch, HostsMetrics, HostsTask, lines_with};
use crate::FileTaskHandle;

/// Finds the lines of one directive, and counts those that are ignored.
struct HostsInspector {
    config: Arc<HostsFileConfig>,
    task: FileTaskHandle,
}

impl NameSource for HostsFileConfig {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("", ArgumentListKind::Files),
        ("fallthrough", ArgumentListKind::AllOrZones),
        ("localise_queries", ArgumentListKind::Addresses),
    ];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        place: SourcePlace::BeforeZones,
        changes: NameChanges::Rarely,
        takes_all_reverse_queries: true,
        names_services: false,
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&HOSTS_FILE];

    type Shared = HostsMetrics;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        setup(scope, raw).into_iter().collect()
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            zones: Some(self.zones.clone()),
            fallthrough: self.fallthrough.clone(),
            fallthrough_unsupported: self.fallthrough_unsupported,
            unknown: self.unknown_action,
            negative_ttl: self.negative_ttl,
            localise_queries: self.localise_queries.as_deref(),
        }
    }

    fn layers(&self) -> Vec<SourceLayer> {
        vec![SourceLayer {
            wildcard_depth: WildcardDepth::One,
            role: LayerRole::Local,
        }]
    }

    fn new_shared(services: &SourceServices) -> anyhow::Result<HostsMetrics> {
        Ok(HostsMetrics::register(&services.registry)?)
    }

    async fn start(
        &self,
        metrics: &HostsMetrics,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<StartedSource> {
        let config = Arc::new(self.clone());
        let task = HostsTask::spawn(
            Arc::clone(&config),
            context.layer(),
            context.batches(),
            metrics.clone(),
            &context.tasks,
        );
        // Reverse names are served regardless of the directive's zones.
        let reverse_zones = ["in-addr.arpa", "ip6.arpa"]
            .into_iter()
            .flat_map(str::parse);
        let load = SourceLoad {
            subject: "the hosts files".into(),
            policy: LoadPolicy::FILES,
            zones: self.zones.iter().cloned().chain(reverse_zones).collect(),
            state: task.state.clone(),
        };
        Ok(StartedSource {
            oversized_files: Some(task.oversized.clone()),
            ..StartedSource::new(vec![load], Arc::new(HostsInspector { config, task }))
        })
    }
}

impl SourceInspector for HostsInspector {
    fn groups(&self) -> Vec<GroupStatus> {
        let mut groups = Vec::new();
        for (path, count) in &*self.task.bad_lines.borrow() {
            let problem = match count {
                0 => None,
                1 => Some("1 invalid line is ignored".to_owned()),
                _ => Some(format!("{count} invalid lines are ignored")),
            };
            if &**path != INLINE {
                groups.push(GroupStatus::new(
                    HOSTS_FILE.group,
                    Arc::clone(path),
                    problem,
                ));
            } else if problem.is_some() {
                let name = SourceGroupKind::CONFIG_NAME.into();
                groups.push(GroupStatus::new(&SourceGroupKind::CONFIG, name, problem));
            }
        }
        groups
    }

    /// Reads all files, because a line with an error has no rows.
    fn search(&self, name: &Name, _: Vec<RecordSource>) -> Option<FileSearch> {
        let config = Arc::clone(&self.config);
        let name = name.clone();
        Some(Box::new(move || {
            lines_with(&config, &name)
                .into_iter()
                .filter_map(|line| mention(&config, line))
                .collect()
        }))
    }
}

fn mention(config: &HostsFileConfig, line: HostsLineMatch) -> Option<NameMention> {
    let (source, file, number) = if let Some(path) = line.file {
        let source = RecordSource::file(&HOSTS_FILE, path.as_str().into());
        (source, path, line.number)
    } else {
        let position = &config.inline.get(line.number.checked_sub(1)?)?.position;
        let file = position.file.to_string();
        (RecordSource::config(), file, position.line as usize)
    };
    let details = SourceDetails {
        file: Some(file),
        line: Some(number),
        ..SourceDetails::default()
    };
    Some(NameMention {
        source,
        details,
        error: line.error,
    })
}
