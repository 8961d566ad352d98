//! The `traefik-externals` directive: names of Traefik's files.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_config as config;
use portolan_config::{Located, Position, ServerBlock};
use portolan_files::traefik::{Config, Families, TraefikTask, Variables};
use portolan_proto::{Name, Rtype};
use portolan_server::{LocalLayer, LookupLog, UnknownAction};
use portolan_table::{LayerId, WildcardDepth};
use prometheus::Registry;
use tokio::sync::watch;

use super::answered::{Answered, of_all_names};
use super::context::Context;
use super::directive::{Directive, SourceConfig, Started, Starting};
use super::host_ips::Asker;
use super::identity::Identity;
use super::tellers::Tellers;
use crate::network::Network;
use crate::translate;

/// The directive.
pub(super) struct TraefikExternals {
    /// What its sources count.
    families: Families,
}

/// What a server block says of it.
struct ExternalsConfig {
    /// The directive.
    directive: Located<config::TraefikExternals>,
    /// The publishers that are told all its names.
    all_names: Vec<String>,
    /// What the source counts.
    families: Families,
}

/// Counts the queries that reach the directive.
struct Queries(Families);

/// Name of the directive.
pub(crate) const PLUGIN: &str = "traefik-externals";

/// For how long clients may remember that a name has no other types.
const NEGATIVE_TTL: u32 = 30;

/// What names of files need addresses for.
const ASKER: Asker = Asker {
    plugin: PLUGIN,
    lost: "names of Traefik's files have no address and are not served",
};

// === impl TraefikExternals ===

impl TraefikExternals {
    /// Registers what its sources count.
    pub(super) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        let families = Families::register(metrics)?;
        Ok(Self { families })
    }
}

impl Directive for TraefikExternals {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>> {
        let directive = block.traefik_externals.as_ref();
        Some(Box::new(ExternalsConfig {
            directive: directive.filter(|directive| directive.enabled)?.clone(),
            all_names: of_all_names(block),
            families: self.families.clone(),
        }))
    }
}

// === impl ExternalsConfig ===

impl SourceConfig for ExternalsConfig {
    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn position(&self) -> &Position {
        &self.directive.position
    }

    fn identity(&self) -> Identity {
        Identity::new((self.directive.value.clone(), self.all_names.clone()))
    }

    fn local_layer(&self, layer: LayerId, _: &Network) -> LocalLayer {
        LocalLayer {
            layer,
            plugin: PLUGIN,
            zones: vec![Name::root()],
            fallthrough: translate::fallthrough(self.directive.fallthrough.as_ref()),
            fallthrough_unsupported: false,
            unknown: UnknownAction::Drop,
            is_hosts: false,
            is_derived: false,
            negative_ttl: NEGATIVE_TTL,
            networks: None,
        }
    }

    fn start<'a>(&'a self, context: &'a Context<'_>) -> Starting<'a> {
        Box::pin(async {
            let answered = (!self.all_names.is_empty()).then(Answered::default);
            let feed = answered.as_ref().map(|it| it.feed.clone());
            context.add_layer(WildcardDepth::One, feed).await;
            let host_ips = ASKER.follow(&self.directive.host, context);
            let told = told(&self.directive.value, host_ips, context.layer);
            let config = Arc::new(told.clone());
            let handle = TraefikTask::spawn(
                told,
                context.parts.builder.batches(),
                self.families.clone(),
                &context.parts.tasks,
                context.stop.clone(),
            );
            let tellers = Tellers::Traefik(config, handle.clone());
            Ok(Started {
                answered: answered.map(|it| Answered {
                    is_whole: Some(handle.whole),
                    ..it
                }),
                ..Started::from_files(handle.ready, tellers)
            })
        })
    }

    fn lookups(&self) -> Option<Arc<dyn LookupLog>> {
        Some(Arc::new(Queries(self.families.clone())))
    }
}

// === impl Queries ===

impl LookupLog for Queries {
    fn looked_up(&self, qtype: Rtype, plugin: Option<&'static str>) {
        // It is the last to be asked: what nobody knows is unknown to it.
        if plugin.is_none_or(|plugin| plugin == PLUGIN) {
            self.0.count_query(qtype, plugin.is_some());
        }
    }
}

/// What the source is told.
fn told(
    directive: &config::TraefikExternals,
    host_ips: watch::Receiver<Vec<IpAddr>>,
    layer: LayerId,
) -> Config {
    let directory = directive.directory.to_string_lossy().into_owned();
    let env_files = directive.env_files.iter();
    Config {
        env_files: env_files
            .map(|path| path.to_string_lossy().into_owned())
            .collect(),
        variables: Arc::new(variables()),
        ttl: directive.ttl,
        host_is_public: !directive.host.public.is_empty(),
        host_ips,
        ..Config::new(layer, directory, Vec::new())
    }
}

/// The environment of the process, as far as it is text.
fn variables() -> Variables {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}
