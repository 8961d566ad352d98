//! The `docker-cluster` directive, which configures both the `docker` and the `cluster` crate.

use portolan_cluster::directive::ClusterParser;
pub use portolan_cluster::directive::{ClusterOptions, ClusterSeed};
pub use portolan_cluster::{ClusterAddress, ClusterSecret};
use portolan_corefile::form::{DirectiveForm, PropertyForm};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
pub use portolan_docker::directive::DockerEndpoint;
use portolan_docker::directive::{DockerParser, DockerSettings};

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("docker-cluster").properties(&[
    PropertyForm::words("docker_socket URL..."),
    PropertyForm::words("host_ip ADDRESS..."),
    PropertyForm::words("label LABEL...").with_key("labels"),
    PropertyForm::flag("traefik_labels"),
    PropertyForm::words("names PATTERN..."),
    PropertyForm::words("names_of traefik|caddy|nginx-proxy..."),
    PropertyForm::words("only SELECTOR..."),
    PropertyForm::words("label_allowed_zones ZONE..."),
    PropertyForm::words("target host|container [NETWORK...]"),
    PropertyForm::flag("swarm"),
    PropertyForm::word("ttl SECONDS"),
    PropertyForm::word("linger DURATION|until-removed"),
    PropertyForm::flag("healthy_only"),
    PropertyForm::word("label_checks local|any"),
    PropertyForm::flag("no_reverse"),
    PropertyForm::word("negative_ttl SECONDS"),
    PropertyForm::zones("localise_queries [NETWORK...]"),
    PropertyForm::word("max_names NUMBER"),
    PropertyForm::word("unknown_action drop|nxdomain|refused|nodata|servfail"),
    PropertyForm::zones("fallthrough [ZONES...]"),
    PropertyForm::flag("fallthrough_unsupported"),
    PropertyForm::switch("cluster_enabled true|false").with_key("cluster.enabled"),
    PropertyForm::word("cluster_port PORT").with_key("cluster.port"),
    PropertyForm::words("cluster_seeds HOST[:PORT],...").with_key("cluster.seeds"),
    PropertyForm::word("node_name NAME").with_key("cluster.node-name"),
    PropertyForm::word("cluster_bind_addr ADDRESS").with_key("cluster.bind-addr"),
    PropertyForm::word("cluster_advertise_addr ADDRESS[:PORT]").with_key("cluster.advertise-addr"),
    PropertyForm::word("discovery_port PORT").with_key("cluster.discovery-port"),
    PropertyForm::word("cluster_label TEXT").with_key("cluster.label"),
    PropertyForm::words("cluster_networks NETWORK...").with_key("cluster.networks"),
    PropertyForm::words("cluster_allowed_zones ZONE...").with_key("cluster.allowed-zones"),
    PropertyForm::word("cluster_dead_hold DURATION").with_key("cluster.dead-hold"),
    PropertyForm::word("cluster_leave_hold DURATION").with_key("cluster.leave-hold"),
    PropertyForm::word("cluster_max_records NUMBER").with_key("cluster.max-records"),
    PropertyForm::word("cluster_secret_file PATH").with_key("cluster.secret-file"),
]);

/// The settings of the `docker-cluster` directive, which serves the names of containers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DockerCluster {
    /// The settings for the containers of this host.
    pub docker: DockerSettings,
    /// The settings for sharing names with other servers.
    pub cluster: ClusterOptions,
}

/// Parses the occurrences of `docker-cluster`, whose properties are combined.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<DockerCluster>> {
    let position = &written.first()?.name.position;
    let (mut docker, mut cluster) = (DockerParser::default(), ClusterParser::default());
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.properties(directive, |words, scope| {
            docker.read_property(words, scope, |words| cluster.read_property(words))
        });
    }
    let mut docker = docker.finish(scope);
    cluster.apply_legacy_environment(scope, position);
    docker.apply_environment(scope, position);
    let cluster = cluster.finish(scope, position);
    Some(Located::new(DockerCluster { docker, cluster }, position))
}
