//! The sources of local names, with one submodule for each directive that provides them.

mod context;
mod custom_records;
mod directive;
mod docker_cluster;
mod hosts;
mod identity;
mod k8s_gateway;
mod layers;
mod lookup;
mod pool;
mod publish_input;
mod running;
mod traefik_externals;

use portolan_config::ServerBlock;
use prometheus::Registry;

pub(crate) use self::context::RecordSourceServices;
pub(crate) use self::directive::RecordSourceConfig;
use self::directive::RecordSourceDirective;
pub(crate) use self::identity::RecordSourceIdentity;
pub(crate) use self::layers::TableLayerIdAllocator;
pub use self::running::RunningRecordSource;

/// The directives that supply DNS records, such as `hosts`, in the order in which a server block
/// searches them.
pub(crate) struct RecordSourceDirectives(Vec<Box<dyn RecordSourceDirective>>);

impl RecordSourceDirectives {
    /// Creates all source directives and registers their metrics.
    pub(crate) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        Ok(Self(vec![
            Box::new(hosts::HostsDirective::register(metrics)?),
            Box::new(custom_records::CustomRecordsDirective),
            Box::new(pool::PoolDirective),
            Box::new(k8s_gateway::K8sGatewayDirective::new(metrics)),
            Box::new(docker_cluster::DockerClusterDirective::register(metrics)?),
            Box::new(traefik_externals::TraefikExternalsDirective::register(
                metrics,
            )?),
        ]))
    }

    /// Returns the source configurations of a server block, in lookup order.
    pub(crate) fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn RecordSourceConfig>> {
        self.0
            .iter()
            .flat_map(|directive| directive.sources(block))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_config::{LoadOptions, load_corefile};

    use super::*;

    #[test]
    fn sources_have_a_fixed_order_regardless_of_the_block() {
        let block = "traefik-externals {\nhost_ip 192.0.2.1\n}\ndocker-cluster\nhosts";
        let plugins: Vec<_> = sources(block).iter().map(|it| it.plugin()).collect();
        assert_eq!(plugins, ["hosts", "docker-cluster", "traefik-externals"]);
    }

    #[test]
    fn reloadable_cluster_settings_do_not_restart_the_source() {
        let identity = |more: &str| {
            let block = format!("docker-cluster {{\ncluster_enabled yes\n{more}\n}}");
            sources(&block).first().unwrap().identity()
        };
        for (more, is_same) in [
            ("# A comment.", true),
            ("cluster_seeds 192.0.2.2", true),
            ("cluster_label other", false),
            ("ttl 5", false),
        ] {
            assert_eq!(identity(more) == identity(""), is_same, "{more}");
        }
    }

    fn sources(block: &str) -> Vec<Box<dyn RecordSourceConfig>> {
        let text = format!(".:5354 {{\n{block}\n}}");
        let options = LoadOptions {
            default_port: None,
            env: &|_: &str| None,
        };
        let loaded = load_corefile("Corefile", &text, &options).unwrap();
        let directives = RecordSourceDirectives::register(&Registry::new()).unwrap();
        directives.sources(&loaded.config.blocks.first().unwrap().value)
    }
}
