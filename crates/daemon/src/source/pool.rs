//! The `pool` directives of a block, which are one source together.

use std::sync::Arc;

use portolan_config::{Position, ServerBlock};
use portolan_pool::Outlet;
use portolan_proto::Name;
use portolan_server::{Fallthrough, LocalLayer, UnknownAction};
use portolan_table::{LayerId, WildcardDepth};
use portolan_target::{Pool, SHORT_TTL};
use tokio::sync::watch;

use super::answered::{Answered, of_all_names};
use super::context::Context;
use super::directive::{Directive, SourceConfig, Started, Starting};
use super::identity::Identity;
use super::tellers::Tellers;
use crate::network::Network;

/// The directive.
pub(super) struct PoolDirective;

/// What a server block says of it.
struct PoolsConfig {
    /// The pools.
    pools: Vec<Arc<Pool>>,
    /// Where the first one stands.
    position: Position,
    /// The zones of the block.
    zones: Vec<Name>,
    /// The publishers that are told all its names.
    all_names: Vec<String>,
    /// Whether no later stage could answer for other names.
    is_last: bool,
}

// === impl PoolDirective ===

impl Directive for PoolDirective {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>> {
        Some(Box::new(PoolsConfig {
            position: block.pool.first()?.position.clone(),
            pools: block.pool.iter().map(|it| Arc::clone(&it.value)).collect(),
            zones: block.zones().cloned().collect(),
            all_names: of_all_names(block),
            is_last: block
                .stages()
                .iter()
                .rfind(|it| it.name != "cache")
                .is_some_and(|it| it.name == "pool"),
        }))
    }
}

// === impl PoolsConfig ===

impl SourceConfig for PoolsConfig {
    fn plugin(&self) -> &'static str {
        "pool"
    }

    fn position(&self) -> &Position {
        &self.position
    }

    fn identity(&self) -> Identity {
        Identity::new((self.pools.clone(), self.all_names.clone()))
    }

    fn local_layer(&self, layer: LayerId, _: &Network) -> LocalLayer {
        LocalLayer {
            layer,
            plugin: self.plugin(),
            zones: self.zones.clone(),
            fallthrough: match self.is_last {
                true => Fallthrough::Never,
                false => Fallthrough::Within(vec![Name::root()]),
            },
            fallthrough_unsupported: false,
            unknown: UnknownAction::NxDomain,
            is_hosts: false,
            is_derived: false,
            negative_ttl: SHORT_TTL,
            networks: None,
        }
    }

    fn start<'a>(&'a self, context: &'a Context<'_>) -> Starting<'a> {
        Box::pin(async {
            context.add_layer(WildcardDepth::Any, None).await;
            let parts = context.parts;
            let (loaded, mut is_loaded) = watch::channel(false);
            let answered = (!self.all_names.is_empty()).then(Answered::default);
            let outlet = Outlet {
                wishes: answered.as_ref().map(|it| it.own.clone()),
                layer: context.layer,
                table: parts.builder.batches(),
                loaded: Some(Box::new(move || loaded.send_modify(|is| *is = true))),
            };
            let group = parts.pools.group(&self.pools);
            let work = parts.pools.clone().run(Arc::clone(&group), outlet);
            parts
                .tasks
                .spawn(context.stop.clone().run_until_cancelled_owned(work));
            // The first rows wait for no probe, and the first query has to find them.
            drop(is_loaded.wait_for(|is| *is).await);
            Ok(Started {
                answered,
                ..Started::from_files(is_loaded, Tellers::Pools(group))
            })
        })
    }
}
