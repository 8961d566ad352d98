//! The `hosts` directive: names from hosts files and from entries in the configuration.

use std::sync::Arc;

use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_files as files;
use portolan_inspection::RecordSourceInspector;
use portolan_server::LocalRecordLayer;
use portolan_table::{PublishedRecordSource, SourceKind, TableLayerId, WildcardDepth};
use prometheus::Registry;

use super::context::RecordSourceContext;
use super::directive::{
    RecordSourceConfig, RecordSourceHandles, SingleSourceDirective, SourceStartFuture,
};
use super::identity::RecordSourceIdentity;
use super::lookup;
use super::publish_input::collecting_publishers;
use crate::network::NetworkMonitor;

/// The factory for `hosts` sources.
pub(super) struct HostsDirective {
    families: files::HostsMetrics,
}

/// The configuration of a block's `hosts` source.
struct HostsSourceConfig {
    directive: Located<files::HostsFileConfig>,
    /// The names of the `publish` directives that write all of the server block's records to
    /// external DNS servers.
    all_names: Vec<String>,
    families: files::HostsMetrics,
}

impl HostsDirective {
    pub(super) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        let families = files::HostsMetrics::register(metrics)?;
        Ok(Self { families })
    }
}

impl SingleSourceDirective for HostsDirective {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn RecordSourceConfig>> {
        Some(Box::new(HostsSourceConfig {
            directive: block.hosts.clone()?,
            all_names: collecting_publishers(block),
            families: self.families.clone(),
        }))
    }
}

impl RecordSourceConfig for HostsSourceConfig {
    fn plugin(&self) -> &'static str {
        "hosts"
    }

    fn position(&self) -> &SourcePosition {
        &self.directive.position
    }

    fn identity(&self) -> RecordSourceIdentity {
        RecordSourceIdentity::new((self.directive.value.clone(), self.all_names.clone()))
            .hashed_by(&self.directive.zones)
    }

    fn local_layer(&self, layer: TableLayerId, network: &NetworkMonitor) -> LocalRecordLayer {
        let directive = &self.directive.value;
        LocalRecordLayer {
            layer,
            source: self.directive.describe(),
            fallthrough_unsupported: directive.fallthrough_unsupported,
            unknown: directive.unknown_action,
            is_derived: false,
            custom: None,
            negative_ttl: directive.negative_ttl,
            networks: lookup::networks(directive.localise_queries.as_ref(), network.networks()),
        }
    }

    fn start<'a>(&'a self, context: &'a RecordSourceContext<'_>) -> SourceStartFuture<'a> {
        Box::pin(async {
            let publish_input = (!self.all_names.is_empty()).then(PublishedRecordSource::default);
            let feed = publish_input.as_ref().map(|it| it.feed.clone());
            context.add_layer(WildcardDepth::One, feed).await;
            let hosts = Arc::new(self.directive.value.clone());
            let inspector = RecordSourceInspector::Hosts(Arc::clone(&hosts));
            let handle = files::HostsTask::spawn(
                hosts,
                context.layer,
                context.parts.builder.batches(),
                self.families.clone(),
                &context.tasks,
            );
            // Reverse names are served regardless of the directive's zones.
            let reverse = ["in-addr.arpa", "ip6.arpa"]
                .iter()
                .flat_map(|zone| zone.parse());
            let zones = self
                .directive
                .zones
                .iter()
                .cloned()
                .chain(reverse)
                .collect();
            Ok(RecordSourceHandles {
                publish_input,
                oversized_files: Some(handle.broken),
                ..RecordSourceHandles::local(
                    "the hosts files",
                    SourceKind::File,
                    zones,
                    handle.state,
                    inspector,
                )
            })
        })
    }
}
