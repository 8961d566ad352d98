//! The checks that all sources of local names share.

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::environment::Env;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_source::SourceUsage;

use crate::directive::ServerBlock;
use crate::sources::source_definitions;

/// The maximum number of record sources in one configuration. The record table has 65,536 layer IDs, a source
/// outside a cluster takes one or two, and two configurations run side by side during a reload.
const MAX_SOURCES: usize = 10_000;

/// Reports an error at the server block where the number of record sources exceeds `MAX_SOURCES`.
pub(crate) fn check_count(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mut count = 0;
    for block in blocks {
        count += block.name_sources.len();
        if count > MAX_SOURCES {
            let directives: Vec<_> = source_definitions()
                .iter()
                .map(|source| source.syntax.name())
                .collect();
            let message = format!(
                "more than {MAX_SOURCES} sources of local names ({}): list several zones in one \
                 server block",
                directives.join(", ")
            );
            return sink.error(ConfigError::parsing(&block.position, message));
        }
    }
}

/// Lets each type of source report the conflicts between its directives.
pub(crate) fn check_together(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let blocks: Vec<_> = blocks
        .iter()
        .map(|block| {
            (
                block.zones().cloned().collect(),
                block.name_sources.as_slice(),
            )
        })
        .collect();
    for definition in source_definitions() {
        definition.validate(&blocks, sink);
    }
}

/// Warns of `publish_only` without a publisher.
pub(crate) fn warn_of_missing_publisher(block: &ServerBlock, sink: &mut Diagnostics) {
    for source in &block.name_sources {
        if source.effects().usage == SourceUsage::PublishOnly && !block.publishes() {
            sink.warn(
                source.position(),
                "'publish_only' has no publisher: add 'publish' to the block",
            );
        }
    }
}

/// Warns of each variable that is meant to turn on a source, if no block has its directive.
pub(crate) fn warn_of_unused_variables(
    blocks: &[Located<ServerBlock>],
    env: Env<'_>,
    position: &SourcePosition,
    sink: &mut Diagnostics,
) {
    for definition in source_definitions() {
        let name = definition.syntax.name();
        let mut sources = blocks.iter().flat_map(|block| &block.name_sources);
        if let Some(variable) = definition.traits.enabling_variable
            && env.value(variable).is_some_and(|value| !value.is_empty())
            && !sources.any(|source| source.name() == name)
        {
            let message =
                format!("{variable} has no effect: add the line '{name}' to a server block");
            sink.warn(position, message);
        }
    }
}
