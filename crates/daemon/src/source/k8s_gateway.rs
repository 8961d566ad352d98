//! The `k8s_gateway` directives, each of which is a source.

use std::sync::Arc;

use portolan_config as config;
use portolan_config::{Located, Position, ServerBlock};
use portolan_kubernetes::{Access, Clients, Config, Kind, Outlet, PLUGIN};
use portolan_server::{LocalLayer, UnknownAction};
use portolan_table::{LayerId, WildcardDepth};
use prometheus::Registry;

use super::answered::{Answered, of_all_names};
use super::context::Context;
use super::directive::{Load, SourceConfig, Sources, Started, Starting};
use super::identity::Identity;
use super::tellers::Tellers;
use crate::network::Network;
use crate::translate;

/// The directive, with the clients that its sources share.
pub(super) struct K8sGateway(Arc<Clients>);

/// What a server block says of one.
struct GatewayConfig {
    /// The directive.
    directive: Located<config::K8sGateway>,
    /// The publishers that its names are gathered for.
    publishers: Vec<String>,
    /// The clients that sources share.
    clients: Arc<Clients>,
}

// === impl K8sGateway ===

impl K8sGateway {
    /// Registers nothing until a source starts.
    pub(super) fn new(metrics: &Registry) -> Self {
        Self(Arc::new(Clients::new(metrics)))
    }
}

impl Sources for K8sGateway {
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>> {
        let takes_all = block.publish.iter().any(|it| it.all_names);
        let source = |directive: &Located<config::K8sGateway>| {
            Box::new(GatewayConfig {
                directive: directive.clone(),
                publishers: match takes_all || directive.publish_only {
                    true => of_all_names(block),
                    false => Vec::new(),
                },
                clients: Arc::clone(&self.0),
            }) as _
        };
        block.k8s_gateway.iter().map(source).collect()
    }
}

// === impl GatewayConfig ===

impl SourceConfig for GatewayConfig {
    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn position(&self) -> &Position {
        &self.directive.position
    }

    fn identity(&self) -> Identity {
        Identity::new((self.directive.value.clone(), self.publishers.clone()))
    }

    fn answers(&self) -> bool {
        !self.directive.publish_only
    }

    fn local_layer(&self, layer: LayerId, _: &Network) -> LocalLayer {
        LocalLayer {
            layer,
            plugin: PLUGIN,
            zones: self.directive.zones.clone(),
            fallthrough: translate::fallthrough(self.directive.fallthrough.as_ref()),
            fallthrough_unsupported: false,
            unknown: UnknownAction::NxDomain,
            is_hosts: false,
            is_derived: false,
            negative_ttl: self.directive.negative_ttl,
            networks: None,
        }
    }

    fn start<'a>(&'a self, context: &'a Context<'_>) -> Starting<'a> {
        Box::pin(async {
            let (parts, config) = (context.parts, told(self.directive.value.clone()));
            let client = self
                .clients
                .client(self.access()?, &config, &parts.tasks, &parts.stop)?;
            context.add_layer(WildcardDepth::Any, None).await;
            let answered = (!self.publishers.is_empty()).then(Answered::default);
            let outlet = Outlet {
                layer: context.layer,
                table: parts.builder.batches(),
                wishes: answered.as_ref().map(|it| it.own.clone()),
            };
            let handle = portolan_kubernetes::follow(
                config,
                client,
                parts.wan.public(),
                outlet,
                context.stop.clone(),
            );
            let load = Load {
                is_over: handle.has_begun(),
                is_complete: handle.is_ready(),
                in_reach: None,
            };
            Ok(Started {
                // No query waits for names that are not answered.
                loads: self.answers().then_some(load).into_iter().collect(),
                answered: answered.map(|it| Answered {
                    is_whole: Some(handle.is_complete()),
                    ..it
                }),
                tellers: Tellers::Kubernetes(handle),
                ..Started::default()
            })
        })
    }

    fn check(&self) -> anyhow::Result<()> {
        self.access().map(drop)
    }
}

impl GatewayConfig {
    /// How the API server is reached.
    fn access(&self) -> anyhow::Result<Access> {
        Ok(Access::open(
            self.directive.kubeconfig.as_deref(),
            self.directive.context.as_deref(),
        )?)
    }
}

/// What the source is told.
fn told(directive: config::K8sGateway) -> Config {
    Config {
        zones: directive.zones,
        resources: directive
            .resources
            .map(|kinds| kinds.into_iter().filter_map(Kind::named).collect()),
        ttl: directive.ttl,
        servers: std::iter::once(directive.apex)
            .chain(directive.secondary)
            .collect(),
        namespaces: directive.namespaces,
        ingress_classes: directive.ingress_classes,
        gateway_classes: directive.gateway_classes,
        gateways: directive.gateways,
        gateway_namespaces: directive.gateway_namespaces,
        gateway_labels: directive.gateway_labels,
        service_types: directive.service_types,
        annotation_prefixes: directive.annotation_prefixes,
        service_selectors: directive.service_selectors,
        labels: directive.labels,
        annotations: directive.annotations,
        external_nodes: directive.external_nodes,
        targets: directive.targets,
        alias: directive.alias,
        address_hold: directive.address_hold,
        linger: directive.linger,
        publish_only: directive.publish_only,
    }
}
