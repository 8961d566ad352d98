//! Detects conflicts between server blocks: a zone served twice on one listener, or a port that one
//! block binds to specific addresses and another to all.

use std::collections::{BTreeMap, BTreeSet};

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::key::{ServerBlockKey, ServerBlockScheme};
use portolan_corefile::position::{Located, SourcePosition};
use portolan_proto::Name;
use portolan_server::bind::BindTarget;

use crate::directive::ServerBlock;

/// The server blocks that serve one zone, each with the file position of its key, by bind address
/// (`None` for all addresses).
type ZoneListeners<'a> = BTreeMap<Option<BindTarget>, (&'a SourcePosition, &'a ServerBlock)>;

/// Reports all conflicts between server blocks.
pub(crate) fn check(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mixed = check_schemes(blocks, sink);
    let mut conflicts = mixed.clone();
    // The zones served by blocks without `view` conditions.
    let mut served: BTreeMap<(ServerBlockScheme, u16, &Name), ZoneListeners<'_>> = BTreeMap::new();
    for block in blocks {
        let targets = bind_targets(block);
        for key in block.keys.iter().filter(|key| !mixed.contains(&key.port)) {
            for zone in &key.zones {
                let entry = served.entry((key.scheme, key.port, zone)).or_default();
                for target in &targets {
                    // Blocks with `view` conditions each handle only some queries, so they may
                    // share a zone.
                    if has_conditions(block) {
                        if let Some((first, _)) = entry.get(target) {
                            let this = listener(key, zone, target.as_ref());
                            sink.warn(&key.position, never_reached(&this, first));
                        }
                        continue;
                    }
                    if let Some(error) = conflict(key, zone, target.as_ref(), block, entry) {
                        conflicts.insert(key.port);
                        sink.error(error);
                    }
                    let this = (&key.position, &block.value);
                    entry.entry(target.clone()).or_insert(this);
                }
            }
        }
    }
    check_ports(blocks, &conflicts, sink);
}

/// Returns whether a block has `view` conditions.
fn has_conditions(block: &ServerBlock) -> bool {
    let view = block.view.as_ref();
    view.is_some_and(|view| !view.conditions.is_empty())
}

/// Formats the warning for a block that is shadowed by an earlier block without a `view`.
fn never_reached(this: &str, first: &SourcePosition) -> String {
    format!(
        "this block is never reached for {this}: the block at {first} has no 'view', comes first \
         and receives every query; put this block before it"
    )
}

/// Returns the addresses that a block listens on, where `None` means all.
pub(crate) fn bind_targets(block: &ServerBlock) -> Vec<Option<BindTarget>> {
    let mut targets = Vec::new();
    for bind in &block.bind {
        let kept = bind
            .addresses
            .iter()
            .filter(|address| !bind.except.contains(address));
        targets.extend(kept.cloned().map(Some));
    }
    if block.bind.is_empty() {
        targets.push(None);
    }
    targets
}

/// Returns an error if serving `zone` on `target` conflicts with an entry of `served`.
fn conflict(
    key: &Located<ServerBlockKey>,
    zone: &Name,
    target: Option<&BindTarget>,
    block: &ServerBlock,
    served: &ZoneListeners<'_>,
) -> Option<ConfigError> {
    let this = listener(key, zone, target);
    // `None` sorts first, so no other entry can conflict.
    let same = served.get_key_value(&target.cloned());
    for (other, (position, first)) in served.first_key_value().into_iter().chain(same) {
        if other.as_ref() == target {
            if let Some(view) = block.view.as_ref().or(first.view.as_ref()) {
                return Some(ConfigError::plugin("view", &view.position, NO_CONDITION));
            }
            let hint = if std::ptr::eq(block, *first) {
                ""
            } else {
                "; use 'view' to serve one zone from several blocks"
            };
            return Some(ConfigError::parsing(
                &key.position,
                format!("cannot serve {this} - it is already defined (at {position}){hint}"),
            ));
        }
        if other.is_none() != target.is_none() {
            let other = listener(key, zone, other.as_ref());
            return Some(ConfigError::parsing(
                &key.position,
                format!(
                    "cannot serve {this} - zone overlap listener capacity with {other} \
                     (at {position})"
                ),
            ));
        }
    }
    None
}

/// Formats a zone and its listen address as CoreDNS does.
fn listener(key: &ServerBlockKey, zone: &Name, target: Option<&BindTarget>) -> String {
    let scheme = key.scheme.as_str();
    let port = key.port;
    match target {
        Some(target) => format!("{scheme}://{zone}:{port} on {target}"),
        None => format!("{scheme}://{zone}:{port}"),
    }
}

/// Reports ports that are used by incompatible transport schemes, such as `dns://` and `tls://`,
/// and returns those ports.
fn check_schemes(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) -> BTreeSet<u16> {
    let mut mixed = BTreeSet::new();
    let mut schemes: BTreeMap<(u16, ServerBlockScheme), &Located<ServerBlockKey>> = BTreeMap::new();
    for key in blocks.iter().flat_map(|block| &block.keys) {
        schemes.entry((key.port, key.scheme)).or_insert(key);
        let first = schemes
            .range((key.port, ServerBlockScheme::Dns)..)
            .map(|(_, other)| other)
            .take_while(|other| other.port == key.port)
            .find(|other| !other.scheme.shares_port(key.scheme));
        if let Some(first) = first
            && mixed.insert(key.port)
        {
            let message = format!(
                "port {} cannot be used for {}:// here and for {}:// at {}",
                key.port,
                key.scheme.as_str(),
                first.scheme.as_str(),
                first.position
            );
            sink.error(ConfigError::parsing(&key.position, message));
        }
    }
    mixed
}

/// Reports ports on which only some blocks use `bind`, because the kernel would split the queries
/// between them.
fn check_ports(blocks: &[Located<ServerBlock>], reported: &BTreeSet<u16>, sink: &mut Diagnostics) {
    let mut seen: BTreeMap<u16, (bool, &SourcePosition)> = BTreeMap::new();
    let mut reported = reported.clone();
    for block in blocks {
        let bound = !block.bind.is_empty();
        for key in &block.keys {
            let (first_bound, first) = *seen.entry(key.port).or_insert((bound, &key.position));
            if first_bound != bound && reported.insert(key.port) {
                let (this, other) = if bound {
                    ("has", "has none")
                } else {
                    ("lacks", "has one")
                };
                sink.error(ConfigError::parsing(
                    &key.position,
                    format!(
                        "this block {this} 'bind' and the one at {first} {other}: blocks on port \
                         {} must either all use 'bind' or all omit it",
                        key.port
                    ),
                ));
            }
        }
    }
}

/// The error for a view without conditions whose zone is also served by another unconditional
/// block.
const NO_CONDITION: &str = "'expr' is missing: without it the view matches every query, and another block for the same \
     zone also matches every query; write 'expr CONDITION' into its braces";
