//! The life cycle of `querylog`.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_clients::SightingPolicy;
use portolan_config::Located;
use portolan_console::ConsolePlugin;
use portolan_corefile::diagnostic::Diagnostics;
use portolan_daemon::{Plugin, PluginBlock, PluginServices};
use portolan_inspection::records::owner::owner;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{RecordSource, SourceKind};

use crate::directive::{HistorySettings, HistoryStorage, QueryLogDirective};
use crate::recording::exclusions::ExcludedQueries;
use crate::{QueryHistoryHandles, QueryHistoryService};

/// The name of the query log's directory in the state directory.
pub(crate) const STATE_SUBDIRECTORY: &str = "querylog";

impl Plugin for QueryHistoryService {
    type Directive = QueryLogDirective;
    type Plan = Vec<QueryLogDirective>;

    const STATE_SUBDIRECTORY: Option<&'static str> = Some(STATE_SUBDIRECTORY);

    fn new(services: &PluginServices) -> anyhow::Result<Self> {
        let builder = services.builder.clone();
        Ok(Self::new(QueryHistoryHandles {
            clients: services.clients.clone(),
            state: services.state_directory.clone(),
            members: services.member_requests.clone(),
            containers: Box::new(move |name| Box::pin(find_container(builder.clone(), name))),
            registry: services.registry.clone(),
            memory_limit: services.memory_limit,
            threads: services.threads,
            tasks: services.tasks.clone(),
        }))
    }

    async fn prepare(
        &mut self,
        plan: &mut Self::Plan,
        directives: &[Located<QueryLogDirective>],
        block: &mut PluginBlock<'_>,
    ) -> anyhow::Result<()> {
        for directive in directives {
            let recorder = self
                .recorder(directive)
                .context("cannot start the query log")?;
            block.additions.logs.push(Box::new(recorder));
            let excluded = ExcludedQueries::new(directive, self.clients().clone());
            block.additions.exclusions.push(Arc::new(excluded));
            plan.push(directive.value.clone());
        }
        Ok(())
    }

    fn activate(&mut self, plan: &mut Self::Plan, _: &Tasks) {
        let directives: Vec<_> = plan.iter().collect();
        // The configuration has been validated, so the directives agree.
        let settings = HistorySettings::combine(&directives, &mut Diagnostics::default());
        self.configure(settings.as_ref());
        let policy = settings.map(|settings| SightingPolicy {
            is_stored: settings.keeps_entries && settings.store != HistoryStorage::Off,
            max_age: settings.max_age,
            except: plan
                .iter()
                .flat_map(|directive| directive.except_clients.clone())
                .collect(),
        });
        self.clients()
            .set_sighting_policy(policy.unwrap_or_default());
    }

    async fn shut_down(&self) {
        self.save_before_exit().await;
    }

    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        Some(Arc::new(self.clone()))
    }
}

/// Returns the first container that provides `name`, itself or through the closest wildcard.
async fn find_container(builder: TableBuilderHandle, name: Name) -> Option<String> {
    let wildcards = name
        .parent()
        .into_iter()
        .flat_map(|parent| parent.ancestors())
        .filter_map(|ancestor| ancestor.wildcard_child());
    let owners: Vec<Name> = std::iter::once(name).chain(wildcards).collect();
    for owner in owners {
        let rows = builder.explain(owner).await?;
        let mut served = rows.iter().filter(|row| row.hidden.is_none());
        if let Some(container) = served.find_map(|row| container_name(&row.source)) {
            return Some(container);
        }
    }
    None
}

fn container_name(source: &RecordSource) -> Option<String> {
    match source {
        RecordSource::Local(_) => Some(source.workload()?.name.to_string()),
        RecordSource::Remote { origin, .. } => {
            if let Some(container) = origin.0.of_kind(SourceKind::CONTAINER_WORD) {
                let host = source.remote_host()?;
                return Some(format!("{} ({}) on {host}", container.name, container.id));
            }
            let is_workload = owner(source, "").source_kind().is_workload;
            is_workload.then(|| source.to_string())
        }
    }
}
