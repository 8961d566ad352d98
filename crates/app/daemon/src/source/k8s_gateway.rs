//! The `k8s_gateway` directives, each of which is a source.

use std::sync::Arc;

use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_inspection::RecordSourceInspector;
use portolan_kubernetes::{
    ApiCredentialSource, K8sGateway, KubernetesClients, KubernetesRecordSink, PLUGIN,
};
use portolan_server::LocalRecordLayer;
use portolan_table::{LoadState, TableLayerId, WildcardDepth};
use prometheus::Registry;
use tokio::sync::watch;

use super::context::RecordSourceContext;
use super::directive::{
    ReadinessGate, RecordSourceConfig, RecordSourceDirective, RecordSourceHandles,
    SourceStartFuture,
};
use super::identity::RecordSourceIdentity;
use super::publish_input::{collecting_publishers, new_publish_input};
use crate::network::NetworkMonitor;

/// The factory for `k8s_gateway` sources, with the API clients that they share.
pub(super) struct K8sGatewayDirective(Arc<KubernetesClients>);

/// The configuration of one `k8s_gateway` source.
struct K8sGatewaySourceConfig {
    directive: Located<K8sGateway>,
    /// The names of the `publish` directives that write this source's records to external DNS
    /// servers.
    publishers: Vec<String>,
    clients: Arc<KubernetesClients>,
}

impl K8sGatewayDirective {
    /// Creates the factory. Its metrics are registered when the first source starts.
    pub(super) fn new(metrics: &Registry) -> Self {
        Self(Arc::new(KubernetesClients::new(metrics)))
    }
}

impl RecordSourceDirective for K8sGatewayDirective {
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn RecordSourceConfig>> {
        let publishes_all_names = block.plugins.any(|effects| effects.publishes_all_names);
        let source = |directive: &Located<K8sGateway>| {
            Box::new(K8sGatewaySourceConfig {
                directive: directive.clone(),
                publishers: if publishes_all_names || directive.publish_only {
                    collecting_publishers(block)
                } else {
                    Vec::new()
                },
                clients: Arc::clone(&self.0),
            }) as _
        };
        block.k8s_gateway.iter().map(source).collect()
    }
}

impl RecordSourceConfig for K8sGatewaySourceConfig {
    fn describe(&self) -> SourceDescription {
        self.directive.describe()
    }

    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn position(&self) -> &SourcePosition {
        &self.directive.position
    }

    fn identity(&self) -> RecordSourceIdentity {
        RecordSourceIdentity::new((self.directive.value.clone(), self.publishers.clone()))
    }

    fn answers_queries(&self) -> bool {
        !self.directive.publish_only
    }

    fn local_layer(&self, layer: TableLayerId, _: &NetworkMonitor) -> LocalRecordLayer {
        LocalRecordLayer {
            layer,
            source: self.describe(),
            fallthrough_unsupported: false,
            unknown: UnknownNameAction::NxDomain,
            is_derived: false,
            custom: None,
            negative_ttl: self.directive.negative_ttl,
            networks: None,
        }
    }

    fn start<'a>(&'a self, context: &'a RecordSourceContext<'_>) -> SourceStartFuture<'a> {
        Box::pin(async {
            let services = context.services;
            let config = self.directive.value.clone();
            let client = self.clients.client(
                self.open_credentials()?,
                &config,
                services.has_final_user.subscribe(),
                &services.tasks,
            )?;

            context.add_layer(WildcardDepth::Any, None).await;
            let publish_input = new_publish_input(&self.publishers);
            let sink = KubernetesRecordSink {
                layer: context.layer,
                table: services.builder.batches(),
                desired: publish_input.as_ref().map(|input| input.own.clone()),
            };
            let handle = portolan_kubernetes::follow(
                config,
                client,
                services.wan.public(),
                sink,
                &context.tasks,
            );

            let load = handle.load();
            // The source stays ready while the API server is unreachable.
            let gate = ReadinessGate {
                state: load.state.clone(),
                ready: LoadState::Partial,
                reachable: watch::channel(true).1,
            };
            Ok(RecordSourceHandles {
                loads: vec![load],
                gates: vec![gate],
                publish_input,
                inspector: RecordSourceInspector::Kubernetes(handle),
                ..RecordSourceHandles::default()
            })
        })
    }

    fn check(&self) -> anyhow::Result<()> {
        self.open_credentials().map(drop)
    }
}

impl K8sGatewaySourceConfig {
    /// Loads the address and credentials of the API server.
    fn open_credentials(&self) -> anyhow::Result<ApiCredentialSource> {
        Ok(ApiCredentialSource::open(
            self.directive.kubeconfig.as_deref(),
            self.directive.context.as_deref(),
        )?)
    }
}
