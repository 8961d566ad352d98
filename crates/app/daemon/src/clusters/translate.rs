//! Translates the `docker-cluster` directive into the configuration of a cluster member.

use std::net::SocketAddr;

use portolan_cluster as cluster;
use portolan_config as config;

/// Returns the part of the member's configuration that identifies it across reloads, or `None` if
/// clustering is disabled.
pub(crate) fn identity(directive: &config::DockerCluster) -> Option<cluster::ClusterConfig> {
    directive.cluster.enabled.then(|| cluster::ClusterConfig {
        settings: cluster::ClusterSettings::default(),
        // The host addresses may change on reload without changing the advertised address.
        host_ips: Vec::new(),
        ..member_config(directive)
    })
}

/// Builds the cluster configuration for a `docker-cluster` directive.
pub(super) fn member_config(from: &config::DockerCluster) -> cluster::ClusterConfig {
    let cluster = &from.cluster;
    let secret = |secret: &config::ClusterSecret| match secret {
        config::ClusterSecret::Key(octets) => cluster::GossipSecret::Key(octets.clone()),
        config::ClusterSecret::Passphrase(text) => cluster::GossipSecret::Passphrase(text.clone()),
    };
    cluster::ClusterConfig {
        name: cluster
            .node_name
            .clone()
            .unwrap_or_else(portolan_server::host_name),
        bind: SocketAddr::new(cluster.bind_address, cluster.port),
        advertise: cluster
            .advertise
            .as_ref()
            .map(|address| (address.address, address.port)),
        host_ips: from.host.addresses.clone(),
        label: cluster.label.clone(),
        networks: cluster.networks.clone(),
        discovery_port: cluster.discovery_port,
        settings: cluster::ClusterSettings {
            seeds: cluster
                .seeds
                .iter()
                .map(|seed| cluster::Seed {
                    host: seed.host.clone(),
                    port: seed.port.unwrap_or(cluster.port),
                })
                .collect(),
            secrets: cluster.secrets.iter().map(secret).collect(),
            rules: cluster::ReplicationRules {
                allowed_zones: cluster.allowed_zones.clone(),
                dead_hold: cluster.dead_hold,
                leave_hold: cluster.leave_hold,
                max_records: cluster.max_records,
                ..cluster::ReplicationRules::default()
            },
        },
    }
}
