//! What only all `docker-cluster` directives together tell.

use std::net::IpAddr;

use portolan_proto::Name;
use portolan_text::NamePattern;
use portolan_text::PatternSegment;

use crate::diagnostic::ConfigError;
use crate::diagnostic::Diagnostics;
use crate::directive::ServerBlock;
use crate::directive::docker_cluster::ClusterOptions;
use crate::directive::docker_cluster::DockerCluster;
use crate::position::Located;
use crate::zone::list;

/// Notes clusters that would bind the same port. Directives that are alike
/// are one.
pub(crate) fn check_together(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mut members: Vec<&Located<DockerCluster>> = Vec::new();
    let directives = blocks
        .iter()
        .filter_map(|block| block.docker_cluster.as_ref());
    for directive in directives.filter(|directive| directive.cluster.enabled) {
        if members.contains(&directive) {
            continue;
        }
        let other = members
            .iter()
            .find(|other| ports_conflict(&other.cluster, &directive.cluster));
        if let Some(other) = other {
            let message = format!(
                "this docker-cluster and the one at {} differ and share cluster port {}: give \
                 this one a cluster_port and a discovery_port of its own, or make them identical",
                other.position, directive.cluster.port
            );
            let error = ConfigError::plugin("docker-cluster", &directive.position, message);
            sink.error(error);
        }
        members.push(directive);
    }
}

/// Says which names by patterns lie outside of every block that has them: queries for them
/// come to none of these.
pub(crate) fn warn_of_foreign_names(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let with_docker = || {
        blocks
            .iter()
            .filter_map(|b| Some((b, b.docker_cluster.as_ref()?)))
    };
    for (block, docker) in with_docker() {
        for pattern in &docker.names {
            let Some(end) = fixed_suffix(pattern) else {
                continue;
            };
            let serves = |block: &ServerBlock| {
                let mut zones = block.zones();
                zones.any(|zone| end.is_within(zone) || zone.is_within(&end))
            };
            let mut having = with_docker().filter(|(_, docker)| docker.names.contains(pattern));
            if having.any(|(block, _)| serves(block)) {
                continue;
            }
            let zones: Vec<Name> = block.zones().cloned().collect();
            let message = format!(
                "names {pattern}: no query for such a name reaches this block, which serves {}: \
                 add the zone '{end}' to the block's zones",
                list(&zones)
            );
            sink.warn(&docker.position, message);
        }
    }
}

/// The zone that all names by a pattern lie in, if there is one.
fn fixed_suffix(pattern: &NamePattern) -> Option<Name> {
    let PatternSegment::Text(text) = pattern.0.last()? else {
        return None;
    };
    // What stands before the first dot is a part of a longer label.
    let (_, end) = text.trim_end_matches('.').split_once('.')?;
    Name::from_host(end).ok()
}

/// Whether two clusters would bind the same port of the same address.
fn ports_conflict(one: &ClusterOptions, other: &ClusterOptions) -> bool {
    let (first, second) = (
        one.bind_address.to_canonical(),
        other.bind_address.to_canonical(),
    );
    // A socket of all IPv6 addresses takes IPv4 as well.
    let covers =
        |all: IpAddr, address: IpAddr| all.is_unspecified() && (all.is_ipv6() || address.is_ipv4());
    let overlap = first == second || covers(first, second) || covers(second, first);
    one.port == other.port && overlap
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_conflict_if_port_and_address_overlap() {
        let cluster = |address: &str, port| ClusterOptions {
            bind_address: address.parse().expect("an address"),
            port,
            ..ClusterOptions::default()
        };
        for (one, other, expected) in [
            ("0.0.0.0", "0.0.0.0", true),
            ("0.0.0.0", "192.0.2.1", true),
            ("192.0.2.1", "192.0.2.1", true),
            ("192.0.2.1", "::ffff:192.0.2.1", true),
            ("192.0.2.1", "192.0.2.2", false),
            ("0.0.0.0", "::1", false),
            ("::", "::1", true),
            ("::", "192.0.2.1", true),
            ("::", "0.0.0.0", true),
        ] {
            for (one, other) in [(one, other), (other, one)] {
                let clashes = ports_conflict(&cluster(one, 7), &cluster(other, 7));
                assert_eq!(clashes, expected, "{one} {other}");
                assert!(!ports_conflict(&cluster(one, 7), &cluster(other, 8)));
            }
        }
    }
}
