//! Sources of names. Each directive that has one is a module of its own here.

mod answered;
mod context;
mod directive;
mod docker_cluster;
mod host_ips;
mod hosts;
mod identity;
mod k8s_gateway;
mod layers;
mod pool;
mod running;
mod tellers;
mod traefik_externals;

use portolan_config::ServerBlock;
use prometheus::Registry;

use self::directive::Sources;

pub(crate) use self::answered::Answered;
pub(crate) use self::context::SourceParts;
pub(crate) use self::directive::SourceConfig;
pub(crate) use self::identity::Identity;
pub(crate) use self::layers::Layers;
pub(crate) use self::running::{Shown, Source};
pub(crate) use self::tellers::{Engine, Tellers};

/// The directives that have a source, in the order in which a server block asks them.
pub(crate) struct Directives(Vec<Box<dyn Sources>>);

// === impl Directives ===

impl Directives {
    /// Registers what their sources count.
    pub(crate) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        Ok(Self(vec![
            Box::new(hosts::Hosts::register(metrics)?),
            Box::new(pool::PoolDirective),
            Box::new(k8s_gateway::K8sGateway::new(metrics)),
            Box::new(docker_cluster::DockerCluster::register(metrics)?),
            Box::new(traefik_externals::TraefikExternals::register(metrics)?),
        ]))
    }

    /// The sources that a server block has, in that order.
    pub(crate) fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>> {
        let directives = self.0.iter();
        directives
            .flat_map(|directive| directive.sources(block))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_config::{Options, load_corefile};

    use super::*;

    #[test]
    fn sources_are_asked_in_one_order_whatever_a_block_says() {
        let block = "traefik-externals {\nhost_ip 192.0.2.1\n}\ndocker-cluster\nhosts";
        let plugins: Vec<_> = sources(block).iter().map(|it| it.plugin()).collect();
        assert_eq!(plugins, ["hosts", "docker-cluster", "traefik-externals"]);
    }

    #[test]
    fn what_a_member_takes_up_in_place_does_not_start_its_source_anew() {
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

    /// The sources of a server block.
    fn sources(block: &str) -> Vec<Box<dyn SourceConfig>> {
        let text = format!(".:5354 {{\n{block}\n}}");
        let options = Options {
            default_port: None,
            env: &|_: &str| None,
        };
        let loaded = load_corefile("Corefile", &text, &options).unwrap();
        let directives = Directives::register(&Registry::new()).unwrap();
        directives.sources(&loaded.config.blocks.first().unwrap().value)
    }
}
