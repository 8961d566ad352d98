//! The `hosts` directive: names from hosts files and from entries in the configuration.

use std::sync::Arc;

use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_console::SourceInspector;
use portolan_files as files;
use portolan_publish::PublishInput;
use portolan_server::LocalLayer;
use portolan_table::{LayerId, WildcardDepth};
use prometheus::Registry;

use super::context::SourceContext;
use super::directive::{SingleSourceDirective, SourceConfig, SourceHandles, StartFuture};
use super::identity::SourceIdentity;
use super::lookup;
use super::publish_input::collecting_publishers;
use crate::network::NetworkMonitor;

/// The factory for `hosts` sources.
pub(super) struct HostsDirective {
    families: files::HostsMetrics,
}

/// The configuration of a block's `hosts` source.
struct HostsSourceConfig {
    directive: Located<files::Hosts>,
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
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>> {
        Some(Box::new(HostsSourceConfig {
            directive: block.hosts.clone()?,
            all_names: collecting_publishers(block),
            families: self.families.clone(),
        }))
    }
}

impl SourceConfig for HostsSourceConfig {
    fn plugin(&self) -> &'static str {
        "hosts"
    }

    fn position(&self) -> &SourcePosition {
        &self.directive.position
    }

    fn identity(&self) -> SourceIdentity {
        SourceIdentity::new((self.directive.value.clone(), self.all_names.clone()))
            .hashed_by(&self.directive.zones)
    }

    fn local_layer(&self, layer: LayerId, network: &NetworkMonitor) -> LocalLayer {
        let directive = &self.directive.value;
        LocalLayer {
            layer,
            plugin: self.plugin(),
            zones: directive.zones.clone(),
            fallthrough: directive.fallthrough.clone(),
            fallthrough_unsupported: directive.fallthrough_unsupported,
            unknown: directive.unknown_action,
            is_hosts: true,
            is_derived: false,
            negative_ttl: directive.negative_ttl,
            networks: lookup::networks(directive.localise_queries.as_ref(), network.networks()),
        }
    }

    fn start<'a>(&'a self, context: &'a SourceContext<'_>) -> StartFuture<'a> {
        Box::pin(async {
            let publish_input = (!self.all_names.is_empty()).then(PublishInput::default);
            let feed = publish_input.as_ref().map(|it| it.feed.clone());
            context.add_layer(WildcardDepth::One, feed).await;
            let hosts = Arc::new(self.directive.value.clone());
            let inspector = SourceInspector::Hosts(Arc::clone(&hosts));
            let handle = files::HostsTask::spawn(
                hosts,
                context.layer,
                context.parts.builder.batches(),
                self.families.clone(),
                &context.parts.tasks,
                context.stop.clone(),
            );
            Ok(SourceHandles {
                publish_input: publish_input.map(|it| PublishInput {
                    is_complete: Some(handle.complete),
                    ..it
                }),
                ..SourceHandles::from_files(handle.ready, inspector)
            })
        })
    }
}
