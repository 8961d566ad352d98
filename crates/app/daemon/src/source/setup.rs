//! Everything that a source is started from. A reload keeps a source whose setup is unchanged.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use portolan_config::ServerBlock;
use portolan_corefile::host_ip::HostAddresses;
use portolan_proto::Name;
use portolan_source::{ConfiguredSource, Publishing};

/// The settings of a source, with what it takes from the other directives of its server block.
#[derive(Clone, Debug)]
pub(crate) struct SourceSetup {
    pub(crate) source: ConfiguredSource,
    /// The names of this host as a name server of the block's zones, if the source serves them.
    pub(super) name_servers: Vec<Name>,
    /// The addresses of the block's containers, if the source follows them.
    pub(super) container_host: Option<HostAddresses>,
    /// Whether the source has sites, and the block gives its names to other DNS servers.
    pub(super) exports_names: bool,
    /// Whether a publisher takes the records that ask to be published.
    pub(super) is_published: bool,
    /// The publishers for which the source's records are merged with those of the block's other sources.
    /// Their names keep other blocks from sharing the source.
    pub(super) collecting_publishers: Vec<String>,
}

impl SourceSetup {
    pub(crate) fn new(source: &ConfiguredSource, block: &ServerBlock) -> Self {
        let effects = source.effects();
        let name_servers = if effects.serves_name_servers {
            block
                .zone
                .iter()
                .flat_map(|zone| zone.own_servers())
                .collect()
        } else {
            Vec::new()
        };
        let container_host = match block.docker_cluster() {
            Some(containers) if effects.follows_containers => Some(containers.docker.host.clone()),
            _ => None,
        };
        let is_published = effects.publishing == Publishing::ByDefault && block.publishes();
        let publishes_all_names = block.plugins.any(|effects| effects.publishes_all_names);
        Self {
            source: source.clone(),
            name_servers,
            container_host,
            exports_names: effects.has_sites && (block.publishes() || !block.transfer.is_empty()),
            is_published,
            collecting_publishers: if is_published || publishes_all_names {
                collecting_publishers(block)
            } else {
                Vec::new()
            },
        }
    }

    /// Returns a hash that equal setups share.
    pub(crate) fn partial_hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.source.name(), self.source.lookup().zones).hash(&mut hasher);
        hasher.finish()
    }
}

impl PartialEq for SourceSetup {
    fn eq(&self, other: &Self) -> bool {
        self.source.runs_like(&other.source)
            && self.name_servers == other.name_servers
            && self.container_host == other.container_host
            && self.exports_names == other.exports_names
            && self.is_published == other.is_published
            && self.collecting_publishers == other.collecting_publishers
    }
}

/// Returns the names of the `publish` directives with `names all`. Returns all of them if the block has
/// `publish_only`, or several sources that publish by default.
fn collecting_publishers(block: &ServerBlock) -> Vec<String> {
    let published_by_default = block
        .enabled_sources()
        .filter(|source| source.effects().publishing == Publishing::ByDefault)
        .count();
    let must_merge = block.has_publish_only() || published_by_default > 1;
    block
        .plugins
        .iter()
        .map(|directive| directive.effects)
        .filter(|effects| effects.publishes_all_names || must_merge)
        .filter_map(|effects| effects.publisher.map(str::to_owned))
        .collect()
}

#[cfg(test)]
mod tests {
    use portolan_config::{LoadOptions, load_corefile};

    use super::*;

    #[test]
    fn sources_have_a_fixed_order_regardless_of_the_block() {
        let block = "traefik-externals {\nhost_ip 192.0.2.1\n}\ndocker-cluster\nhosts";
        let names: Vec<_> = setups(block)
            .iter()
            .map(|setup| setup.source.name())
            .collect();
        assert_eq!(names, ["hosts", "docker-cluster", "traefik-externals"]);
    }

    #[test]
    fn reloadable_cluster_settings_do_not_restart_the_source() {
        let setup = |more| {
            setups(&format!(
                "docker-cluster {{\ncluster_enabled yes\n{more}\n}}"
            ))
        };
        for (more, is_same) in [
            ("# A comment.", true),
            ("cluster_seeds 192.0.2.2", true),
            ("cluster_label other", false),
            ("ttl 5", false),
        ] {
            assert_eq!(setup(more) == setup(""), is_same, "{more}");
        }
    }

    fn setups(block: &str) -> Vec<SourceSetup> {
        let text = format!(".:5354 {{\n{block}\n}}");
        let options = LoadOptions {
            default_port: None,
            env: &|_: &str| None,
        };
        let loaded = load_corefile("Corefile", &text, &options).unwrap();
        let block = loaded.config.blocks.first().unwrap();
        block
            .enabled_sources()
            .map(|source| SourceSetup::new(source, block))
            .collect()
    }
}
