//! The `pool` directives of a block, which together form one source.

use std::sync::Arc;

use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_inspection::RecordSourceInspector;
use portolan_pool::PoolRecordSink;
use portolan_server::LocalRecordLayer;
use portolan_table::{TableLayerId, WildcardDepth, all_named};
use portolan_targets::{PoolDefinition, SHORT_TTL};

use super::context::RecordSourceContext;
use super::directive::{
    RecordSourceConfig, RecordSourceHandles, SingleSourceDirective, SourceStartFuture,
};
use super::identity::RecordSourceIdentity;
use super::publish_input::{collecting_publishers, new_publish_input};
use crate::network::NetworkMonitor;

/// The factory for the record source that serves a server block's `pool` directives.
pub(super) struct PoolDirective;

/// The configuration of the record source that serves a server block's `pool` directives.
struct PoolSourceConfig {
    pools: Vec<Arc<PoolDefinition>>,
    description: Located<SourceDescription>,
    /// The names of the `publish` directives that write all of the server block's records to
    /// external DNS servers.
    publishers: Vec<String>,
}

impl SingleSourceDirective for PoolDirective {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn RecordSourceConfig>> {
        Some(Box::new(PoolSourceConfig {
            description: block.describe_pools()?,
            pools: block
                .pool
                .iter()
                .map(|pool| Arc::clone(&pool.value))
                .collect(),
            publishers: collecting_publishers(block),
        }))
    }
}

impl RecordSourceConfig for PoolSourceConfig {
    fn describe(&self) -> SourceDescription {
        self.description.value.clone()
    }

    fn plugin(&self) -> &'static str {
        self.description.value.name
    }

    fn position(&self) -> &SourcePosition {
        &self.description.position
    }

    fn identity(&self) -> RecordSourceIdentity {
        RecordSourceIdentity::new((self.pools.clone(), self.publishers.clone()))
    }

    fn local_layer(&self, layer: TableLayerId, _: &NetworkMonitor) -> LocalRecordLayer {
        LocalRecordLayer {
            layer,
            source: self.describe(),
            fallthrough_unsupported: false,
            unknown: UnknownNameAction::NxDomain,
            is_derived: false,
            custom: None,
            negative_ttl: SHORT_TTL,
            networks: None,
        }
    }

    fn start<'a>(&'a self, context: &'a RecordSourceContext<'_>) -> SourceStartFuture<'a> {
        Box::pin(async {
            context.add_layer(WildcardDepth::Any, None).await;
            let services = context.services;

            let publish_input = new_publish_input(&self.publishers);
            let sink = PoolRecordSink {
                desired: publish_input.as_ref().map(|input| input.own.clone()),
                layer: context.layer,
                table: services.builder.batches(),
            };
            let group = services.pools.group(&self.pools);
            let work = services.pools.clone().run(Arc::clone(&group), sink);
            context.tasks.spawn(work);

            // The first rows do not wait for probes, and the first query must find them.
            let loads = group.loads();
            all_named(&loads, None).await;
            Ok(RecordSourceHandles {
                publish_input,
                loads,
                inspector: RecordSourceInspector::Pools(group),
                is_local: true,
                ..RecordSourceHandles::default()
            })
        })
    }
}
