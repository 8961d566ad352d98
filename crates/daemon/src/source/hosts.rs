//! The `hosts` directive: names of hosts files, and of lines in the configuration.

use std::sync::Arc;

use portolan_config as config;
use portolan_config::{Located, Position, ServerBlock};
use portolan_files as files;
use portolan_server::LocalLayer;
use portolan_table::{LayerId, WildcardDepth};
use prometheus::Registry;

use super::answered::{Answered, of_all_names};
use super::context::Context;
use super::directive::{Directive, SourceConfig, Started, Starting};
use super::identity::Identity;
use super::tellers::Tellers;
use crate::network::Network;
use crate::translate;

/// The directive.
pub(super) struct Hosts {
    /// What its sources count.
    families: files::Families,
}

/// What a server block says of it.
struct HostsConfig {
    /// The directive.
    directive: Located<config::Hosts>,
    /// The publishers that are told all its names.
    all_names: Vec<String>,
    /// What the source counts.
    families: files::Families,
}

// === impl Hosts ===

impl Hosts {
    /// Registers what its sources count.
    pub(super) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        let families = files::Families::register(metrics)?;
        Ok(Self { families })
    }
}

impl Directive for Hosts {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>> {
        Some(Box::new(HostsConfig {
            directive: block.hosts.clone()?,
            all_names: of_all_names(block),
            families: self.families.clone(),
        }))
    }
}

// === impl HostsConfig ===

impl SourceConfig for HostsConfig {
    fn plugin(&self) -> &'static str {
        "hosts"
    }

    fn position(&self) -> &Position {
        &self.directive.position
    }

    fn identity(&self) -> Identity {
        Identity::new((self.directive.value.clone(), self.all_names.clone()))
            .hashed_by(&self.directive.zones)
    }

    fn local_layer(&self, layer: LayerId, network: &Network) -> LocalLayer {
        let directive = &self.directive.value;
        LocalLayer {
            layer,
            plugin: self.plugin(),
            zones: directive.zones.clone(),
            fallthrough: translate::fallthrough(directive.fallthrough.as_ref()),
            fallthrough_unsupported: directive.fallthrough_unsupported,
            unknown: translate::unknown_action(directive.unknown_action),
            is_hosts: true,
            is_derived: false,
            negative_ttl: directive.negative_ttl,
            networks: translate::networks(directive.localise_queries.as_ref(), network.networks()),
        }
    }

    fn start<'a>(&'a self, context: &'a Context<'_>) -> Starting<'a> {
        Box::pin(async {
            let answered = (!self.all_names.is_empty()).then(Answered::default);
            let feed = answered.as_ref().map(|it| it.feed.clone());
            context.add_layer(WildcardDepth::One, feed).await;
            let told = told(&self.directive.value, context.layer);
            let tellers = Tellers::Hosts(Arc::new(told.clone()));
            let handle = files::HostsTask::spawn(
                told,
                context.parts.builder.batches(),
                self.families.clone(),
                &context.parts.tasks,
                context.stop.clone(),
            );
            Ok(Started {
                answered: answered.map(|it| Answered {
                    is_whole: Some(handle.whole),
                    ..it
                }),
                ..Started::from_files(handle.ready, tellers)
            })
        })
    }
}

/// What the source is told.
fn told(from: &config::Hosts, layer: LayerId) -> files::Config {
    files::Config {
        paths: from
            .files
            .iter()
            .map(|path| path.to_string_lossy().into_owned())
            .collect(),
        inline: from
            .inline
            .iter()
            .map(|line| files::InlineLine {
                text: line.value.clone(),
                position: line.position.to_string(),
            })
            .collect(),
        zones: from.zones.clone(),
        ttl: from.ttl,
        reverse: from.reverse,
        reload: from.reload,
        ..files::Config::new(layer)
    }
}
